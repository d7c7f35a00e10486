//! Handles a mailbox that the directory reassigns to a store that it had left, because its final
//! store is lost.

use std::collections::BTreeSet;

use posthouse_cluster::{Environment, GroupId};

use super::{Export, Exported, Ledger, MoveStep, Places};
use crate::{Call, MailboxId, Refusal, Request, RequestId, Response, StoreError};

/// Queries stores about a mailbox that has moved away.
pub struct Reclaim<'a> {
    pub places: &'a dyn Places,
    pub ledger: &'a dyn Ledger,
    /// The clock and the random number generator.
    pub env: &'a Environment,
}

impl Reclaim<'_> {
    /// Returns whether the mailbox may be created in `home`, the store that the directory assigns,
    /// after `home` has reported that the mailbox moved to `to`. The result is false while the
    /// mailbox is or may be in another store, and while the move runner has yet to process its
    /// remains. The caller should then retry later.
    pub async fn may_begin(
        &self,
        mailbox: MailboxId,
        home: GroupId,
        to: GroupId,
    ) -> Result<bool, StoreError> {
        if self.ledger.level() < MoveStep::INHERIT_LEVEL {
            return Ok(false);
        }
        let Some(lost) = self.lost(mailbox, home, to).await else { return Ok(false) };
        let is_open = self.is_open(mailbox, home).await?;
        if is_open && lost == to {
            return Ok(false);
        }
        let step = MoveStep::Inherit { mailbox, lost: to };
        if let Response::Refused(refusal) = self.ask(home, Request::Moving(step)).await? {
            tracing::warn!(target: "warning", ?mailbox, store = home.0, %refusal, "a mailbox cannot come back");
            return Ok(false);
        }
        let left = match is_open {
            true => "which goes on with an old copy that it still had",
            false => "where it begins anew",
        };
        let text =
            format!("store {} was lost; the mailbox is in store {} now, {left}", lost.0, home.0);
        self.ledger.tell(mailbox, text).await;
        Ok(true)
    }

    /// Follows the mailbox's moves and returns the lost store at which they end. Returns `None` if
    /// another store has the mailbox or a store does not respond.
    async fn lost(&self, mailbox: MailboxId, home: GroupId, to: GroupId) -> Option<GroupId> {
        let (mut seen, mut at) = (BTreeSet::from([home]), to);
        // No store is queried twice.
        while seen.insert(at) {
            if self.ledger.is_lost(at) {
                return Some(at);
            }
            match self.ask(at, Request::Quota { mailbox }).await {
                Ok(Response::Refused(Refusal::Moved { to, .. })) => at = to,
                _ => return None,
            }
        }
        None
    }

    /// Returns whether an unfinished move has left data of the mailbox in this store.
    async fn is_open(&self, mailbox: MailboxId, store: GroupId) -> Result<bool, StoreError> {
        let departures = self.ask(store, Request::Export(Export::Departures)).await?;
        let arrivals = self.ask(store, Request::Export(Export::Arrivals)).await?;
        let leaves = matches!(departures, Response::Exported(Exported::Departures(all))
            if all.iter().any(|one| one.mailbox == mailbox));
        let comes = matches!(arrivals, Response::Exported(Exported::Arrivals(all))
            if all.iter().any(|(_, whose, _)| *whose == mailbox));
        Ok(leaves || comes)
    }

    async fn ask(&self, store: GroupId, request: Request) -> Result<Response, StoreError> {
        let (id, at) = (RequestId(self.env.random.u128()), self.env.clock.now());
        self.places.call(store, Call { id, at, request }).await
    }
}
