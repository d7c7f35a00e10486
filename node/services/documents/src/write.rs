//! Writes documents.

use futures_util::future::BoxFuture;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, DocumentSpace, Writes, is_observing_writes, note_write};
use posthouse_store::{
    CallError, CallResult, DocumentChange, DocumentEdit, DocumentKeys, ModSeq, Quota, Refusal,
};

use crate::{
    MailboxDocuments,
    audit::AuditedChange,
    directory_error, guard,
    read::owner_of,
    spaces::{SPACES, Visibility, rules_of},
};

/// A write that takes effect only if the document is still as it was read.
pub struct ConditionalWrite {
    pub space: DocumentSpace,
    pub key: Vec<u8>,
    /// The [`crate::StoredDocument::version`] that was read, or 0 if there was no document.
    pub version: ModSeq,
    /// `None` removes the document.
    pub value: Option<String>,
    /// The time after which a later write may purge the document. Readers must check it themselves.
    pub expires: Option<Timestamp>,
}

/// The edits of one command.
#[derive(Default)]
pub(crate) struct Batch {
    edits: Vec<DocumentEdit>,
    notify: bool,
    audit: Vec<AuditedChange>,
}

fn foreign_change() -> CallError {
    Refusal::Limit("only the documents of one mailbox in a change".into()).into()
}

impl<'a> MailboxDocuments<'a> {
    /// Atomically applies a change that consists of this account's documents and of audit entries.
    pub fn change(self, actor: Actor, change: Change) -> BoxFuture<'a, CallResult<()>> {
        Box::pin(async move {
            // Only the mailbox of a removed account can still have documents.
            if !self.has_mailbox() && self.directory.account(self.owner).is_some() {
                return self.directory.change(actor, change).await.map_err(directory_error);
            }
            let mut batch = Batch::default();
            self.add(&mut batch, change)?;
            if is_observing_writes() && self.is_stored(&batch.edits).await? {
                note_write(Writes::Unchanged);
                return Ok(());
            }
            let pending = self.pending_audit(actor, std::mem::take(&mut batch.audit)).await?;
            if let Some((key, entries)) = &pending {
                self.add(&mut batch, Change::put(key.clone(), entries))?;
            }
            let is_guarded = guard::add_conditions(&mut batch.edits)?;
            self.commit(batch).await.inspect_err(|error| {
                if is_guarded && matches!(error, CallError::Refused(Refusal::PreconditionFailed)) {
                    guard::report_overtaken();
                }
            })?;
            if let Some((key, entries)) = pending {
                self.try_forward_audit(key, entries).await;
            }
            Ok(())
        })
    }

    /// Returns whether there are edits, and the mailbox already has the result of each.
    async fn is_stored(self, edits: &[DocumentEdit]) -> CallResult<bool> {
        for edit in edits {
            let Some(space) = DocumentSpace::from_key(&edit.space) else { return Ok(false) };
            let stored = self.select(space, DocumentKeys::Exact(edit.key.clone())).await?;
            let text = stored.iter().next().map(|(_, document)| &*document.text);
            if text != edit.value.as_deref() {
                return Ok(false);
            }
        }
        Ok(!edits.is_empty())
    }

    /// Returns whether the write took effect. The owner must have a mailbox.
    pub fn write_if(self, write: ConditionalWrite) -> BoxFuture<'a, CallResult<bool>> {
        Box::pin(async move {
            let ConditionalWrite { space, key, version, value, expires } = write;
            let mut batch = Batch::default();
            self.add(&mut batch, Change::PutDocument { space, key, value })?;
            for edit in &mut batch.edits {
                edit.if_version = Some(version);
                edit.expires = expires;
            }
            match self.commit(batch).await {
                Err(CallError::Refused(Refusal::PreconditionFailed)) => Ok(false),
                result => result.map(|()| true),
            }
        })
    }

    /// Erases the settings and client state that the store has, so that the next owner of the
    /// mailbox inherits neither forwards nor devices.
    pub fn clear(self) -> BoxFuture<'a, CallResult<()>> {
        Box::pin(async move {
            if !self.has_mailbox() {
                return Ok(());
            }
            let spaces = SPACES.iter().filter(|rules| rules.space != DocumentSpace::PendingAudit);
            let spaces = spaces.map(|rules| rules.space.key().to_owned()).collect();
            self.send(DocumentChange::Clear { spaces }).await
        })
    }

    pub(crate) fn add(self, batch: &mut Batch, change: Change) -> CallResult<()> {
        match change {
            Change::All(changes) => changes.into_iter().try_for_each(|one| self.add(batch, one))?,
            Change::Audit(text) => batch.audit.push(AuditedChange::Note(text)),
            Change::PutDocument { space, key, value } => {
                let rules = rules_of(space).filter(|_| owner_of(&key) == Some(self.owner));
                let rules = rules.ok_or_else(foreign_change)?;
                if rules.visibility == Visibility::Audited {
                    let key = key.clone();
                    batch.audit.push(AuditedChange::Document { space, key, value: value.clone() });
                }
                batch.notify |= rules.visibility != Visibility::Silent;
                batch.edits.push(DocumentEdit {
                    space: space.key().to_owned(),
                    has_predecessor: self.directory.document(space, &key).is_some(),
                    key,
                    value,
                    expires: None,
                    if_version: None,
                    capacity: rules.capacity,
                });
            }
            _ => return Err(foreign_change()),
        }
        Ok(())
    }

    pub(crate) async fn commit(self, Batch { edits, notify, .. }: Batch) -> CallResult<()> {
        if edits.is_empty() {
            return Ok(());
        }
        let has_expiry = edits.iter().any(|edit| edit.expires.is_some());
        let purge_before =
            has_expiry.then(|| self.directory.clock_status().expiry_time()).flatten();
        self.send(DocumentChange::Edit { edits, purge_before, notify }).await
    }

    /// Sends a change, and creates the mailbox of a new account if that has not happened yet.
    pub(crate) async fn send(self, change: DocumentChange) -> CallResult<()> {
        note_write(Writes::Changed);
        let client = self.stores.mailbox(self.mailbox());
        let result = client.change_documents(change.clone()).await;
        if let Err(CallError::Refused(Refusal::NoSuchMailbox(_))) = result
            && let Some(account) = self.directory.account(self.owner)
        {
            let (bytes, items) = self.directory.quota(&account);
            client.create(Quota { bytes, items }).await?;
            return client.change_documents(change).await;
        }
        result
    }
}
