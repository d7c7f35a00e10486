//! Writes the activity log of a shared mailbox.

use std::time::Duration;

use posthouse_directory::Actor;
use posthouse_store::{
    Folder, Item, ItemParts, MessageStructure, SharedMailboxAuditEntry, Uid, UidSet,
};

use super::MailboxWriter;
use crate::{
    MailboxBackend,
    activity_log::{self, ActivityLogAction},
    error::Result,
};

/// How long an action that has taken effect waits for its entry. A leader election takes less.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

/// The first few messages of an action, as they were before it.
pub(super) struct Sample {
    requested: UidSet,
    found: Vec<Item>,
}

impl Sample {
    /// Returns the entry for an action that the store has applied to `affected`. A message does not
    /// count if it already had the action's flag, or was gone because the request is a repetition.
    fn entry(&self, action: ActivityLogAction<'_>, affected: &UidSet) -> SharedMailboxAuditEntry {
        let is_new =
            |item: &&Item| affected.contains(item.uid) && !action.is_flagged_in(&item.flags);
        let subjects: Vec<_> = self.found.iter().filter(is_new).map(subject_of).collect();
        let count = subjects.len() as u64 + affected.minus(&self.requested).count();
        SharedMailboxAuditEntry { subjects, count, ..action.entry() }
    }
}

fn subject_of(item: &Item) -> String {
    let stored = item.structure.as_deref().unwrap_or_default();
    let structure: MessageStructure = postcard::from_bytes(stored).unwrap_or_default();
    activity_log::subject(structure.envelope.subject.as_deref())
}

impl MailboxWriter<'_> {
    /// Reads the messages that an entry will list. Returns `None` if the log omits the folder.
    pub(super) async fn sample(&self, folder: &Folder, uids: &[Uid]) -> Result<Option<Sample>> {
        if !activity_log::covers(&self.view.owner, folder) {
            return Ok(None);
        }
        let requested =
            UidSet::from_uids(uids.iter().copied().take(SharedMailboxAuditEntry::MAX_SUBJECTS));
        let parts = ItemParts { structure: true };
        let found = self.client().items(folder.id, requested.clone(), parts).await?;
        Ok(Some(Sample { requested, found }))
    }

    pub(super) async fn record_messages(
        &self,
        sample: Option<&Sample>,
        action: ActivityLogAction<'_>,
        affected: &UidSet,
    ) {
        let Some(sample) = sample else { return };
        let entry = sample.entry(action, affected);
        if entry.count > 0 {
            self.record(entry).await;
        }
    }

    /// Writes an entry in the actor's name, if the mailbox has an activity log.
    pub(super) async fn record(&self, entry: SharedMailboxAuditEntry) {
        if activity_log::is_enabled(&self.view.owner)
            && let MailboxBackend::Node { directory, stores } = self.backend
            && let Actor::Account(id) = &self.actor
            && let Some(user) = directory.account(*id)
        {
            let entry = activity_log::attribute_to(directory, &user, entry);
            let now = directory.environment().clock.now();
            let stores = stores.with_timeout(WRITE_TIMEOUT);
            stores.record_audit_entry(self.view.mailbox(), &entry, now).await;
        }
    }
}
