//! Carries the audit entries of changes to the audit log, which is in the directory. They are stored
//! with their change, so neither a crash nor a missing quorum loses them.

use std::time::Duration;

use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{
    Actor, AuditAction, AuditDraft, Change, Directory, Document, DocumentKey, DocumentSpace,
    DocumentWrite, new_id,
};
use posthouse_store::{CallResult, DocumentKeys, Stores};
use serde::{Deserialize, Serialize};

use crate::{DocumentSet, MailboxDocuments, directory_error, read::owner_of, write::Batch};

/// The time for which entries are left to the request that made them.
const REQUEST_TIME: Duration = Duration::from_secs(10);

/// The audit entries of one change.
#[derive(Serialize, Deserialize)]
pub struct PendingAudit {
    at: Timestamp,
    actor: Actor,
    /// Entries without details, which only earlier releases wrote.
    texts: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    actions: Vec<AuditAction>,
}

/// A part of a change that the audit log records.
pub(crate) enum AuditedChange {
    Note(String),
    Document { space: DocumentSpace, key: Vec<u8>, value: Option<String> },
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
        let texts = self.actions.iter_mut().map(|action| &mut action.text);
        texts.chain(&mut self.texts).for_each(|text| text.push_str(&format!(" (at {time})")));
        self
    }
}

impl MailboxDocuments<'_> {
    async fn audit_draft(self, change: AuditedChange) -> CallResult<AuditDraft> {
        match change {
            AuditedChange::Note(text) => Ok(AuditDraft::note(text)),
            AuditedChange::Document { space, key, value } => {
                let stored = self.select(space, DocumentKeys::Exact(key.clone())).await?;
                let old = stored.iter().next().map(|(_, document)| &*document.text);
                let write = DocumentWrite { space, key: &key, old, new: value.as_deref() };
                Ok(self.directory.describe_write(write))
            }
        }
    }

    /// Describes changes that have not been written yet.
    pub(crate) async fn pending_audit(
        self,
        actor: Actor,
        changes: Vec<AuditedChange>,
    ) -> CallResult<Option<(Vec<u8>, PendingAudit)>> {
        let mut drafts = Vec::new();
        for change in changes {
            drafts.push(self.audit_draft(change).await?);
        }
        let actions = AuditDraft::combine(drafts);
        if actions.is_empty() {
            return Ok(None);
        }
        let at = self.directory.environment().clock.now();
        let entries = PendingAudit { at, actor, texts: Vec::new(), actions };
        Ok(Some(((self.owner.0, new_id()).encode(), entries)))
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
        let actions = entries.actions.into_iter().map(Box::new).map(Change::AuditAction);
        let texts = entries.texts.into_iter().map(Change::Audit);
        let change = Change::All(texts.chain(actions).collect());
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
