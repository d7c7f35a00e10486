//! Warns users by email when their mailbox is almost full, and sends a copy to an administrator.
//! Each node checks the mailboxes of the stores that it leads.
//!
//! An expiring directory entry records the time of the last warning. If a node fails between the
//! delivery and that entry, the store discards the repeated warning by its delivery id.

use std::{collections::BTreeSet, future::pending, sync::Arc, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, Actor, Change, Directory, key};
use posthouse_jobs::{Job, NodeState, fail_run};
use posthouse_mta::{
    Mta,
    notices::{Catalogue, Text},
};
use posthouse_store::{CallError, DeliveryId, Event, MailboxId, Quota, QuotaUsage, Usage};
use ring::digest::{SHA256, digest};
use tokio::sync::broadcast::{Receiver, error::RecvError};

/// The interval at which the mailboxes that have changed are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(15);
const FIRST_FULL_CHECK_DELAY: Duration = Duration::from_secs(60);
/// The interval at which all mailboxes are checked, for missed events and for changed quotas.
const FULL_CHECK_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// The longest interval that can be set, so that a longer one also applies to earlier warnings.
const RECORD_LIFETIME: Duration = Duration::from_hours(365 * 24);
/// The ephemeral space in the directory that records who was warned recently.
const WARNED_SPACE: &str = "quota-warning";
/// Like [`WARNED_SPACE`], for the copies, which are also sent if the user's mailbox is full.
const COPIED_SPACE: &str = "quota-warning-copy";
/// The space that a warning needs in a mailbox.
const WARNING_BYTES: u64 = 4096;

/// Runs until the future is dropped.
pub(super) async fn run(parts: NodeState, mail: Arc<Mta>) {
    let clock = &parts.env.clock;
    let mut events = parts.stores.events();
    let mut changed = BTreeSet::new();
    let mut next_full_check = clock.monotonic() + FIRST_FULL_CHECK_DELAY;
    let mut job = Job::every(CHECK_INTERVAL, &parts.env);
    loop {
        tokio::select! {
            _ = job.next_run() => {}
            () = collect_changes(&mut events, &mut changed) => {}
        }
        let changed = std::mem::take(&mut changed);
        if clock.monotonic() >= next_full_check {
            check_mailboxes(&parts, &mail, parts.directory.users(), clock.now()).await;
            next_full_check = clock.monotonic() + FULL_CHECK_INTERVAL;
        } else if changed.is_empty() {
            job.keep_last_result();
        } else {
            let accounts = changed.into_iter().filter_map(|id| parts.directory.account(id));
            let users = accounts.filter(|one| one.user().is_some()).map(Arc::unwrap_or_clone);
            check_mailboxes(&parts, &mail, users.collect::<Vec<_>>(), clock.now()).await;
        }
    }
}

/// Records the owners of the mailboxes that change. It never completes.
async fn collect_changes(events: &mut Receiver<Event>, changed: &mut BTreeSet<AccountId>) {
    loop {
        match events.recv().await {
            Ok(Event::Folder { mailbox, .. }) => _ = changed.insert(AccountId(mailbox.0)),
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => return pending().await,
        }
    }
}

async fn check_mailboxes(
    parts: &NodeState,
    mail: &Mta,
    users: impl IntoIterator<Item = Account>,
    now: Timestamp,
) {
    let led = parts.stores.led_stores();
    for account in users {
        // Most users need no request, so a large directory would otherwise occupy the thread.
        tokio::task::yield_now().await;
        let is_checked = account.state.is_in_use()
            && parts.directory.quota(&account) != (None, None)
            && led.contains(&parts.stores.store_of(MailboxId(account.id.0)));
        if is_checked && let Err(error) = check_mailbox(parts, mail, &account, now).await {
            tracing::info!(target: "operation", user = ?account.name, %error,
                "cannot complete the quota check");
            fail_run(error);
        }
    }
}

fn warning_interval(directory: &Directory) -> Duration {
    Duration::from_hours(24 * directory.integer(key::QUOTA_WARNING_DAYS).max(1))
}

