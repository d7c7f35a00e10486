//! Builds the MIME of a message from the properties that a client writes.

mod attachment;

use std::collections::BTreeSet;

pub(crate) use attachment::parse_attachment;
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use posthouse_exchange::message::{BodyFormat, DraftPatch, Importance, Mailbox, Message};
use posthouse_items::send::origin;
use posthouse_mime::{Header, compose::format_text, format_date, html::plain::to_html};

use crate::{
    edit::Edit,
    error::{Error, Result},
    extended::NO_TIME,
    session::Session,
    xml::{Element, ElementExt},
};

/// The header fields in which a draft keeps its options for sending, as in Exchange (MS-OXCMAIL).
pub(super) const DEFERRED_DELIVERY: &str = "Deferred-Delivery";
pub(super) const RETURN_RECEIPT_TO: &str = "Return-Receipt-To";

/// The properties that say what a message is, and that only a draft can change.
const ESSENTIAL: &str = "MimeContent Subject Body NewBodyContent Attachments From ToRecipients \
    CcRecipients BccRecipients ReplyTo";
/// The other header properties. Clients also write them to received messages, whose header stays.
const OPTIONAL: &str = "Importance Sensitivity InternetMessageId InReplyTo References \
    IsReadReceiptRequested IsDeliveryReceiptRequested ConversationIndex ConversationTopic";
/// PidTagDeferredDeliveryTime and PidTagDeferredSendTime, which have no field.
const DEFERRAL_TAGS: [u16; 2] = [0x000F, 0x3FEF];

struct Change {
    name: &'static str,
    value: Option<Element>,
    appends: bool,
}

/// The part of an edit that concerns the content of a message. It owns its values, so that a
/// blocking thread can decode them.
pub(crate) struct ContentEdit {
    changes: Vec<Change>,
    /// The address that gets the receipts for a message without an author.
    user: String,
}

impl ContentEdit {
    pub(crate) fn new(session: &Session, edit: &Edit<'_>) -> Self {
        Self::for_user(origin(session, 0).author.address, edit)
    }

    fn for_user(user: String, edit: &Edit<'_>) -> Self {
        let tagged = edit.extended.iter().filter_map(|(uri, property)| {
            uri.tag().filter(|tag| DEFERRAL_TAGS.contains(tag))?;
            let value = property.and_then(|property| property.child_named("Value")).cloned();
            Some(Change { name: "DeferredSendTime", value, appends: false })
        });
        let named = edit.fields.iter().filter_map(|change| {
            let name = Self::properties().find(|name| *name == change.name)?;
            Some(Change { name, value: change.value.cloned(), appends: change.appends })
        });
        let mut changes: Vec<_> = tagged.chain(named).collect();
        // The fields for receipts depend on the author.
        changes.sort_by_key(|change| change.name != "From");
        Self { changes, user }
    }

