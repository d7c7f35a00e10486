//! A summary of the applied log that survives purging, so that a member can compare its own log with
//! the one from which a snapshot was built.
//!
//! Logs diverge where a leader takes office or a node starts, so the summary samples those entries.
//! It is stored after the applied position, where releases without it ignore and drop it.

use openraft::EntryPayload;
use serde::{Deserialize, Serialize};

use super::{
    Entry, LogId,
    codec::{StoredLogId, load_log_id, store_log_id},
};

/// Keeps the applied position, which every transaction writes, within one database page.
const MAX_SAMPLES: usize = 200;

/// The identity of one log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EntrySample {
    log_id: StoredLogId,
    /// The CRC-32 of the command. The id is not sufficient, because reverted nodes reuse terms.
    checksum: Option<u32>,
}

impl EntrySample {
    pub(crate) fn of(entry: &Entry) -> Self {
        let checksum = match &entry.payload {
            EntryPayload::Normal(proposal) => Some(crc32fast::hash(&proposal.0)),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        };
        Self { log_id: store_log_id(&entry.log_id), checksum }
    }

    pub(crate) fn log_id(&self) -> LogId {
        load_log_id(self.log_id)
    }

    /// Returns whether both entries have the same index but cannot belong to the same log. A
    /// command does not conflict with a blank entry, because a skipped command reads as one.
    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        let checksums = self.checksum.zip(other.checksum);
        self.log_id().index == other.log_id().index
            && (self.log_id != other.log_id || checksums.is_some_and(|(own, other)| own != other))
    }
}

/// The first entry and the first command of each leader, and the first command after each start of
/// this node, in log order. No leader is missing between the first sample and the applied position.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogHistory {
    samples: Vec<EntrySample>,
}

impl LogHistory {
    /// Accounts for the next applied entry. `log_end` is the length of the log when this node started.
    pub(crate) fn record(&mut self, entry: &Entry, log_end: u64) {
        let is_command = matches!(entry.payload, EntryPayload::Normal(_));
        let is_sampled = self.samples.last().is_none_or(|last| {
            let has_started = last.log_id().index < log_end && log_end <= entry.log_id.index;
            last.log_id().leader_id != entry.log_id.leader_id
                || is_command && (last.checksum.is_none() || has_started)
        });
        if is_sampled {
            self.samples.push(EntrySample::of(entry));
            self.samples.drain(..self.samples.len().saturating_sub(MAX_SAMPLES));
        }
    }

    /// Returns the samples up to and including `index`. Their number is limited even if the history
    /// comes from another node.
    pub(crate) fn samples_up_to(&self, index: u64) -> &[EntrySample] {
        let end = self.samples.partition_point(|sample| sample.log_id().index <= index);
        &self.samples[end.saturating_sub(MAX_SAMPLES)..end]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Proposal;

    /// Returns the sampled indexes of a log in which each leader writes a blank entry and nine commands.
    fn sampled(length: u64, log_end: u64) -> Vec<u64> {
        let mut history = LogHistory::default();
        for index in 0..length {
            let payload = match index % 10 {
                0 => EntryPayload::Blank,
                _ => EntryPayload::Normal(Proposal("command".into())),
            };
            history
                .record(&Entry { log_id: load_log_id((index / 10, 1, index)), payload }, log_end);
        }
        history.samples.iter().map(|sample| sample.log_id().index).collect()
    }

    #[test]
    fn new_leaders_and_the_start_are_sampled() {
        assert_eq!(sampled(25, 15), [0, 1, 10, 11, 15, 20, 21]);
    }

    #[test]
    fn oldest_samples_are_dropped() {
        let indexes = sampled(1500, 0);
        assert_eq!((indexes.len(), indexes[0]), (MAX_SAMPLES, 500));
    }

    #[test]
    fn oversized_history_yields_only_its_latest_samples() {
        let samples = (0..1000).map(|index| EntrySample { log_id: (1, 1, index), checksum: None });
        let history = LogHistory { samples: samples.collect() };
        let samples = history.samples_up_to(899);
        assert_eq!((samples.len(), samples[0].log_id().index), (MAX_SAMPLES, 700));
    }
}
