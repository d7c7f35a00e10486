//! What a publisher and a node share about releases: versions, signing keys and the signed
//! [`ReleaseIndex`]. A node's [`ReleaseChecker`] downloads the index and compares it with the
//! [`Installation`].
#![forbid(unsafe_code)]

mod checker;
#[doc(hidden)]
pub mod fuzz;
mod index;
mod installation;
mod keys;
mod version;

pub use checker::ReleaseChecker;
pub use index::{IndexError, Release, ReleaseIndex, sha256_of};
pub use installation::Installation;
pub use keys::{KeyRotation, PublicKey, SigningKey, is_signed};
pub use version::{compare_versions, is_valid_version};

/// The length of a day in the unit of the index's times.
pub const DAY_SECONDS: u64 = 24 * 3600;

/// Returns the URL of the release index in the folder that the publisher of this build has named.
pub fn publisher_index_url() -> Option<String> {
    let folder = option_env!("POSTHOUSE_DOWNLOAD_URL").filter(|url| !url.is_empty())?;
    Some(format!("{}/releases.index", folder.trim_end_matches('/')))
}
