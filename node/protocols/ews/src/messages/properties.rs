//! The properties that are derived from the MIME content of a stored or an attached message.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::Directory;
use posthouse_exchange::message::{BodyFormat, Importance, Mailbox, Message};
use posthouse_mime::{Date, Header};

use crate::{
    attachments,
    ids::{AttachmentRef, ItemRef},
    lookup::MessageItem,
    session::Session,
    shape::Shape,
    xml::{Xml, t},
};

const MAX_PREVIEW_CHARS: usize = 256;
/// The maximum number of entries in `InternetMessageHeaders`.
const MAX_HEADER_FIELDS: usize = 1000;
/// The start of every `ConversationIndex` (MS-OXOMSG §2.2.1.3). It normally holds the time of the
/// conversation's first message, which is not known here and must be the same in all its messages.
const INDEX_PREFIX: [u8; 6] = [1, 0, 0, 0, 0, 0];

/// What the properties depend on, apart from the bytes of the message.
pub(crate) struct Source {
    pub(super) directory: Directory,
    pub(super) shape: Shape,
    /// The stored message, and the time of its receipt.
    pub(super) item: ItemRef,
    pub(super) received: i64,
    /// The key of the attachment that holds the message, or 0 for the stored message itself.
    pub(super) parent: u64,
    /// The calendar parts of a meeting message are not attachments.
    pub(super) is_meeting: bool,
}

impl Source {
    pub(crate) fn new(session: &Session, message: &MessageItem, shape: &Shape) -> Self {
        Self {
            directory: session.service.directory.clone(),
            shape: shape.clone(),
            item: ItemRef::message(&message.folder, message.id),
            received: message.item.received.seconds().cast_signed(),
            parent: 0,
            is_meeting: false,
        }
    }

    /// Returns the source of the message in the attachment with this key.
    pub(crate) fn attached(self, key: u64) -> Self {
        Self { parent: key, ..self }
    }

    /// Returns at least the properties of the shape, in any order.
    pub(crate) fn properties(&self, bytes: &[u8]) -> Vec<Xml> {
        let message = Message::parse(bytes);
        let mut all = Vec::with_capacity(32);
        all.extend(self.addresses(&message).into_iter().flatten());
        all.extend(self.summary(&message).into_iter().flatten());
        all.extend(self.header(&Header::parse(bytes)).into_iter().flatten());
        all.extend(self.bodies(&message).into_iter().flatten());
        if self.shape.wants_any(&["Attachments", "HasAttachments"]) {
            all.extend(self.attachments(&message).into_iter().flatten());
        }
        all
    }

    /// Builds a property only if the shape has it.
    fn wanted(&self, name: &'static str, build: impl FnOnce(Xml) -> Option<Xml>) -> Option<Xml> {
        if self.shape.wants(name) { build(t(name)) } else { None }
    }

    fn addresses(&self, message: &Message<'_>) -> [Option<Xml>; 10] {
        let Message { from, sender, to, cc, bcc, reply_to, .. } = message;
        // eM Client refuses an empty `From`.
        let list = |name, list: &[Mailbox]| {
            let named = list.iter().filter(|one| has_text(one.display_name()));
            self.wanted(name, |xml| xml.list(named.map(|one| mailbox(&one.name, &one.address))))
        };
        let names = |name, list: &[Mailbox]| {
            let names = list.iter().map(Mailbox::display_name);
            self.wanted(name, |xml| xml.non_empty(&names.collect::<Vec<_>>().join("; ")))
        };
        let is_owner =
            |one: &Mailbox| self.directory.is_address_of(self.item.folder().owner, &one.address);
        [
            list("From", from.as_slice()),
            list("Sender", if sender.is_some() { sender } else { from }.as_slice()),
            list("ToRecipients", to),
            list("CcRecipients", cc),
            list("BccRecipients", bcc),
            list("ReplyTo", reply_to),
            names("DisplayTo", to),
            names("DisplayCc", cc),
            names("DisplayBcc", bcc),
            self.wanted("IsFromMe", |xml| Some(xml.text(from.as_ref().is_some_and(is_owner)))),
        ]
    }

    fn summary(&self, message: &Message<'_>) -> [Option<Xml>; 6] {
        let importance = || match message.importance() {
            Importance::Low => "Low",
            Importance::Normal => "Normal",
            Importance::High => "High",
        };
        let id = || message.conversation_id().0;
        let index = || [&INDEX_PREFIX[..], &id()].concat();
        [
            self.wanted("ItemClass", |xml| Some(xml.text(message.class().name()))),
            self.wanted("Subject", |xml| Some(xml.text(&message.subject))),
            self.wanted("Importance", |xml| Some(xml.text(importance()))),
            self.wanted("ConversationTopic", |xml| xml.non_empty(message.topic())),
            self.wanted("ConversationId", |xml| Some(xml.attribute("Id", STANDARD.encode(id())))),
            self.wanted("ConversationIndex", |xml| Some(xml.base64(&index()))),
        ]
    }

