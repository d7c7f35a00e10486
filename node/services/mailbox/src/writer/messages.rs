//! Adds, flags and deletes the messages of one folder. UIDs that do not exist are ignored.
//!
//! A call that is repeated with the same [`RequestId`] returns the first result and has no effect.

use futures_util::future::BoxFuture;
use posthouse_directory::ShareAccess;
use posthouse_store::{
    Appended, CallError, FlagChange, Flagged, Flags, Folder, FolderId, ModSeq, NewItem, Query,
    Refusal, Request, RequestId, Uid, UidSet,
};

use super::MailboxWriter;
use crate::{activity_log::ActivityLogAction, error::Result};

#[derive(Clone, Debug)]
pub struct FlagUpdate {
    pub change: FlagChange,
    pub flags: Flags,
    /// Messages that changed after this modseq are left unchanged and reported.
    pub unchanged_since: Option<ModSeq>,
    pub request_id: Option<RequestId>,
}

impl FlagUpdate {
    pub fn new(change: FlagChange, flags: Flags) -> Self {
        Self { change, flags, unchanged_since: None, request_id: None }
    }
}

/// Splits UIDs into sets that the store accepts in one write.
pub(super) fn batches(uids: &[Uid]) -> Vec<UidSet> {
    let chunks = uids.chunks(Request::MAX_ITEMS_PER_WRITE);
    chunks.map(|chunk| UidSet::from_uids(chunk.iter().copied())).collect()
}

impl MailboxWriter<'_> {
    /// Adds messages to the named folder atomically.
    pub fn add_messages<'a>(
        &'a self,
        folder: &'a str,
        messages: Vec<NewItem>,
        id: Option<RequestId>,
    ) -> BoxFuture<'a, Result<Appended>> {
        Box::pin(async move {
            self.check_destination(folder).await?;
            for new in &messages {
                self.view.check_draft(&new.message, &new.flags)?;
            }
            Ok(self.single_write(id).client().append(folder, messages).await?)
        })
    }

    /// Changes the flags of up to [`Request::MAX_ITEMS_PER_WRITE`] messages atomically.
    pub fn change_flags<'a>(
        &'a self,
        folder: &'a Folder,
        uids: &'a [Uid],
        update: FlagUpdate,
    ) -> BoxFuture<'a, Result<Flagged>> {
        Box::pin(async move {
            self.check_access(folder, ShareAccess::Write)?;
            let FlagUpdate { change, flags, unchanged_since, request_id } = update;
            let actions = ActivityLogAction::for_flag_change(change, &flags);
            let sample = if actions.is_empty() { None } else { self.sample(folder, uids).await? };
            let uids = UidSet::from_uids(uids.iter().copied());
            let write = self.single_write(request_id);
            let flagged =
                write.client().set_flags(folder.id, uids, change, flags, unchanged_since).await?;
            for action in actions {
                let changed = UidSet::from_uids(flagged.changed.iter().map(|item| item.uid));
                self.record_messages(sample.as_ref(), action, &changed).await;
            }
            Ok(flagged)
        })
    }

    /// Deletes any number of messages, regardless of their flags.
    pub fn delete_messages<'a>(
        &'a self,
        folder: &'a Folder,
        uids: &'a [Uid],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.check_access(folder, ShareAccess::Write)?;
            for batch in uids.chunks(Request::MAX_ITEMS_PER_WRITE) {
                let sample = self.sample(folder, batch).await?;
                let batch = UidSet::from_uids(batch.iter().copied());
                let removed = self.remove(folder.id, batch, None).await?;
                self.record_messages(sample.as_ref(), ActivityLogAction::Deleted, &removed).await;
            }
            Ok(())
        })
    }

    /// Replaces the version `uid` of a draft atomically.
    pub fn replace_draft<'a>(
        &'a self,
        folder: &'a Folder,
        uid: Uid,
        draft: NewItem,
        id: RequestId,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.check_access(folder, ShareAccess::Write)?;
            self.view.check_draft(&draft.message, &draft.flags)?;
            let write = self.single_write(Some(id));
            Ok(write.client().replace_draft_version(folder.id, uid, draft).await?)
        })
    }

    /// Removes a draft that has been sent or replaced, which the activity log does not count as a
    /// deletion. Returns whether the draft existed.
    pub fn discard_draft<'a>(
        &'a self,
        folder: &'a Folder,
        uid: Uid,
        id: Option<RequestId>,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            self.check_access(folder, ShareAccess::Write)?;
            let removed = self.remove(folder.id, UidSet::from_uids([uid]), id).await?;
            Ok(!removed.is_empty())
        })
    }

    /// Removes the messages that have `\Deleted`, optionally only among `uids`. The activity log
    /// already names the user who set the flag.
    pub fn expunge_deleted<'a>(
        &'a self,
        folder: &'a Folder,
        uids: Option<Vec<Uid>>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.check_access(folder, ShareAccess::Write)?;
            let client = self.client();
            let uids: Vec<Uid> = match uids {
                Some(uids) => uids,
                None => match client.expunge(folder.id, None).await {
                    Ok(_) => return Ok(()),
                    // There are too many messages for one request.
                    Err(CallError::Refused(Refusal::Limit(_))) => {
                        let found = client.search(folder.id, Query::System(Flags::DELETED)).await?;
                        found.uids.iter().collect()
                    }
                    Err(error) => return Err(error.into()),
                },
            };
            for batch in batches(&uids) {
                client.expunge(folder.id, Some(batch)).await?;
            }
            Ok(())
        })
    }

    /// Removes one batch of messages, and returns those that existed.
    pub(super) async fn remove(
        &self,
        folder: FolderId,
        uids: UidSet,
        id: Option<RequestId>,
    ) -> Result<UidSet> {
        let write = self.single_write(id);
        Ok(write.client().remove_items(folder, uids).await?.uids)
    }
}
