//! The stored form of a MIME structure: its postcard encoding followed by the parser version.
//! Releases that do not know the version byte can still decode it.

use crate::MessageStructure;

/// Increment the version when a change of [`MessageStructure::parse`] must reach stored messages.
/// All older structures are then reparsed on demand for as long as they exist, which is too costly
/// for a correction that concerns only rare malformed messages.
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
