//! The signed list of a publisher's releases.
//!
//! ```text
//! posthouse-index 1 SIGNATURE
//! { "issued": …, "expires": …, "rotations": […], "releases": […] }
//! ```
//!
//! The signature is in base64, and covers [`SIGNATURE_CONTEXT`] and everything after the first
//! line. Unknown members are ignored, so later releases can add some.

use std::io::{self, Read};

use base64::{Engine, engine::general_purpose::STANDARD};
use data_encoding::HEXLOWER;
use posthouse_datadir::format;
use ring::digest;
use serde::{Deserialize, Serialize};

use crate::{
    DAY_SECONDS, KeyRotation, PublicKey, SigningKey, compare_versions, is_signed, is_valid_version,
};

const MAGIC: &str = "posthouse-index 1 ";
const SIGNATURE_CONTEXT: &[u8] = b"posthouse release index 1\0";
const HASH_BUFFER_BYTES: usize = 1 << 20;

/// The reason why an index is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IndexError {
    #[error("the file is not a release index: check the URL, and copy the file in binary mode")]
    Malformed,
    #[error("the release index is damaged or not signed by a trusted key")]
    Untrusted,
    #[error("the release index has an invalid version or file name")]
    InvalidName,
    #[error("the release index has expired: check the clock, or have the index renewed")]
    Expired,
    #[error("the release index is dated in the future: check the clock")]
    FromFuture,
    #[error(
        "the release index is older than one that this node has already accepted: update the mirror"
    )]
    Superseded,
}

/// The contents of an index. Times are in seconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseIndex {
    pub issued: u64,
    pub expires: u64,
    /// The rotations of the signing key, which [`Self::sign`] fills in.
    pub rotations: Vec<KeyRotation>,
    pub releases: Vec<Release>,
}

/// An entry of the index. Paths are relative to the index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    pub version: String,
    /// Whether the release fixes a vulnerability.
    pub security: bool,
    /// The release's [`format::READABLE_SINCE`].
    pub readable_since: u32,
    /// The path of the update.
    pub file: String,
    /// The size of the update in bytes.
    pub size: u64,
    /// The hash of the update in hexadecimal.
    pub sha256: String,
    /// The path of the release notes.
    pub notes: Option<String>,
}

impl Release {
    /// Returns the URL of the update, given that of the index.
    pub fn url(&self, index_url: &str) -> String {
        resolve(index_url, &self.file)
    }

    pub(crate) fn notes_url(&self, index_url: &str) -> Option<String> {
        self.notes.as_deref().map(|notes| resolve(index_url, notes))
    }

    fn has_valid_names(&self) -> bool {
        is_valid_version(&self.version)
            && is_valid_path(&self.file)
            && self.notes.as_deref().is_none_or(is_valid_path)
    }
}

fn resolve(index_url: &str, path: &str) -> String {
    format!("{}{path}", index_url.trim_end_matches(|c: char| c != '/'))
}

/// Returns whether a path stays below the directory of the index and needs no escaping in a URL.
fn is_valid_path(path: &str) -> bool {
    path.split('/').all(|segment| {
        segment.starts_with(|c: char| c.is_ascii_alphanumeric())
            && segment.chars().all(|c| c.is_ascii_alphanumeric() || ".-_~".contains(c))
    })
}

impl ReleaseIndex {
    /// Verifies the signature of an index file and decodes it. Its dates are not checked.
    pub fn verify(file: &[u8], trusted: &[PublicKey]) -> Result<Self, IndexError> {
        let text = std::str::from_utf8(file).map_err(|_| IndexError::Malformed)?;
        let parts = text.strip_prefix(MAGIC).and_then(|rest| rest.split_once('\n'));
        let (signature, json) = parts.ok_or(IndexError::Malformed)?;
        let signature = STANDARD.decode(signature).map_err(|_| IndexError::Malformed)?;
        if !is_signed(trusted, SIGNATURE_CONTEXT, json.as_bytes(), &signature) {
            return Err(IndexError::Untrusted);
        }
        let index: Self = serde_json::from_str(json).map_err(|_| IndexError::Malformed)?;
        index.check_names()?;
        Ok(index)
    }

    /// Returns the contents of the index file.
    pub fn sign(mut self, key: &SigningKey) -> Result<Vec<u8>, IndexError> {
        self.check_names()?;
        self.rotations = key.rotations().to_vec();
        let json = serde_json::to_string_pretty(&self).map_err(|_| IndexError::Malformed)? + "\n";
        let signature = STANDARD.encode(key.sign(SIGNATURE_CONTEXT, json.as_bytes()));
        Ok(format!("{MAGIC}{signature}\n{json}").into_bytes())
    }

    fn check_names(&self) -> Result<(), IndexError> {
        match self.releases.iter().all(Release::has_valid_names) {
            true => Ok(()),
            false => Err(IndexError::InvalidName),
        }
    }

    /// Returns whether the index is dated too late to be accepted. Accepting it would make a node
    /// refuse all correctly dated indexes until that date.
    pub fn is_from_future(&self, now: u64) -> bool {
        self.issued > now.saturating_add(DAY_SECONDS)
    }

    /// Checks that the index may replace the `accepted` one at the time `now`.
    pub(crate) fn check_dates(&self, accepted: &Self, now: u64) -> Result<(), IndexError> {
        if self.issued < accepted.issued {
            Err(IndexError::Superseded)
        } else if self.is_from_future(now) {
            Err(IndexError::FromFuture)
        } else if self.expires <= now {
            Err(IndexError::Expired)
        } else {
            Ok(())
        }
    }

    /// Returns the release to install after `running`: the newest one that could be rolled back, or
    /// else the next one. It counts as a security release if any release after `running` is one.
    pub fn next_release(&self, running: &str) -> Option<Release> {
        let is_newer = |release: &&Release| compare_versions(&release.version, running).is_gt();
        let mut newer: Vec<&Release> = self.releases.iter().filter(is_newer).collect();
        newer.sort_by(|a, b| compare_versions(&a.version, &b.version));
        let security = newer.iter().any(|release| release.security);
        let compatible = newer.iter().rfind(|release| format::can_read(release.readable_since));
        let release = compatible.or(newer.first()).copied()?;
        Some(Release { security, ..release.clone() })
    }
}

/// Returns the size of the input, and its SHA-256 hash in hexadecimal.
pub fn sha256_of(mut input: impl Read) -> io::Result<(u64, String)> {
    let mut hash = digest::Context::new(&digest::SHA256);
    let mut buffer = vec![0; HASH_BUFFER_BYTES];
    let mut size = 0;
    loop {
        let count = input.read(&mut buffer)?;
        if count == 0 {
            break;
        }
        size += count as u64;
        hash.update(&buffer[..count]);
    }
    Ok((size, HEXLOWER.encode(hash.finish().as_ref())))
}
