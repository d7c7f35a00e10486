//! What goes along with a mailbox so that its emails stay the same ones. Counters and the way to threads follow from it.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use super::{EmailId, Gist, ThreadId};
use crate::{BodyHash, FolderId, ModSeq, Uid};

/// What makes an email of an item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedEmail {
    /// Its id.
    pub id: EmailId,
    /// Its thread.
    pub thread: ThreadId,
    /// The item.
    pub uid: Uid,
    /// Since when it is this item.
    pub modseq: ModSeq,
    /// What is known of its message.
    pub gist: Gist,
}

/// Something happened to an email.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailEvent {
    /// When.
    pub modseq: ModSeq,
    /// To which.
    pub id: EmailId,
    /// Its thread.
    pub thread: ThreadId,
    /// Where it was to be seen before.
    pub from: Option<FolderId>,
    /// Where afterwards.
    pub to: Option<FolderId>,
    /// The time of the request.
    pub at: Timestamp,
}

/// Numbers of the emails of a mailbox.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailNumbers {
    /// Of the next email or thread.
    pub next_id: u64,
    /// [`super::AsOf::state`].
    pub state: ModSeq,
    /// Events up to this one are forgotten.
    pub horizon: ModSeq,
    /// [`super::AsOf::folders_state`].
    pub folders_state: ModSeq,
    /// Folders that went up to this one are forgotten.
    pub folders_horizon: ModSeq,
    /// Events that are remembered.
    pub logged: u64,
}

/// When changes of a folder were noted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotedFolder {
    /// Which.
    pub folder: FolderId,
    /// Its use, subscription and name then.
    pub label: String,
    /// That it is there.
    pub born: ModSeq,
    /// This label.
    pub named: ModSeq,
    /// Its present counters.
    pub counted: ModSeq,
    /// That it is not there any more; 0 while it is.
    pub gone: ModSeq,
}

/// What is true of the emails of a mailbox as a whole.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailsState {
    /// `None` as long as nobody has asked for emails.
    pub numbers: Option<EmailNumbers>,
    /// Ascending by folder.
    pub folders: Vec<NotedFolder>,
    /// Uploads, and when they came.
    pub uploads: Vec<(BodyHash, Timestamp)>,
}
