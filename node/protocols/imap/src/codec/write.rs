//! Encodes responses.

use std::fmt::{Display, Write as _};

use bytes::{Bytes, BytesMut};
use posthouse_auth::ConnectionTrace;
use posthouse_store::Flags;

/// The maximum length in bytes of a string that is sent quoted rather than as a literal.
const MAX_QUOTED: usize = 1_000;

const SYSTEM_FLAGS: &[(u8, &str)] = &[
    (Flags::ANSWERED, "\\Answered"),
    (Flags::FLAGGED, "\\Flagged"),
    (Flags::DELETED, "\\Deleted"),
    (Flags::SEEN, "\\Seen"),
    (Flags::DRAFT, "\\Draft"),
];

/// Response codes (RFC 9051 §7.1, RFC 5530, RFC 7162, RFC 4978). Their protocol names are defined
/// only here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum ResponseCode {
    AlreadyExists,
    AuthenticationFailed,
    BadCharset,
    Cannot,
    Closed,
    CompressionActive,
    Corruption,
    Expired,
    HasChildren,
    Limit,
    NonExistent,
    NoPerm,
    OverQuota,
    PrivacyRequired,
    ReadOnly,
    ReadWrite,
    ServerBug,
    TooBig,
    TryCreate,
    Unavailable,
    UnknownCte,
    UseAttr,
}

impl ResponseCode {
    /// Returns the code as it is sent, without brackets.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::AlreadyExists => "ALREADYEXISTS",
            Self::AuthenticationFailed => "AUTHENTICATIONFAILED",
            Self::Expired => "EXPIRED",
            Self::BadCharset => "BADCHARSET (US-ASCII UTF-8)",
            Self::Cannot => "CANNOT",
            Self::Closed => "CLOSED",
            Self::CompressionActive => "COMPRESSIONACTIVE",
            Self::Corruption => "CORRUPTION",
            Self::HasChildren => "HASCHILDREN",
            Self::Limit => "LIMIT",
            Self::NonExistent => "NONEXISTENT",
            Self::NoPerm => "NOPERM",
            Self::OverQuota => "OVERQUOTA",
            Self::PrivacyRequired => "PRIVACYREQUIRED",
            Self::ReadOnly => "READ-ONLY",
            Self::ReadWrite => "READ-WRITE",
            Self::ServerBug => "SERVERBUG",
            Self::TooBig => "TOOBIG",
            Self::TryCreate => "TRYCREATE",
            Self::Unavailable => "UNAVAILABLE",
            Self::UnknownCte => "UNKNOWN-CTE",
            Self::UseAttr => "USEATTR",
        }
    }
}

/// A buffer in which responses are encoded.
#[derive(Default)]
pub struct ResponseWriter {
    buffer: BytesMut,
    /// Whether the client has enabled UTF-8 in quoted strings and mailbox names (RFC 9051,
    /// RFC 6855).
    pub utf8: bool,
    /// Receives the status of each response, but no message data.
    pub(crate) trace: ConnectionTrace,
}

impl ResponseWriter {
    /// Returns the number of buffered bytes.
    pub fn len(&self) -> usize {
        self.buffer.len()
    }

    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Removes and returns the buffered bytes.
    pub fn take(&mut self) -> Bytes {
        self.buffer.split().freeze()
    }

    /// Appends text that the server generated, without escaping it.
    pub fn text(&mut self, text: impl Display) -> &mut Self {
        // Writing to memory cannot fail.
        let _ = write!(self.buffer, "{text}");
        self
    }

    /// Appends a decimal number.
    pub fn number(&mut self, mut number: u32) -> &mut Self {
        let mut digits = [b'0'; 10];
        let mut at = digits.len();
        for digit in digits.iter_mut().rev() {
            *digit = b'0' + (number % 10) as u8;
            number /= 10;
            at -= 1;
            if number == 0 {
                break;
            }
        }
        self.bytes(digits.get(at..).unwrap_or_default())
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.buffer
    }

    pub fn clear(&mut self) {
        self.buffer.clear();
    }

