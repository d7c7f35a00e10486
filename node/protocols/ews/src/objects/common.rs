//! The properties that contacts, tasks and notes have in common.

use posthouse_ews_types::common::{self, SENSITIVITIES};
pub(super) use posthouse_ews_types::{
    common::{BodyChange, with_formatting},
    edit::parse_strings,
};
use posthouse_exchange::{appointment::Sensitivity, message::BodyFormat, note::text_to_html};
use posthouse_store::Object;

use crate::{
    attachments::photo::is_photo,
    edit::Edit,
    error::{Error, Result},
    shape::Shape,
    xml::{Element, ElementExt, Xml, t},
};

pub(super) const NO_ATTACHMENTS: Error = Error::of(
    "ErrorInvalidPropertySet",
    "Contacts, tasks and notes cannot have attachments, except for the photo of a contact.",
);
/// The properties that every class stores or derives.
pub(super) const FIELDS: &[&str] =
    &["MimeContent", "ItemClass", "Subject", "Sensitivity", "Body", "Categories", "Attachments"];
/// Returns the time at which this version was stored, in seconds since the Unix epoch.
pub(super) fn modified(object: &Object) -> i64 {
    i64::try_from(object.changed.0 / 1000).unwrap_or(0)
}

/// Returns the properties that do not depend on the content.
pub(super) fn metadata(object: &Object) -> impl Iterator<Item = Xml> {
    let times = ["DateTimeReceived", "DateTimeSent", "DateTimeCreated", "LastModifiedTime"];
    let flags = ["IsSubmitted", "IsDraft", "IsFromMe", "IsResend", "IsUnmodified", "IsAssociated"];
    let times = times.map(|name| t(name).time(modified(object)));
    times
        .into_iter()
        .chain(flags.map(|name| t(name).text(false)))
        .chain([t("Size").text(object.size)])
}

/// The values that an item of any class has.
pub(super) struct Common<'a> {
    pub(super) subject: &'a str,
    pub(super) text: &'a str,
    /// The body with its formatting, if it has any.
    pub(super) html: Option<&'a str>,
    pub(super) categories: &'a [String],
    pub(super) sensitivity: Sensitivity,
    pub(super) has_attachments: bool,
}

impl Common<'_> {
    pub(super) fn render(&self, shape: &Shape) -> Vec<Xml> {
        use BodyFormat::{Html, Text};
        // Outlook for Mac repeats its request until it gets a body, even an empty one.
        let best = || match (shape.body_format, self.html) {
            (Some(Text), _) | (None, None) => shape.body("Body", Text, self.text.to_owned()),
            (_, Some(html)) => shape.body("Body", Html, html.to_owned()),
            (_, None) => shape.body("Body", Html, text_to_html(self.text)),
        };
        let fields = [
            Some(t("Subject").text(self.subject)),
            shape.wants("Body").then(best),
            shape.wants("TextBody").then(|| shape.body("TextBody", Text, self.text.to_owned())),
            strings("Categories", self.categories.iter().map(String::as_str)),
            enumerated("Sensitivity", &SENSITIVITIES, self.sensitivity),
            Some(t("HasAttachments").text(self.has_attachments)),
        ];
        fields.into_iter().flatten().collect()
    }
}

/// Returns an element of the schema's `ArrayOfStringsType`, unless it would be empty.
pub(super) fn strings<'a>(name: &'static str, all: impl Iterator<Item = &'a str>) -> Option<Xml> {
    t(name).list(all.map(|one| t("String").text(one)))
}

pub(super) fn enumerated<T: PartialEq>(
    name: &'static str,
    table: &[(&str, T)],
    value: T,
) -> Option<Xml> {
    table.iter().find(|(_, known)| *known == value).map(|(text, _)| t(name).text(text))
}

/// Refuses the changes that cannot be stored and that the user would miss.
pub(super) fn check_supported(edit: &Edit<'_>, has_photo: bool) -> Result<()> {
    if edit.fields.iter().any(|one| one.appends && !matches!(&*one.name, "Body" | "Members")) {
        return Err(Error::of("ErrorInvalidPropertyAppend", "The property can only be replaced."));
    }
    let mut attachments = edit.value("Attachments").into_iter().flat_map(Element::children);
    attachments.all(|one| has_photo && is_photo(one)).then_some(()).ok_or(NO_ATTACHMENTS)
}

pub(super) fn parse_mime_content(edit: &Edit<'_>) -> Result<Option<Vec<u8>>> {
    Ok(edit.value("MimeContent").map(Element::base64_value).transpose()?)
}

pub(super) fn parse_sensitivity(edit: &Edit<'_>) -> Result<Option<Sensitivity>> {
    common::parse_sensitivity(edit).map_err(Error::from)
}