fn was_sent_recently(
    directory: &Directory,
    space: &str,
    account: &Account,
    now: Timestamp,
) -> bool {
    let Some(record) = directory.ephemeral(space, account.id.0.as_bytes()) else {
        return false;
    };
    // The record of an earlier release has no time, and expires after a week.
    let warned = record.first_chunk().map(|time| Timestamp(u64::from_be_bytes(*time)));
    let interval = warning_interval(directory);
    // A time far in the future comes from a wrong clock, and must not suppress warnings.
    warned.is_none_or(|at| now < at.after(interval) && at < now.after(interval))
}

async fn record_as_sent(
    directory: &Directory,
    space: &str,
    account: &Account,
    now: Timestamp,
) -> Result<(), String> {
    let change = Change::PutEphemeral {
        space: space.to_owned(),
        key: account.id.0.as_bytes().to_vec(),
        value: Some(now.0.to_be_bytes().to_vec()),
        expires: now.after(RECORD_LIFETIME),
        only_new: false,
    };
    let recorded = directory.change(Actor::System("quota warnings".into()), change).await;
    recorded.map_err(|error| error.to_string())
}

async fn check_mailbox(
    parts: &NodeState,
    mail: &Mta,
    account: &Account,
    now: Timestamp,
) -> Result<(), String> {
    let directory = &parts.directory;
    let is_warning_due = !was_sent_recently(directory, WARNED_SPACE, account, now);
    let is_copy_due = !directory.text(key::QUOTA_WARNING_COPY).trim().is_empty()
        && !was_sent_recently(directory, COPIED_SPACE, account, now);
    if !is_warning_due && !is_copy_due {
        return Ok(());
    }
    let QuotaUsage { quota, usage } =
        match parts.stores.mailbox(MailboxId(account.id.0)).quota().await {
            Ok(found) => found,
            // The mailbox is not created yet or is being moved, so a later run checks it.
            Err(CallError::Refused(_)) => return Ok(()),
            Err(error) => return Err(error.to_string()),
        };
    let texts = Catalogue::for_account(directory, &parts.stores, account.id).await;
    let threshold = directory.integer(key::QUOTA_WARNING_PERCENT);
    let Some(text) = warning_text(&texts, quota, usage, threshold) else { return Ok(()) };
    let subject = texts.get(Text::QuotaSubject);
    if is_warning_due && has_room_for_warning(quota, usage) {
        let delivery = delivery_id(account, now, warning_interval(directory));
        mail.notify_user(account, delivery, subject, &text).await?;
        tracing::info!(target: "operation", user = ?account.name, "quota warning sent");
        record_as_sent(directory, WARNED_SPACE, account, now).await?;
    }
    if is_copy_due {
        // Nothing discards a repeated copy, so it is sent only after it is on record.
        record_as_sent(directory, COPIED_SPACE, account, now).await?;
        send_copy(directory, mail, account, subject, &text).await?;
    }
    Ok(())
}

fn has_room_for_warning(quota: Quota, usage: Usage) -> bool {
    quota.bytes.is_none_or(|limit| usage.bytes.saturating_add(WARNING_BYTES) <= limit)
        && quota.items.is_none_or(|limit| usage.items < limit)
}

async fn send_copy(
    directory: &Directory,
    mail: &Mta,
    account: &Account,
    subject: &str,
    text: &str,
) -> Result<(), String> {
    let to = directory.text(key::QUOTA_WARNING_COPY);
    let user = directory.address_of(account).unwrap_or_else(|| account.name.clone());
    mail.notify(Some(to.trim()), &format!("{user}: {subject}"), text).await.map_err(|error| {
        let setting = key::QUOTA_WARNING_COPY;
        format!("no copy of the warning for {user} was sent to {to}: {error}; check {setting}")
    })
}

/// Returns an id that every node derives for the same user and interval.
fn delivery_id(account: &Account, now: Timestamp, interval: Duration) -> DeliveryId {
    let period = now.0 / 1000 / interval.as_secs();
    let hash = digest(&SHA256, format!("quota warning {} {period}", account.id.0).as_bytes());
    DeliveryId(hash.as_ref().iter().take(16).fold(0_u128, |id, byte| (id << 8) | u128::from(*byte)))
}

