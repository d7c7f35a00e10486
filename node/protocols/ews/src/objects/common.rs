//! The properties that contacts, tasks and notes have in common.

use posthouse_exchange::{
    appointment::Sensitivity,
    formatted_notes,
    message::{BodyFormat, html_to_text},
    note::{NoteBody, is_rendering_of, text_to_html},
};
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
/// Evolution sends `Personal` for what it has read as `Confidential`.
const SENSITIVITIES: [(&str, Sensitivity); 4] = [
    ("Normal", Sensitivity::Normal),
    ("Private", Sensitivity::Private),
    ("Confidential", Sensitivity::Confidential),
    ("Personal", Sensitivity::Confidential),
];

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

/// Returns `None` if the edit does not name a property, and `Some(None)` if it deletes it.
pub(super) fn changed<T>(
    edit: &Edit<'_>,
    name: &str,
    parse: impl FnOnce(&Element) -> Result<T>,
) -> Result<Option<Option<T>>> {
    edit.field(name).map(|change| change.value.map(parse).transpose()).transpose()
}

/// Reads an enumerated property. Its deletion selects the first value of the table.
pub(super) fn parse_enumerated<T: Copy>(
    edit: &Edit<'_>,
    name: &str,
    table: &[(&str, T)],
) -> Result<Option<T>> {
    let found = changed(edit, name, |value| {
        let text = value.text();
        table.iter().find(|(known, _)| *known == text.trim()).ok_or_else(|| value.invalid())
    })?;
    Ok(found.and_then(|found| found.or(table.first())).map(|(_, value)| *value))
}

pub(super) fn parse_sensitivity(edit: &Edit<'_>) -> Result<Option<Sensitivity>> {
    parse_enumerated(edit, "Sensitivity", &SENSITIVITIES)
}

pub(super) fn parse_strings(edit: &Edit<'_>, name: &str) -> Option<Vec<String>> {
    let all = edit.field(name)?.value.into_iter().flat_map(Element::children);
    Some(all.map(|one| one.text().into_owned()).collect())
}

pub(super) fn parse_mime_content(edit: &Edit<'_>) -> Result<Option<Vec<u8>>> {
    edit.value("MimeContent").map(Element::base64_value).transpose()
}

/// The notes of a contact or a task.
pub(super) struct Notes {
    pub(super) text: String,
    html: Option<String>,
}

/// Adds the formatting of new notes to an object that has their text.
pub(super) fn with_formatting(content: Vec<u8>, notes: Option<Notes>) -> Vec<u8> {
    match notes {
        Some(Notes { text, html }) => formatted_notes::write(content, &text, html.as_deref()),
        None => content,
    }
}

/// The body that a client has sent.
pub(super) struct BodyChange {
    content: String,
    is_html: bool,
    appends: bool,
}

impl BodyChange {
    pub(super) fn parse(edit: &Edit<'_>) -> Option<Self> {
        let (change, content) = edit.field("Body").zip(edit.text("Body"))?;
        let format = change.value.and_then(|body| body.attribute_named("BodyType"));
        Some(Self { content, is_html: format == Some("HTML"), appends: change.appends })
    }

    /// Returns the new notes of the contact or task `content`, whose present ones are `stored`.
    pub(super) fn into_notes(self, content: &[u8], stored: &str) -> Notes {
        let stored_html = formatted_notes::read(content, stored);
        if self.appends && !self.is_html && stored_html.is_none() {
            return Notes { text: [stored, &self.content].concat(), html: None };
        }
        match self.into_formatted(&stored_html.unwrap_or_else(|| text_to_html(stored))) {
            NoteBody::Text(text) => Notes { text, html: None },
            NoteBody::Html(html) => {
                let is_unchanged = is_rendering_of(&html, stored);
                let text = if is_unchanged { stored.to_owned() } else { html_to_text(&html) };
                Notes { text, html: Some(html) }
            }
        }
    }

    /// Returns the new body of a sticky note.
    pub(super) fn into_formatted(self, stored_html: &str) -> NoteBody {
        match (self.appends, self.is_html) {
            (false, false) => NoteBody::Text(self.content),
            (false, true) => NoteBody::Html(self.content),
            (true, false) => NoteBody::Html([stored_html, &text_to_html(&self.content)].concat()),
            (true, true) => NoteBody::Html([stored_html, &self.content].concat()),
        }
    }
}
