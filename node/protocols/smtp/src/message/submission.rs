//! Validates a submitted message and adds missing header fields (RFC 6409 §8).

use posthouse_cluster::Timestamp;
use posthouse_mime::{Field, Header, address_list, addresses, fields::is_mbox, write_addresses};

use super::{MAX_HEADER, claims, date_time};
use crate::codec::{Address, Refused, Reply};

/// A submitted message after validation and completion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completed {
    /// The originator addresses, each of which must belong to the user.
    pub claimed: Vec<String>,
    /// The message with Date and Message-ID and without Bcc. Long lines have not been wrapped.
    pub message: Vec<u8>,
}

/// Fields that may occur only once (RFC 5322 §3.6) and that identify the author and the date.
const SINGLE: [&str; 4] = ["From", "Sender", "Date", "Message-ID"];
/// Fields that recipients must not see.
const PRIVATE: [&str; 3] = ["Bcc", "Resent-Bcc", "Return-Path"];
/// Address fields that replies are sent to.
const LISTS: [&str; 5] = ["To", "Cc", "Reply-To", "Resent-To", "Resent-Cc"];

/// Validates and completes a message. A missing Message-ID is built from `id`, and a missing From
/// is set to `sender`.
pub fn complete(
    message: &[u8],
    sender: Option<&str>,
    host: &str,
    id: &str,
    at: Timestamp,
) -> Result<Completed, Refused> {
    let header = Header::of(message);
    if header.bytes().len() > MAX_HEADER {
        return Err(Reply::HeaderTooLarge.into());
    }
    if let Some(name) = SINGLE.iter().find(|name| header.all(name).count() > 1) {
        return Err(Refused::new(Reply::DoubleField, (*name).to_owned()));
    }
    let claims = claims::read(&header, sender)?;
    let mut out = Out { bytes: Vec::with_capacity(message.len() + 256), last: Last::Left };
    let says_from =
        |field: Field<'_>| claims.of(&field).is_none_or(|claim| !claim.addresses.is_empty());
    if !header.all("From").any(says_from) {
        let missing = "From is missing; write it as From: Name <name@example.net>";
        let sender = sender.ok_or_else(|| Refused::new(Reply::BadHeader, missing))?;
        out.line("From", &format!("<{sender}>"));
    }
    if header.all("Date").next().is_none() {
        out.line("Date", &date_time(at));
    }
    if header.all("Message-ID").next().is_none() {
        out.line("Message-ID", &format!("<{id}@{host}>"));
    }
    // The address fields of a signed message are not repaired.
    let is_signed = header.all("DKIM-Signature").next().is_some();
    for line in header.lines() {
        let field = match line {
            Ok(field) => field,
            Err(line) => {
                out.cut(line)?;
                continue;
            }
        };
        if PRIVATE.iter().any(|name| field.is(name)) {
            out.last = Last::Left;
        } else if let Some(claim) = claims.of(&field) {
            match &claim.value {
                _ if claim.addresses.is_empty() => {}
                Some(value) => out.line(field.name, value),
                None => out.field(field.raw),
            }
            out.last = Last::Addresses;
        } else if !is_signed && LISTS.iter().any(|name| field.is(name)) {
            match proper(&header.text(&field)) {
                Some(value) if value.is_empty() => {}
                Some(value) => out.line(field.name, &value),
                None => out.field(field.raw),
            }
            out.last = Last::Addresses;
        } else {
            out.field(field.raw);
            out.last = Last::Text;
        }
    }
    let Out { mut bytes, .. } = out;
    bytes.extend_from_slice(b"\r\n");
    bytes.extend_from_slice(message.get(header.bytes().len()..).unwrap_or_default());
    Ok(Completed { claimed: claims.addresses(), message: bytes })
}

/// Returns a valid replacement for a malformed address list whose meaning is unambiguous. Other
/// servers would misinterpret the original field or treat the message as spam.
fn proper(value: &str) -> Option<String> {
    let is_address = |text: &str| Address::parse(text).is_some();
    if address_list(value).is_some_and(|list| list.iter().all(|text| is_address(text))) {
        return None;
    }
    let list = addresses(value, usize::MAX);
    let is_clear = list.iter().all(|one| match (&one.mailbox, &one.host) {
        (Some(local), Some(host)) => is_address(&format!("{local}@{host}")),
        _ => true,
    });
    is_clear.then(|| write_addresses(&list))
}

/// Builds the header of the completed message.
struct Out {
    bytes: Vec<u8>,
    last: Last,
}

/// The kind of field that was processed last.
enum Last {
    /// The field was removed.
    Left,
    /// The field contains addresses.
    Addresses,
    /// Any other field.
    Text,
}

impl Out {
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
    fn cut(&mut self, line: &[u8]) -> Result<(), Refused> {
        match self.last {
            _ if is_mbox(line) => Ok(()),
            Last::Left => Ok(()),
            Last::Text => {
                self.bytes.push(b' ');
                self.field(line);
                Ok(())
            }
            Last::Addresses => {
                let line = claims::short(String::from_utf8_lossy(line).trim_end());
                let text = format!(
                    "the line {line:?} is no field; begin it with a space if it belongs to the one before, or put an empty line before the text"
                );
                Err(Refused::new(Reply::BadHeader, text))
            }
        }
    }
}
