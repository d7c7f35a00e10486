//! Writes the activity log of a shared mailbox.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use posthouse_store::{
    Email, Folder, FolderId, Item, ItemParts, MessageStructure, SharedMailboxAuditEntry, Uid,
    UidSet,
};

use super::MailboxWriter;
use crate::{
    MailboxBackend,
    activity_log::{self, ActivityLogAction, PRIVATE_SUBJECT},
    error::Result,
};

/// How long an action that has taken effect waits for its entry. A leader election takes less.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

/// The first few messages of an action, as they were before it.
pub(super) struct Sample {
    requested: UidSet,
    found: Vec<Item>,
    non_private: BTreeSet<Uid>,
}

impl Sample {
    /// Returns the entry for an action that the store has applied to `affected`. A message does not
    /// count if it already had the action's flag, or was gone because the request is a repetition.
    fn entry(&self, action: ActivityLogAction<'_>, affected: &UidSet) -> SharedMailboxAuditEntry {
        let is_new =
            |item: &&Item| affected.contains(item.uid) && !action.is_flagged_in(&item.flags);
        let subject = |item: &Item| {
            if self.non_private.contains(&item.uid) {
                subject_of(item)
            } else {
                PRIVATE_SUBJECT.to_owned()
            }
        };
        let subjects: Vec<_> = self.found.iter().filter(is_new).map(subject).collect();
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
        let non_private = self.non_private(folder.id, requested.clone()).await;
        Ok(Some(Sample { requested, found, non_private }))
    }

    /// Replaces the subjects of private emails before an entry lists them.
    pub(super) async fn withhold_private_subjects(&self, emails: &mut [Email]) {
        let mut by_folder: BTreeMap<FolderId, BTreeSet<Uid>> = BTreeMap::new();
        for email in &*emails {
            by_folder.entry(email.folder).or_default().insert(email.uid);
        }
        for (folder, uids) in by_folder {
            let non_private = self.non_private(folder, UidSet::from_uids(uids)).await;
            for email in &mut *emails {
                if email.folder == folder
                    && !non_private.contains(&email.uid)
                    && let Some(structure) = &mut email.structure
                {
                    structure.envelope.subject = Some(PRIVATE_SUBJECT.to_owned());
                }
            }
        }
    }

    /// Returns the messages that are known not to be private. The result is empty if the store does
    /// not answer in time, because classifying a large folder must not make an action fail.
    async fn non_private(&self, folder: FolderId, uids: UidSet) -> BTreeSet<Uid> {
        let MailboxBackend::Node { stores, .. } = self.backend else { return BTreeSet::new() };
        let stores = stores.with_timeout(WRITE_TIMEOUT);
        let client = stores.mailbox(self.view.mailbox()).hiding_private(true);
        let items = client.items(folder, uids, ItemParts::default()).await.unwrap_or_default();
        items.iter().map(|item| item.uid).collect()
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

    /// Records an action on the conversation of `email`, which must have its MIME structure.
    pub(crate) async fn record_conversation(&self, action: ActivityLogAction<'_>, email: Email) {
        let mut emails = [email];
        self.withhold_private_subjects(&mut emails).await;
        let field = emails[0].structure.as_ref().and_then(|one| one.envelope.subject.as_deref());
        let subjects = vec![activity_log::subject(field)];
        self.record(SharedMailboxAuditEntry { subjects, count: 1, ..action.entry() }).await;
    }

    /// Writes an entry in the actor's name, if the mailbox has an activity log.
    pub(crate) async fn record(&self, entry: SharedMailboxAuditEntry) {
        if activity_log::is_enabled(&self.view.owner)
            && let MailboxBackend::Node { directory, stores } = self.backend
            && let Some(id) = self.actor.account()
            && let Some(user) = directory.account(id)
        {
            let entry = activity_log::attribute_to(directory, &user, entry);
            let now = directory.environment().clock.now();
            let stores = stores.with_timeout(WRITE_TIMEOUT);
            stores.record_audit_entry(self.view.mailbox(), &entry, now).await;
        }
    }
}
