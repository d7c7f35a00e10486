//! Mail as Exchange presents it: a [`Message`] is a typed view of MIME, and [`MessageState`] of the
//! flags that are stored beside it.
//!
//! A stored message is never rewritten. [`DraftPatch`] and [`Response`] build new messages, and
//! copy the header fields and parts that they do not change byte for byte.

mod attachment_keys;
mod body;
mod compose;
mod conversation;
mod draft;
mod fingerprint;
mod resent;
mod response;
mod state;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use posthouse_mime::{BodyPart, Header, MailAddress, MessageStructure, decode_words};

pub use body::{Attachment, BodyFormat};
pub use compose::{NewContent, Origin, complete_header};
pub use conversation::{ConversationId, conversation_index};
pub use draft::{DraftPatch, NewAttachment};
pub use fingerprint::Fingerprint;
pub use posthouse_mime::{Importance, html::to_text as html_to_text};
pub use response::{Response, ResponseKind};
pub use state::{MessageState, StateChange, StatePatch};

/// A sender or recipient.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mailbox {
    /// The decoded display name, which may be empty.
    pub name: String,
    /// The address. A draft may have an address without a domain.
    pub address: String,
}

impl Mailbox {
    /// Parses an address list. Semicolons may separate the addresses, as they do in Exchange.
    pub fn parse_list(text: &str) -> Vec<Self> {
        Self::list(&posthouse_mime::parse_addresses(text, MessageStructure::MAX_ADDRESSES))
    }

    /// Converts parsed addresses, and replaces each group with its members.
    fn list(addresses: &[MailAddress]) -> Vec<Self> {
        let convert = |one: &MailAddress| {
            let (local, host) = (one.mailbox.as_ref()?, one.host.as_ref()?);
            let address = if host.is_empty() { local.clone() } else { format!("{local}@{host}") };
            Some(Self { name: one.name.as_deref().map(decode_words).unwrap_or_default(), address })
        };
        addresses.iter().filter_map(convert).collect()
    }

    /// Returns the display name, or the address if there is no name.
    pub fn display_name(&self) -> &str {
        if self.name.is_empty() { &self.address } else { &self.name }
    }

    /// Formats a list as `"name" <address>, …`, without encoded words.
    pub fn display_list(list: &[Self]) -> String {
        let format = |one: &Self| {
            let name = one.display_name().replace('\\', "\\\\").replace('"', "\\\"");
            format!("\"{name}\" <{}>", one.address)
        };
        list.iter().map(format).collect::<Vec<_>>().join(", ")
    }
}

/// The kind of a message. Meeting messages are recognised by their calendar part instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageClass {
    Note,
    /// S/MIME that is encrypted or has an opaque signature.
    Smime,
    /// S/MIME with a detached signature.
    SmimeSigned,
    NonDeliveryReport,
    DelayReport,
    DeliveryReport,
    ReadReceipt,
    NotReadReceipt,
}

impl MessageClass {
    /// Returns the name of the class in Exchange.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Note => "IPM.Note",
            Self::Smime => "IPM.Note.SMIME",
            Self::SmimeSigned => "IPM.Note.SMIME.MultipartSigned",
            Self::NonDeliveryReport => "REPORT.IPM.NOTE.NDR",
            Self::DelayReport => "REPORT.IPM.NOTE.DELAYED",
            Self::DeliveryReport => "REPORT.IPM.NOTE.DR",
            Self::ReadReceipt => "REPORT.IPM.NOTE.IPNRN",
            Self::NotReadReceipt => "REPORT.IPM.NOTE.IPNNRN",
        }
    }

    pub const fn is_smime(self) -> bool {
        matches!(self, Self::Smime | Self::SmimeSigned)
    }
}

/// A parsed message. Bodies and attachments are decoded only when they are requested.
pub struct Message<'a> {
    pub from: Option<Mailbox>,
    /// The Sender field, if it names someone other than the author.
    pub sender: Option<Mailbox>,
    pub to: Vec<Mailbox>,
    pub cc: Vec<Mailbox>,
    pub bcc: Vec<Mailbox>,
    /// The Reply-To field, unless it only repeats the author.
    pub reply_to: Vec<Mailbox>,
    pub subject: String,
    bytes: &'a [u8],
    structure: MessageStructure,
}

