//! Parses header fields into the forms of RFC 8621 §4.1.2.

use posthouse_mime::{
    Date, Field, Header, MailAddress, MessageStructure, decode_words, parse_addresses,
};
use serde_json::{Value, json};
use unicode_normalization::UnicodeNormalization;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeaderForm {
    Raw,
    Text,
    Addresses,
    GroupedAddresses,
    MessageIds,
    Date,
    Urls,
}

/// The convenience properties, each with the header field and form that it stands for.
const CONVENIENCE_PROPERTIES: [(&str, &str, HeaderForm); 11] = [
    ("messageId", "Message-ID", HeaderForm::MessageIds),
    ("inReplyTo", "In-Reply-To", HeaderForm::MessageIds),
    ("references", "References", HeaderForm::MessageIds),
    ("sender", "Sender", HeaderForm::Addresses),
    ("from", "From", HeaderForm::Addresses),
    ("to", "To", HeaderForm::Addresses),
    ("cc", "Cc", HeaderForm::Addresses),
    ("bcc", "Bcc", HeaderForm::Addresses),
    ("replyTo", "Reply-To", HeaderForm::Addresses),
    ("subject", "Subject", HeaderForm::Text),
    ("sentAt", "Date", HeaderForm::Date),
];

/// A property that refers to a header field in a particular form.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeaderProperty<'a> {
    pub(crate) field: &'a str,
    pub(crate) form: HeaderForm,
    /// Whether the property returns all instances of the field instead of the last one.
    pub(crate) all: bool,
}

impl<'a> HeaderProperty<'a> {
    /// Parses a header property of an Email, including convenience properties such as `subject`.
    pub(crate) fn from_email_property(property: &'a str) -> Option<Self> {
        match CONVENIENCE_PROPERTIES.iter().find(|(short, ..)| *short == property) {
            Some(&(_, field, form)) => Some(Self { field, form, all: false }),
            None => Self::parse(property),
        }
    }

    /// Parses `header:Name[:asForm][:all]`. Returns `None` if the form is not allowed for the
    /// field.
    pub(crate) fn parse(property: &'a str) -> Option<Self> {
        let rest = property.strip_prefix("header:")?;
        let (rest, all) = rest.strip_suffix(":all").map_or((rest, false), |rest| (rest, true));
        let (field, form) = rest.split_once(':').unwrap_or((rest, "asRaw"));
        let form = match form {
            "asRaw" => HeaderForm::Raw,
            "asText" => HeaderForm::Text,
            "asAddresses" => HeaderForm::Addresses,
            "asGroupedAddresses" => HeaderForm::GroupedAddresses,
            "asMessageIds" => HeaderForm::MessageIds,
            "asDate" => HeaderForm::Date,
            "asURLs" => HeaderForm::Urls,
            _ => return None,
        };
        let is_name =
            (1..=200).contains(&field.len()) && field.bytes().all(|c| c.is_ascii_graphic());
        let base_form =
            if form == HeaderForm::GroupedAddresses { HeaderForm::Addresses } else { form };
        let is_allowed =
            form == HeaderForm::Raw || standard_form(field).is_none_or(|own| own == base_form);
        (is_name && is_allowed).then_some(Self { field, form, all })
    }

    pub(crate) fn value(self, header: &Header<'_>) -> Value {
        let fields = header.all(self.field);
        match self.all {
            true => fields.map(|field| self.form.parse_field(header, &field)).collect(),
            false => {
                fields.last().map_or(Value::Null, |field| self.form.parse_field(header, &field))
            }
        }
    }
}

/// Returns the form of a field that RFC 5322 or RFC 2369 defines.
fn standard_form(field: &str) -> Option<HeaderForm> {
    let field = field.to_ascii_lowercase();
    Some(match field.strip_prefix("resent-").unwrap_or(&field) {
        "subject" | "comments" | "keywords" => HeaderForm::Text,
        "from" | "sender" | "reply-to" | "to" | "cc" | "bcc" => HeaderForm::Addresses,
        "message-id" | "in-reply-to" | "references" => HeaderForm::MessageIds,
        "date" => HeaderForm::Date,
        "list-help" | "list-unsubscribe" | "list-subscribe" | "list-post" | "list-owner"
        | "list-archive" => HeaderForm::Urls,
        "received" | "return-path" => HeaderForm::Raw,
        _ => return None,
    })
}

