//! The progress of a move, as shown to administrators.

use std::time::Duration;

use super::MoveId;

/// The current phase of a move.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MovePhase {
    /// The move has not started or is waiting for an unreachable store.
    #[default]
    Waiting,
    /// The initial full copy is running.
    Copying,
    /// The changes since the previous round are being copied.
    CatchingUp,
    /// The mailbox is read-only while the final changes are copied.
    Switching,
    /// The mailbox is active in the target, and the source's copy is being erased.
    CleaningUp,
    /// The move was aborted, and the target's copy is being erased.
    RollingBack,
    Finished,
}

impl MovePhase {
    /// Returns the name of the phase as a single word.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Copying => "copying",
            Self::CatchingUp => "catching-up",
            Self::Switching => "switching",
            Self::CleaningUp => "clearing",
            Self::RollingBack => "undoing",
            Self::Finished => "over",
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MoveProgress {
    /// The id of the move, or `None` before it has started.
    pub id: Option<MoveId>,
    pub phase: MovePhase,
    /// The number of items in the target store.
    pub items: u64,
    /// The number of items in the mailbox at the last check.
    pub items_total: u64,
    /// The size of the items in the target store.
    pub bytes: u64,
    /// The size of the mailbox at the last check.
    pub bytes_total: u64,
    /// The time for which the mailbox was read-only, once it is known.
    pub frozen: Option<Duration>,
    /// The reason why the move is waiting or has failed.
    pub error: Option<String>,
}
