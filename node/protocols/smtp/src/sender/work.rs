//! A spool entry in active delivery: its lease, its message and the results of its recipients.
//!
//! Before anything is sent to another server, the entry is leased by postponing its due time in the
//! replicated spool. No other node can then send it concurrently, even after a leader change. If
//! this node crashes, the entry becomes due when the lease expires.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_store::{
    Message, Request, Response, SpoolEntry, SpoolId, SpoolRecipient, StoreError,
};

use super::{
    SenderContext,
    client::VERDICT,
    local::delivery,
    outcome::{Failure, Outcome},
    report::Record,
};
use crate::{
    history::{Event, What},
    message::log_id,
};

/// How long an entry is leased for sending. The lease is longer than the timeout for a next hop's
/// final reply, and it is renewed early enough that this much time always remains.
pub(super) const HOLD: Duration = Duration::from_secs(15 * 60);
const RENEW: Duration = Duration::from_secs(4 * 60);

pub(super) type Results<'a> = Vec<(&'a SpoolRecipient, Outcome)>;

/// The reason why a queued message cannot be loaded.
pub(super) enum Unread {
    /// The entry has been removed.
    Gone,
    /// The store is temporarily unavailable.
    NotNow,
    /// The stored message is corrupt.
    Damaged(String),
}

impl From<Unread> for Outcome {
    fn from(unread: Unread) -> Self {
        match unread {
            Unread::Gone | Unread::NotNow => Self::Untried,
            Unread::Damaged(text) => {
                let text = format!("the stored message is damaged: {text}");
                Self::Deferred(Failure::own("4.3.0", text))
            }
        }
    }
}

struct Progress {
    /// The number of recipients whose result has not been recorded yet.
    left: usize,
    /// The earliest retry time among the deferred recipients.
    due: Option<Timestamp>,
}

pub(super) struct Work<'a> {
    pub(super) context: &'a SenderContext,
    pub(super) store: GroupId,
    pub(super) entry: &'a SpoolEntry,
    /// The message, shared among concurrent deliveries. The weak reference keeps it out of memory
    /// while they wait.
    message: Mutex<Weak<Message>>,
    /// The expiry of the lease in milliseconds, or 0 if there is no lease.
    held: AtomicU64,
    /// The lease expiry that was requested last. It may be in effect even if the store did not
    /// respond.
    asked: AtomicU64,
    /// Locked while the entry is updated, which serialises the updates.
    progress: tokio::sync::Mutex<Progress>,
}

impl<'a> Work<'a> {
    pub(super) fn new(context: &'a SenderContext, store: GroupId, entry: &'a SpoolEntry) -> Self {
        let progress = Progress { left: entry.recipients.len(), due: None };
        Self {
            context,
            store,
            entry,
            message: Mutex::default(),
            held: AtomicU64::new(0),
            asked: AtomicU64::new(0),
            progress: tokio::sync::Mutex::new(progress),
        }
    }

    fn now(&self) -> Timestamp {
        self.context.env.clock.now()
    }

    fn held(&self) -> Option<Timestamp> {
        Some(Timestamp(self.held.load(Ordering::SeqCst))).filter(|until| *until > Timestamp(0))
    }

    /// Returns the message, loading it on demand.
    pub(super) async fn message(&self) -> Result<Arc<Message>, Unread> {
        let known = self.message.lock().upgrade();
        if let Some(message) = known {
            return Ok(message);
        }
        let id = self.entry.id;
        let request = Request::SpoolBody { id };
        match self.context.stores.request_in(self.store, request).await {
            Ok(Response::Body(bytes)) => {
                let message = Arc::new(Message(bytes));
                *self.message.lock() = Arc::downgrade(&message);
                Ok(message)
            }
            Ok(_) => Err(Unread::Gone),
            Err(StoreError::Damaged(text)) => {
                tracing::error!(target: "error", id = id.0, text, "a queued message is damaged and cannot be sent");
                Err(Unread::Damaged(text))
            }
            Err(error) => {
                tracing::warn!(target: "warning", id = id.0, %error, "a queued message cannot be read now");
                Err(Unread::NotNow)
            }
        }
    }

    /// Ensures that no other node sends to these recipients, and must be called before connecting.
    /// Returns `false` if the lease cannot be acquired, or if the recipients have been tried since
    /// the entry was read.
    pub(super) async fn hold(&self, states: &[&SpoolRecipient]) -> bool {
        let Some(local) = self.context.stores.store(self.store) else { return false };
        let _changing = self.progress.lock().await;
        if self.held().is_some() && self.goes_on() {
            return true;
        }
        let now = self.now();
        let after = SpoolId(self.entry.id.0.saturating_sub(1));
        let request = Request::Spool { after, limit: 1, due: Some(now) };
        let Ok(Response::Spool(due)) = local.request(request).await else { return false };
        let is_ours = |entry: &SpoolEntry| {
            entry.id == self.entry.id
                && (entry.is_due(now) || entry.due == self.entry.due)
                && states.iter().all(|state| entry.recipients.contains(state))
        };
        if !due.first().is_some_and(is_ours) {
            return false;
        }
        // A single voter needs no lease and can resume immediately after a crash.
        if local.group().members().voters.len() > 1 {
            let until = self.held_until(now);
            self.asked.store(until.0, Ordering::SeqCst);
            // The request goes to the local replica, so it succeeds only while this node is the
            // leader.
            if !matches!(local.request(self.put_off(until)).await, Ok(Response::Done)) {
                return false;
            }
            self.held.store(until.0, Ordering::SeqCst);
        }
        self.goes_on()
    }

