//! The entry point of the fuzz target.

use crate::{PublicKey, ReleaseIndex};

/// An index that is signed by the successor of [`TRUSTED_KEY`]. It was created with OpenSSL, and
/// also pins the format.
pub const INDEX: &[u8] = include_bytes!("../tests/data/releases.index");
const TRUSTED_KEY: &str = include_str!("../tests/data/release.pub");

/// Checks that [`INDEX`] is accepted, and that every other input is refused.
pub fn index(data: &[u8]) {
    let trusted = [PublicKey(TRUSTED_KEY.trim().to_owned())];
    assert_eq!(ReleaseIndex::verify(data, &trusted).is_ok(), data == INDEX);
}