/// Returns the warning, or `None` if the mailbox is below the threshold.
fn warning_text(texts: &Catalogue, quota: Quota, usage: Usage, threshold: u64) -> Option<String> {
    let percent = |used: u64, limit: Option<u64>| used.saturating_mul(100).checked_div(limit?);
    let (by_size, by_count) =
        (percent(usage.bytes, quota.bytes), percent(usage.items, quota.items));
    let full = by_size.max(by_count).filter(|full| *full >= threshold)?;
    let (unit, used, limit) = if by_size >= by_count {
        let mebibytes = |bytes: u64| format!("{:.1}", bytes as f64 / f64::from(1 << 20));
        (Text::QuotaSize, mebibytes(usage.bytes), mebibytes(quota.bytes?))
    } else {
        (Text::QuotaItems, usage.items.to_string(), quota.items?.to_string())
    };
    let usage = texts.format(unit, &[("used", &used), ("limit", &limit)]);
    Some(texts.format(Text::Quota, &[("percent", &full.to_string()), ("usage", &usage)]))
}

#[cfg(test)]
mod tests {
    use posthouse_auth::ServerTls;
    use posthouse_directory::{AccountKind, SettingChange};
    use posthouse_store::{Flags, Message, NewItem, Request, Response};
    use posthouse_testkit::TestNode;

    use super::*;

    #[test]
    fn warning_starts_at_90_percent_of_either_limit() {
        let quota = Quota { bytes: Some(100 << 20), items: Some(1000) };
        let texts = Catalogue::default();
        let text = |bytes, items| warning_text(&texts, quota, Usage { bytes, items }, 90);
        assert_eq!(text((90 << 20) - 1, 899), None);
        assert!(text(90 << 20, 1).unwrap().contains("90% full (90.0 of 100.0 MiB)"));
        assert!(text(1, 950).unwrap().contains("95% full (950 of 1000 items)"));
        assert!(text(100 << 20, 1).unwrap().contains("100% full"));
        assert_eq!(
            warning_text(&texts, Quota::default(), Usage { bytes: 1 << 40, items: 1 }, 90),
            None
        );
    }

    async fn change(parts: &NodeState, change: Change) {
        parts.directory.change(Actor::System("test".into()), change).await.unwrap();
    }

    async fn set_quota(parts: &NodeState, account: &Account, bytes: u64) {
        let mut changed = account.clone();
        let AccountKind::User(user) = &mut changed.kind else { panic!("not a user") };
        user.quota_bytes = Some(bytes);
        change(parts, Change::PutAccount(Box::new(changed))).await;
        let quota = Quota { bytes: Some(bytes), items: None };
        let mailbox = MailboxId(account.id.0);
        parts.stores.request(Request::BeginMailbox { mailbox, quota }).await.unwrap();
    }

    async fn append(parts: &NodeState, mailbox: MailboxId, size: usize) {
        let message = Message(format!("Subject: x\r\n\r\n{}", "x".repeat(size)).into());
        let item = NewItem { message, flags: Flags::default(), received: Timestamp(1) };
        let request = Request::Append { mailbox, folder: "INBOX".into(), messages: vec![item] };
        parts.stores.request(request).await.unwrap();
    }

    fn mta(parts: &NodeState) -> Mta {
        let (chain, key) = posthouse_testkit::dated_certificate(&["mail.example.test"], 1, 90);
        Mta::new(
            parts.stores.clone(),
            parts.directory.clone(),
            parts.auth.clone(),
            ServerTls::new(chain.as_bytes(), key.as_bytes()).unwrap(),
            "mail.example.test".into(),
            parts.env.clone(),
        )
    }

