//! Builds the notification messages that the server itself sends.

use std::fmt::Write;

use posthouse_cluster::Timestamp;
use posthouse_mime::compose::{MimeWriter, TransferEncoding};

use super::date_time;

/// Maximum length of a line in octets, which is below the SMTP limit (RFC 5321 §4.5.3.1.6).
const MAX_LINE: usize = 900;

/// A message that the server itself sends to a user or to postmaster.
pub(crate) struct Notification<'a> {
    /// The host name and the number from which the Message-ID is formed.
    pub(crate) host: &'a str,
    pub(crate) id: u128,
    pub(crate) at: Timestamp,
    /// The author, which must be a local address.
    pub(crate) from: &'a str,
    pub(crate) to: &'a str,
    pub(crate) subject: &'a str,
    pub(crate) text: &'a str,
}

impl Notification<'_> {
    pub(crate) fn build(self) -> Vec<u8> {
        let Self { host, id, at, from, to, subject, text } = self;
        let subject: String = subject.chars().take(MAX_LINE).collect();
        MimeWriter::new()
            .field("Return-Path", "<>")
            .field("From", &format!("Posthouse <{from}>"))
            .field("To", &format!("<{to}>"))
            .text_field("Subject", &subject)
            .field("Date", &date_time(at))
            .field("Message-ID", &format!("<{id:032x}@{host}>"))
            .field("Auto-Submitted", "auto-generated")
            .field("MIME-Version", "1.0")
            .field("Content-Type", "text/plain; charset=utf-8")
            .body(TransferEncoding::EightBit, wrap_lines(text).as_bytes())
    }
}

/// Returns the text with CRLF after each line, without control characters and overlong lines.
pub(super) fn wrap_lines(text: &str) -> String {
    let mut out = String::new();
    for line in text.lines() {
        let mut rest: String = line.chars().filter(|c| !c.is_control()).collect();
        while rest.len() > MAX_LINE {
            let tail = rest.split_off(rest.floor_char_boundary(MAX_LINE));
            let _ = write!(out, "{rest}\r\n");
            rest = tail;
        }
        let _ = write!(out, "{rest}\r\n");
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subject_keeps_non_ascii_names_on_one_line() {
        let (from, to, subject) = ("a@x.test", "b@x.test", "Jörg\nBcc: x");
        let message = Notification {
            host: "h.test",
            id: 1,
            at: Timestamp(0),
            from,
            to,
            subject,
            text: "text",
        }
        .build();
        let message = String::from_utf8(message).unwrap();
        assert!(message.contains("\r\nSubject: =?utf-8?Q?J=C3=B6rg_Bcc=3A_x?=\r\n"), "{message}");
    }
}