impl HeaderForm {
    fn parse_field(self, header: &Header<'_>, field: &Field<'_>) -> Value {
        let mailboxes = || parse_addresses(&header.text(field), MessageStructure::MAX_ADDRESSES);
        match self {
            Self::Raw => json!(raw_value(field)),
            Self::Text => json!(decode_text(&header.text(field))),
            Self::Addresses => address_list(&mailboxes()),
            Self::GroupedAddresses => grouped_address_list(&mailboxes()),
            Self::MessageIds => message_ids(&header.text(field)),
            Self::Date => json!(parse_date(&header.text(field))),
            Self::Urls => {
                json!(Some(angle_bracket_values(&header.text(field))).filter(|all| !all.is_empty()))
            }
        }
    }
}

pub(crate) fn raw_value(field: &Field<'_>) -> String {
    let value = field.value.strip_suffix(b"\n").unwrap_or(field.value);
    String::from_utf8_lossy(value.strip_suffix(b"\r").unwrap_or(value)).replace('\0', "")
}

/// Converts an unfolded field value to the Text form.
pub(crate) fn decode_text(value: &str) -> String {
    decode_words(value).nfc().filter(|c| *c == '\t' || !c.is_control()).collect()
}

/// Returns the display name and the address, or `None` for the start and end markers of a group.
pub(crate) fn name_and_email(address: &MailAddress) -> Option<(Option<String>, String)> {
    let (local, host) = (address.mailbox.as_deref().unwrap_or_default(), address.host.as_ref()?);
    let name = address.name.as_deref().map(|name| decode_text(name).trim().to_owned());
    let email = if host.is_empty() { local.to_owned() } else { format!("{local}@{host}") };
    Some((name.filter(|name| !name.is_empty()), email))
}

pub(crate) fn address_list(list: &[MailAddress]) -> Value {
    list.iter()
        .filter_map(name_and_email)
        .map(|(name, email)| json!({ "name": name, "email": email }))
        .collect()
}

fn grouped_address_list(list: &[MailAddress]) -> Value {
    let runs = list.chunk_by(|_, next| next.host.is_some());
    let group = |run: &[MailAddress]| {
        let name = run
            .first()
            .filter(|first| first.host.is_none())
            .and_then(|first| first.mailbox.as_deref());
        let is_group = name.is_some() || run.iter().any(|one| one.host.is_some());
        is_group.then(|| json!({ "name": name.map(decode_text), "addresses": address_list(run) }))
    };
    runs.filter_map(group).collect()
}

pub(crate) fn message_ids(value: &str) -> Value {
    let mut ids = angle_bracket_values(value);
    // Some clients omit the angle brackets, so a single bare message id is accepted too.
    if ids.is_empty() && value.contains('@') && !value.contains([' ', '<', '>']) {
        ids.push(value.to_owned());
    }
    json!(Some(ids).filter(|ids| !ids.is_empty()))
}

/// Returns the values in angle brackets outside comments, with white space removed.
fn angle_bracket_values(value: &str) -> Vec<String> {
    let (mut all, mut open, mut comments) = (Vec::new(), None::<String>, 0_usize);
    for c in value.chars().filter(|c| !c.is_whitespace()) {
        match (&mut open, c) {
            (Some(_), '>') => all.extend(open.take().filter(|one| !one.is_empty())),
            (Some(one), c) => one.push(c),
            (None, '(') => comments += 1,
            (None, ')') => comments = comments.saturating_sub(1),
            (None, '<') if comments == 0 && all.len() < MessageStructure::MAX_ADDRESSES => {
                open = Some(String::new())
            }
            (None, _) => {}
        }
    }
    all
}

/// Converts a Date field to RFC 3339, keeping the sender's UTC offset.
pub(crate) fn parse_date(value: &str) -> Option<String> {
    Date::parse(value)?.to_rfc3339()
}
