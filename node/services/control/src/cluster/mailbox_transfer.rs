//! Transfers the mailbox of a user who is being removed to another user, and then deletes the
//! account. Retained mailboxes, including those of merged users, are transferred in the same way.
//!
//! If the two mailboxes are in different stores, an ordinary mailbox move first brings the source
//! mailbox to the target's store. Within one store, the contents are transferred in batches. Both
//! phases can be interrupted at any point and resumed by any node, because the remaining work is
//! whatever the source mailbox still contains.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::GroupId;
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ChangeRefusedError, DirectoryUpdate, DocumentSpace,
    MailboxMove, MailboxTransfer, MoveState, RetainedMailbox, Share, StoreId,
};
use posthouse_jobs::{Job, Leadership, fail_run};
use posthouse_retention::retained::{check_not_held, discard_if_empty};
use posthouse_store::{CallError, MailboxId, Quota, Refusal};

use super::Cluster;

/// The interval at which stalled transfers are retried.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The delay before a failed mailbox move is queued again.
const MOVE_RETRY_DELAY_MS: u64 = 60_000;

fn actor() -> Actor {
    Actor::System("user deletion".into())
}

/// Runs until the future is dropped. Only the leader of the domain group performs transfers.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let directory = &cluster.parts.directory;
    let mut job = Job::every(POLL_INTERVAL, &cluster.parts.env)
        .start_immediately()
        .wake_on(directory.updates(), affects_transfers)
        .only_on_leader(Leadership::WithQuorum, directory, cluster.parts.node);
    while job.next_run().await {
        for (account, transfer) in directory.mailbox_transfers() {
            cluster.advance_transfer(account, transfer).await;
        }
    }
}

fn affects_transfers(update: &DirectoryUpdate) -> bool {
    matches!(
        update,
        DirectoryUpdate::Document(DocumentSpace::MailboxTransfer) | DirectoryUpdate::Moves
    )
}

impl Cluster {
    async fn advance_transfer(&self, id: AccountId, transfer: MailboxTransfer) {
        let account = self.parts.directory.account(id);
        // The transfer waits while the record of its mailbox is unreadable.
        let Ok(retained) = self.parts.directory.retained_mailbox(id) else { return };
        let retained = || retained.map(|retained| retained.label(id));
        let Some(name) = account.as_ref().map(|one| one.name.clone()).or_else(retained) else {
            // The mailbox was erased just as the transfer was recorded. If this cleanup fails, the
            // next pass retries it.
            let gone = Change::remove::<MailboxTransfer>(id);
            let _ = self.parts.directory.change(actor(), gone).await;
            return;
        };
        let problem = match self.transfer_mailbox(id, &name, &transfer).await {
            Ok(()) => String::new(),
            Err(problem) => {
                fail_run(&problem);
                problem
            }
        };
        if problem == transfer.problem
            || self.parts.directory.mailbox_transfer(id) != Ok(Some(transfer.clone()))
        {
            return;
        }
        if !problem.is_empty() {
            tracing::warn!(target: "warning", user = name,
                "cannot transfer the mailbox of a deleted user: {problem}");
        }
        let updated = MailboxTransfer { problem, ..transfer };
        // The precondition prevents recording the problem for an account that has been deleted.
        let unchanged =
            account.map(|account| Change::IfUnchanged { account: id, changed: account.changed });
        let change = Change::All(unchanged.into_iter().chain([updated.set(id)]).collect());
        if let Err(error) = self.parts.directory.change(actor(), change).await {
            tracing::debug!(target: "debug", %error,
                "cannot record the error of a mailbox transfer");
        }
    }

