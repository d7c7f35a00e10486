//! Parses POP3 responses (RFC 1939). This module performs no I/O.

use data_encoding::HEXLOWER;
use md5::{Digest as _, Md5};

/// Maximum length of a server's text in an error message, in characters.
const MAX_TEXT: usize = 200;
/// Maximum length of a unique id. RFC 1939 allows 70 characters, which some servers exceed.
const MAX_UNIQUE_ID: usize = 255;

/// A status line.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Status {
    pub(crate) is_ok: bool,
    /// The text after the status indicator, without control characters.
    pub(crate) text: String,
}

impl Status {
    pub(crate) fn parse(line: &[u8]) -> Option<Self> {
        let ok = line.strip_prefix(b"+OK");
        let text = String::from_utf8_lossy(ok.or_else(|| line.strip_prefix(b"-ERR"))?.trim_ascii());
        Some(Self { is_ok: ok.is_some(), text: text.chars().filter(|c| !c.is_control()).collect() })
    }

    /// Returns the text for an error message, or nothing if it may echo the password.
    pub(crate) fn quote(&self, password: &str) -> String {
        match self.text.is_empty() || self.text.contains(password.trim()) {
            true => String::new(),
            false => format!(" ({})", self.text.chars().take(MAX_TEXT).collect::<String>()),
        }
    }

    /// Returns the APOP digest for a greeting. The timestamp must be an ASCII message id, because
    /// arbitrary bytes would let a server recover the password through MD5 collisions.
    pub(crate) fn apop_digest(&self, password: &str) -> Option<String> {
        let (id, _) = self.text.split_once('<')?.1.split_once('>')?;
        (id.contains('@') && id.bytes().all(|byte| byte.is_ascii_graphic())).then(|| {
            let digest = Md5::digest(format!("<{id}>{password}"));
            HEXLOWER.encode(&digest)
        })
    }
}

/// Removes the dot-stuffing from a line of a multi-line response. Returns `None` for the line that
/// terminates the response.
pub(crate) fn unstuff(line: &[u8]) -> Option<&[u8]> {
    (line != b".\r\n").then(|| line.strip_prefix(b".").unwrap_or(line))
}

/// Parses the response to LIST or UIDL into message numbers and values. A line that cannot be
/// parsed yields `None`.
pub(crate) fn listing(response: &[u8]) -> impl Iterator<Item = Option<(u32, String)>> {
    let lines = response.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty());
    lines.map(|line| {
        let line = String::from_utf8_lossy(line);
        let (number, value) = line.trim().split_once([' ', '\t'])?;
        let is_valid = value.len() <= MAX_UNIQUE_ID && !value.trim().contains(char::is_control);
        is_valid.then_some((number.parse().ok()?, value.trim().to_owned()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn apop_digest_matches_rfc_1939_and_needs_an_ascii_timestamp() {
        let digest = |line: &str| Status::parse(line.as_bytes()).unwrap().apop_digest("tanstaaf");
        let example = digest("+OK POP3 server ready <1896.697170952@dbc.mtview.ca.us>\r\n");
        assert_eq!(example.unwrap(), "c4c9334bac560ecc979e58001b3e22fb");
        assert_eq!((digest("+OK ready"), digest("+OK <ü@x>")), (None, None));
    }

    #[test]
    fn text_that_echoes_the_password_is_not_quoted() {
        let quote = |line: &[u8]| Status::parse(line).unwrap().quote("s3cret");
        assert_eq!(quote(b"-ERR [AUTH] \x1bfailed\r\n"), " ([AUTH] failed)");
        assert_eq!(quote(b"-ERR unknown command: PASS s3cret\r\n"), "");
        assert_eq!(Status::parse(b"* OK IMAP ready\r\n"), None);
    }

    #[test]
    fn listing_reports_lines_that_cannot_be_parsed() {
        let parsed: Vec<_> = listing(b"1 a\r\nx y\r\n2\r\n\r\n3  b c\r\n").collect();
        assert_eq!(parsed, [Some((1, "a".into())), None, None, Some((3, "b c".into()))]);
    }
}
