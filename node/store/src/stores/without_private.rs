//! Sends the requests of a user from whom private messages are hidden. The store filters reads.
//! Writes are narrowed here, because `apply` does not parse messages.

use futures_util::future::BoxFuture;

use super::Stores;
use crate::{
    Call, CallError, CallResult, EmailChange, EmailId, Flags, FolderId, FolderScope, MailboxId,
    Query, Request, Response, StoreError, Uid, UidSet,
};

/// The maximum number of times that a read is repeated while the store classifies messages.
const MAX_RETRIES: usize = 12;
/// No email has this id, so an edit of it fails as if the email did not exist.
const NO_EMAIL: EmailId = EmailId(0);
/// No item has this UID.
const NO_UID: Uid = 0;

impl Request {
    /// Wraps the request in [`Request::WithoutPrivate`] if it selects existing messages. A body
    /// needs no check, because its hash is known only from a visible message.
    pub(crate) fn without_private(self) -> Self {
        match self {
            Self::Uids { .. }
            | Self::Items { .. }
            | Self::FetchFlags { .. }
            | Self::Changes { .. }
            | Self::Search { .. }
            | Self::Sort { .. }
            | Self::Thread { .. }
            | Self::Emails { .. }
            | Self::EditedDrafts { .. }
            | Self::ReplaceDraft { .. }
            | Self::SetFlags { .. }
            | Self::CopyWithin { .. }
            | Self::Move { .. }
            | Self::Remove { .. }
            | Self::Expunge { .. }
            | Self::ChangeEmails { .. } => {
                Self::WithoutPrivate { counted: FolderScope::All, request: Box::new(self) }
            }
            other => other,
        }
    }
}

impl Stores {
    /// Executes a call of [`Request::WithoutPrivate`].
    pub(super) fn call_without_private(
        &self,
        call: Call,
    ) -> BoxFuture<'_, Result<Response, StoreError>> {
        Box::pin(async move {
            let Call { id, at, request } = call;
            let unwrapped = match request {
                Request::WithoutPrivate { request, .. } if request.is_write() => {
                    self.narrow_to_visible(*request).await
                }
                request => return self.read_until_finished(Call { id, at, request }).await,
            };
            match unwrapped {
                Ok(request) => self.call(Call { id, at, request }).await,
                Err(CallError::Refused(refusal)) => Ok(Response::Refused(refusal)),
                Err(CallError::Failed(error)) => Err(error),
            }
        })
    }

    async fn read_until_finished(&self, call: Call) -> Result<Response, StoreError> {
        for _ in 0..MAX_RETRIES {
            match self.call_following_moves(call.clone()).await? {
                Response::Refused(refusal) if refusal.is_unfinished() => {}
                response => return Ok(response),
            }
        }
        Err(StoreError::Unavailable("the shared folders are still being read".into()))
    }

    /// Removes the private messages from a write.
    async fn narrow_to_visible(&self, mut write: Request) -> CallResult<Request> {
        match &mut write {
            Request::SetFlags { mailbox, folder, uids, .. }
            | Request::CopyWithin { mailbox, folder, uids, .. }
            | Request::Move { mailbox, folder, uids, .. }
            | Request::Remove { mailbox, folder, uids }
            | Request::Expunge { mailbox, folder, uids: Some(uids) } => {
                let query = Query::Uids(UidSet::from_ranges(std::mem::take(&mut uids.0)));
                *uids = self.visible_matches(*mailbox, *folder, query).await?;
            }
            Request::Expunge { mailbox, folder, uids } => {
                let query = Query::System(Flags::DELETED);
                *uids = Some(self.visible_matches(*mailbox, *folder, query).await?);
            }
            Request::ReplaceDraft { mailbox, folder, uid, .. } => {
                let query = Query::Uids(UidSet::from_uids([*uid]));
                if self.visible_matches(*mailbox, *folder, query).await?.is_empty() {
                    *uid = NO_UID;
                }
            }
            Request::ChangeEmails { mailbox, change: EmailChange::Edit { edits, rights, .. } } => {
                let emails = self.emails(*mailbox, rights.read.clone()).hiding_private(true);
                let ids = edits.iter().map(|(id, _)| *id).collect();
                let visible = emails.get(ids, false).await?.value;
                for (id, _) in edits {
                    if !visible.iter().any(|email| email.id == *id) {
                        *id = NO_EMAIL;
                    }
                }
            }
            _ => {}
        }
        Ok(write)
    }

    async fn visible_matches(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        query: Query,
    ) -> CallResult<UidSet> {
        Ok(self.mailbox(mailbox).hiding_private(true).search(folder, query).await?.uids)
    }
}