    fn header(&self, header: &Header<'_>) -> [Option<Xml>; 8] {
        let value = |field| Some(header.text(&header.all(field).next()?).trim().to_owned());
        let text = |name, field| self.wanted(name, |xml| xml.non_empty(&value(field)?));
        let has = |name, field| self.wanted(name, |xml| Some(xml.text(value(field).is_some())));
        let sent = || Some(Date::parse(&value("Date")?)?.seconds());
        let sensitivity = || match value("Sensitivity").unwrap_or_default().to_lowercase().as_str()
        {
            "personal" => "Personal",
            "private" => "Private",
            "company-confidential" => "Confidential",
            _ => "Normal",
        };
        // Apple Mail crashes on an empty field.
        let fields = header.fields().take(MAX_HEADER_FIELDS).filter_map(|field| {
            let (text, xml) = (header.text(&field), t("InternetMessageHeader"));
            has_text(&text).then(|| xml.attribute("HeaderName", field.name).text(text.trim()))
        });
        [
            text("InternetMessageId", "Message-ID"),
            text("InReplyTo", "In-Reply-To"),
            text("References", "References"),
            has("IsReadReceiptRequested", "Disposition-Notification-To"),
            has("IsDeliveryReceiptRequested", "Return-Receipt-To"),
            self.wanted("DateTimeSent", |xml| Some(xml.time(sent().unwrap_or(self.received)))),
            self.wanted("Sensitivity", |xml| Some(xml.text(sensitivity()))),
            self.wanted("InternetMessageHeaders", |xml| xml.list(fields)),
        ]
    }

    /// Returns each requested body even if it is empty, because Outlook for Mac otherwise repeats
    /// its request. `UniqueBody` includes the quoted text.
    fn bodies(&self, message: &Message<'_>) -> [Option<Xml>; 5] {
        let body = |name, format: Option<BodyFormat>| {
            self.shape.wants(name).then(|| {
                let format = format.unwrap_or_else(|| message.native_format());
                self.shape.body(name, format, message.body(format))
            })
        };
        let requested = self.shape.body_format;
        [
            body("Body", requested),
            body("UniqueBody", requested),
            body("NormalizedBody", requested.or(Some(BodyFormat::Html))),
            body("TextBody", Some(BodyFormat::Text)),
            self.wanted("Preview", |xml| xml.non_empty(&message.preview(MAX_PREVIEW_CHARS))),
        ]
    }

    fn attachments(&self, message: &Message<'_>) -> [Option<Xml>; 2] {
        let all = message.attachments();
        let shown =
            all.iter().enumerate().filter(|(_, one)| !(self.is_meeting && one.is_calendar()));
        // As in Exchange, the images of the body do not count.
        let has_any = shown.clone().any(|(_, one)| !one.is_inline);
        let list = self.wanted("Attachments", |xml| {
            let keys = message.attachment_keys();
            xml.list(shown.filter_map(|(index, one)| {
                let key = attachments::nested_key(self.parent, *keys.get(index)?);
                Some(attachments::describe(&AttachmentRef { item: self.item.clone(), key }, one))
            }))
        });
        [Some(t("HasAttachments").text(has_any)), list]
    }
}

/// Removes the header fields whose recipients an item also has as a property, because Thunderbird
/// would show them twice. PidTagTransportMessageHeaders keeps them.
pub(crate) fn without_repeated_recipients(mut item: Xml) -> Xml {
    let repeated = [("To", "ToRecipients"), ("Cc", "CcRecipients"), ("Bcc", "BccRecipients")]
        .map(|(field, property)| item.child(property).map(|_| field));
    let is_repeated = |name: &str| repeated.iter().flatten().any(|f| f.eq_ignore_ascii_case(name));
    item.children.retain_mut(|list| {
        if list.name != "InternetMessageHeaders" {
            return true;
        }
        list.children.retain(|field| !field.attribute_value("HeaderName").is_some_and(is_repeated));
        !list.children.is_empty()
    });
    item
}

/// Returns whether a text is still visible without the characters that XML cannot represent.
fn has_text(text: &str) -> bool {
    text.chars().any(|ch| !ch.is_whitespace() && !ch.is_control())
}

/// Returns a `Mailbox`. Its name defaults to the address.
pub(crate) fn mailbox(name: &str, address: &str) -> Xml {
    t("Mailbox")
        .with(t("Name").text(if name.is_empty() { address } else { name }))
        .with_all(has_text(address).then(|| t("EmailAddress").text(address)))
        .with(t("RoutingType").text("SMTP"))
}

/// Apple Mail crashes without `CharacterSet`.
pub(crate) fn mime_content(bytes: &[u8]) -> Xml {
    t("MimeContent").attribute("CharacterSet", "UTF-8").base64(bytes)
}
