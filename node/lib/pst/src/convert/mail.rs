//! Converts an item to a message.

use posthouse_exchange::{
    mapi::ItemField,
    message::{NewAttachment, NewContent},
};
use posthouse_mime::compose::{MimeWriter, TransferEncoding};

use super::{Converter, Loss, body::Body, digest, meeting::Method};
use crate::{
    ItemKind,
    address::{Party, PartyTags},
    item::{AttachmentContent, Item, has_class},
    tags,
};

/// A message whose parts have not been encoded yet, which a listing does not need.
pub(crate) struct Mail {
    header: Vec<u8>,
    content: Content,
}

enum Content {
    Parts(NewContent),
    /// A MIME entity whose bytes must not change.
    Entity(Vec<u8>),
}

impl Mail {
    /// Returns the approximate size of the encoded message.
    pub(crate) fn size(&self) -> usize {
        let content = match &self.content {
            Content::Entity(entity) => entity.len(),
            Content::Parts(parts) => {
                let texts = [&parts.text, &parts.html].into_iter().flatten().map(String::len);
                // Base64 turns 57 bytes into a line of 78.
                let files = parts.attachments.iter().map(|file| file.content.len() * 78 / 57);
                texts.chain(files).chain(parts.calendar.iter().map(Vec::len)).sum()
            }
        };
        self.header.len() + content
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        let entity = match self.content {
            Content::Parts(parts) => parts.into_entity(),
            Content::Entity(entity) => entity,
        };
        [self.header, entity].concat()
    }
}

/// Returns a hash of the properties that make up a message. Its flags are not among them.
pub(crate) fn mail_key(item: &Item) -> String {
    use ItemField::{AuthorName, Body, DisplayTo, MessageClass, MessageId, Received, Sent};
    let properties = &item.properties;
    let texts = [MessageClass, MessageId, AuthorName, DisplayTo, Body];
    let texts = texts.into_iter().map(|field| properties.text(field)).chain([item.subject()]);
    let times = [Sent, Received].map(|field| properties.time(field).unwrap_or(0).to_le_bytes());
    let bodies = [tags::HTML, tags::RTF].map(|tag| properties.binary(tag).unwrap_or_default());
    let names = item.attachments.iter().map(|attachment| attachment.name());
    digest(
        texts
            .chain(names)
            .map(str::as_bytes)
            .chain(times.iter().map(|time| &time[..]))
            .chain(bodies),
    )
}

/// Returns the signed or encrypted content of a message, which is its only attachment
/// (MS-OXOSMIME §2.1).
fn smime_entity(item: &Item) -> Option<Vec<u8>> {
    let [attachment] = item.attachments.as_slice() else { return None };
    let AttachmentContent::File(content) = &attachment.content else { return None };
    let media_type = attachment.properties.text(tags::ATTACHMENT_MEDIA_TYPE).to_ascii_lowercase();
    if media_type.starts_with("multipart/signed") {
        return Some(content.clone());
    }
    has_class(&item.properties, "IPM.Note.SMIME").then(|| {
        MimeWriter::new()
            .parameter_field("Content-Type", "application/pkcs7-mime", &[("name", "smime.p7m")])
            .parameter_field("Content-Disposition", "attachment", &[("filename", "smime.p7m")])
            .body(TransferEncoding::Base64, content)
    })
}

/// Returns the text of a delivery or read report, which Outlook composes when it shows one.
fn report_text(item: &Item) -> Option<String> {
    let mut lines: Vec<String> = item.properties.texts(tags::REPORT_TEXT).map(Into::into).collect();
    for row in &item.recipients {
        let details = row.texts(tags::REPORT_TEXT).chain(row.texts(tags::REPORT_DIAGNOSTICS));
        let party = Party::read(row, PartyTags::RECIPIENT, item.encoding);
        let recipient = party.smtp.unwrap_or(party.name);
        lines.extend(details.map(|detail| format!("{recipient}: {detail}")));
    }
    (!lines.is_empty()).then(|| lines.join("\r\n"))
}

impl Converter<'_> {
    pub(crate) fn mail(&mut self, mut item: Item) -> Mail {
        let header = self.header(&item);
        if let Some(entity) = smime_entity(&item) {
            return Mail { header, content: Content::Entity(entity) };
        }
        let Body { text, html, rtf } = self.body(&item.properties);
        let text = text.or_else(|| report_text(&item).filter(|_| html.is_none()));
        let mut parts = NewContent { text, html, ..NewContent::default() };
        if ItemKind::of(&item.properties) != ItemKind::Mail {
            self.losses.push(Loss::BecameMail);
            parts.attachments.extend(self.item_as_file(item));
            return Mail { header, content: Content::Parts(parts) };
        }
        let method = Method::of(&item.properties);
        parts.calendar = method.and_then(|method| self.meeting_entity(&mut item, method));
        parts.attachments = self.files(item.attachments, parts.html.as_deref());
        // The RTF has the formatting and the embedded objects that the text lacks.
        parts.attachments.extend(rtf.map(|content| NewAttachment {
            name: "rtf-body.rtf".into(),
            media_type: "application/rtf".into(),
            content,
            ..NewAttachment::default()
        }));
        Mail { header, content: Content::Parts(parts) }
    }
}
