//! Extracts the references of a message as hashes (RFC 5256 §3, REFERENCES, step 1).

use bytes::Bytes;
use posthouse_mime::fields::{Fields, unfold};

use super::StoredBody;
use crate::bodylog::BodyLog;

/// The number of bytes that are read to find the header, on the first and on the second attempt.
const HEADER: [usize; 2] = [8 << 10, 64 << 10];
/// The number of references that are used per message: the first and the most recent ones.
const MOST: usize = 64;
/// The length of a hash in bytes.
pub(super) const HASH: usize = 8;

/// Returns the start of a message, or nothing if the body is missing on this node. The hash is not
/// verified: at worst a corrupt message is threaded wrongly, and the corruption is detected when it
/// is read.
pub(super) fn header(bodies: &BodyLog, stored: StoredBody) -> Bytes {
    match stored {
        StoredBody::Inline(_, bytes) => bytes,
        StoredBody::Logged(hash) => {
            let read = |most| bodies.beginning(hash, most).unwrap_or_default();
            let begin = read(HEADER[0]);
            if has_end(&begin) { begin } else { read(HEADER[1]) }
        }
    }
}

fn has_end(header: &[u8]) -> bool {
    [&b"\n\r\n"[..], b"\n\n"].iter().any(|end| memchr::memmem::find(header, end).is_some())
}

/// Returns the hash of the message's own id (zeros if it has none), followed by the hashes of its
/// references with the parent last.
pub(super) fn of(header: &[u8], in_reply_to: Option<&str>, message_id: Option<&str>) -> Vec<u8> {
    let own = message_id.and_then(|value| ids(value.as_bytes()).next());
    let mut hashes = own.unwrap_or_default().to_vec();
    let field = Fields::of(header).find(|field| field.is("References"));
    let mut named: Vec<_> =
        field.iter().flat_map(|field| ids(&unfold(field.value)).collect::<Vec<_>>()).collect();
    if named.is_empty() {
        named.extend(in_reply_to.and_then(|value| ids(value.as_bytes()).next()));
    }
    if named.len() > MOST {
        named.drain(1..named.len() + 1 - MOST);
    }
    hashes.extend(named.into_iter().flatten());
    hashes
}

/// Returns the hashes of the ids between `<` and `>`. Quotes and white space are ignored, so
/// `<"a"@b>` equals `<a@b>`.
fn ids(value: &[u8]) -> impl Iterator<Item = [u8; HASH]> {
    let mut rest = value;
    std::iter::from_fn(move || {
        loop {
            let start = rest.iter().position(|byte| *byte == b'<')? + 1;
            let behind = rest.get(start..)?;
            let end = behind.iter().position(|byte| *byte == b'>')?;
            let id: Vec<u8> =
                behind.get(..end)?.iter().copied().filter(|byte| !is_noise(*byte)).collect();
            rest = behind.get(end..)?;
            if !id.is_empty() {
                return blake3::hash(&id).as_bytes().first_chunk().copied();
            }
        }
    })
}

const fn is_noise(byte: u8) -> bool {
    matches!(byte, b'"' | b'\\' | b'<') || byte.is_ascii_whitespace()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hashes(ids: &[&str]) -> Vec<u8> {
        ids.iter().flat_map(|id| blake3::hash(id.as_bytes()).as_bytes()[..HASH].to_vec()).collect()
    }

    #[test]
    fn references_are_read_as_they_are_written() {
        let none = [0; HASH];
        for (header, in_reply_to, expected) in [
            ("References: <a@x>\r\n\t<b@x>\r\n\r\n", Some("<c@x>"), hashes(&["a@x", "b@x"])),
            ("references:<\"a\"@x><b @x>", None, hashes(&["a@x", "b@x"])),
            ("References: nonsense\r\n", Some("Your mail of Monday <c@x> <d@x>"), hashes(&["c@x"])),
            ("Subject: x\r\n\r\nReferences: <a@x>\r\n", None, vec![]),
            ("References: <> <", None, vec![]),
        ] {
            let found = of(header.as_bytes(), in_reply_to, None);
            assert_eq!(found, [&none[..], &expected].concat(), "{header}");
        }
        assert_eq!(of(b"", None, Some(" <me@x> ")), hashes(&["me@x"]));
    }

    #[test]
    fn of_many_references_the_first_and_the_last_count() {
        let ids: Vec<String> = (0..1000).map(|n| format!("<{n}@x>")).collect();
        let found = of(format!("References: {}\r\n", ids.join(" ")).as_bytes(), None, None);
        assert_eq!(found.len(), HASH * (1 + MOST));
        assert_eq!(found[HASH..2 * HASH], hashes(&["0@x"]));
        assert_eq!(found[2 * HASH..3 * HASH], hashes(&["937@x"]));
        assert_eq!(found[HASH * MOST..], hashes(&["999@x"]));
    }
}
