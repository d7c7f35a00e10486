//! Composes a draft from fields, or merges fields into an existing draft.

use posthouse_mime::compose::{MimeWriter, TransferEncoding, format_text};

use super::{
    BodyFormat, Importance, Mailbox, Message,
    attachment_keys::ORDINAL_FIELD,
    body::is_html,
    compose::{Content, HeaderEdit, copy_entity, multipart, text_entity},
    html_to_text,
    resent::RESENT_FIELDS,
};

/// A file to attach.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewAttachment {
    pub name: String,
    /// The media type as the client gave it. An empty one follows from the name, and an invalid one
    /// becomes `application/octet-stream`.
    pub media_type: String,
    pub content: Vec<u8>,
    pub content_id: Option<String>,
    pub content_location: Option<String>,
    pub is_inline: bool,
}

impl NewAttachment {
    pub(super) fn to_entity(&self) -> Vec<u8> {
        let is_token = |text: &str| {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || "!#$&^_.+-".contains(c);
            !text.is_empty() && text.chars().all(is_allowed)
        };
        let given = match self.media_type.split(';').next().unwrap_or_default().trim() {
            "" => mime_guess::from_path(&self.name).first_or_octet_stream().to_string(),
            stated => stated.to_lowercase(),
        };
        let media_type = match given.split_once('/') {
            Some((kind, subtype)) if kind != "multipart" && is_token(kind) && is_token(subtype) => {
                given.as_str()
            }
            _ => "application/octet-stream",
        };
        let disposition = if self.is_inline { "inline" } else { "attachment" };
        let mut writer = MimeWriter::new().field("Content-Type", media_type).parameter_field(
            "Content-Disposition",
            disposition,
            &[("filename", &self.name)],
        );
        if let Some(id) = &self.content_id {
            writer = writer.field("Content-ID", &format!("<{}>", id.trim_matches(['<', '>'])));
        }
        if let Some(location) = &self.content_location {
            writer = writer.field("Content-Location", location);
        }
        // RFC 2046 §5.2.1 forbids encoding an attached message.
        let encoding = match media_type {
            "message/rfc822" => TransferEncoding::identity(&self.content),
            // Some parsers expect the fields of a report to be unencoded too.
            "message/delivery-status" | "message/disposition-notification"
                if self.content.is_ascii() =>
            {
                TransferEncoding::SevenBit
            }
            _ => TransferEncoding::Base64,
        };
        writer.body(encoding, &self.content)
    }
}

/// A change of a draft. `None` leaves a property unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DraftPatch {
    pub from: Option<Vec<Mailbox>>,
    pub to: Option<Vec<Mailbox>>,
    pub cc: Option<Vec<Mailbox>>,
    pub bcc: Option<Vec<Mailbox>>,
    pub reply_to: Option<Vec<Mailbox>>,
    pub subject: Option<String>,
    pub importance: Option<Importance>,
    pub body: Option<(BodyFormat, String)>,
    pub added_attachments: Vec<NewAttachment>,
    /// The [numbers](super::Attachment::number) of the attachments to remove.
    pub removed_attachments: Vec<usize>,
    /// Other header fields, each with a value in its own syntax. An empty value removes the field.
    pub fields: Vec<(&'static str, String)>,
}

impl DraftPatch {
    /// Returns the changed draft. A new draft starts from a message that is parsed from no bytes.
    /// The Date field is removed, so that [`super::complete_header`] sets the time of this change.
    pub fn apply(&self, draft: &Message<'_>) -> Vec<u8> {
        let mut edit = HeaderEdit::default();
        edit.set("Date", "");
        self.fields.iter().for_each(|(name, value)| edit.set(name, value));
        let lists = [
            ("From", &self.from),
            ("To", &self.to),
            ("Cc", &self.cc),
            ("Bcc", &self.bcc),
            ("Reply-To", &self.reply_to),
        ];
        for (name, list) in lists {
            if let Some(list) = list {
                edit.set_addresses(name, list);
            }
        }
        // The fields of an earlier redirection would override the new recipients.
        let recipients = [(&self.to, &draft.to), (&self.cc, &draft.cc), (&self.bcc, &draft.bcc)];
        if recipients.into_iter().any(|(new, old)| new.as_ref().is_some_and(|new| new != old)) {
            RESENT_FIELDS.into_iter().for_each(|name| edit.set(name, ""));
        }
        if let Some(subject) = &self.subject {
            edit.set("Subject", &format_text(subject));
        }
        if let Some(importance) = self.importance.filter(|new| *new != draft.importance()) {
            let (name, priority) = match importance {
                Importance::Low => ("low", "5"),
                Importance::Normal => ("", ""),
                Importance::High => ("high", "1"),
            };
            Importance::FIELDS.into_iter().for_each(|field| edit.set(field, ""));
            edit.set("Importance", name);
            edit.set("X-Priority", priority);
        }
        let changes_content = self.body.is_some()
            || !self.added_attachments.is_empty()
            || !self.removed_attachments.is_empty();
        if changes_content {
            // The field of an attachment that is the only part is in the header of the message.
            edit.set(ORDINAL_FIELD, "");
        }
        edit.apply(draft, changes_content.then(|| self.content(draft).into_entity()))
    }

    fn content(&self, draft: &Message<'_>) -> Content {
        let mut content = Content::default();
        match &self.body {
            Some((BodyFormat::Text, text)) => {
                content.text = Some(text_entity(BodyFormat::Text, text))
            }
            Some((BodyFormat::Html, html)) => {
                content.text = Some(text_entity(BodyFormat::Text, &html_to_text(html)));
                content.html = Some(text_entity(BodyFormat::Html, html));
            }
            None => {
                let copy = |format| {
                    let parts = draft.body_parts(format);
                    let has_html = parts.iter().copied().any(is_html);
                    let parts = parts.into_iter().map(|part| copy_entity(draft, part));
                    multipart("mixed", parts.collect())
                        .filter(|_| has_html == (format == BodyFormat::Html))
                };
                (content.text, content.html) = (copy(BodyFormat::Text), copy(BodyFormat::Html));
            }
        }
        for (attachment, key_field) in draft.remaining_attachments(&self.removed_attachments) {
            let list =
                if attachment.is_inline { &mut content.inline } else { &mut content.attached };
            list.push([key_field.into_bytes(), copy_entity(draft, attachment.part)].concat());
        }
        for new in &self.added_attachments {
            let list = if new.is_inline { &mut content.inline } else { &mut content.attached };
            list.push(new.to_entity());
        }
        content
    }
}
