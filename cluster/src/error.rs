//! The start-up error that the log, the groups and their state machines share.

use std::path::PathBuf;

use crate::MachineError;

/// An error that prevents a node or group from starting.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The log is corrupt before its tail. The message names the file and offset. Such damage is
    /// never repaired silently.
    #[error("the log is damaged: {0}")]
    Damaged(String),
    /// Another process has locked the directory.
    #[error("the directory {0} is in use by another process")]
    InUse(PathBuf),
    /// A file could not be read or written.
    #[error("storage failed: {0}")]
    Storage(String),
    /// The state machine's last applied entry is older than the first entry of the log, so the
    /// entries in between cannot be replayed. The state must be fetched from another member; see
    /// [`crate::Node::start_group_from`].
    #[error("{0}")]
    StateBehindLog(String),
    /// The state machine failed to start.
    #[error(transparent)]
    Machine(#[from] MachineError),
    /// Raft failed to start.
    #[error("cannot start the Raft group: {0}")]
    Group(String),
}
