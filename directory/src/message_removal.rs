//! Removals of delivered messages from all mailboxes.
//!
//! Administrators write only the request, and the job that carries it out writes only the progress,
//! so neither can overwrite a change of the other.

use std::{collections::BTreeSet, sync::Arc};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Directory, Document, DocumentSpace};

/// A message, identified by the id that this server wrote into its Received field. The Message-ID
/// is not used, because a sender can give a message the Message-ID of another one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RemovedMessage {
    pub log_id: String,
    pub sender: String,
    pub subject: String,
    /// The time of acceptance, in milliseconds since the Unix epoch, or an earlier time.
    pub accepted: u64,
}

/// An administrator's request to remove messages from all mailboxes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MessageRemoval {
    pub messages: Vec<RemovedMessage>,
    /// The entries that this removal added to the global block list.
    pub blocked: Vec<String>,
    /// The name of the administrator.
    pub by: String,
    /// The time of the request, in milliseconds since the Unix epoch.
    pub at: u64,
    /// Whether an administrator has asked to put the messages back.
    pub is_undone: bool,
}

impl Document for MessageRemoval {
    const SPACE: DocumentSpace = DocumentSpace::MessageRemoval;
    type Key = Uuid;
}

impl MessageRemoval {
    /// The maximum number of messages in one removal.
    pub const MAX_MESSAGES: usize = 100;

    /// Returns whether the removal names the message with this log id.
    pub fn names(&self, log_id: &str) -> bool {
        self.messages.iter().any(|message| message.log_id == log_id)
    }
}

/// How far a [`MessageRemoval`] has been carried out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RemovalProgress {
    /// The value of [`MessageRemoval::is_undone`] to which the other states refer.
    pub is_undone: bool,
    pub is_finished: bool,
    /// The number of copies that have been removed.
    pub removed: u64,
    /// The number of copies that have been put back.
    pub restored: u64,
    /// The number of mailboxes that have not been processed yet.
    pub remaining_mailboxes: u64,
    /// What the work is waiting for. It is empty during the first pass over the mailboxes.
    pub obstacles: Vec<String>,
    /// Whether the work included events and recoverable items, which needs
    /// [`crate::Feature::PreservedItems`].
    pub is_restricted: bool,
}

impl Document for RemovalProgress {
    const SPACE: DocumentSpace = DocumentSpace::RemovalProgress;
    type Key = Uuid;
}

/// The record that removals have taken an event out of a mailbox. Unlike a message, an event does
/// not show where it came from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RemovedEvent {
    /// The log ids of the removed invitations.
    pub log_ids: BTreeSet<String>,
    /// When the last of them was removed, in milliseconds since the Unix epoch.
    pub at: u64,
}

impl Document for RemovedEvent {
    const SPACE: DocumentSpace = DocumentSpace::RemovedEvent;
    type Key = (Uuid, Uuid);
}

impl RemovedEvent {
    /// Returns the key for the event with this UID in a mailbox.
    pub fn key(mailbox: Uuid, uid: &str) -> (Uuid, Uuid) {
        let mut hash = [0; 16];
        blake3::Hasher::new().update(uid.as_bytes()).finalize_xof().fill(&mut hash);
        (mailbox, Uuid::from_bytes(hash))
    }
}

impl Directory {
    /// Returns whether an administrator has removed this message from all mailboxes.
    pub fn is_message_removed(&self, log_id: &str) -> bool {
        // The queue asks for every message, so only a removal that mentions the id is decoded.
        let is_active = |(_, text): &(Vec<u8>, Arc<str>)| {
            text.contains(log_id)
                && serde_json::from_str::<MessageRemoval>(text)
                    .is_ok_and(|removal| !removal.is_undone && removal.names(log_id))
        };
        self.documents(MessageRemoval::SPACE, &[]).iter().any(is_active)
    }

    /// Returns the progress of a removal, or of undoing it if that has been requested.
    pub fn removal_progress(&self, id: Uuid, removal: &MessageRemoval) -> RemovalProgress {
        // The work can be repeated safely, so an unreadable record counts as no progress.
        let stored: RemovalProgress = self.get(id).ok().flatten().unwrap_or_default();
        if stored.is_undone == removal.is_undone {
            return stored;
        }
        let RemovalProgress { removed, restored, .. } = stored;
        RemovalProgress { is_undone: removal.is_undone, removed, restored, ..Default::default() }
    }
}
