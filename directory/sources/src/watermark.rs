//! The position up to which a source has been synchronised.

use std::hash::{Hash, Hasher};

use posthouse_directory::SourceSpec;
use serde::{Deserialize, Serialize};

use crate::options::EffectiveOptions;

/// The format version. An unknown version forces a full sync.
const VERSION: u8 = 3;
/// The revision of the mapping rules. Raise it when existing accounts must be read again, for example to store a new attribute.
const MAPPING_REVISION: u8 = 2;
/// The maximum number of other servers whose positions are stored.
const MAX_OTHER_SERVERS: usize = 8;

/// The position up to which a source has been synchronised, and on which server. Each domain
/// controller has its own update sequence numbers (USNs). For directories other than Active
/// Directory, `usn` is a modifyTimestamp in milliseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watermark {
    version: u8,
    /// The domain controller's invocationId, which changes when its database is restored from a
    /// backup. If that is unavailable, it is the server's name.
    pub invocation: Vec<u8>,
    /// The highestCommittedUSN at the start of the sync.
    pub usn: u64,
    /// A hash of the settings that determine the selection and the mapping.
    pub config_hash: u64,
    /// The invocation id and update sequence number of other servers, so that a sync that returns
    /// to one of them can resume.
    others: Vec<(Vec<u8>, u64)>,
    /// The DirSync cookie, which is valid on every controller of the domain. It is empty if DirSync
    /// is not used.
    pub cookie: Vec<u8>,
    /// The objectGUID of the domain to which the cookie belongs.
    pub(crate) domain_guid: Vec<u8>,
}

/// Format version 2, which has no DirSync cookie.
#[derive(Serialize, Deserialize)]
struct WatermarkV2 {
    version: u8,
    invocation: Vec<u8>,
    usn: u64,
    config_hash: u64,
    others: Vec<(Vec<u8>, u64)>,
}

/// Format version 1, which has no positions of other servers.
#[derive(Serialize, Deserialize)]
struct WatermarkV1 {
    version: u8,
    invocation: Vec<u8>,
    usn: u64,
    config_hash: u64,
}

impl Watermark {
    pub fn new(invocation: Vec<u8>, usn: u64, config_hash: u64) -> Self {
        let (others, cookie, domain_guid) = Default::default();
        Self { version: VERSION, invocation, usn, config_hash, others, cookie, domain_guid }
    }

    /// Returns whether changes are queried with DirSync.
    pub fn uses_dirsync(&self) -> bool {
        !self.cookie.is_empty()
    }

    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).unwrap_or_default()
    }

    /// Decodes any known format version, or returns `None`.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        if let Ok(mark) = postcard::from_bytes::<Self>(bytes)
            && mark.version == VERSION
        {
            return Some(mark);
        }
        if let Ok(old) = postcard::from_bytes::<WatermarkV2>(bytes)
            && old.version == 2
        {
            return Some(Self {
                others: old.others,
                ..Self::new(old.invocation, old.usn, old.config_hash)
            });
        }
        let old: WatermarkV1 = postcard::from_bytes(bytes).ok()?;
        (old.version == 1).then(|| Self::new(old.invocation, old.usn, old.config_hash))
    }

    /// Returns the position on the server with this invocation id.
    pub(crate) fn usn_for(&self, invocation: &[u8]) -> Option<u64> {
        if self.invocation == invocation {
            return Some(self.usn);
        }
        self.others.iter().find(|(other, _)| other == invocation).map(|(_, usn)| *usn)
    }

    /// Copies the positions of other servers from the previous watermark, most recent first.
    pub(crate) fn inherit_positions(&mut self, previous: &Self) {
        if previous.config_hash != self.config_hash {
            return;
        }
        let last = (previous.invocation.clone(), previous.usn);
        let all = std::iter::once(last).chain(previous.others.iter().cloned());
        self.others =
            all.filter(|(other, _)| *other != self.invocation).take(MAX_OTHER_SERVERS).collect();
    }
}

/// FNV-1a gives the same result on every node and in every release.
pub(crate) struct Fnv(pub(crate) u64);

impl Hasher for Fnv {
    fn finish(&self) -> u64 {
        self.0
    }
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }
}

/// Returns a hash of the settings whose change requires a full sync.
pub(crate) fn config_hash(spec: &SourceSpec, options: &EffectiveOptions) -> u64 {
    let mut hasher = Fnv(0xcbf2_9ce4_8422_2325);
    let domain = spec.domain.0.as_bytes();
    for part in [
        spec.base.as_bytes(),
        spec.user_filter.as_bytes(),
        spec.directory_domain.as_bytes(),
        domain,
    ] {
        part.hash(&mut hasher);
    }
    let mapping = options.fingerprint();
    if !mapping.is_empty() {
        mapping.as_bytes().hash(&mut hasher);
    }
    hasher.write_u8(MAPPING_REVISION);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_controller_resumes_from_its_own_position() {
        let dc1 = Watermark::new(b"dc1".to_vec(), 100, 7);
        let mut dc2 = Watermark::new(b"dc2".to_vec(), 9_000, 7);
        dc2.inherit_positions(&dc1);
        let mut again = Watermark::new(b"dc1".to_vec(), 150, 7);
        again.inherit_positions(&Watermark::decode(&dc2.encode()).unwrap());
        let again = Watermark::decode(&again.encode()).unwrap();
        for (invocation, usn) in [(&b"dc1"[..], Some(150)), (b"dc2", Some(9_000)), (b"dc3", None)] {
            assert_eq!(again.usn_for(invocation), usn);
        }
        let mut other_config = Watermark::new(b"dc1".to_vec(), 200, 8);
        other_config.inherit_positions(&again);
        assert_eq!(other_config.usn_for(b"dc2"), None, "others were read by another filter");
    }

    #[test]
    fn older_watermark_versions_are_decoded() {
        let old = WatermarkV1 { version: 1, invocation: b"dc1".to_vec(), usn: 5, config_hash: 7 };
        let bytes = postcard::to_vec(&old).unwrap();
        assert_eq!(Watermark::decode(&bytes), Some(Watermark::new(b"dc1".to_vec(), 5, 7)));
        let (invocation, others) = (b"dc1".to_vec(), vec![(b"dc2".to_vec(), 9)]);
        let old = WatermarkV2 { version: 2, invocation, usn: 5, config_hash: 7, others };
        let read = Watermark::decode(&postcard::to_vec(&old).unwrap()).unwrap();
        assert_eq!((read.usn_for(b"dc1"), read.usn_for(b"dc2")), (Some(5), Some(9)));
        assert_eq!(Watermark::decode(b""), None);
    }
}
