//! Trace fields (RFC 5321 §4.4).

use std::net::IpAddr;

use posthouse_cluster::Timestamp;
use posthouse_mime::Header;

/// What a Received field says.
#[derive(Clone, Debug)]
pub struct Trace {
    /// What the client called itself.
    pub helo: String,
    /// Where it came from; `None` for users of ours, whose whereabouts are nobody's business.
    pub address: Option<IpAddr>,
    /// This host.
    pub host: String,
    /// ESMTP or ESMTP with S for TLS and A for a sign-on, UTF8SMTP likewise (RFC 3848, RFC 6531 §4.3).
    pub with: &'static str,
    /// TLS version and cipher suite, if under TLS.
    pub tls: Option<String>,
    /// Id of the transaction, for the log.
    pub id: String,
    /// The recipient, if there is just one.
    pub recipient: Option<String>,
    /// When.
    pub at: Timestamp,
}

/// Date and time as in RFC 5322 §3.3.
pub fn date_time(at: Timestamp) -> String {
    posthouse_mime::date_time(at.seconds())
}

impl Trace {
    /// The field, folded.
    pub fn received(&self) -> String {
        let from = match self.address {
            Some(IpAddr::V4(address)) => format!("from {} ([{address}])\r\n\t", self.helo),
            Some(IpAddr::V6(address)) => format!("from {} ([IPv6:{address}])\r\n\t", self.helo),
            None => String::new(),
        };
        let tls = self.tls.as_ref().map(|tls| format!(" ({tls})\r\n\t")).unwrap_or_default();
        let recipient =
            self.recipient.as_ref().map(|r| format!("\r\n\tfor <{r}>")).unwrap_or_default();
        let Self { host, with, id, .. } = self;
        let gap = if tls.is_empty() { " " } else { "" };
        format!(
            "Received: {from}by {host} (Posthouse) with {with}{tls}{gap}id {id}{recipient};\r\n\t{}\r\n",
            date_time(self.at)
        )
    }
}

/// `message` with Return-Path, Delivered-To if there is an address for all who get it here, and Received in front. A message without a
/// header, or without the blank line behind it, gets that line, so that everybody finds the text.
pub fn with_trace(
    sender: &str,
    delivered_to: Option<&str>,
    trace: &Trace,
    message: &[u8],
) -> Vec<u8> {
    let to = delivered_to.map(delivered).unwrap_or_default();
    let head = format!("Return-Path: <{sender}>\r\n{to}{}", trace.received());
    let header = Header::of(message);
    // the line that an mbox file has before a message
    let mbox = header.lines().next().and_then(Result::err).map_or(0, <[u8]>::len);
    let (fields, text) = message.split_at(header.bytes().len());
    let blank = if header.has_end() || text.is_empty() { &b""[..] } else { b"\r\n" };
    [head.as_bytes(), fields.get(mbox..).unwrap_or_default(), blank, text].concat()
}

const RETURN_PATH: &[u8] = b"Return-Path:";
const DELIVERED_TO: &[u8] = b"Delivered-To:";

fn delivered(to: &str) -> String {
    format!("Delivered-To: {to}\r\n")
}

/// Cuts off the first line if it is this field.
fn cut<'a>(message: &'a [u8], name: &[u8]) -> (&'a [u8], &'a [u8]) {
    let line = message.windows(2).position(|pair| pair == b"\r\n").map(|at| at + 2);
    let cut =
        line.filter(|_| message.starts_with(name)).and_then(|end| message.split_at_checked(end));
    cut.unwrap_or((&[], message))
}

/// `message` without Return-Path and Delivered-To that this server put in front: they are for mailboxes only.
pub fn strip_last_hop(message: &[u8]) -> &[u8] {
    let (path, rest) = cut(message, RETURN_PATH);
    if path.is_empty() { message } else { cut(rest, DELIVERED_TO).1 }
}

/// The message for those who get it by another address than the others: `None` if it says so already.
pub fn with_delivered_to(message: &[u8], to: Option<&str>) -> Option<Vec<u8>> {
    let (path, rest) = cut(message, RETURN_PATH);
    let (before, rest) = if path.is_empty() { (&[][..], rest) } else { cut(rest, DELIVERED_TO) };
    let line = to.map(delivered).unwrap_or_default();
    (before != line.as_bytes()).then(|| [path, line.as_bytes(), rest].concat())
}
