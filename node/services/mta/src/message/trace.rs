//! Trace fields (RFC 5321 §4.4).

use std::net::IpAddr;

use posthouse_cluster::Timestamp;
use posthouse_mime::Header;

/// The content of a Received field.
#[derive(Clone, Debug)]
pub struct ReceivedField {
    /// The client's HELO name.
    pub helo: String,
    /// The client's IP address. It is `None` for authenticated users, so that their location is not
    /// disclosed.
    pub address: Option<IpAddr>,
    /// The name of this host.
    pub host: String,
    /// ESMTP or UTF8SMTP, followed by S for TLS and A for authentication (RFC 3848, RFC 6531 §4.3).
    pub protocol: &'static str,
    /// The TLS version and cipher suite, if TLS is in use.
    pub tls: Option<String>,
    /// The log id of the transaction.
    pub id: String,
    /// The recipient, if there is exactly one.
    pub recipient: Option<String>,
    /// The time of receipt.
    pub at: Timestamp,
}

/// Formats a date and time as specified in RFC 5322 §3.3.
pub fn date_time(at: Timestamp) -> String {
    posthouse_mime::format_date(at.seconds())
}

impl ReceivedField {
    /// Returns the folded Received field.
    pub fn format(&self) -> String {
        let from = match self.address {
            Some(IpAddr::V4(address)) => format!("from {} ([{address}])\r\n\t", self.helo),
            Some(IpAddr::V6(address)) => format!("from {} ([IPv6:{address}])\r\n\t", self.helo),
            None => String::new(),
        };
        let tls = self.tls.as_ref().map(|tls| format!(" ({tls})\r\n\t")).unwrap_or_default();
        let recipient =
            self.recipient.as_ref().map(|r| format!("\r\n\tfor <{r}>")).unwrap_or_default();
        let Self { host, protocol, id, .. } = self;
        let gap = if tls.is_empty() { " " } else { "" };
        format!(
            "Received: {from}by {host} (Posthouse) with {protocol}{tls}{gap}id {id}{recipient};\r\n\t{}\r\n",
            date_time(self.at)
        )
    }
}

/// Prepends Return-Path, Delivered-To (if given) and Received to `message`. If the message has no
/// header or no blank line after it, the blank line is added, so that all parsers find the body.
pub fn with_trace(
    sender: &str,
    delivered_to: Option<&str>,
    trace: &ReceivedField,
    message: &[u8],
) -> Vec<u8> {
    let to = delivered_to.map(delivered_to_field).unwrap_or_default();
    let head = format!("Return-Path: <{sender}>\r\n{to}{}", trace.format());
    let header = Header::parse(message);
    // A leading mbox separator line is removed.
    let mbox = header.lines().next().and_then(Result::err).map_or(0, <[u8]>::len);
    let (fields, text) = message.split_at(header.bytes().len());
    let blank = if header.has_blank_line() || text.is_empty() { &b""[..] } else { b"\r\n" };
    [head.as_bytes(), fields.get(mbox..).unwrap_or_default(), blank, text].concat()
}

const RETURN_PATH: &[u8] = b"Return-Path:";
const DELIVERED_TO: &[u8] = b"Delivered-To:";

fn delivered_to_field(to: &str) -> String {
    format!("Delivered-To: {to}\r\n")
}

/// Splits off the first line if it is the field `name`.
fn split_first_field<'a>(message: &'a [u8], name: &[u8]) -> (&'a [u8], &'a [u8]) {
    let line = message.windows(2).position(|pair| pair == b"\r\n").map(|at| at + 2);
    let split =
        line.filter(|_| message.starts_with(name)).and_then(|end| message.split_at_checked(end));
    split.unwrap_or((&[], message))
}

/// Removes the Return-Path and Delivered-To fields that this server prepended. They are meant only
/// for local mailboxes.
pub fn strip_delivery_fields(message: &[u8]) -> &[u8] {
    let (path, rest) = split_first_field(message, RETURN_PATH);
    if path.is_empty() { message } else { split_first_field(rest, DELIVERED_TO).1 }
}

/// Returns a copy of the message with Delivered-To set to `to`, or `None` if the field already has
/// that value.
pub fn with_delivered_to(message: &[u8], to: Option<&str>) -> Option<Vec<u8>> {
    let (path, rest) = split_first_field(message, RETURN_PATH);
    let (before, rest) =
        if path.is_empty() { (&[][..], rest) } else { split_first_field(rest, DELIVERED_TO) };
    let line = to.map(delivered_to_field).unwrap_or_default();
    (before != line.as_bytes()).then(|| [path, line.as_bytes(), rest].concat())
}

/// Marks a scheduling message as private.
pub(crate) fn with_private_mark(message: &[u8]) -> Vec<u8> {
    with_field(message, &format!("{}: event\r\n", posthouse_mime::privacy::PRIVATE_EVENT_FIELD))
}

/// Marks a notice as private if it quotes a private message.
pub(crate) fn with_sensitivity(notice: Vec<u8>, is_private: bool) -> Vec<u8> {
    if is_private { with_field(&notice, "Sensitivity: Private\r\n") } else { notice }
}

/// Inserts a field after `Return-Path` and `Delivered-To`.
fn with_field(message: &[u8], line: &str) -> Vec<u8> {
    let (path, rest) = split_first_field(message, RETURN_PATH);
    let (delivered_to, rest) = split_first_field(rest, DELIVERED_TO);
    [path, delivered_to, line.as_bytes(), rest].concat()
}