    /// Returns whether a delivery may proceed to the point at which the next hop has the message.
    /// The lease must outlast the wait for the final reply, and the service must not be shutting
    /// down.
    pub(super) fn goes_on(&self) -> bool {
        let safe = match self.held() {
            Some(until) => self.now().after(VERDICT) <= until,
            None => self.context.leads(self.store),
        };
        safe && !self.context.stop.is_cancelled()
    }

    /// Renews the lease for as long as this future is polled. It never completes.
    pub(super) async fn keep(&self) {
        loop {
            self.context.env.clock.sleep(RENEW).await;
            let progress = self.progress.lock().await;
            let now = self.now();
            if progress.left == 0 || self.held().is_none_or(|until| until <= now) {
                continue;
            }
            let until = self.held_until(now);
            self.asked.store(until.0, Ordering::SeqCst);
            // The renewal goes to the current leader, which may be another node.
            let renewed = self.context.stores.request_in(self.store, self.put_off(until)).await;
            if matches!(renewed, Ok(Response::Done)) {
                self.held.store(until.0, Ordering::SeqCst);
            }
        }
    }

    /// Releases the lease if recipients remain untried, so that another node can send to them
    /// immediately.
    pub(super) async fn leave(&self) {
        let progress = self.progress.lock().await;
        if progress.left == 0 {
            return;
        }
        let now = self.now();
        if self.is_put_off_by_us(now).await {
            // An entry with deferred recipients keeps its retry time. Any other entry becomes due
            // immediately.
            let due = progress.due.unwrap_or(self.entry.accepted);
            let given = self.context.stores.request_in(self.store, self.put_off(due)).await;
            tracing::debug!(target: "debug", id = self.entry.id.0, ?given, "a queued message was given back");
        }
        drop(progress);
        // An immediate retry would fail for the same reason.
        tokio::select! {
            _ = self.context.pause() => {}
            () = self.context.stop.cancelled() => {}
        }
    }

    /// Returns whether the entry's due time was set by this attempt and not by another node that is
    /// sending it.
    async fn is_put_off_by_us(&self, now: Timestamp) -> bool {
        let asked = Timestamp(self.asked.load(Ordering::SeqCst));
        if asked <= now {
            return false;
        }
        let after = SpoolId(self.entry.id.0.saturating_sub(1));
        let request = Request::Spool { after, limit: 1, due: None };
        match self.context.stores.request_in(self.store, request).await {
            Ok(Response::Spool(found)) => {
                found.first().is_some_and(|entry| entry.id == self.entry.id && entry.due == asked)
            }
            _ => false,
        }
    }

    /// Returns the expiry of a lease that starts at `now`. It never equals the acceptance time,
    /// because that value means that the entry is due immediately.
    fn held_until(&self, now: Timestamp) -> Timestamp {
        let until = now.after(HOLD);
        if until == self.entry.accepted { until.after(Duration::from_millis(1)) } else { until }
    }

    fn put_off(&self, due: Timestamp) -> Request {
        Request::SpoolUpdate { id: self.entry.id, outcomes: Vec::new(), due, report: None }
    }

    /// Records the results and the DSN that they cause atomically.
    pub(super) async fn settle(&self, results: &Results<'_>) {
        let tried = results.iter().filter(|(_, outcome)| *outcome != Outcome::Untried).count();
        if tried == 0 {
            return;
        }
        let local = self.context.stores.store(self.store);
        let alone = local.is_some_and(|store| store.group().members().voters.len() < 2);
        if !alone && self.held().is_none() && !self.context.leads(self.store) {
            // Nothing has left this node, and the current leader repeats the whole delivery.
            return;
        }
        self.log(results);
        let (now, patience) = (self.now(), self.context.patience());
        let random = self.context.env.random.as_ref();
        let record = Record::of(self.entry, results, patience, now, random);
        let mut progress = self.progress.lock().await;
        progress.left = progress.left.saturating_sub(tried);
        progress.due = progress.due.into_iter().chain(record.due).min();
        let due = if progress.left == 0 { progress.due } else { self.held() };
        self.record(record, due.unwrap_or(now)).await;
    }

    fn log(&self, results: &Results<'_>) {
        let (queue, sender) = (self.entry.id.0, &self.entry.envelope.sender);
        let id = log_id(delivery(self.store, self.entry));
        for (state, outcome) in results {
            let address = &state.recipient.address;
            let (word, what, text) = match outcome {
                Outcome::Delivered(None) => {
                    ("delivered", What::Delivered, "into the mailbox".into())
                }
                Outcome::Delivered(Some(note)) => ("delivered", What::Delivered, note.clone()),
                Outcome::Sent { host, .. } => ("sent", What::Sent, host.clone()),
                Outcome::Failed(failure) => {
                    ("failed", What::Failed, format!("{} {}", failure.status, failure.text))
                }
                Outcome::Untried => continue,
                Outcome::Deferred(failure) | Outcome::Waiting(failure) => {
                    ("deferred", What::Deferred, format!("{} {}", failure.status, failure.text))
                }
            };
            tracing::info!(target: "mail", id, queue, to = ?address, from = ?sender, attempts = state.attempts + 1, text = ?text, "{word}");
            if let Some(history) = &self.context.history {
                history.note(Event {
                    id: id.clone(),
                    at: self.now().0,
                    what,
                    from: sender.clone(),
                    to: vec![address.clone()],
                    text: text.clone(),
                    ..Event::default()
                });
            }
            metrics::counter!("posthouse_smtp_sent_total", "outcome" => word).increment(1);
        }
    }
}
