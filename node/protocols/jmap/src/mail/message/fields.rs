//! Parses header fields into the forms of RFC 8621 §4.1.2.

use posthouse_mime::{Date, Field, Header, MailAddress, Structure, addresses, decode_words};
use serde_json::{Value, json};
use time::{OffsetDateTime, UtcOffset, format_description::well_known::Rfc3339};
use unicode_normalization::UnicodeNormalization;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Raw,
    Text,
    Addresses,
    GroupedAddresses,
    MessageIds,
    Date,
    Urls,
}

/// The convenience properties, each with the header field and form that it stands for.
const SHORT: [(&str, &str, Form); 11] = [
    ("messageId", "Message-ID", Form::MessageIds),
    ("inReplyTo", "In-Reply-To", Form::MessageIds),
    ("references", "References", Form::MessageIds),
    ("sender", "Sender", Form::Addresses),
    ("from", "From", Form::Addresses),
    ("to", "To", Form::Addresses),
    ("cc", "Cc", Form::Addresses),
    ("bcc", "Bcc", Form::Addresses),
    ("replyTo", "Reply-To", Form::Addresses),
    ("subject", "Subject", Form::Text),
    ("sentAt", "Date", Form::Date),
];

/// A property that refers to a header field in a particular form.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Named<'a> {
    pub(crate) field: &'a str,
    pub(crate) form: Form,
    /// Whether the property returns all instances of the field instead of the last one.
    pub(crate) all: bool,
}

impl<'a> Named<'a> {
    /// Parses a header property of an Email, including convenience properties such as `subject`.
    pub(crate) fn of_email(property: &'a str) -> Option<Self> {
        match SHORT.iter().find(|(short, ..)| *short == property) {
            Some(&(_, field, form)) => Some(Self { field, form, all: false }),
            None => Self::read(property),
        }
    }

    /// Parses `header:Name[:asForm][:all]`. Returns `None` if the form is not allowed for the
    /// field.
    pub(crate) fn read(property: &'a str) -> Option<Self> {
        let rest = property.strip_prefix("header:")?;
        let (rest, all) = rest.strip_suffix(":all").map_or((rest, false), |rest| (rest, true));
        let (field, form) = rest.split_once(':').unwrap_or((rest, "asRaw"));
        let form = match form {
            "asRaw" => Form::Raw,
            "asText" => Form::Text,
            "asAddresses" => Form::Addresses,
            "asGroupedAddresses" => Form::GroupedAddresses,
            "asMessageIds" => Form::MessageIds,
            "asDate" => Form::Date,
            "asURLs" => Form::Urls,
            _ => return None,
        };
        let is_name =
            (1..=200).contains(&field.len()) && field.bytes().all(|c| c.is_ascii_graphic());
        let like = if form == Form::GroupedAddresses { Form::Addresses } else { form };
        let fits = form == Form::Raw || own_form(field).is_none_or(|own| own == like);
        (is_name && fits).then_some(Self { field, form, all })
    }

    pub(crate) fn value(self, header: &Header<'_>) -> Value {
        let fields = header.all(self.field);
        match self.all {
            true => fields.map(|field| self.form.of(header, &field)).collect(),
            false => fields.last().map_or(Value::Null, |field| self.form.of(header, &field)),
        }
    }
}

/// Returns the form of a field that RFC 5322 or RFC 2369 defines.
fn own_form(field: &str) -> Option<Form> {
    let field = field.to_ascii_lowercase();
    Some(match field.strip_prefix("resent-").unwrap_or(&field) {
        "subject" | "comments" | "keywords" => Form::Text,
        "from" | "sender" | "reply-to" | "to" | "cc" | "bcc" => Form::Addresses,
        "message-id" | "in-reply-to" | "references" => Form::MessageIds,
        "date" => Form::Date,
        "list-help" | "list-unsubscribe" | "list-subscribe" | "list-post" | "list-owner"
        | "list-archive" => Form::Urls,
        "received" | "return-path" => Form::Raw,
        _ => return None,
    })
}

