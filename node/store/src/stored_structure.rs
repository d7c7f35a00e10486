//! The stored form of a MIME structure: its postcard encoding, the importance of the message and
//! the parser version. A reader that needs only the structure ignores the rest, as older releases
//! do.

use posthouse_cluster::binary;
use posthouse_mime::Header;

use crate::{Importance, MessageStructure};

/// Increment the version when a change of [`MessageStructure::parse`] must reach stored messages.
/// All older structures are then reparsed on demand for as long as they exist, which is too costly
/// for a correction that concerns only rare malformed messages.
const PARSER_VERSION: u8 = 1;

/// Encodes the structure of `message`.
pub(crate) fn encode(
    message: &[u8],
    structure: &MessageStructure,
) -> Result<Vec<u8>, binary::EncodeError> {
    let header = message.get(..structure.root.body as usize).unwrap_or(message);
    let importance = Importance::from_header(&Header::from_bytes(header));
    let mut bytes = postcard::to_vec(&(structure, importance))?;
    bytes.push(PARSER_VERSION);
    Ok(bytes)
}

/// Decodes a structure that the current parser produced. Older releases stored no importance.
pub(crate) fn decode(stored: &[u8]) -> Option<(MessageStructure, Option<Importance>)> {
    let (structure, rest) =
        postcard::take_from_bytes(stored.strip_suffix(&[PARSER_VERSION])?).ok()?;
    Some((structure, postcard::from_bytes(rest).ok()))
}

/// Returns whether the current parser produced the structure. A structure without a version ends in
/// 0, because its last part has no embedded message.
pub(crate) fn is_current(stored: &[u8]) -> bool {
    stored.last() == Some(&PARSER_VERSION)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGE: &[u8] = b"Subject: x\r\nImportance: high\r\n\r\nx";

    #[test]
    fn stored_structures_are_compatible_across_releases() {
        let structure = MessageStructure::parse(MESSAGE);
        let new = encode(MESSAGE, &structure).unwrap();
        assert!(is_current(&new));
        assert_eq!(postcard::from_bytes::<MessageStructure>(&new).unwrap(), structure);
        assert_eq!(decode(&new), Some((structure.clone(), Some(Importance::High))));

        let mut old = postcard::to_vec(&structure).unwrap();
        assert_eq!(decode(&old), None);
        old.push(PARSER_VERSION);
        assert_eq!(decode(&old), Some((structure, None)));
    }
}