    /// Runs the check at the time `now`, and returns the number of messages in the mailbox.
    async fn check(parts: &NodeState, mailbox: MailboxId, now: Timestamp) -> u64 {
        // A write returns only after the store has elected this node.
        let subscribe = Request::Subscribe { mailbox, name: "INBOX".into(), subscribed: true };
        parts.stores.request(subscribe).await.unwrap();
        check_mailboxes(parts, &mta(parts), parts.directory.users(), now).await;
        match parts.stores.request(Request::Quota { mailbox }).await.unwrap() {
            Response::Quota { usage, .. } => usage.items,
            other => panic!("{other:?}"),
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn threshold_interval_and_copy_follow_the_settings() {
        let node = TestNode::builder().users(&["anna", "ben"]).start().await;
        let parts = &node.state();
        let [anna, ben] = ["anna", "ben"].map(|name| parts.directory.user_by_login(name).unwrap());
        let mailbox = MailboxId(anna.id.0);
        set_quota(parts, &anna, 100_000).await;
        append(parts, mailbox, 60_000).await;
        for (name, value) in [
            (key::QUOTA_WARNING_PERCENT, "50"),
            (key::QUOTA_WARNING_DAYS, "2"),
            (key::QUOTA_WARNING_COPY, "\"ben@example.test\""),
        ] {
            let setting = SettingChange { name: name.into(), value: Some(value.into()) };
            change(parts, Change::Set(setting)).await;
        }
        let start = parts.env.clock.now();
        for (day, warnings) in [(0, 1), (1, 1), (2, 2)] {
            let now = start.after(Duration::from_hours(24 * day));
            assert_eq!(check(parts, mailbox, now).await, 1 + warnings, "day {day}");
            assert_eq!(check(parts, MailboxId(ben.id.0), now).await, warnings, "day {day}");
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn full_mailbox_is_reported_at_once_and_warned_when_it_has_room() {
        let node = TestNode::builder().users(&["anna", "ben"]).start().await;
        let parts = &node.state();
        let [anna, ben] = ["anna", "ben"].map(|name| parts.directory.user_by_login(name).unwrap());
        let [full, administrator] = [&anna, &ben].map(|user| MailboxId(user.id.0));
        let value = Some("\"ben@example.test\"".into());
        change(parts, Change::Set(SettingChange { name: key::QUOTA_WARNING_COPY.into(), value }))
            .await;
        set_quota(parts, &anna, 100_000).await;
        append(parts, full, 99_800).await;
        let now = parts.env.clock.now();
        check_mailbox(parts, &mta(parts), &anna, now).await.unwrap();
        assert_eq!([check(parts, full, now).await, check(parts, administrator, now).await], [1, 1]);
        set_quota(parts, &parts.directory.user_by_login("anna").unwrap(), 105_000).await;
        assert_eq!([check(parts, full, now).await, check(parts, administrator, now).await], [2, 1]);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn user_is_warned_once_a_week_even_after_a_restart() {
        let mut node = TestNode::builder().users(&["anna"]).start().await;
        let (mailbox, now) = {
            let parts = &node.state();
            let account = parts.directory.user_by_login("anna").unwrap();
            let (mailbox, now) = (MailboxId(account.id.0), parts.env.clock.now());
            set_quota(parts, &account, 100_000).await;
            append(parts, mailbox, 85_000).await;
            assert_eq!(check(parts, mailbox, now).await, 1, "85% is below the threshold");
            append(parts, mailbox, 6_000).await;
            assert_eq!(check(parts, mailbox, now).await, 3);
            (mailbox, now)
        };

        let next_week = now.after(Duration::from_hours(7 * 24));
        node.restart().await;
        let parts = &node.state();
        let _ = parts.directory.group().read_barrier().await;
        assert_eq!(check(parts, mailbox, Timestamp(next_week.0 - 1)).await, 3, "it is not due");
        let remove_entry = || Change::PutEphemeral {
            space: WARNED_SPACE.to_owned(),
            key: mailbox.0.as_bytes().to_vec(),
            value: None,
            expires: now,
            only_new: false,
        };
        change(parts, remove_entry()).await;
        assert_eq!(check(parts, mailbox, now).await, 3, "the store discards the duplicate");
        change(parts, remove_entry()).await;
        assert_eq!(check(parts, mailbox, next_week).await, 4);
        node.shutdown().await;
    }
}