impl Form {
    fn of(self, header: &Header<'_>, field: &Field<'_>) -> Value {
        let people = || addresses(&header.text(field), Structure::MAX_ADDRESSES);
        match self {
            Self::Raw => json!(raw(field)),
            Self::Text => json!(text(&header.text(field))),
            Self::Addresses => flat(&people()),
            Self::GroupedAddresses => grouped(&people()),
            Self::MessageIds => message_ids(&header.text(field)),
            Self::Date => json!(date(&header.text(field))),
            Self::Urls => json!(Some(bracketed(&header.text(field))).filter(|all| !all.is_empty())),
        }
    }
}

pub(crate) fn raw(field: &Field<'_>) -> String {
    let value = field.value.strip_suffix(b"\n").unwrap_or(field.value);
    String::from_utf8_lossy(value.strip_suffix(b"\r").unwrap_or(value)).replace('\0', "")
}

/// Converts an unfolded field value to the Text form.
pub(crate) fn text(value: &str) -> String {
    decode_words(value).nfc().filter(|c| *c == '\t' || !c.is_control()).collect()
}

/// Returns the display name and the address, or `None` for the start and end markers of a group.
pub(crate) fn person(address: &MailAddress) -> Option<(Option<String>, String)> {
    let (local, host) = (address.mailbox.as_deref().unwrap_or_default(), address.host.as_ref()?);
    let name = address.name.as_deref().map(|name| text(name).trim().to_owned());
    let email = if host.is_empty() { local.to_owned() } else { format!("{local}@{host}") };
    Some((name.filter(|name| !name.is_empty()), email))
}

pub(crate) fn flat(list: &[MailAddress]) -> Value {
    list.iter()
        .filter_map(person)
        .map(|(name, email)| json!({ "name": name, "email": email }))
        .collect()
}

fn grouped(list: &[MailAddress]) -> Value {
    let runs = list.chunk_by(|_, next| next.host.is_some());
    let group = |run: &[MailAddress]| {
        let name = run
            .first()
            .filter(|first| first.host.is_none())
            .and_then(|first| first.mailbox.as_deref());
        let is_one = name.is_some() || run.iter().any(|one| one.host.is_some());
        is_one.then(|| json!({ "name": name.map(text), "addresses": flat(run) }))
    };
    runs.filter_map(group).collect()
}

pub(crate) fn message_ids(value: &str) -> Value {
    let mut ids = bracketed(value);
    // Some clients omit the angle brackets.
    if ids.is_empty() && value.contains('@') && !value.contains([' ', '<', '>']) {
        ids.push(value.to_owned());
    }
    json!(Some(ids).filter(|ids| !ids.is_empty()))
}

/// Returns the values in angle brackets outside comments, with white space removed.
fn bracketed(value: &str) -> Vec<String> {
    let (mut all, mut open, mut comments) = (Vec::new(), None::<String>, 0_usize);
    for c in value.chars().filter(|c| !c.is_whitespace()) {
        match (&mut open, c) {
            (Some(_), '>') => all.extend(open.take().filter(|one| !one.is_empty())),
            (Some(one), c) => one.push(c),
            (None, '(') => comments += 1,
            (None, ')') => comments = comments.saturating_sub(1),
            (None, '<') if comments == 0 && all.len() < Structure::MAX_ADDRESSES => {
                open = Some(String::new())
            }
            (None, _) => {}
        }
    }
    all
}

/// Converts a Date field to RFC 3339, keeping the sender's UTC offset.
pub(crate) fn date(value: &str) -> Option<String> {
    let date = Date::parse(value)?;
    let zone = UtcOffset::from_whole_seconds(date.zone.checked_mul(60)?).ok()?;
    let at = OffsetDateTime::from_unix_timestamp(date.seconds()).ok()?;
    at.checked_to_offset(zone)?.format(&Rfc3339).ok()
}
