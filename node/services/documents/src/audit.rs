//! Carries the audit entries of changes to the audit log, which is in the directory. They are stored
//! with their change, so neither a crash nor a missing quorum loses them.

use std::time::Duration;

use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{Actor, Change, Directory, Document, DocumentKey, DocumentSpace, new_id};
use posthouse_store::{CallResult, Stores};
use serde::{Deserialize, Serialize};

use crate::{DocumentSet, MailboxDocuments, directory_error, read::owner_of, write::Batch};

/// The time for which entries are left to the request that made them.
const REQUEST_TIME: Duration = Duration::from_secs(10);

/// The audit entries of one change.
#[derive(Serialize, Deserialize)]
pub struct PendingAudit {
    at: Timestamp,
    actor: Actor,
    texts: Vec<String>,
}

impl Document for PendingAudit {
    const SPACE: DocumentSpace = DocumentSpace::PendingAudit;
    type Key = Vec<u8>;
}

impl PendingAudit {
    /// The audit log dates an entry by its arrival, so a late one states the time of its change.
    fn with_time(mut self) -> Self {
        let seconds = i64::try_from(self.at.seconds()).unwrap_or_default();
        let time = jiff::Timestamp::from_second(seconds).unwrap_or_default();
        self.texts.iter_mut().for_each(|text| text.push_str(&format!(" (at {time})")));
        self
    }
}

impl MailboxDocuments<'_> {
    pub(crate) fn audit_text(self, space: DocumentSpace, exists: bool) -> String {
        let verb = if exists { "changed" } else { "removed" };
        let address = self.directory.addresses_of(self.owner).into_iter().next();
        let owner = address.unwrap_or_else(|| self.owner.0.to_string());
        format!("{verb} a {} of {owner}", space.label())
    }

    pub(crate) fn pending_audit(
        self,
        actor: Actor,
        mut texts: Vec<String>,
    ) -> Option<(Vec<u8>, PendingAudit)> {
        texts.dedup();
        let at = self.directory.environment().clock.now();
        (!texts.is_empty())
            .then(|| ((self.owner.0, new_id()).encode(), PendingAudit { at, actor, texts }))
    }

    /// The change has succeeded either way, and [`forward_pending_audit`] finishes what fails here.
    pub(crate) async fn try_forward_audit(self, key: Vec<u8>, entries: PendingAudit) {
        if self.directory.has_quorum()
            && let Err(error) = self.forward_audit(key, entries).await
        {
            tracing::debug!(target: "debug", %error, "an audit entry waits in its mailbox");
        }
    }

    async fn forward_audit(self, key: Vec<u8>, entries: PendingAudit) -> CallResult<()> {
        let change = Change::All(entries.texts.into_iter().map(Change::Audit).collect());
        self.directory.change(entries.actor, change).await.map_err(directory_error)?;
        let mut batch = Batch::default();
        self.add(&mut batch, Change::remove::<PendingAudit>(key))?;
        self.commit(batch).await
    }
}

/// Moves the entries that wait in the mailboxes of a store to the audit log.
pub async fn forward_pending_audit(
    directory: &Directory,
    stores: &Stores,
    store: GroupId,
) -> CallResult<()> {
    let pending = DocumentSet::of_store(directory, stores, store, PendingAudit::SPACE).await?;
    let now = directory.environment().clock.now();
    for (key, entries) in pending.get_all::<PendingAudit>() {
        let is_in_progress = (entries.at..entries.at.after(REQUEST_TIME)).contains(&now);
        if let Some(owner) = owner_of(&key).filter(|_| !is_in_progress) {
            let documents = MailboxDocuments::new(directory, stores, owner);
            documents.forward_audit(key, entries.with_time()).await?;
        }
    }
    Ok(())
}
