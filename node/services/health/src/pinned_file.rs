//! The record of the pinned configuration file, and the findings about it. The result of the last
//! comparison is replicated, so all nodes report the same.

use std::collections::BTreeSet;

use posthouse_alerts::{Finding, kind};
use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Directory, Document, DocumentSpace};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

const MAX_NAMED_OBJECTS: usize = 3;
const MAX_KEY_BYTES: usize = 200;
const DRIFT_REMEDY: &str = "See the differences with posthouse config pin, or in the admin \
    console. To undo them, apply the pinned file, with pruning unless it is partial. To keep them, \
    pin a file that has them.";
const UNCHECKED_REMEDY: &str = "See the error with posthouse config pin, and remove its cause.";

/// Who has pinned the file, and how the configuration differs from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinnedFile {
    /// Whether what the file does not mention is a difference too.
    pub prune: bool,
    pub at: Timestamp,
    pub actor: Actor,
    /// The result of the last comparison that could run.
    pub drift: Drift,
    /// Whether the last comparison has failed.
    pub is_unchecked: bool,
}

impl PinnedFile {
    /// The key of the only document.
    pub const KEY: Uuid = Uuid::nil();
}

impl Document for PinnedFile {
    const SPACE: DocumentSpace = DocumentSpace::ConfigPin;
    type Key = Uuid;
}

/// The objects that differ from the pinned file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drift {
    pub count: u64,
    /// The TOML keys of the first few.
    first: Vec<String>,
}

impl Drift {
    /// Summarises the keys of the objects that differ, which may repeat.
    pub fn of<'a>(keys: impl Iterator<Item = &'a str>) -> Self {
        let keys = BTreeSet::from_iter(keys);
        let named = keys.iter().filter(|key| !key.is_empty()).take(MAX_NAMED_OBJECTS);
        let first = named.map(|key| key[..key.floor_char_boundary(MAX_KEY_BYTES)].to_owned());
        Self { count: keys.len() as u64, first: first.collect() }
    }

    fn finding(&self) -> Option<Finding> {
        if self.count == 0 {
            return None;
        }
        let names = self.first.join(", ");
        let detail = match self.count.saturating_sub(self.first.len() as u64) {
            _ if names.is_empty() => ", which is no longer valid".to_owned(),
            0 => format!(" in {names}"),
            more => format!(" in {names} and {more} more"),
        };
        let message = format!("the configuration differs from the pinned file{detail}");
        Some(Finding::new(kind::CONFIG_DRIFT, "", message, DRIFT_REMEDY))
    }
}

impl PinnedFile {
    fn findings(&self) -> Vec<Finding> {
        let unchecked = self.is_unchecked.then(|| {
            let message = "the configuration could not be compared with the pinned file";
            Finding::new(kind::NOT_CHECKED, "pinned file", message, UNCHECKED_REMEDY)
        });
        self.drift.finding().into_iter().chain(unchecked).collect()
    }
}

/// An unreadable record has the finding of all unreadable documents.
pub(crate) fn findings(directory: &Directory) -> Vec<Finding> {
    let pin = directory.get::<PinnedFile>(PinnedFile::KEY).ok().flatten();
    pin.iter().flat_map(PinnedFile::findings).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn findings_name_the_first_objects_and_a_failed_comparison() {
        let cases: [(&[&str], bool, &[&str]); 6] = [
            (&[], false, &[]),
            (&[], true, &["could not be compared with the pinned file"]),
            (&["relay", "relay"], false, &["pinned file in relay"]),
            (&["e", "d", "c", "b", "a"], false, &["in a, b, c and 2 more"]),
            (&[""], false, &["which is no longer valid"]),
            (&["relay"], true, &["in relay", "could not be compared with the pinned file"]),
        ];
        for (keys, is_unchecked, expected) in cases {
            let (actor, drift) = (Actor::System("test".into()), Drift::of(keys.iter().copied()));
            let pin = PinnedFile { prune: true, at: Timestamp(0), actor, drift, is_unchecked };
            let findings = pin.findings();
            assert_eq!(findings.len(), expected.len(), "{keys:?}");
            for (finding, end) in findings.iter().zip(expected) {
                assert!(finding.message.ends_with(end), "{}", finding.message);
            }
        }
    }
}
