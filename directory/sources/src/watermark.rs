//! How far a source has been read.

use std::hash::{Hash, Hasher};

use posthouse_directory::SourceSpec;
use serde::{Deserialize, Serialize};

use crate::options::Options;

/// Form of the watermark; another one means reading everything again.
const VERSION: u8 = 3;
/// The revision of the mapping rules. Raise it when existing accounts must be read again, for example to store a new attribute.
const MAPPING_REVISION: u8 = 1;
/// Other controllers that are remembered.
const MAX_OTHERS: usize = 8;

/// How far a source has been read, and at which controller: update sequence numbers are counted by each for itself. Of other
/// directories than Active Directory, `usn` is a modifyTimestamp in milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watermark {
    version: u8,
    /// invocationId of the controller: changes when its database is restored from a backup. Else its name.
    pub invocation: Vec<u8>,
    /// highestCommittedUSN when the reading began.
    pub usn: u64,
    /// What of the source decides who is mapped and how.
    pub scope: u64,
    /// The same of other controllers (invocation, update sequence number): a reading that goes back to one of them goes on there.
    others: Vec<(Vec<u8>, u64)>,
    /// Where DirSync goes on, at any controller of the domain; empty: it is not used.
    pub cookie: Vec<u8>,
    /// objectGUID of the domain that the cookie is for.
    pub(crate) family: Vec<u8>,
}

/// The form until DirSync.
#[derive(Serialize, Deserialize)]
struct Version2 {
    version: u8,
    invocation: Vec<u8>,
    usn: u64,
    scope: u64,
    others: Vec<(Vec<u8>, u64)>,
}

/// The form until others were remembered.
#[derive(Serialize, Deserialize)]
struct Version1 {
    version: u8,
    invocation: Vec<u8>,
    usn: u64,
    scope: u64,
}

impl Watermark {
    /// A watermark of now.
    pub fn new(invocation: Vec<u8>, usn: u64, scope: u64) -> Self {
        let (others, cookie, family) = Default::default();
        Self { version: VERSION, invocation, usn, scope, others, cookie, family }
    }

    /// Whether changes are asked for by DirSync.
    pub fn uses_dirsync(&self) -> bool {
        !self.cookie.is_empty()
    }

    /// As it is stored.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_allocvec(self).unwrap_or_default()
    }

    /// `None` if it is of another form.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        if let Ok(mark) = postcard::from_bytes::<Self>(bytes)
            && mark.version == VERSION
        {
            return Some(mark);
        }
        if let Ok(old) = postcard::from_bytes::<Version2>(bytes)
            && old.version == 2
        {
            return Some(Self {
                others: old.others,
                ..Self::new(old.invocation, old.usn, old.scope)
            });
        }
        let old: Version1 = postcard::from_bytes(bytes).ok()?;
        (old.version == 1).then(|| Self::new(old.invocation, old.usn, old.scope))
    }

    /// How far that controller was read.
    pub(crate) fn at(&self, invocation: &[u8]) -> Option<u64> {
        if self.invocation == invocation {
            return Some(self.usn);
        }
        self.others.iter().find(|(other, _)| other == invocation).map(|(_, usn)| *usn)
    }

    /// Remembers what was known of other controllers, the last one first.
    pub(crate) fn remember(&mut self, before: &Self) {
        if before.scope != self.scope {
            return;
        }
        let last = (before.invocation.clone(), before.usn);
        let all = std::iter::once(last).chain(before.others.iter().cloned());
        self.others = all.filter(|(other, _)| *other != self.invocation).take(MAX_OTHERS).collect();
    }
}

/// A number that differs when the source must be read again from the start.
pub(crate) fn scope_of(spec: &SourceSpec, options: &Options) -> u64 {
    // FNV-1a: the same on every node and in every release.
    struct Fnv(u64);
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
    fn each_controller_is_read_on_from_where_it_was_left() {
        let dc1 = Watermark::new(b"dc1".to_vec(), 100, 7);
        let mut dc2 = Watermark::new(b"dc2".to_vec(), 9_000, 7);
        dc2.remember(&dc1);
        let mut again = Watermark::new(b"dc1".to_vec(), 150, 7);
        again.remember(&Watermark::decode(&dc2.encode()).unwrap());
        let again = Watermark::decode(&again.encode()).unwrap();
        for (invocation, usn) in [(&b"dc1"[..], Some(150)), (b"dc2", Some(9_000)), (b"dc3", None)] {
            assert_eq!(again.at(invocation), usn);
        }
        let mut other_scope = Watermark::new(b"dc1".to_vec(), 200, 8);
        other_scope.remember(&again);
        assert_eq!(other_scope.at(b"dc2"), None, "others were read by another filter");
    }

    #[test]
    fn watermarks_of_older_forms_are_gone_on_from() {
        let old = Version1 { version: 1, invocation: b"dc1".to_vec(), usn: 5, scope: 7 };
        let bytes = postcard::to_allocvec(&old).unwrap();
        assert_eq!(Watermark::decode(&bytes), Some(Watermark::new(b"dc1".to_vec(), 5, 7)));
        let (invocation, others) = (b"dc1".to_vec(), vec![(b"dc2".to_vec(), 9)]);
        let old = Version2 { version: 2, invocation, usn: 5, scope: 7, others };
        let read = Watermark::decode(&postcard::to_allocvec(&old).unwrap()).unwrap();
        assert_eq!((read.at(b"dc1"), read.at(b"dc2")), (Some(5), Some(9)));
        assert_eq!(Watermark::decode(b""), None);
    }
}
