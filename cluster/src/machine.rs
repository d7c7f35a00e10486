//! What a group agrees on.

use std::path::Path;

use bytes::Bytes;
use rusqlite::ErrorCode;

/// How far a state machine has come. Stored in the same transaction as the effect of the commands.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Applied {
    /// Index of the last log entry whose effect is in the state machine.
    pub index: u64,
    /// What the consensus layer wants back (log id and membership). Opaque to the state machine.
    pub opaque: Vec<u8>,
}

/// One agreed command.
#[derive(Clone, Debug)]
pub struct Command {
    /// Index of the log entry.
    pub index: u64,
    /// The bytes that were handed to [`crate::Group::propose`].
    pub data: Bytes,
}

/// A state machine that cannot go on. Business refusals are not errors: they travel in the answer.
#[derive(Debug, thiserror::Error)]
pub enum MachineError {
    /// The database or a file failed. The node stops acknowledging and says so.
    #[error("state machine storage failed: {0}")]
    Storage(String),
    /// A stored command or row cannot be read. The reason names what and where.
    #[error("state machine data cannot be read: {0}")]
    Corrupt(String),
    /// The database file itself is damaged: the disk did not keep what it had promised. Another member has the same content.
    #[error("the database is damaged: {0}")]
    Damaged(String),
    /// SQLite found the disk full and rolled the transaction back. The state machine can be reopened once there is space.
    ///
    /// `ENOSPC` from the operating system is [`Self::Storage`] instead: it can come from a failed sync, after which the contents of
    /// the file are unknown.
    #[error("state machine storage failed: {0}")]
    DiskFull(String),
}

impl From<rusqlite::Error> for MachineError {
    fn from(error: rusqlite::Error) -> Self {
        match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => {
                Self::Damaged(error.to_string())
            }
            Some(ErrorCode::DiskFull) => Self::DiskFull(error.to_string()),
            _ => Self::Storage(error.to_string()),
        }
    }
}

impl From<std::io::Error> for MachineError {
    fn from(error: std::io::Error) -> Self {
        Self::Storage(error.to_string())
    }
}

/// Writes a copy of a state machine's state as it was when this was made. Blocks; the machine goes on meanwhile.
pub type CopyWork = Box<dyn FnOnce() -> Result<(), MachineError> + Send>;

/// A deterministic state machine: the same commands in the same order give the same state and the
/// same answers on every node. Time, random numbers and outcomes come in with the command.
///
/// All methods are called from one thread, never from the async runtime, and may block.
pub trait StateMachine: Send + 'static {
    /// How far the state machine has come, `None` when it is new.
    fn applied(&mut self) -> Result<Option<Applied>, MachineError>;

    /// Applies a batch in one transaction, together with `applied`, and returns one answer for each
    /// command. The batch may be empty (only `applied` moves). A command that cannot be understood
    /// or is refused must give an answer that says so, not an error.
    fn apply(&mut self, batch: &[Command], applied: &Applied) -> Result<Vec<Bytes>, MachineError>;

    /// Makes everything that was applied so far durable. Only then may the log be purged behind it.
    fn checkpoint(&mut self) -> Result<(), MachineError>;

    /// What writes a complete, consistent copy of the present state into the empty folder `into`, durable when it returns. It may take
    /// minutes and is done elsewhere.
    fn snapshot(&mut self, into: &Path) -> Result<CopyWork, MachineError>;

    /// Replaces the whole state by the copy in `from`. A crash in the middle leaves the old or the
    /// new state.
    fn install(&mut self, from: &Path) -> Result<(), MachineError>;

    /// Steps of the schema. A copy that needs more than are known is not taken: whoever sends it was updated before.
    fn schema(&self) -> Schema {
        Schema::default()
    }
}

/// How many steps of a schema count, for copies between programs of different age.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Schema {
    /// Those that this program knows.
    pub known: u32,
    /// Those that a program must know to go on with a copy from this one.
    pub needed: u32,
}
