//! The hashes that identify a collected message. They are stored, so they must never change.

use posthouse_mime::Header;
use uuid::Uuid;

/// The fields in which servers with mbox storage record flags and UIDs, which change over time.
const STATUS_FIELDS: [&str; 8] = [
    "Status",
    "X-Status",
    "X-Keywords",
    "X-UID",
    "X-UIDL",
    "X-IMAP",
    "X-IMAPbase",
    "Content-Length",
];
/// The fields that all copies of a message have in common.
const AUTHOR_FIELDS: [&str; 4] = ["Message-ID", "From", "Date", "Subject"];

pub(crate) fn hash<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> Uuid {
    let mut hasher = blake3::Hasher::new_derive_key("Posthouse 2026-12-29 collected mail");
    for part in parts {
        hasher.update(&(part.len() as u64).to_be_bytes()).update(part);
    }
    let mut bytes = [0; 16];
    hasher.finalize_xof().fill(&mut bytes);
    Uuid::from_bytes(bytes)
}

fn hash_with_fields(message: &[u8], includes: impl Fn(&str) -> bool) -> Uuid {
    let header = Header::parse(message);
    let fields = header.fields().filter(|field| includes(field.name)).map(|field| field.raw);
    hash(fields.chain(message.get(header.bytes().len()..)))
}

fn is_among(names: &[&str], name: &str) -> bool {
    names.iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// Identifies one copy at the provider, including the trace fields of its delivery.
pub(crate) fn content_digest(message: &[u8]) -> Uuid {
    hash_with_fields(message, |name| !is_among(&STATUS_FIELDS, name))
}

/// Identifies what the author wrote, which is equal in all copies. Without a Message-ID, two equal
/// messages may both be intended, so they have no such digest.
pub(crate) fn author_digest(message: &[u8]) -> Option<Uuid> {
    Header::parse(message).all("Message-ID").next()?;
    Some(hash_with_fields(message, |name| is_among(&AUTHOR_FIELDS, name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_id_alone_does_not_make_a_duplicate() {
        let copy =
            |top: &str, body: &str| format!("{top}Message-ID: <1@x>\r\n\r\n{body}").into_bytes();
        let (one, other) = (copy("Received: a\r\n", "x"), copy("Received: b\r\n", "x"));
        assert_ne!(content_digest(&one), content_digest(&other));
        assert_eq!(
            content_digest(&one),
            content_digest(&copy("Status: RO\r\nReceived: a\r\n", "x"))
        );
        assert_eq!(author_digest(&one).unwrap(), author_digest(&other).unwrap());
        assert_ne!(author_digest(&one), author_digest(&copy("Received: a\r\n", "y")));
        assert_eq!(author_digest(b"Subject: disk full\r\n\r\n"), None);
    }
}
