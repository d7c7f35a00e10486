//! The bearer tokens of SCIM sources.

use posthouse_directory::{Directory, Document, DocumentSpace, SourceId};
use serde::{Deserialize, Serialize};

/// The stored form of a token. A fast hash is sufficient, because a token has 256 random bits.
#[derive(Serialize, Deserialize)]
pub struct TokenHash {
    blake3: String,
}

impl Document for TokenHash {
    const SPACE: DocumentSpace = DocumentSpace::ScimToken;
    type Key = SourceId;
}

impl TokenHash {
    /// Returns a new token and its hash.
    pub fn generate(directory: &Directory) -> (String, Self) {
        let random = &directory.environment().random;
        let token = format!("scim_{:032x}{:032x}", random.u128(), random.u128());
        let blake3 = blake3::hash(token.as_bytes()).to_string();
        (token, Self { blake3 })
    }

    /// Returns the source that has this token.
    pub(crate) fn find_source(directory: &Directory, token: &str) -> Option<SourceId> {
        // The comparison of two `blake3::Hash` values takes constant time.
        let hash = blake3::hash(token.as_bytes());
        let matches =
            |stored: &Self| blake3::Hash::from_hex(&stored.blake3).is_ok_and(|h| h == hash);
        let mut all = directory.get_all::<Self>().into_iter();
        all.find_map(|(source, stored)| matches(&stored).then_some(source))
    }
}
