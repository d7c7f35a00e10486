//! Records which of the messages in a provider's mailbox have been collected.
//!
//! Each message has a document of its own, so runs that overlap cannot undo each other's entries.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, ChangeError, Directory, Document, DocumentSpace};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::CollectionSettings;

const DAY: Duration = Duration::from_secs(24 * 3600);
/// How long an entry outlives its message, in case the server's listing was wrong.
const MISSING_RETENTION: Duration = Duration::from_secs(30 * DAY.as_secs());
/// After this many failures, a scheduled run retries a message only once per [`RETRY_DELAY`].
const IMMEDIATE_RETRIES: u32 = 3;
const RETRY_DELAY: Duration = Duration::from_secs(3600);
const CHANGES_PER_COMMAND: usize = 500;

/// What is known about one message. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LedgerEntry {
    /// The digest of the content that was accepted, and the time of acceptance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) collected: Option<(Uuid, u64)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) failure: Option<Failure>,
    /// When the server stopped listing the message.
    #[serde(skip_serializing_if = "Option::is_none")]
    missing_since: Option<u64>,
}

/// The consecutive failures to collect a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) count: u32,
    at: u64,
    pub(crate) reason: String,
}

impl Document for LedgerEntry {
    const SPACE: DocumentSpace = DocumentSpace::CollectionLedger;
    type Key = (Uuid, Uuid);
}

impl LedgerEntry {
    pub(crate) fn is_due_for_deletion(
        &self,
        settings: &CollectionSettings,
        now: Timestamp,
    ) -> bool {
        let days = settings.remove_after_days;
        let has_expired = |at| days > 0 && now.since(Timestamp(at)) >= DAY * days;
        self.collected.is_some_and(|(_, at)| !settings.leave_on_server || has_expired(at))
    }

    /// A server may reuse a unique id for another message. A collected message is therefore
    /// downloaded and compared again before it is deleted, and if it has been missing.
    pub(crate) fn needs_download(&self, settings: &CollectionSettings, now: Timestamp) -> bool {
        self.collected.is_none()
            || self.missing_since.is_some()
            || self.is_due_for_deletion(settings, now)
    }

    pub(crate) fn is_backing_off(&self, now: Timestamp) -> bool {
        self.failure.as_ref().is_some_and(|failure| {
            failure.count >= IMMEDIATE_RETRIES && now.since(Timestamp(failure.at)) < RETRY_DELAY
        })
    }
}

/// An account whose entries are kept, because it may be added again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RemovedAccount {
    origin: Uuid,
    removed: Timestamp,
}

impl Document for RemovedAccount {
    const SPACE: DocumentSpace = DocumentSpace::RemovedCollection;
    type Key = Uuid;
}

impl RemovedAccount {
    const RETENTION: Duration = Duration::from_secs(90 * DAY.as_secs());

    pub(crate) fn new(settings: &CollectionSettings, removed: Timestamp) -> Self {
        Self { origin: Self::origin(settings), removed }
    }

    fn origin(settings: &CollectionSettings) -> Uuid {
        let names =
            [&settings.host, &settings.user, &settings.deliver_to].map(|it| it.to_lowercase());
        crate::identity::hash(names.iter().map(String::as_bytes))
    }

    pub(crate) fn has_expired(&self, directory: &Directory) -> bool {
        self.removed.after(Self::RETENTION)
            < directory.clock_status().expiry_time_for(Self::RETENTION)
    }
}

/// One run's view of an account's entries, with the changes that are not written yet.
#[derive(Default)]
pub(crate) struct Ledger {
    account: Uuid,
    entries: HashMap<Uuid, LedgerEntry>,
    /// The collection times of the messages that the server no longer lists, by digest.
    unlisted: HashMap<Uuid, u64>,
    pending: Vec<Change>,
}

impl Ledger {
    /// Reads the entries. An unreadable entry counts as absent, because a duplicate does less harm
    /// than a message that is never collected.
    pub(crate) fn load(directory: &Directory, account: Uuid) -> Self {
        let entries = directory.get_prefixed::<LedgerEntry>(account.as_bytes()).into_iter();
        let entries = entries.map(|((_, key), entry)| (key, entry)).collect();
        Self { account, entries, ..Self::default() }
    }

    /// Counts what a removed account has collected from the same mailbox for the same recipients.
    pub(crate) fn inherit(&mut self, directory: &Directory, settings: &CollectionSettings) {
        let origin = RemovedAccount::origin(settings);
        for (id, _) in
            directory.get_prefixed::<RemovedAccount>(&[]).iter().filter(|it| it.1.origin == origin)
        {
            let entries = Self::load(directory, *id).entries.into_values();
            self.unlisted.extend(entries.filter_map(|entry| entry.collected));
        }
    }

    pub(crate) fn entry(&self, key: Uuid) -> LedgerEntry {
        self.entries.get(&key).cloned().unwrap_or_default()
    }

