//! Renews the synchronisation states of a whole store, one mailbox per command.

use std::collections::BTreeSet;

use posthouse_cluster::GroupId;
use uuid::Uuid;

use crate::{
    Call, ExportRequest, ExportResponse, MailboxId, Refusal, RenewalScope, Request, RequestId,
    Response, StoreError, Stores,
};

impl Stores {
    /// Makes all clients of a store synchronise from the beginning. After an error, repeat the call
    /// with the same `id`, which spares the mailboxes that were already renewed.
    pub async fn renew_sync_states(&self, store: GroupId, id: RequestId) -> Result<(), StoreError> {
        let mut outcome = self.renew(store, id, RenewalScope::Store).await?;
        for mailbox in self.mailboxes_to_renew(store).await? {
            let id = RequestId(id.0 ^ mailbox.0.as_u128());
            outcome = outcome.and(self.renew(store, id, RenewalScope::Mailbox(mailbox)).await?);
        }
        outcome.map_err(|refusal| StoreError::Unavailable(refusal.to_string()))
    }

    /// Skips the UIDs, modseqs and ids that a store may have assigned in the last `millis`
    /// milliseconds, if its data has gone back in time.
    pub async fn skip_downtime(&self, store: GroupId, millis: u64) -> Result<(), StoreError> {
        let request = Request::RenewSyncState(RenewalScope::Downtime { millis });
        match self.request_in(store, request).await? {
            Response::Refused(refusal) => Err(StoreError::Unavailable(refusal.to_string())),
            _ => Ok(()),
        }
    }

    async fn renew(
        &self,
        store: GroupId,
        id: RequestId,
        scope: RenewalScope,
    ) -> Result<Result<(), Refusal>, StoreError> {
        let call = Call { id, ..self.new_call(Request::RenewSyncState(scope)) };
        let response = match self.call_in(store, call.clone()).await? {
            Response::Refused(refusal) if refusal.is_transient() => self.call(call).await?,
            response => response,
        };
        Ok(match response {
            Response::Refused(Refusal::NoSuchMailbox(_)) => Ok(()),
            Response::Refused(refusal) => Err(refusal),
            _ => Ok(()),
        })
    }

    /// Lists the mailboxes of a store, including those that are leaving it.
    async fn mailboxes_to_renew(&self, store: GroupId) -> Result<BTreeSet<MailboxId>, StoreError> {
        let mut all = BTreeSet::new();
        let mut query = ExportRequest::Mailboxes { after: MailboxId(Uuid::nil()) };
        loop {
            match self.request_in(store, Request::Export(query)).await? {
                Response::Exported(ExportResponse::Mailboxes(page)) => {
                    query = match page.last() {
                        Some(&after) => ExportRequest::Mailboxes { after },
                        None => ExportRequest::Departures,
                    };
                    all.extend(page);
                }
                Response::Exported(ExportResponse::Departures(moves)) => {
                    all.extend(moves.iter().map(|departure| departure.mailbox));
                    return Ok(all);
                }
                _ => return Err(StoreError::Unavailable("unexpected response".into())),
            }
        }
    }
}
