//! The envelope and body structure of a message (RFC 9051 §7.5.2), which are parsed once on append
//! and cached.

mod decode;
mod header_values;
mod parser;

use serde::{Deserialize, Serialize};

use crate::{address::MailAddress, decode_words, params};
pub use decode::base64;
pub(crate) use header_values::declared_boundary;

/// The data for IMAP's ENVELOPE and BODYSTRUCTURE, with the position of each part in the message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageStructure {
    pub envelope: MailEnvelope,
    /// The top-level part.
    pub root: BodyPart,
}

/// The header fields of ENVELOPE, unfolded but not decoded (RFC 2047).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailEnvelope {
    /// The text of the Date field.
    pub date: Option<String>,
    /// The Date field in seconds since the Unix epoch.
    pub sent: Option<i64>,
    pub subject: Option<String>,
    pub from: Vec<MailAddress>,
    /// The Sender field, which defaults to From.
    pub sender: Vec<MailAddress>,
    /// The Reply-To field, which defaults to From.
    pub reply_to: Vec<MailAddress>,
    pub to: Vec<MailAddress>,
    pub cc: Vec<MailAddress>,
    pub bcc: Vec<MailAddress>,
    pub in_reply_to: Option<String>,
    pub message_id: Option<String>,
}

/// A MIME body part.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BodyPart {
    /// The media type, in lower case.
    pub kind: String,
    /// The media subtype, in lower case.
    pub subtype: String,
    /// The Content-Type parameters. Non-ASCII extended values stay encoded under `name*`
    /// (RFC 2231 §6).
    pub params: Vec<(String, String)>,
    /// Content-ID.
    pub id: Option<String>,
    /// Content-Description.
    pub description: Option<String>,
    /// Content-Transfer-Encoding in lower case, which defaults to `7bit`.
    pub encoding: String,
    /// Content-MD5.
    pub md5: Option<String>,
    /// Content-Disposition and its parameters.
    pub disposition: Option<(String, Vec<(String, String)>)>,
    /// Content-Language.
    pub language: Vec<String>,
    /// Content-Location.
    pub location: Option<String>,
    /// The offset of the part's header in the message.
    pub header: u32,
    /// The offset of the part's body, after the blank line.
    pub body: u32,
    /// The offset after the last byte of the part's body.
    pub end: u32,
    /// The number of lines in the body.
    pub lines: u32,
    /// The parts of a multipart, in order.
    pub children: Vec<BodyPart>,
    /// The message of a message/rfc822 part. Its offsets count from the start of the outermost message.
    pub message: Option<Box<MessageStructure>>,
}

impl BodyPart {
    /// Returns the decoded value of a Content-Type parameter in either plain or RFC 2231 form.
    pub fn param(&self, name: &str) -> Option<String> {
        params::find(&self.params, name)
    }

    /// Returns the decoded file name of an attachment.
    pub fn file_name(&self) -> Option<String> {
        let disposition = self.disposition.as_ref();
        let name = disposition.and_then(|(_, list)| params::find(list, "filename"));
        let name = name.or_else(|| self.param("name"))?;
        Some(decode_words(&name)).filter(|name| !name.is_empty())
    }
}

impl MessageStructure {
    /// Maximum nesting depth of parts. Deeper content is treated as opaque.
    pub const MAX_DEPTH: usize = 64;
    /// Maximum number of parts. Any further content is included in the last part.
    pub const MAX_PARTS: usize = 2_000;
    /// Maximum number of addresses in one header field.
    pub const MAX_ADDRESSES: usize = 5_000;

    /// Parses a message. This never fails: a message without any structure is a single text part.
    /// The time is linear in the length and reaches a second for the largest messages, so do not
    /// call this on the async runtime.
    pub fn parse(message: &[u8]) -> Self {
        parser::parse_structure(message).0
    }

    /// Like [`Self::parse`], and also returns whether the result describes every part. It does not if
    /// the parser skipped a part, or cut short a field that gives a part's type, name or encoding.
    /// A content filter must not report such a message as checked.
    pub fn parse_checked(message: &[u8]) -> (Self, bool) {
        parser::parse_structure(message)
    }
}

#[cfg(test)]
mod tests;
