//! The email data that moves with a mailbox so that its emails keep their identity. Folder counters
//! and threading keys are derived from it.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use super::{EmailId, EmailSummary, ThreadId};
use crate::{BodyHash, FolderId, ModSeq, Uid};

/// The email metadata of an item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedEmail {
    pub id: EmailId,
    pub thread: ThreadId,
    pub uid: Uid,
    /// The modseq at which the email was linked to this item, on creation or by a move.
    pub modseq: ModSeq,
    pub summary: EmailSummary,
}

/// An entry in the email change log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailEvent {
    pub modseq: ModSeq,
    pub id: EmailId,
    pub thread: ThreadId,
    /// The folder in which the email was visible before the change.
    pub from: Option<FolderId>,
    /// The folder in which the email is visible after the change.
    pub to: Option<FolderId>,
    /// The time of the request.
    pub at: Timestamp,
}

/// The mailbox-wide counters and states for emails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailCounters {
    /// The id of the next email or thread.
    pub next_id: u64,
    /// See [`super::WithState::state`].
    pub state: ModSeq,
    /// Events up to this modseq have been pruned.
    pub horizon: ModSeq,
    /// See [`super::WithState::folders_state`].
    pub folders_state: ModSeq,
    /// Folders deleted up to this modseq have been pruned.
    pub folders_horizon: ModSeq,
    /// The number of events in the change log.
    pub event_count: u64,
}

/// The modseqs at which changes to a folder were recorded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackedFolder {
    pub folder: FolderId,
    /// The special use, subscription and name as last recorded.
    pub label: String,
    /// The modseq at which the folder was first recorded.
    pub created: ModSeq,
    /// The modseq at which the label last changed.
    pub relabelled: ModSeq,
    /// The modseq at which the counters last changed.
    pub counts_changed: ModSeq,
    /// The modseq at which the deletion was recorded, or 0 while the folder exists.
    pub deleted: ModSeq,
}

/// The mailbox-wide email state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailsState {
    /// The counters, or `None` if emails have never been requested.
    pub counters: Option<EmailCounters>,
    /// The tracked folders, sorted by id.
    pub folders: Vec<TrackedFolder>,
    /// The uploads with their upload times.
    pub uploads: Vec<(BodyHash, Timestamp)>,
}