    /// Advances the transfer as far as currently possible. The error describes what blocks it.
    async fn transfer_mailbox(
        &self,
        account: AccountId,
        name: &str,
        transfer: &MailboxTransfer,
    ) -> Result<(), String> {
        let directory = &self.parts.directory;
        let Some(home) = directory.account(transfer.to).and_then(|to| directory.store_of(to.id))
        else {
            return Err(
                "the user who was to receive the mailbox no longer exists; delete this user \
                 again and choose another recipient"
                    .into(),
            );
        };
        if self.discard_empty_twin(account, name).await? {
            return self.remove_account(account).await;
        }
        if directory.store_of(account) != Some(home) {
            return self.move_to_target_store(account, transfer.to, home).await;
        }
        let (mailbox, to) = (MailboxId(account.0), MailboxId(transfer.to.0));
        // An administrator may choose a different target in the meantime.
        while directory.mailbox_transfer(account).is_ok_and(|now| now.as_ref() == Some(transfer)) {
            check_not_held(directory, account, name).map_err(|error| error.to_string())?;
            let store = self.parts.stores.in_store(GroupId(home.0));
            match store.transfer_mailbox(mailbox, to, &transfer.folder).await {
                Ok(true) => {}
                Ok(false) => {
                    self.transfer_shares(account, transfer.to).await?;
                    return self.remove_account(account).await;
                }
                // The last batch has already deleted the source mailbox, but its response was lost,
                // so the transfer is finished here.
                Err(CallError::Refused(Refusal::NoSuchMailbox(gone))) if gone == mailbox => {
                    self.transfer_shares(account, transfer.to).await?;
                    return self.remove_account(account).await;
                }
                // The target's mailbox is otherwise created by its first login or delivery.
                Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => {
                    let limits = directory.account(transfer.to).map(|to| directory.quota(&to));
                    let (bytes, items) = limits.ok_or("the new owner no longer exists")?;
                    let created =
                        self.parts.stores.mailbox(to).create(Quota { bytes, items }).await;
                    return created.map_err(|error| error.to_string());
                }
                // One of the two mailboxes is moving to another store, so a later pass resumes the
                // transfer.
                Err(CallError::Refused(Refusal::Moving(_) | Refusal::Moved { .. })) => {
                    return Ok(());
                }
                Err(error) => return Err(error.to_string()),
            }
        }
        Ok(())
    }

    /// Discards the mailbox of a merged user if it is empty, as most are. A transfer would only add
    /// empty folders. Returns whether the mailbox is gone.
    async fn discard_empty_twin(&self, account: AccountId, name: &str) -> Result<bool, String> {
        let directory = &self.parts.directory;
        let is_moving = |one: &MailboxMove| one.account == account && !one.state.is_final();
        if directory.successor_of(account) == account || directory.moves().iter().any(is_moving) {
            return Ok(false);
        }
        check_not_held(directory, account, name).map_err(|error| error.to_string())?;
        let discarded = discard_if_empty(&self.parts.stores, MailboxId(account.0)).await;
        discarded.map_err(|error| error.to_string())
    }

    /// Recreates the calendar shares of the removed user on the corresponding calendars of the
    /// transfer target.
    async fn transfer_shares(&self, from: AccountId, target: AccountId) -> Result<(), String> {
        let shares = self.parts.directory.shares_of(from);
        if shares.is_empty() {
            return Ok(());
        }
        let folders = self.parts.stores.mailbox(MailboxId(target.0)).object_folders(None).await;
        let folders = folders
            .map_err(|error| format!("cannot read the calendars of the new owner: {error}"))?;
        for share in shares.into_iter().filter(|share| share.grantee != target) {
            let named = posthouse_store::transferred_slug(share.folder);
            let Some(folder) = folders.iter().find(|folder| folder.slug == named) else { continue };
            let change = Share::set(target, folder.id.0, share.grantee, Some(share.access));
            let changed = self.parts.directory.change(actor(), change).await;
            changed.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    async fn remove_account(&self, account: AccountId) -> Result<(), String> {
        let change = match self.parts.directory.contains::<RetainedMailbox>(account) {
            true => RetainedMailbox::release(account),
            false => Change::RemoveAccount(account),
        };
        match self.parts.directory.change(actor(), change).await {
            Ok(()) | Err(ChangeError::Refused(ChangeRefusedError::NotFound(_))) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Queues a move of the mailbox to the store of the transfer target, unless one of the two
    /// mailboxes is already moving.
    async fn move_to_target_store(
        &self,
        account: AccountId,
        target: AccountId,
        to: StoreId,
    ) -> Result<(), String> {
        let directory = &self.parts.directory;
        let now = self.parts.env.clock.now();
        let mut moves = directory.moves();
        moves.retain(|one| one.account == account || one.account == target);
        if moves.iter().any(|one| !one.state.is_final()) {
            return Ok(());
        }
        let last = moves.iter().filter(|one| one.account == account).max_by_key(|one| one.changed);
        if let Some(MailboxMove { state: MoveState::Failed(why), changed, .. }) = last
            && now.0 < changed.0.saturating_add(MOVE_RETRY_DELAY_MS)
        {
            return Err(format!("cannot move the mailbox to the store of its new owner: {why}"));
        }
        // If the account has been deleted in the meantime, there is nothing to move.
        let Some(queued) = self.queue_move_change(actor(), account, to) else { return Ok(()) };
        directory.change(actor(), queued).await.map_err(|error| error.to_string())
    }
}
