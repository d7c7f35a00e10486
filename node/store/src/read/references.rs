//! Extracts the references of a message as hashes (RFC 5256 §3, REFERENCES, step 1).

use bytes::Bytes;
use posthouse_mime::fields::{Fields, unfold};

use crate::{bodylog::BodyLog, stored_body::StoredBody};

/// The number of bytes that are read to find the header, on the first and on the second attempt.
const HEADER_READ_SIZES: [usize; 2] = [8 << 10, 64 << 10];
/// The number of references that are used per message: the first and the most recent ones.
const MAX_REFERENCES: usize = 64;
/// The length of a hash in bytes.
pub(super) const HASH_LEN: usize = 8;

/// Returns the start of a message, or nothing if the body is missing on this node. The hash is not
/// verified: at worst a corrupt message is threaded wrongly, and the corruption is detected when it
/// is read.
pub(super) fn header(bodies: &BodyLog, stored: StoredBody) -> Bytes {
    match stored {
        StoredBody::Inline(_, bytes) => bytes,
        StoredBody::Logged(hash, _) => {
            let read = |max| bodies.read_prefix(hash, max).unwrap_or_default();
            let begin = read(HEADER_READ_SIZES[0]);
            if has_end_of_header(&begin) { begin } else { read(HEADER_READ_SIZES[1]) }
        }
    }
}

fn has_end_of_header(header: &[u8]) -> bool {
    [&b"\n\r\n"[..], b"\n\n"].iter().any(|end| memchr::memmem::find(header, end).is_some())
}

/// Returns the hash of the message's own id (zeros if it has none), followed by the hashes of its
/// references with the parent last.
pub(super) fn reference_hashes(
    header: &[u8],
    in_reply_to: Option<&str>,
    message_id: Option<&str>,
) -> Vec<u8> {
    let own = message_id.and_then(|value| ids(value.as_bytes()).next());
    let mut hashes = own.unwrap_or_default().to_vec();
    let field = Fields::new(header).find(|field| field.is("References"));
    let mut referenced: Vec<_> =
        field.iter().flat_map(|field| ids(&unfold(field.value)).collect::<Vec<_>>()).collect();
    if referenced.is_empty() {
        referenced.extend(in_reply_to.and_then(|value| ids(value.as_bytes()).next()));
    }
    if referenced.len() > MAX_REFERENCES {
        referenced.drain(1..referenced.len() + 1 - MAX_REFERENCES);
    }
    hashes.extend(referenced.into_iter().flatten());
    hashes
}

/// Returns the hashes of the ids between `<` and `>`. Quotes and white space are ignored, so
/// `<"a"@b>` equals `<a@b>`.
fn ids(value: &[u8]) -> impl Iterator<Item = [u8; HASH_LEN]> {
    let mut rest = value;
    std::iter::from_fn(move || {
        loop {
            let start = rest.iter().position(|byte| *byte == b'<')? + 1;
            let tail = rest.get(start..)?;
            let end = tail.iter().position(|byte| *byte == b'>')?;
            let id: Vec<u8> =
                tail.get(..end)?.iter().copied().filter(|byte| !is_noise(*byte)).collect();
            rest = tail.get(end..)?;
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
        ids.iter()
            .flat_map(|id| blake3::hash(id.as_bytes()).as_bytes()[..HASH_LEN].to_vec())
            .collect()
    }

    #[test]
    fn references_are_parsed_leniently() {
        let none = [0; HASH_LEN];
        for (header, in_reply_to, expected) in [
            ("References: <a@x>\r\n\t<b@x>\r\n\r\n", Some("<c@x>"), hashes(&["a@x", "b@x"])),
            ("references:<\"a\"@x><b @x>", None, hashes(&["a@x", "b@x"])),
            ("References: nonsense\r\n", Some("Your mail of Monday <c@x> <d@x>"), hashes(&["c@x"])),
            ("Subject: x\r\n\r\nReferences: <a@x>\r\n", None, vec![]),
            ("References: <> <", None, vec![]),
        ] {
            let found = reference_hashes(header.as_bytes(), in_reply_to, None);
            assert_eq!(found, [&none[..], &expected].concat(), "{header}");
        }
        assert_eq!(reference_hashes(b"", None, Some(" <me@x> ")), hashes(&["me@x"]));
    }

    #[test]
    fn long_references_keep_first_and_most_recent() {
        let ids: Vec<String> = (0..1000).map(|n| format!("<{n}@x>")).collect();
        let found =
            reference_hashes(format!("References: {}\r\n", ids.join(" ")).as_bytes(), None, None);
        assert_eq!(found.len(), HASH_LEN * (1 + MAX_REFERENCES));
        assert_eq!(found[HASH_LEN..2 * HASH_LEN], hashes(&["0@x"]));
        assert_eq!(found[2 * HASH_LEN..3 * HASH_LEN], hashes(&["937@x"]));
        assert_eq!(found[HASH_LEN * MAX_REFERENCES..], hashes(&["999@x"]));
    }
}
