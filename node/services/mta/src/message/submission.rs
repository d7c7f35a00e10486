//! Validates a submitted message and adds missing header fields (RFC 6409 §8).

use posthouse_cluster::Timestamp;
use posthouse_mime::{
    Field, Header, address_list, fields::is_mbox_from_line, parse_addresses, write_addresses,
};
use posthouse_smtp_proto::{Address, Rejection, Reply};

use super::{MAX_HEADER, date_time, originator};

/// A submitted message after validation and completion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompletedMessage {
    /// The originator addresses, each of which must belong to the user.
    pub originators: Vec<String>,
    /// The originator who resends the message. Its From and Sender are then not among the originators.
    pub resender: Option<String>,
    /// The message with Date and Message-ID and without Bcc. Long lines have not been wrapped.
    pub message: Vec<u8>,
}

/// Fields that may occur only once (RFC 5322 §3.6) and that identify the author and the date.
const UNIQUE_FIELDS: [&str; 4] = ["From", "Sender", "Date", "Message-ID"];
/// Fields that recipients must not see.
const STRIPPED_FIELDS: [&str; 3] = ["Bcc", "Resent-Bcc", "Return-Path"];
/// Address fields that replies are sent to.
const ADDRESS_FIELDS: [&str; 5] = ["To", "Cc", "Reply-To", "Resent-To", "Resent-Cc"];

/// Validates and completes a message. A missing Message-ID is built from `id`, and a missing From
/// is set to `sender`.
pub fn complete_submission(
    message: &[u8],
    sender: Option<&str>,
    host: &str,
    id: &str,
    at: Timestamp,
) -> Result<CompletedMessage, Rejection> {
    let header = Header::parse(message);
    if header.bytes().len() > MAX_HEADER {
        return Err(Reply::HeaderTooLarge.into());
    }
    if let Some(name) = UNIQUE_FIELDS.iter().find(|name| header.all(name).count() > 1) {
        return Err(Rejection::new(Reply::DuplicateField, (*name).to_owned()));
    }
    let claims = originator::read(&header, sender)?;
    let mut out =
        HeaderWriter { bytes: Vec::with_capacity(message.len() + 256), last: LastField::Omitted };
    let has_address =
        |field: Field<'_>| claims.get(&field).is_none_or(|claim| !claim.addresses.is_empty());
    if !header.all("From").any(has_address) {
        let missing = "the From field is missing; write it as From: Name <name@example.net>";
        let sender = sender.ok_or_else(|| Rejection::new(Reply::BadHeader, missing))?;
        out.line("From", &format!("<{sender}>"));
    }
    if header.all("Date").next().is_none() {
        out.line("Date", &date_time(at));
    }
    if header.all("Message-ID").next().is_none() {
        out.line("Message-ID", &format!("<{id}@{host}>"));
    }
    copy_fields(&header, &claims, &mut out)?;
    let HeaderWriter { mut bytes, .. } = out;
    bytes.extend_from_slice(b"\r\n");
    bytes.extend_from_slice(message.get(header.bytes().len()..).unwrap_or_default());
    Ok(CompletedMessage {
        originators: claims.addresses(),
        resender: claims.resender(),
        message: bytes,
    })
}

/// Copies the header fields, removing or repairing those that need it.
fn copy_fields(
    header: &Header<'_>,
    claims: &originator::Originators<'_>,
    out: &mut HeaderWriter,
) -> Result<(), Rejection> {
    // The address fields of a signed message are not repaired.
    let is_signed = header.all("DKIM-Signature").next().is_some();
    for line in header.lines() {
        let field = match line {
            Ok(field) => field,
            Err(line) => {
                out.stray_line(line)?;
                continue;
            }
        };
        if STRIPPED_FIELDS.iter().any(|name| field.is(name)) {
            out.last = LastField::Omitted;
        } else if let Some(claim) = claims.get(&field) {
            match &claim.rewritten {
                _ if claim.addresses.is_empty() => {}
                Some(value) => out.line(field.name, value),
                None => out.field(field.raw),
            }
            out.last = LastField::Addresses;
        } else if !is_signed && ADDRESS_FIELDS.iter().any(|name| field.is(name)) {
            match repair_address_list(&header.text(&field)) {
                Some(value) if value.is_empty() => {}
                Some(value) => out.line(field.name, &value),
                None => out.field(field.raw),
            }
            out.last = LastField::Addresses;
        } else {
            out.field(field.raw);
            out.last = LastField::Other;
        }
    }
    Ok(())
}

/// Returns a valid replacement for a malformed address list whose meaning is unambiguous. Other
/// servers would misinterpret the original field or treat the message as spam. International
/// domains become A-labels as in the envelope, because the next hop may not support SMTPUTF8.
fn repair_address_list(value: &str) -> Option<String> {
    let is_ready = |text: &String| Address::is_valid(text) && ascii_domain(text).is_none();
    if address_list(value).is_some_and(|list| list.iter().all(is_ready)) {
        return None;
    }
    let mut list = parse_addresses(value, usize::MAX);
    for one in &mut list {
        if let (Some(local), Some(host)) = (&one.mailbox, &mut one.host)
            && let Some(domain) = ascii_domain(&format!("{local}@{host}"))
        {
            *host = domain;
        }
    }
    let is_unambiguous = list.iter().all(|one| match (&one.mailbox, &one.host) {
        (Some(local), Some(host)) => Address::is_valid(&format!("{local}@{host}")),
        _ => true,
    });
    is_unambiguous.then(|| write_addresses(&list))
}

/// Returns the domain as A-labels if nothing else keeps the address from being ASCII.
fn ascii_domain(text: &str) -> Option<String> {
    let path = Address::parse(text).filter(|path| path.is_international)?;
    (!path.address.needs_utf8()).then(|| path.address.domain().to_owned())
}

/// Builds the header of the completed message.
struct HeaderWriter {
    bytes: Vec<u8>,
    last: LastField,
}

/// The kind of field that was processed last.
enum LastField {
    /// The field was removed.
    Omitted,
    /// The field contains addresses.
    Addresses,
    /// Any other field.
    Other,
}

impl HeaderWriter {
    fn line(&mut self, name: &str, value: &str) {
        self.bytes.extend_from_slice(format!("{name}: {value}\r\n").as_bytes());
    }

    /// Copies a field unchanged, except that missing folding white space is added.
    fn field(&mut self, raw: &[u8]) {
        for (at, line) in raw.split_inclusive(|byte| *byte == b'\n').enumerate() {
            if at > 0 && !matches!(line.first(), Some(b' ' | b'\t')) {
                self.bytes.push(b' ');
            }
            self.bytes.extend_from_slice(line);
        }
        if !raw.ends_with(b"\n") {
            self.bytes.extend_from_slice(b"\r\n");
        }
    }

    /// Handles a header line that is not a field by treating it as a continuation of the previous
    /// field. After an address field the line is rejected, because its meaning would be a guess.
    fn stray_line(&mut self, line: &[u8]) -> Result<(), Rejection> {
        match self.last {
            _ if is_mbox_from_line(line) => Ok(()),
            LastField::Omitted => Ok(()),
            LastField::Other => {
                self.bytes.push(b' ');
                self.field(line);
                Ok(())
            }
            LastField::Addresses => {
                let line = originator::excerpt(String::from_utf8_lossy(line).trim_end());
                let text = format!(
                    "the line {line:?} is not a header field; indent it if it continues the \
                     previous field, or put an empty line before the body"
                );
                Err(Rejection::new(Reply::BadHeader, text))
            }
        }
    }
}
