//! Scans the queue, and reports mail that has been waiting for long.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use posthouse_alerts::{Finding, kind};
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::key;
use posthouse_mta::queue::SendingGate;
use posthouse_store::{RecipientKind, SpoolEntry, SpoolId};

use crate::Health;

/// The timeout for reading the queue of one store.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of queued messages at which counting stops.
const MAX_COUNTED_QUEUE: u32 = 1000;
/// The age from which a message counts as delayed. Greylisting ends well before that.
const DELAYED_AFTER: Duration = Duration::from_secs(3600);

/// What the last successful scan of each store has found.
#[derive(Default)]
pub struct QueueBacklog {
    /// The number of delayed messages.
    delayed: Mutex<BTreeMap<GroupId, usize>>,
    /// The last error of the oldest journal report that could not be delivered.
    journal_errors: Mutex<BTreeMap<GroupId, Option<String>>>,
    /// Whether a store did not respond to the last scan.
    is_incomplete: AtomicBool,
}

impl QueueBacklog {
    fn record(&self, store: GroupId, accepted: impl Iterator<Item = Timestamp>, now: Timestamp) {
        self.delayed
            .lock()
            .insert(store, accepted.filter(|at| now.since(*at) > DELAYED_AFTER).count());
    }

    fn record_journal_error(&self, store: GroupId, entries: &[SpoolEntry]) {
        let recipients = entries.iter().flat_map(|entry| &entry.recipients);
        let mut reports = recipients
            .filter(|state| matches!(state.recipient.kind(), RecipientKind::JournalReport));
        self.journal_errors
            .lock()
            .insert(store, reports.find_map(|state| state.last_error.clone()));
    }

    pub(super) fn journal_finding(&self) -> Option<Finding> {
        let error = self.journal_errors.lock().values().flatten().next()?.clone();
        let message = format!("Journal reports cannot be delivered and stay in the queue: {error}");
        let remedy = "Check the archive and the address under Archive › Journaling.";
        Some(Finding::new(kind::JOURNAL_UNDELIVERED, "", message, remedy))
    }

    pub(super) fn unchecked_finding(&self) -> Option<Finding> {
        let message = "a part of the queue was not checked, because a store did not respond";
        let remedy = "Check the stores under System › Cluster.";
        let finding = Finding::new(kind::NOT_CHECKED, "queue", message, remedy);
        self.is_incomplete.load(Ordering::Relaxed).then_some(finding)
    }

    pub(super) fn finding(&self) -> Option<Finding> {
        let message = match self.delayed.lock().values().sum::<usize>() {
            0 => return None,
            1 => "1 message has been queued for more than an hour".to_owned(),
            count => format!("{count} messages have been queued for more than an hour"),
        };
        let remedy = "Open Mail flow › Queue, which shows the last error for each recipient.";
        Some(Finding::new(kind::QUEUE_DELAYED, "", message, remedy))
    }
}

#[derive(Default)]
pub struct QueueSummary {
    /// The number of messages, up to [`MAX_COUNTED_QUEUE`].
    pub count: usize,
    /// When the oldest message was accepted.
    pub oldest: Option<u64>,
    /// Whether a store did not respond.
    pub is_incomplete: bool,
}

/// Queries each store separately, so that a long queue in one store cannot hide an older message
/// in another. It also updates the [`QueueBacklog`].
pub async fn queue_summary(health: &Health) -> QueueSummary {
    let (stores, all) = (health.stores.with_timeout(QUEUE_TIMEOUT), health.stores.all());
    let (backlog, now) = (&health.queue_backlog, health.env.clock.now());
    backlog.delayed.lock().retain(|store, _| all.contains(store));
    backlog.journal_errors.lock().retain(|store, _| all.contains(store));
    let gate = SendingGate::load(&health.directory, now);
    let lifetime = Duration::from_secs(health.directory.integer(key::QUEUE_LIFETIME_HOURS) * 3600);
    // Mail that waits by policy counts only after the queue lifetime, because it never expires.
    let counts = |entry: &&SpoolEntry| !gate.holds(entry) || now.since(entry.accepted) > lifetime;
    let mut summary = QueueSummary::default();
    let read = |store: GroupId| {
        stores.in_store(store).spool(SpoolId::base(store), MAX_COUNTED_QUEUE, None)
    };
    // All at once, so that the timeouts of unreachable stores do not add up.
    let spools = join_all(all.clone().into_iter().map(read)).await;
    for (store, spool) in all.into_iter().zip(spools) {
        let Ok(entries) = spool else {
            summary.is_incomplete = true;
            continue;
        };
        backlog.record(store, entries.iter().filter(counts).map(|entry| entry.accepted), now);
        backlog.record_journal_error(store, &entries);
        summary.count = (summary.count + entries.len()).min(MAX_COUNTED_QUEUE as usize);
        summary.oldest = entries.iter().map(|entry| entry.accepted.0).chain(summary.oldest).min();
    }
    backlog.is_incomplete.store(summary.is_incomplete, Ordering::Relaxed);
    summary
}

#[cfg(test)]
mod tests {
    use posthouse_store::{BodyHash, OutgoingMessage, RelayRecipient, SpoolRecipient};

    use super::*;

    #[test]
    fn only_a_failed_journal_report_raises_the_journal_finding() {
        let backlog = QueueBacklog::default();
        let report = RelayRecipient::journal_report("a@archive.test".into());
        let other = RelayRecipient::new(report.address.clone(), None, 0);
        for (recipient, error, is_raised) in [
            (&report, None, false),
            (&report, Some("550 no"), true),
            (&other, Some("550 no"), false),
        ] {
            let recipient = recipient.clone();
            let last_error = error.map(str::to_owned);
            let entry = SpoolEntry {
                id: SpoolId(1),
                accepted: Timestamp(0),
                due: Timestamp(0),
                envelope: OutgoingMessage::new(1, "", &[], Vec::new()).envelope,
                recipients: vec![SpoolRecipient {
                    recipient,
                    attempts: 1,
                    last_error,
                    delay_reported: false,
                }],
                body: BodyHash([0; 32]),
                size: 0,
                delivery: None,
            };
            backlog.record_journal_error(GroupId(1), &[entry]);
            assert_eq!(backlog.journal_finding().is_some(), is_raised);
        }
    }

    #[test]
    fn finding_counts_old_messages_of_all_stores_under_one_key() {
        let (backlog, now) = (QueueBacklog::default(), Timestamp(4_000_000));
        let scan = |store, accepted: &[u64]| {
            backlog.record(GroupId(store), accepted.iter().copied().map(Timestamp), now);
            backlog.finding()
        };
        assert_eq!(scan(1, &[500_000]), None);
        let (one, three) = (scan(1, &[0, 500_000]).unwrap(), scan(2, &[1, 2]).unwrap());
        assert!(
            one.message.starts_with("1 message has") && three.message.starts_with("3 messages")
        );
        assert_eq!(one.key(), three.key());
        scan(1, &[]);
        assert_eq!(scan(2, &[]), None);
    }
}
