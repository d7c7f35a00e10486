//! The building blocks of drafts, replies and forwards. An entity is a MIME part with its Content
//! fields (RFC 2045 §2.4).

use posthouse_mime::{
    BodyPart, Field, MailAddress,
    compose::{MimeWriter, TransferEncoding, format_mailbox},
    format_date, write_addresses,
};

use super::{Attachment, BodyFormat, Mailbox, Message, NewAttachment};

/// The values for the header fields that a client has left out.
#[derive(Clone, Debug)]
pub struct Origin {
    pub author: Mailbox,
    /// The time in seconds since the Unix epoch.
    pub now: u64,
    /// The Message-ID without its angle brackets.
    pub message_id: String,
}

/// Adds From, Date and Message-ID where they are missing. Some clients put the login name into From
/// or omit the display name, so such a field is replaced with the author.
pub fn complete_header(message: &Message<'_>, origin: &Origin) -> Vec<u8> {
    let Origin { author, now, message_id } = origin;
    let needs_author = message.from.as_ref().is_none_or(|from| {
        let is_unnamed = from.name.is_empty() || from.name == from.address;
        !from.address.contains('@')
            || (is_unnamed && from.address.eq_ignore_ascii_case(&author.address))
    });
    let mut edit = HeaderEdit::default();
    if needs_author {
        edit.set("From", &format_mailbox(&author.name, &author.address));
    }
    if message.field("Date").is_none() {
        edit.set("Date", &format_date(*now));
    }
    if message.field("Message-ID").is_none() {
        edit.set("Message-ID", &format!("<{message_id}>"));
    }
    edit.apply(message, None)
}

/// The header fields that replace those of the same name. An empty value removes the field.
#[derive(Default)]
pub(super) struct HeaderEdit(Vec<(&'static str, String)>);

impl HeaderEdit {
    pub(super) fn set(&mut self, name: &'static str, value: &str) {
        self.0.push((name, value.to_owned()));
    }

    pub(super) fn set_addresses(&mut self, name: &'static str, list: &[Mailbox]) {
        let convert = |one: &Mailbox| {
            let (local, host) = one.address.rsplit_once('@').unwrap_or((&one.address, ""));
            let name = Some(one.name.clone()).filter(|name| *name != one.address);
            MailAddress { name, mailbox: Some(local.to_owned()), host: Some(host.to_owned()) }
        };
        self.set(name, &write_addresses(&list.iter().map(convert).collect::<Vec<_>>()));
    }

    /// Returns the edited message. If `entity` is given, it replaces the content.
    pub(super) fn apply(mut self, message: &Message<'_>, entity: Option<Vec<u8>>) -> Vec<u8> {
        if entity.is_some() {
            self.set("MIME-Version", "1.0");
        }
        let is_replaced = |field: &Field<'_>| {
            self.0.iter().any(|(name, _)| field.is(name))
                || (entity.is_some() && is_content_field(field))
        };
        let mut out = copy_fields(message.header().fields().filter(|field| !is_replaced(field)));
        let fields = self.0.iter().filter(|(_, value)| !value.is_empty());
        let added =
            fields.fold(MimeWriter::new(), |writer, (name, value)| writer.field(name, value));
        let added = added.verbatim_body(&[]);
        match &entity {
            // The fields of the entity continue the header.
            Some(entity) => {
                out.extend([added.strip_suffix(b"\r\n").unwrap_or(&added), entity].concat())
            }
            None => {
                let body = message.bytes.get(message.structure.root.body as usize..);
                out.extend([added.as_slice(), body.unwrap_or_default()].concat());
            }
        }
        out
    }
}

fn is_content_field(field: &Field<'_>) -> bool {
    field.name.get(..8).is_some_and(|start| start.eq_ignore_ascii_case("Content-"))
}

fn copy_fields<'a>(fields: impl Iterator<Item = Field<'a>>) -> Vec<u8> {
    let mut out = Vec::new();
    for field in fields {
        out.extend_from_slice(field.raw);
        if !out.ends_with(b"\n") {
            out.extend_from_slice(b"\r\n");
        }
    }
    out
}

/// The content of a message that exists only as an item's properties.
#[derive(Clone, Debug, Default)]
pub struct NewContent {
    pub text: Option<String>,
    pub html: Option<String>,
    /// The `text/calendar` entity of a meeting message.
    pub calendar: Option<Vec<u8>>,
    pub attachments: Vec<NewAttachment>,
}

impl NewContent {
    pub fn into_entity(self) -> Vec<u8> {
        let mut content = Content {
            text: self.text.map(|text| text_entity(BodyFormat::Text, &text)),
            html: self.html.map(|html| text_entity(BodyFormat::Html, &html)),
            calendar: self.calendar,
            ..Content::default()
        };
        for file in self.attachments {
            let list = if file.is_inline { &mut content.inline } else { &mut content.attached };
            list.push(file.to_entity());
        }
        content.into_entity()
    }
}

/// The entities from which the content of a message is assembled.
#[derive(Default)]
pub(super) struct Content {
    pub(super) text: Option<Vec<u8>>,
    pub(super) html: Option<Vec<u8>>,
    pub(super) calendar: Option<Vec<u8>>,
    pub(super) inline: Vec<Vec<u8>>,
    pub(super) attached: Vec<Vec<u8>>,
}

impl Content {
    /// Copies an attachment of `message` without decoding it.
    pub(super) fn copy_attachment(&mut self, message: &Message<'_>, attachment: &Attachment<'_>) {
        let list = if attachment.is_inline { &mut self.inline } else { &mut self.attached };
        list.push(copy_entity(message, attachment.part));
    }

    pub(super) fn into_entity(self) -> Vec<u8> {
        let Self { text, html, calendar, mut inline, attached } = self;
        let html = html.and_then(|html| {
            multipart("related", [html].into_iter().chain(inline.drain(..)).collect())
        });
        let body = multipart("alternative", text.into_iter().chain(html).chain(calendar).collect());
        // Without an HTML body, the inline parts remain as ordinary attachments.
        multipart("mixed", body.into_iter().chain(inline).chain(attached).collect())
            .unwrap_or_else(|| text_entity(BodyFormat::Text, ""))
    }
}

pub(super) fn copy_entity(message: &Message<'_>, part: &BodyPart) -> Vec<u8> {
    let header = copy_fields(message.header_of(part).fields().filter(is_content_field));
    let body = message.bytes.get(part.body as usize..part.end as usize).unwrap_or_default();
    [header.as_slice(), b"\r\n", body].concat()
}

pub(super) fn text_entity(format: BodyFormat, text: &str) -> Vec<u8> {
    let media_type = if format == BodyFormat::Html { "text/html" } else { "text/plain" };
    let text = text.replace("\r\n", "\n").replace('\n', "\r\n");
    MimeWriter::new()
        .parameter_field("Content-Type", media_type, &[("charset", "utf-8")])
        .body(TransferEncoding::QuotedPrintable, text.as_bytes())
}

/// Combines entities into a multipart. A single entity is returned as it is.
pub(super) fn multipart(subtype: &str, mut entities: Vec<Vec<u8>>) -> Option<Vec<u8>> {
    if entities.len() < 2 {
        return entities.pop();
    }
    // A part cannot contain a hash of itself, so the boundary does not occur in the parts.
    let mut hasher = blake3::Hasher::new();
    for entity in &entities {
        hasher.update(entity);
    }
    let boundary: String = hasher.finalize().to_hex().chars().take(32).collect();
    Some(MimeWriter::new().multipart(&format!("multipart/{subtype}"), &boundary, entities))
}