impl<'a> Message<'a> {
    /// Parses a message. This never fails, and takes time in proportion to the length.
    pub fn parse(bytes: &'a [u8]) -> Self {
        let structure = MessageStructure::parse(bytes);
        let envelope = &structure.envelope;
        let unless_author = |list: &[MailAddress]| {
            if list == envelope.from { Vec::new() } else { Mailbox::list(list) }
        };
        Self {
            from: Mailbox::list(&envelope.from).into_iter().next(),
            sender: unless_author(&envelope.sender).into_iter().next(),
            to: Mailbox::list(&envelope.to),
            cc: Mailbox::list(&envelope.cc),
            bcc: Mailbox::list(&envelope.bcc),
            reply_to: unless_author(&envelope.reply_to),
            subject: decode_words(envelope.subject.as_deref().unwrap_or_default()).trim().into(),
            bytes,
            structure,
        }
    }

    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Returns the Message-ID without its angle brackets.
    pub fn message_id(&self) -> Option<&str> {
        message_ids(self.structure.envelope.message_id.as_deref()?).next()
    }

    /// Returns the subject without the prefixes of replies and forwards.
    pub fn topic(&self) -> &str {
        conversation::topic(&self.subject)
    }

    /// Returns the envelope sender: the user who redirects the message, or else its author.
    pub fn envelope_sender(&self) -> Option<Mailbox> {
        self.redirection().map(|redirection| redirection.from).or_else(|| self.from.clone())
    }

    /// Returns the distinct envelope recipients, sorted: the addresses in To, Cc and Bcc, or in
    /// their Resent counterparts if the message is redirected.
    pub fn recipients(&self) -> Vec<String> {
        let all = match self.redirection() {
            Some(redirection) => redirection.recipients,
            None => [&self.to[..], &self.cc, &self.bcc].concat(),
        };
        let mut addresses: Vec<_> = all.into_iter().map(|one| one.address).collect();
        addresses.sort_by_cached_key(|address| address.to_lowercase());
        addresses.dedup_by(|a, b| a.to_lowercase() == b.to_lowercase());
        addresses
    }

    pub fn importance(&self) -> Importance {
        Importance::from_header(&self.header())
    }

    pub fn class(&self) -> MessageClass {
        let root = &self.structure.root;
        let is_pkcs7 = |protocol: String| protocol.to_ascii_lowercase().contains("pkcs7");
        match (root.kind.as_str(), root.subtype.as_str()) {
            ("application", "pkcs7-mime" | "x-pkcs7-mime") => MessageClass::Smime,
            ("multipart", "signed") if root.param("protocol").is_some_and(is_pkcs7) => {
                MessageClass::SmimeSigned
            }
            ("multipart", "report") => {
                let report = root.children.get(1).and_then(|part| self.report_class(part));
                report.unwrap_or(MessageClass::Note)
            }
            _ => MessageClass::Note,
        }
    }

    /// Classifies the machine-readable part of a DSN (RFC 3464) or an MDN (RFC 8098).
    fn report_class(&self, part: &BodyPart) -> Option<MessageClass> {
        let text = part.text(self.bytes).to_ascii_lowercase();
        let has = |field: &str, value: &str| {
            text.lines().any(|line| line.starts_with(field) && line.contains(value))
        };
        Some(match part.subtype.trim_start_matches("global-") {
            "delivery-status" if has("action:", "failed") => MessageClass::NonDeliveryReport,
            "delivery-status" if has("action:", "delayed") => MessageClass::DelayReport,
            "delivery-status" => MessageClass::DeliveryReport,
            "disposition-notification" if has("disposition:", "deleted") => {
                MessageClass::NotReadReceipt
            }
            "disposition-notification" => MessageClass::ReadReceipt,
            _ => return None,
        })
    }

    /// Returns the decoded content of one of this message's attachments.
    pub fn content_of(&self, attachment: &Attachment<'_>) -> Cow<'a, [u8]> {
        attachment.part.content(self.bytes)
    }

    fn header_of(&self, part: &BodyPart) -> Header<'a> {
        let range = part.header as usize..part.body as usize;
        Header::from_bytes(self.bytes.get(range).unwrap_or_default())
    }

    fn header(&self) -> Header<'a> {
        self.header_of(&self.structure.root)
    }

    /// Returns the unfolded value of the first header field with this name.
    fn field(&self, name: &str) -> Option<String> {
        let header = self.header();
        Some(header.text(&header.all(name).next()?).trim().to_owned())
    }
}

/// Returns the message ids in a field value, without their angle brackets.
fn message_ids(value: &str) -> impl Iterator<Item = &str> {
    let ids = value.split('<').skip(1).filter_map(|rest| Some(rest.split_once('>')?.0.trim()));
    ids.filter(|id| !id.is_empty())
}