    pub(super) fn properties() -> impl Iterator<Item = &'static str> {
        ESSENTIAL.split(' ').chain(OPTIONAL.split(' '))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.changes.iter().any(|change| change.name == name)
    }

    pub(super) fn is_essential(&self) -> bool {
        ESSENTIAL.split(' ').any(|name| self.has(name))
    }

    pub(super) fn ignore(&mut self, name: &str) {
        self.changes.retain(|change| change.name != name);
    }

    /// Returns `base` after the changes. It is empty for a new message.
    pub(super) async fn build(self, session: &Session, base: Bytes) -> Result<Bytes> {
        Ok(blocking(session, move || self.apply(&base)).await?.into())
    }

    /// Like [`Self::build`], on the current thread.
    pub(super) fn apply(&self, base: &[u8]) -> Result<Vec<u8>> {
        let mime = self.changes.iter().rfind(|change| change.name == "MimeContent");
        let Some(mime) = mime else {
            let message = Message::parse(base);
            return Ok(self.patch(&message, DraftPatch::default())?.apply(&message));
        };
        let mime = mime.value.as_ref().and_then(|value| value.base64_value().ok());
        let mime = mime.filter(|mime| !mime.is_empty()).ok_or(Error::of(
            "ErrorMimeContentInvalid",
            "The MIME content is empty or is not in base64.",
        ))?;
        // The time for sending is a property of the draft, which outlasts its content.
        let deferral = header_field(base, DEFERRED_DELIVERY).map(|time| (DEFERRED_DELIVERY, time));
        let patch = DraftPatch { fields: Vec::from_iter(deferral), ..DraftPatch::default() };
        let message = Message::parse(&mime);
        let mut patch = without_repetitions(self.patch(&message, patch)?, &message);
        if patch == DraftPatch::default() {
            return Ok(mime);
        }
        patch.fields.extend(header_field(&mime, "Date").map(|date| ("Date", date)));
        Ok(patch.apply(&message))
    }

    fn patch(&self, message: &Message<'_>, mut patch: DraftPatch) -> Result<DraftPatch> {
        for change in &self.changes {
            let value = change.value.as_ref();
            match change.name {
                "ToRecipients" => change.edit_list(&mut patch.to, &message.to)?,
                "CcRecipients" => change.edit_list(&mut patch.cc, &message.cc)?,
                "BccRecipients" => change.edit_list(&mut patch.bcc, &message.bcc)?,
                "ReplyTo" => change.edit_list(&mut patch.reply_to, &message.reply_to)?,
                "Body" | "NewBodyContent" => patch.body = Some(change.body(patch.body, message)),
                "Attachments" => {
                    for attachment in value.ok_or(ATTACHMENTS_DELETED)?.children() {
                        patch.added_attachments.push(parse_attachment(attachment)?);
                    }
                }
                _ if change.appends => return Err(NOT_APPENDABLE),
                "MimeContent" => {}
                "From" => change.edit_list(&mut patch.from, &[])?,
                "Subject" => patch.subject = Some(change.text()),
                "Importance" => {
                    patch.importance = Some(match change.text().trim() {
                        "Low" => Importance::Low,
                        "High" => Importance::High,
                        _ => Importance::Normal,
                    });
                }
                _ => {
                    let author = patch.from.iter().flatten().chain(&message.from).next();
                    let field = change.field(author.map_or(&self.user, |one| &one.address))?;
                    patch.fields.retain(|(name, _)| *name != field.0);
                    patch.fields.push(field);
                }
            }
        }
        Ok(patch)
    }
}

pub(super) const NOT_APPENDABLE: Error =
    Error::of("ErrorInvalidPropertyAppend", "Only a body or a list of recipients can be extended.");
const ATTACHMENTS_DELETED: Error =
    Error::of("ErrorInvalidPropertyDelete", "Attachments are removed with DeleteAttachment.");

impl Change {
    fn text(&self) -> String {
        self.value.as_ref().map(|value| value.text().into_owned()).unwrap_or_default()
    }

    fn edit_list(&self, list: &mut Option<Vec<Mailbox>>, stored: &[Mailbox]) -> Result<()> {
        let list = list.get_or_insert_with(|| stored.to_vec());
        if !self.appends {
            list.clear();
        }
        for mailbox in self.value.iter().flat_map(Element::children) {
            let text = |name| mailbox.text_of(name).filter(|text| !text.is_empty());
            // A draft keeps a name that the client has not resolved. Sending refuses it.
            let address = text("EmailAddress")
                .or_else(|| text("Name"))
                .ok_or(Error::of("ErrorInvalidRecipients", "A recipient has no email address."))?;
            list.push(Mailbox { name: text("Name").unwrap_or_default(), address });
        }
        Ok(())
    }