    /// Notes which entries the server's listing lacks, and removes those that have expired.
    pub(crate) fn reconcile(&mut self, listed: &HashSet<Uuid>, now: Timestamp) {
        let missing = self.entries.keys().filter(|key| !listed.contains(key));
        for key in missing.copied().collect::<Vec<_>>() {
            let entry = self.entry(key);
            self.unlisted.extend(entry.collected);
            match entry.missing_since {
                None => self.put(key, LedgerEntry { missing_since: Some(now.0), ..entry }),
                Some(since) if now.since(Timestamp(since)) >= MISSING_RETENTION => self.remove(key),
                Some(_) => {}
            }
        }
    }

    /// Returns when this content was collected, either under this key or under one that the server
    /// has since replaced.
    pub(crate) fn collected_at(&self, key: Uuid, digest: Uuid) -> Option<u64> {
        let own = self.entry(key).collected.filter(|(known, _)| *known == digest);
        own.map(|(_, at)| at).or_else(|| self.unlisted.get(&digest).copied())
    }

    pub(crate) fn record_success(&mut self, key: Uuid, digest: Uuid, at: u64) {
        self.put(key, LedgerEntry { collected: Some((digest, at)), ..LedgerEntry::default() });
    }

    pub(crate) fn record_failure(&mut self, key: Uuid, reason: String, now: Timestamp) {
        let entry = self.entry(key);
        let count = entry.failure.as_ref().map_or(0, |failure| failure.count).saturating_add(1);
        self.put(key, LedgerEntry { failure: Some(Failure { count, at: now.0, reason }), ..entry });
    }

    fn put(&mut self, key: Uuid, entry: LedgerEntry) {
        self.pending.push(Change::put((self.account, key), &entry));
        self.entries.insert(key, entry);
    }

    pub(crate) fn remove(&mut self, key: Uuid) {
        self.pending.push(Change::remove::<LedgerEntry>((self.account, key)));
        self.entries.remove(&key);
    }

    pub(crate) fn clear(&mut self) {
        self.entries
            .keys()
            .copied()
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|key| self.remove(key));
    }

    /// Writes the pending changes, and returns when a quorum has them on disk.
    pub(crate) async fn flush(&mut self, directory: &Directory) -> Result<(), ChangeError> {
        for changes in std::mem::take(&mut self.pending).chunks(CHANGES_PER_COMMAND) {
            directory.change(actor(), Change::All(changes.to_vec())).await?;
        }
        Ok(())
    }
}

pub(crate) fn actor() -> Actor {
    Actor::System("mail collection".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: Uuid = Uuid::from_u128(1);
    const DIGEST: Uuid = Uuid::from_u128(2);
    const OTHER: Uuid = Uuid::from_u128(3);

    fn day(number: u32) -> Timestamp {
        Timestamp(0).after(DAY * number)
    }

    fn leave(remove_after_days: u32) -> CollectionSettings {
        CollectionSettings { leave_on_server: true, remove_after_days, ..Default::default() }
    }

    fn ledger() -> Ledger {
        let mut ledger = Ledger::default();
        ledger.record_success(KEY, DIGEST, 0);
        ledger
    }

    #[test]
    fn mail_left_on_the_server_is_remembered_longer_than_delivery_ids() {
        let mut ledger = ledger();
        ledger.reconcile(&[KEY].into(), day(4000));
        assert!(!ledger.entry(KEY).needs_download(&leave(0), day(4000)));
    }

    #[test]
    fn only_collected_mail_is_deleted_and_only_after_the_configured_days() {
        let entry = ledger().entry(KEY);
        assert!(entry.is_due_for_deletion(&CollectionSettings::default(), day(0)));
        assert!(!entry.is_due_for_deletion(&leave(7), day(6)));
        assert!(
            entry.is_due_for_deletion(&leave(7), day(7)) && entry.needs_download(&leave(7), day(7))
        );
        assert!(
            !LedgerEntry::default().is_due_for_deletion(&CollectionSettings::default(), day(9))
        );
    }

    #[test]
    fn renumbered_message_is_recognised_and_reused_unique_id_is_not() {
        let mut ledger = ledger();
        assert_eq!(
            (ledger.collected_at(KEY, OTHER), ledger.collected_at(OTHER, DIGEST)),
            (None, None)
        );
        ledger.reconcile(&[OTHER].into(), day(100));
        assert_eq!(ledger.collected_at(OTHER, DIGEST), Some(0));
        assert!(ledger.entry(KEY).needs_download(&leave(0), day(101)));
        ledger.reconcile(&[OTHER].into(), day(129));
        assert!(ledger.entry(KEY).collected.is_some());
        ledger.reconcile(&[OTHER].into(), day(130));
        assert_eq!(ledger.entry(KEY), LedgerEntry::default());
    }

    #[test]
    fn failing_message_is_retried_hourly_after_three_attempts() {
        let mut ledger = Ledger::default();
        let backs_off = [(); 3].map(|()| {
            ledger.record_failure(KEY, "broken".into(), day(0));
            ledger.entry(KEY).is_backing_off(day(0))
        });
        assert_eq!(backs_off, [false, false, true]);
        assert!(!ledger.entry(KEY).is_backing_off(day(0).after(RETRY_DELAY)));
    }
}
