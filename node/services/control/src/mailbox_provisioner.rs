//! Provisions a mailbox for every user and room. The node that leads the mailbox's store creates it
//! when the account appears in the directory, and keeps its quota up to date.

use std::{collections::HashSet, sync::Arc, time::Duration};

use posthouse_cluster::GroupId;
use posthouse_directory::{
    Account, AccountFilter, AccountId, AccountKind, AffectedAccounts, DirectoryUpdate, RuleWatch,
};
use posthouse_jobs::{NodeState, fail_run, finish_run};
use posthouse_store::{CallError, MailboxId, MailboxReclaimer, Quota, Refusal, StoreError};
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio_util::sync::CancellationToken;

use super::cluster::DirectoryMoveLedger;

/// The delay after a failure to create a mailbox, and the interval at which store leadership is
/// checked.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const PAGE_SIZE: usize = 1000;

/// Provisions mailboxes until `stop` is cancelled.
pub(super) async fn run(parts: NodeState, stop: CancellationToken) {
    let mut updates = parts.directory.updates();
    let mut watch = RuleWatch::new(&parts.directory);
    let mut pending: HashSet<AccountId> = HashSet::new();
    let mut led: Vec<GroupId> = Vec::new();
    loop {
        let now = parts.stores.led_stores();
        // The previous leader may have left some accounts unprovisioned.
        let is_new_leader = now.iter().any(|store| !led.contains(store));
        match watch.take_affected() {
            AffectedAccounts::Only(accounts) if !is_new_leader => pending.extend(accounts),
            _ => pending.extend(accounts_with_mailbox(&parts).iter().map(|account| account.id)),
        }
        led = now;
        provision_pending(&parts, &led, &mut pending).await;
        finish_run();
        let update = tokio::select! {
            () = stop.cancelled() => return,
            () = parts.env.clock.sleep(RETRY_INTERVAL) => continue,
            update = updates.recv() => update,
        };
        // The default quota may have changed or updates were missed, so all accounts are checked.
        let mut checks_all = match update {
            Ok(update) => update == DirectoryUpdate::Configuration,
            Err(RecvError::Lagged(_)) => true,
            Err(RecvError::Closed) => return,
        };
        loop {
            match updates.try_recv() {
                Ok(update) => checks_all |= update == DirectoryUpdate::Configuration,
                Err(TryRecvError::Lagged(_)) => checks_all = true,
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
        if checks_all {
            watch = RuleWatch::new(&parts.directory);
        }
    }
}

/// Provisions the `pending` mailboxes that belong to the `led` stores. Accounts that could not be
/// provisioned remain in `pending`.
async fn provision_pending(parts: &NodeState, led: &[GroupId], pending: &mut HashSet<AccountId>) {
    let ids: Vec<_> = pending.iter().copied().collect();
    for id in ids {
        let mailbox = MailboxId(id.0);
        // A resource gets a mailbox even before its first booking, because a missing mailbox cannot
        // be moved.
        let account = parts.directory.account(id).filter(|account| {
            matches!(account.kind, AccountKind::User(_) | AccountKind::Resource(_))
        });
        if let Some(account) = account
            && led.contains(&parts.stores.store_of(mailbox))
        {
            match ensure_mailbox(parts, mailbox, quota(parts, &account)).await {
                Ok(true) => {}
                Ok(false) => continue,
                Err(error) => {
                    tracing::warn!(target: "warning", %error,
                        "cannot create a mailbox; will retry");
                    fail_run(error);
                    return;
                }
            }
        }
        pending.remove(&id);
    }
}

/// Creates the mailbox or updates its quota if necessary. The quota is read first, so that startup
/// does not write once per user. Returns false if the mailbox is being moved and the call must be
/// repeated.
async fn ensure_mailbox(
    parts: &NodeState,
    mailbox: MailboxId,
    quota: Quota,
) -> Result<bool, StoreError> {
    let store = parts.stores.store_of(mailbox);
    let client = parts.stores.in_store(store).mailbox(mailbox);
    match client.quota().await {
        Ok(current) if current.quota == quota => return Ok(true),
        Err(CallError::Refused(Refusal::Moved { to, .. })) => {
            let ledger = DirectoryMoveLedger(parts.directory.clone());
            let reclaim =
                MailboxReclaimer { stores: &parts.stores, registry: &ledger, env: &parts.env };
            if !reclaim.may_create(mailbox, store, to).await? {
                return Ok(false);
            }
        }
        Ok(_) | Err(CallError::Refused(_)) => {}
        Err(CallError::Failed(error)) => return Err(error),
    }
    match client.create(quota).await {
        Ok(()) => Ok(true),
        // The mailbox has been transferred to another user, and its account is about to be removed.
        Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Ok(true),
        Err(CallError::Refused(_)) => Ok(false),
        Err(CallError::Failed(error)) => Err(error),
    }
}

fn quota(parts: &NodeState, account: &Account) -> Quota {
    let (bytes, items) = parts.directory.quota(account);
    Quota { bytes, items }
}

fn accounts_with_mailbox(parts: &NodeState) -> Vec<Arc<Account>> {
    let mut all = Vec::new();
    let rooms = parts.directory.rooms().into_iter().filter_map(|id| parts.directory.account(id));
    loop {
        let listing = AccountFilter {
            kind: Some("user"),
            offset: all.len(),
            limit: PAGE_SIZE,
            ..AccountFilter::default()
        };
        let (page, total) = parts.directory.list(&listing);
        let done = page.is_empty();
        all.extend(page);
        if done || all.len() >= total {
            all.extend(rooms);
            return all;
        }
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{
        AccountOrigin, AccountRule, AccountRules, Change, RuleExceptions, RuleTemplate, RuleValue,
        SourceId, User, new_id,
    };
    use posthouse_testkit::{TestNode, account};

    use super::*;

    #[tokio::test]
    async fn stored_quota_follows_the_account_rules() {
        let node = TestNode::builder().start().await;
        let (parts, source, template) = (node.state(), SourceId(new_id()), new_id());
        let origin = AccountOrigin::Mapped { source, key: vec![1], dn: "cn=anna".into() };
        let anna = account(node.domain, "anna", AccountKind::User(User::default()));
        let anna = node.put_account(Account { origin, ..anna }).await;
        let sized = |bytes| {
            Change::put(template, &RuleTemplate { quota_bytes: Some(bytes), ..Default::default() })
        };
        node.change(sized(1000)).await;
        let rules = vec![AccountRule { template: Some(template), ..AccountRule::default() }];
        let exempt =
            RuleExceptions { exempt: [RuleValue::QuotaBytes].into(), ..Default::default() };
        let mut watch = RuleWatch::new(&parts.directory);
        watch.take_affected();
        for (change, bytes) in [
            (Change::put(source, &AccountRules { default_site: None, rules }), Some(1000)),
            (sized(2000), Some(2000)),
            (Change::put(anna, &exempt), None),
        ] {
            node.change(change).await;
            let mut pending = match watch.take_affected() {
                AffectedAccounts::Only(accounts) => accounts.into_iter().collect(),
                AffectedAccounts::All => HashSet::from([anna]),
            };
            let mailbox = MailboxId(anna.0);
            provision_pending(&parts, &[parts.stores.store_of(mailbox)], &mut pending).await;
            assert_eq!(parts.stores.mailbox(mailbox).quota().await.unwrap().quota.bytes, bytes);
        }
    }
}
