//! Transfers the mailbox of a user who is being removed to another user, and then deletes the
//! account. Retained mailboxes are transferred in the same way.
//!
//! If the two mailboxes are in different stores, an ordinary mailbox move first brings the source
//! mailbox to the target's store. Within one store, the contents are transferred in batches. Both
//! phases can be interrupted at any point and resumed by any node, because the remaining work is
//! whatever the source mailbox still contains.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::GroupId;
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ChangeRefusal, KeptMailbox, MailboxMove, MoveState,
    Share, Space, StoreId, Succession, Update,
};
use posthouse_retention::kept::check_not_held;
use posthouse_store::{MailboxId, Refusal, Request, Response};
use tokio::sync::broadcast::error::RecvError;

use super::Cluster;

/// The interval at which stalled transfers are retried.
const INTERVAL: Duration = Duration::from_secs(5);
/// The delay before a failed mailbox move is queued again.
const AGAIN: u64 = 60_000;

fn actor() -> Actor {
    Actor::System("removal of a user".into())
}

/// Runs until the future is dropped. Only the leader of the domain group performs transfers.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let directory = &cluster.parts.directory;
    let mut updates = directory.updates();
    loop {
        if cluster.governs() {
            for (account, succession) in directory.successions() {
                cluster.go_on(account, succession).await;
            }
        }
        tokio::select! {
            () = cluster.parts.env.clock.sleep(INTERVAL) => {}
            () = news(&mut updates) => {}
        }
    }
}

/// Waits until a transfer or a mailbox move changes.
async fn news(updates: &mut tokio::sync::broadcast::Receiver<Update>) {
    loop {
        match updates.recv().await {
            Ok(Update::Document(Space::Succession) | Update::Moves) | Err(RecvError::Lagged(_)) => {
                return;
            }
            Ok(_) => {}
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
}

impl Cluster {
    async fn go_on(&self, id: AccountId, succession: Succession) {
        let account = self.parts.directory.account(id);
        let kept = || self.parts.directory.kept_mailbox(id).map(|kept| kept.shown(id));
        let Some(name) = account.as_ref().map(|one| one.name.clone()).or_else(kept) else {
            // The mailbox was erased just as the transfer was recorded. If this cleanup fails, the
            // next pass retries it.
            let key = id.0.as_bytes().to_vec();
            let gone = Change::PutDocument { space: Space::Succession, key, value: None };
            let _ = self.parts.directory.change(actor(), gone).await;
            return;
        };
        let problem = match self.hand_mailbox_over(id, &name, &succession).await {
            Ok(()) => String::new(),
            Err(problem) => problem,
        };
        if problem == succession.problem
            || self.parts.directory.succession(id) != Some(succession.clone())
        {
            return;
        }
        if !problem.is_empty() {
            tracing::warn!(target: "warning", user = name, "the mailbox of a removed user is not handed over: {problem}");
        }
        let told = Succession { problem, ..succession };
        // The precondition prevents recording the problem for an account that has been deleted.
        let same =
            account.map(|account| Change::Unchanged { account: id, changed: account.changed });
        let change = Change::All(same.into_iter().chain([told.set(id)]).collect());
        if let Err(error) = self.parts.directory.change(actor(), change).await {
            tracing::debug!(target: "debug", %error, "the problem of a removal is not kept");
        }
    }

    /// Advances the transfer as far as currently possible. The error describes what blocks it.
    async fn hand_mailbox_over(
        &self,
        account: AccountId,
        name: &str,
        succession: &Succession,
    ) -> Result<(), String> {
        let directory = &self.parts.directory;
        let Some(home) = directory.account(succession.to).and_then(|to| directory.store_of(to.id))
        else {
            return Err("the user who was to get the mailbox is gone; remove this one again and name somebody else".into());
        };
        if directory.store_of(account) != Some(home) {
            return self.bring_to(account, succession.to, home).await;
        }
        let (mailbox, to) = (MailboxId(account.0), MailboxId(succession.to.0));
        // An administrator may choose a different target in the meantime.
        while directory.succession(account).as_ref() == Some(succession) {
            check_not_held(directory, account, name).map_err(|error| error.to_string())?;
            let request = Request::HandOver { mailbox, to, under: succession.folder.clone() };
            match self.parts.stores.request_in(GroupId(home.0), request).await {
                Ok(Response::More(true)) => {}
                Ok(Response::More(false)) => {
                    self.pass_shares_on(account, succession.to).await?;
                    return self.remove_account(account).await;
                }
                // The response to the last batch was lost.
                Ok(Response::Refused(Refusal::NoSuchMailbox(gone))) if gone == mailbox => {
                    self.pass_shares_on(account, succession.to).await?;
                    return self.remove_account(account).await;
                }
                // One of the two mailboxes is moving to another store.
                Ok(Response::Refused(Refusal::Moving(_) | Refusal::Moved { .. })) => return Ok(()),
                Ok(Response::Refused(refusal)) => return Err(refusal.to_string()),
                Ok(_) => return Err("the store gave a wrong answer".into()),
                Err(error) => return Err(error.to_string()),
            }
        }
        Ok(())
    }

    /// Recreates the calendar shares of the removed user on the corresponding calendars of the
    /// transfer target.
    async fn pass_shares_on(&self, from: AccountId, heir: AccountId) -> Result<(), String> {
        let shares = self.parts.directory.shares_of(from);
        if shares.is_empty() {
            return Ok(());
        }
        let request = Request::ObjectFolders { mailbox: MailboxId(heir.0), viewer: None };
        let folders = match self.parts.stores.request(request).await {
            Ok(Response::ObjectFolders(folders)) => folders,
            Ok(other) => {
                return Err(format!("the calendars of the heir cannot be read: {other:?}"));
            }
            Err(error) => return Err(error.to_string()),
        };
        for share in shares.into_iter().filter(|share| share.who != heir) {
            let named = posthouse_store::inherited(share.folder);
            let Some(folder) = folders.iter().find(|folder| folder.slug == named) else { continue };
            let change = Share::set(heir, folder.id.0, share.who, Some(share.access));
            let changed = self.parts.directory.change(actor(), change).await;
            changed.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    async fn remove_account(&self, account: AccountId) -> Result<(), String> {
        let change = match self.parts.directory.kept_mailbox(account) {
            Some(_) => KeptMailbox::forget(account),
            None => Change::RemoveAccount(account),
        };
        match self.parts.directory.change(actor(), change).await {
            Ok(()) | Err(ChangeError::Refused(ChangeRefusal::NotFound(_))) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Queues a move of the mailbox to the store of the transfer target, unless one of the two
    /// mailboxes is already moving.
    async fn bring_to(
        &self,
        account: AccountId,
        heir: AccountId,
        to: StoreId,
    ) -> Result<(), String> {
        let directory = &self.parts.directory;
        let now = self.parts.env.clock.now();
        let mut moves = directory.moves();
        moves.retain(|one| one.account == account || one.account == heir);
        if moves.iter().any(|one| !one.state.is_final()) {
            return Ok(());
        }
        let last = moves.iter().filter(|one| one.account == account).max_by_key(|one| one.changed);
        if let Some(MailboxMove { state: MoveState::Failed(why), changed, .. }) = last
            && now.0 < changed.0.saturating_add(AGAIN)
        {
            return Err(format!("it does not come to the store of its new owner: {why}"));
        }
        // If the account has been deleted in the meantime, there is nothing to move.
        let Some(queued) = self.queued_move(actor(), account, to) else { return Ok(()) };
        directory.change(actor(), queued).await.map_err(|error| error.to_string())
    }
}
