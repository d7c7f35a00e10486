//! Handles a mailbox that moved to a store that was later lost, and that the directory now assigns
//! to a store that held it earlier.

use std::collections::BTreeSet;

use posthouse_cluster::{Environment, GroupId};

use super::{ExportRequest, ExportResponse, MoveRegistry, MoveStep, MoveTransport};
use crate::{Call, MailboxId, Refusal, Request, RequestId, Response, StoreError};

/// Queries stores about a mailbox that has moved away.
pub struct MailboxReclaimer<'a> {
    pub stores: &'a dyn MoveTransport,
    pub registry: &'a dyn MoveRegistry,
    /// The clock and the random number generator.
    pub env: &'a Environment,
}

impl MailboxReclaimer<'_> {
    /// Returns whether the mailbox may be created in `home`, the store that the directory assigns,
    /// after `home` has reported that the mailbox moved to `to`. The result is false while the
    /// mailbox is or may be in another store, and while the move runner has yet to process the data
    /// that a move left behind. The caller should then retry later.
    pub async fn may_create(
        &self,
        mailbox: MailboxId,
        home: GroupId,
        to: GroupId,
    ) -> Result<bool, StoreError> {
        let Some(lost) = self.find_lost_store(mailbox, home, to).await else { return Ok(false) };
        let is_open = self.has_open_move(mailbox, home).await?;
        if is_open && lost == to {
            return Ok(false);
        }
        let step = MoveStep::Salvage { mailbox, lost: to };
        if let Response::Refused(refusal) = self.call(home, Request::Moving(step)).await? {
            tracing::warn!(target: "warning", mailbox = %mailbox.0, store = home.0, %refusal,
                "cannot recover a mailbox from a lost store");
            return Ok(false);
        }
        let detail = match is_open {
            true => "which still had an old copy of it",
            false => "where it is recreated empty",
        };
        let text =
            format!("store {} was lost; the mailbox is now in store {}, {detail}", lost.0, home.0);
        self.registry.notify_admins(mailbox, text).await;
        Ok(true)
    }

    /// Follows the mailbox's moves and returns the lost store at which they end. Returns `None` if
    /// another store has the mailbox or a store does not respond.
    async fn find_lost_store(
        &self,
        mailbox: MailboxId,
        home: GroupId,
        to: GroupId,
    ) -> Option<GroupId> {
        let (mut seen, mut at) = (BTreeSet::from([home]), to);
        // No store is queried twice.
        while seen.insert(at) {
            if self.registry.is_lost(at) {
                return Some(at);
            }
            match self.call(at, Request::Quota { mailbox }).await {
                Ok(Response::Refused(Refusal::Moved { to, .. })) => at = to,
                _ => return None,
            }
        }
        None
    }

    /// Returns whether an unfinished move has left data of the mailbox in this store.
    async fn has_open_move(&self, mailbox: MailboxId, store: GroupId) -> Result<bool, StoreError> {
        let departures = self.call(store, Request::Export(ExportRequest::Departures)).await?;
        let arrivals = self.call(store, Request::Export(ExportRequest::Arrivals)).await?;
        let is_outgoing = matches!(departures, Response::Exported(ExportResponse::Departures(all))
            if all.iter().any(|one| one.mailbox == mailbox));
        let is_incoming = matches!(arrivals, Response::Exported(ExportResponse::Arrivals(all))
            if all.iter().any(|(_, id, _)| *id == mailbox));
        Ok(is_outgoing || is_incoming)
    }

    async fn call(&self, store: GroupId, request: Request) -> Result<Response, StoreError> {
        let (id, at) = (RequestId(self.env.random.u128()), self.env.clock.now());
        self.stores.call(store, Call { id, at, request }).await
    }
}
