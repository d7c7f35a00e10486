//! Builds the notification messages that the server itself sends.

use std::fmt::Write;

use posthouse_cluster::Timestamp;

use super::date_time;

/// Maximum length of a line in octets, which is below the SMTP limit (RFC 5321 §4.5.3.1.6).
const MAX_LINE: usize = 900;

/// Builds a notification to `to`. `from` must be a local address.
pub(crate) fn build_notification(
    (host, id, at): (&str, u128, Timestamp),
    (from, to): (&str, &str),
    subject: &str,
    text: &str,
) -> Vec<u8> {
    // The subject must be a single ASCII line, whatever names it contains.
    let plain = |c: char| if c == ' ' || c.is_ascii_graphic() { c } else { '?' };
    let subject: String = subject.chars().map(plain).take(MAX_LINE).collect();
    let mut out = format!(
        "Return-Path: <>\r\nFrom: Posthouse <{from}>\r\nTo: <{to}>\r\nSubject: {subject}\r\nDate: {}\r\n\
         Message-ID: <{id:032x}@{host}>\r\nAuto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\n\
         Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n\r\n",
        date_time(at),
    );
    for line in text.lines() {
        let mut rest: String = line.chars().filter(|c| !c.is_control()).collect();
        while rest.len() > MAX_LINE {
            let tail = rest.split_off(rest.floor_char_boundary(MAX_LINE));
            let _ = write!(out, "{rest}\r\n");
            rest = tail;
        }
        let _ = write!(out, "{rest}\r\n");
    }
    out.into_bytes()
}
