//! The EXPUNGE and UID EXPUNGE commands (RFC 9051 §6.4.3, §6.4.9), and the expunge that CLOSE
//! implies.

use posthouse_store::{Flags, FolderId, MailboxId, Query, Refusal, Request, Response};

use super::{CommandError, ImapSession, OkResponse, SessionBackend, WRITE_BATCH_SIZE};
use crate::codec::{RangeSet, SequenceSet};

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn expunge(
        &mut self,
        set: Option<&SequenceSet>,
    ) -> Result<OkResponse, CommandError> {
        self.require_writable()?;
        let (mailbox, folder) = self.require_selected()?;
        self.mark_dirty();
        match set {
            None => self.expunge_all(mailbox, folder).await?,
            Some(set) => {
                let uids = self.resolve_uids(true, set).await?;
                self.expunge_in_batches(mailbox, folder, &uids).await?;
            }
        }
        Ok(OkResponse::ok())
    }

    /// Expunges all messages with \Deleted, in batches if there are too many for one request.
    pub(super) async fn expunge_all(
        &mut self,
        mailbox: MailboxId,
        folder: FolderId,
    ) -> Result<(), CommandError> {
        let all = Request::Expunge { mailbox, folder, uids: None };
        match self.backend.call(all).await? {
            Response::Refused(Refusal::Limit(_)) => {}
            Response::Refused(refusal) => return Err(refusal.into()),
            _ => return Ok(()),
        }
        let query = Query::System(Flags::DELETED);
        let Response::Found { uids, .. } =
            self.call_store(Request::Search { mailbox, folder, query }).await?
        else {
            return Err(CommandError::unexpected_response());
        };
        self.expunge_in_batches(mailbox, folder, &uids.into()).await
    }

    async fn expunge_in_batches(
        &mut self,
        mailbox: MailboxId,
        folder: FolderId,
        uids: &RangeSet,
    ) -> Result<(), CommandError> {
        for chunk in uids.chunks(WRITE_BATCH_SIZE) {
            let uids = Some(chunk.into());
            self.call_store(Request::Expunge { mailbox, folder, uids }).await?;
        }
        Ok(())
    }
}
