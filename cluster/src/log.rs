//! The durable log that all groups of a node share.
//!
//! [`LogEngine`] is the interface that Raft needs, and [`SegmentedLog`] is its only implementation.
//! A single writer commits all queued operations with one sync, so the groups share the latency of
//! a slow disk.

use bytes::Bytes;

use crate::GroupId;
pub(crate) use write_ahead_log::SegmentedLog;

pub(crate) mod fuzz;
mod memory;
mod record;
mod recover;
mod segment;
mod segment_tag;
mod shared_state;
#[cfg(test)]
mod tests;
mod write_ahead_log;
mod writer;

/// The tracing target of the log's messages.
const LOG_TARGET: &str = "operation";

/// A callback that runs once, when the operation is durable or has failed.
pub(crate) type Completion = Box<dyn FnOnce(Result<(), LogError>) + Send>;

/// An error from a log operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LogError {
    /// A write or sync failed. Nothing is acknowledged until the log is reopened.
    #[error("log storage failed: {0}")]
    Storage(String),
    /// A record is corrupt. The message names the file and offset.
    #[error("log is damaged: {0}")]
    Damaged(String),
    /// One record is larger than half a segment.
    #[error("record of {0} bytes is too large for the log")]
    TooLarge(usize),
    /// The entries are not contiguous with the log.
    #[error("entry {got} is out of sequence: expected {next}")]
    Gap {
        /// The index of the offered entry.
        got: u64,
        /// The expected index.
        next: u64,
    },
    /// The log was closed.
    #[error("the log is closed")]
    Closed,
}

/// The stored state of one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupLogState {
    /// The index of the first entry that has not been purged.
    pub first: u64,
    /// The index of the next entry. It equals `first` if the log is empty.
    pub next: u64,
    /// The last saved vote.
    pub vote: Option<Bytes>,
    /// The last saved commit position.
    pub committed: Option<Bytes>,
    /// The `id` of the last call to [`LogEngine::purge`].
    pub purged: Option<Bytes>,
}

/// The tunable parameters of a log. Tests use small segments.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogOptions {
    /// The size of a segment in bytes.
    pub segment_size: u64,
    /// The free bytes on the file system below which the log counts as full.
    pub min_free: u64,
    /// The bytes of recent entries that each group keeps in memory.
    pub cache_size: usize,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self { segment_size: 64 << 20, min_free: 128 << 20, cache_size: 4 << 20 }
    }
}

/// A durable log for many groups. Operations take effect in memory in call order when the call
/// returns, and are on disk when their [`Completion`] runs.
pub(crate) trait LogEngine: Send + Sync + 'static {
    /// Returns the groups that have any stored state, in ascending order.
    fn groups(&self) -> Vec<GroupId>;

    /// Returns the stored state of `group`.
    fn state(&self, group: GroupId) -> GroupLogState;

    /// Appends entries with consecutive indexes. They can be read when this returns.
    fn append(
        &self,
        group: GroupId,
        entries: Vec<(u64, Bytes)>,
        done: Completion,
    ) -> Result<(), LogError>;

    /// Saves the vote.
    fn save_vote(&self, group: GroupId, vote: Bytes, done: Completion) -> Result<(), LogError>;

    /// Saves the commit position with the next write, without a sync of its own.
    fn save_committed(&self, group: GroupId, committed: Option<Bytes>);

    /// Removes all entries from index `next` on.
    fn truncate(&self, group: GroupId, next: u64, done: Completion) -> Result<(), LogError>;

    /// Removes all entries before index `first`. `id` is returned in [`GroupLogState::purged`].
    fn purge(
        &self,
        group: GroupId,
        first: u64,
        id: Bytes,
        done: Completion,
    ) -> Result<(), LogError>;

    /// Removes all entries and state of `group`.
    fn forget(&self, group: GroupId, done: Completion) -> Result<(), LogError>;

    /// Reads the entries in `from..to`, up to `max_bytes` but at least one. Blocks on file I/O, so
    /// it must not run on the async runtime.
    fn read(
        &self,
        group: GroupId,
        from: u64,
        to: u64,
        max_bytes: usize,
    ) -> Result<Vec<Bytes>, LogError>;

    /// Like [`Self::read`], but returns `None` instead of reading a file.
    fn read_cached(&self, group: GroupId, from: u64, to: u64, max: usize) -> Option<Vec<Bytes>>;

    /// Returns the failure that stopped the log from acknowledging writes, if any.
    fn failure(&self) -> Option<String>;

    /// Returns whether the disk is too full for new proposals. Proposals that were already accepted
    /// still fit.
    fn is_full(&self) -> bool;

    /// Checks the free space again. The call is cheap; it is made once a second and whenever a
    /// proposal is refused.
    fn check_space(&self);

    /// Returns the groups whose entries prevent the oldest segment from being reused, if many
    /// segments are in use.
    fn pinning_groups(&self) -> Vec<GroupId>;

    /// Returns the index from which a group's entries are in the active segment or in the `older`
    /// segments before it.
    fn first_recent_index(&self, group: GroupId, older: u64) -> u64;

    /// Returns the maximum number of bytes that may be proposed but not yet on disk.
    fn in_flight_limit(&self) -> usize;

    /// Writes the queued operations and closes the log. Later operations fail with
    /// [`LogError::Closed`].
    fn close(&self, done: Completion);
}