    /// Returns the new body. `edited` is the result of an earlier change in the same edit.
    fn body(
        &self,
        edited: Option<(BodyFormat, String)>,
        message: &Message<'_>,
    ) -> (BodyFormat, String) {
        use BodyFormat::{Html, Text};
        let body_type = self.value.as_ref().and_then(|value| value.attribute_named("BodyType"));
        let new = (if body_type == Some("HTML") { Html } else { Text }, self.text());
        if !self.appends {
            return new;
        }
        let stored = message.native_format();
        let old = edited.unwrap_or_else(|| (stored, message.body(stored)));
        if (old.0, new.0) == (Text, Text) {
            return (Text, old.1 + &new.1);
        }
        let [mut html, added] = [old, new]
            .map(|(format, text)| if format == Html { text } else { to_html(&text, None) });
        html.insert_str(html.to_ascii_lowercase().rfind("</body").unwrap_or(html.len()), &added);
        (Html, html)
    }

    /// Returns the header field for a property. Its value is empty if the field is removed.
    fn field(&self, author: &str) -> Result<(&'static str, String)> {
        let (value, text) = (self.value.as_ref(), self.text());
        let receipt = || -> Result<String> {
            let is_requested = value.map(Element::bool_value).transpose()? == Some(true);
            Ok(if is_requested { format!("<{author}>") } else { String::new() })
        };
        let ids = || {
            let ids = text.split(['<', '>', ' ', '\t', '\r', '\n']).filter(|id| !id.is_empty());
            ids.map(|id| format!("<{id}>")).collect::<Vec<_>>().join("\r\n ")
        };
        Ok(match self.name {
            "InternetMessageId" => ("Message-ID", ids()),
            "InReplyTo" => ("In-Reply-To", ids()),
            "References" => ("References", ids()),
            "ConversationIndex" => {
                let index = value.map(Element::base64_value).transpose()?.unwrap_or_default();
                ("Thread-Index", STANDARD.encode(index))
            }
            "ConversationTopic" => ("Thread-Topic", format_text(&text)),
            "IsReadReceiptRequested" => ("Disposition-Notification-To", receipt()?),
            "IsDeliveryReceiptRequested" => (RETURN_RECEIPT_TO, receipt()?),
            "Sensitivity" => match text.trim() {
                "Confidential" => ("Sensitivity", "Company-Confidential".to_owned()),
                level @ ("Personal" | "Private") => ("Sensitivity", level.to_owned()),
                _ => ("Sensitivity", String::new()),
            },
            _ => {
                let time = value.map(Element::time_value).transpose()?;
                let time = time.filter(|time| (1..NO_TIME).contains(time));
                (DEFERRED_DELIVERY, time.map(|time| format_date(time as u64)).unwrap_or_default())
            }
        })
    }
}

/// Removes what the properties beside `MimeContent` only repeat. Evolution repeats all recipients
/// without their names, and the header must not lose these.
fn without_repetitions(mut patch: DraftPatch, message: &Message<'_>) -> DraftPatch {
    let addresses = |list: &[Mailbox]| -> BTreeSet<_> {
        list.iter().map(|one| one.address.to_lowercase()).collect()
    };
    for (list, stored) in [
        (&mut patch.from, message.from.as_slice()),
        (&mut patch.to, &message.to),
        (&mut patch.cc, &message.cc),
        (&mut patch.bcc, &message.bcc),
        (&mut patch.reply_to, &message.reply_to),
    ] {
        list.take_if(|list| addresses(list) == addresses(stored));
    }
    patch.subject.take_if(|subject| subject.trim() == message.subject);
    patch.importance.take_if(|new| [Importance::Normal, message.importance()].contains(new));
    patch.fields.retain(|(name, value)| match header_field(message.bytes(), name) {
        Some(stored) => *name == DEFERRED_DELIVERY && stored != *value,
        None => !value.is_empty(),
    });
    patch
}

/// Returns the value of the first header field with this name.
pub(super) fn header_field(message: &[u8], name: &str) -> Option<String> {
    let header = Header::parse(message);
    Some(header.text(&header.all(name).next()?).trim().to_owned())
}

/// Runs work whose cost grows with the size of a message.
pub(crate) async fn blocking<T: Send + 'static>(
    session: &Session,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    session.service.env.blocking(work).await.map_err(|_| Error::BUSY)?
}
