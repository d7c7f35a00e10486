//! The stored form of a MIME structure: its postcard encoding followed by the parser version.
//! Releases that do not know the version byte can still decode it.

use crate::MessageStructure;

/// The version must be incremented whenever the output of [`MessageStructure::parse`] changes.
/// Stored structures are then reparsed on demand.
const PARSER_VERSION: u8 = 1;

pub(crate) fn encode(structure: &MessageStructure) -> Result<Vec<u8>, postcard::Error> {
    let mut bytes = postcard::to_stdvec(structure)?;
    bytes.push(PARSER_VERSION);
    Ok(bytes)
}

/// Returns whether the current parser produced the structure. A structure without a version ends in
/// 0, because its last part has no embedded message.
pub(crate) fn is_current(stored: &[u8]) -> bool {
    stored.last() == Some(&PARSER_VERSION)
}