    /// Appends raw bytes.
    pub fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.buffer.extend_from_slice(bytes);
        self
    }

    /// Appends an untagged response. The text is not escaped.
    pub fn untagged(&mut self, text: impl Display) {
        if self.trace.is_running() {
            super::trace::record_untagged(&self.trace, &text.to_string());
        }
        self.text("* ").text(text).text("\r\n");
    }

    /// Appends a status response: `tag OK [CODE] text`.
    pub fn status(&mut self, tag: &str, kind: &str, code: Option<&str>, text: &str) {
        // The tag and the text can contain the client's input.
        self.trace.response(|| match code {
            Some(code) => format!("{kind} [{code}]"),
            None => kind.to_owned(),
        });
        self.text(tag).text(" ").text(kind).text(" ");
        if let Some(code) = code {
            self.text("[").text(code).text("] ");
        }
        self.text(text).text("\r\n");
    }

    /// Appends the header of a literal of `length` bytes.
    pub fn literal_header(&mut self, length: usize, binary: bool) {
        self.text(if binary { "~{" } else { "{" }).text(length).text("}\r\n");
    }

    /// Appends a `string`, quoted if possible and otherwise as a literal. NUL characters are
    /// dropped, because neither form allows them.
    pub fn string(&mut self, value: &str) {
        let is_plain = |byte: u8| matches!(byte, b' '..=b'~') && byte != b'"' && byte != b'\\';
        if value.len() <= MAX_QUOTED && value.bytes().all(is_plain) {
            self.bytes(b"\"").bytes(value.as_bytes()).bytes(b"\"");
            return;
        }
        let quotable = value.len() <= MAX_QUOTED
            && value
                .chars()
                .all(|c| c.is_ascii_graphic() || c == ' ' || (self.utf8 && c >= '\u{a0}'));
        if !quotable {
            let value = value.replace('\0', "");
            self.literal_header(value.len(), false);
            self.buffer.extend_from_slice(value.as_bytes());
            return;
        }
        self.buffer.extend_from_slice(b"\"");
        for piece in value.split_inclusive(['"', '\\']) {
            match piece.strip_suffix(['"', '\\']) {
                Some(before) => {
                    let special = if piece.ends_with('"') { "\\\"" } else { "\\\\" };
                    self.text(before).text(special);
                }
                None => {
                    self.text(piece);
                }
            }
        }
        self.buffer.extend_from_slice(b"\"");
    }

    /// Appends an `nstring`.
    pub fn nstring(&mut self, value: Option<&str>) {
        match value {
            Some(value) => self.string(value),
            None => {
                self.bytes(b"NIL");
            }
        }
    }

    /// Appends a mailbox name, in UTF-8 if the client has enabled it and otherwise in modified
    /// UTF-7.
    pub fn mailbox(&mut self, name: &str) {
        if self.utf8 {
            self.string(name);
        } else {
            self.string(&super::utf7::encode(name));
        }
    }

    /// Appends a parenthesised list of flags.
    pub fn flags(&mut self, flags: &Flags) {
        self.bytes(b"(");
        let system =
            SYSTEM_FLAGS.iter().filter(|(bit, _)| flags.system & bit != 0).map(|flag| flag.1);
        let mut before = "";
        for flag in system.chain(flags.keywords.iter().map(String::as_str)) {
            self.bytes(before.as_bytes()).bytes(flag.as_bytes());
            before = " ";
        }
        self.bytes(b")");
    }

    /// Returns the names of all system flags, for FLAGS and PERMANENTFLAGS.
    pub fn all_system_flags() -> String {
        SYSTEM_FLAGS.iter().map(|flag| flag.1).collect::<Vec<_>>().join(" ")
    }

    /// Returns the bit of the system flag with this name, ignoring case.
    pub fn system_flag(name: &str) -> Option<u8> {
        SYSTEM_FLAGS.iter().find(|(_, known)| known.eq_ignore_ascii_case(name)).map(|flag| flag.0)
    }
}
