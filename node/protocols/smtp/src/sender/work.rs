//! An entry of the spool while it is worked on: the right to send it, its message, and what becomes of its recipients.
//!
//! Before anything goes to another server the entry is put off in the replicated spool. So no other node sends it at the same
//! time, whoever leads by then; and if this node dies, it is due again when that time is up.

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

/// For how long an entry is put off while it is being sent. Longer than a next hop may think about a message, and renewed
/// early enough for that always to be left.
pub(super) const HOLD: Duration = Duration::from_secs(15 * 60);
const RENEW: Duration = Duration::from_secs(4 * 60);

pub(super) type Results<'a> = Vec<(&'a SpoolRecipient, Outcome)>;

/// Why there is no message.
pub(super) enum Unread {
    /// The entry was removed in the meantime.
    Gone,
    /// The store cannot say at the moment.
    NotNow,
    /// It is stored, and cannot be read.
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
    /// Recipients whose outcome is not recorded yet.
    left: usize,
    /// When the deferred ones are tried again; the earliest of them.
    due: Option<Timestamp>,
}

pub(super) struct Work<'a> {
    pub(super) context: &'a SenderContext,
    pub(super) store: GroupId,
    pub(super) entry: &'a SpoolEntry,
    /// Shared by those who are sending it; not kept in memory while it waits.
    message: Mutex<Weak<Message>>,
    /// Until when the entry is put off for others, in milliseconds; 0 if it is not.
    held: AtomicU64,
    /// What was asked for last: it may count, even if nobody answered.
    asked: AtomicU64,
    /// Locked while the entry is changed, so that changes come one after the other.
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

    /// The message, read when it is needed.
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

    /// Makes sure that nobody else sends to these recipients; to be asked before a connection is made. False if that
    /// cannot be had, or if they have been tried since the entry was read.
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
        // who is alone needs to tell nobody, and goes on at once after a crash
        if local.group().members().voters.len() > 1 {
            let until = self.held_until(now);
            self.asked.store(until.0, Ordering::SeqCst);
            // this node's own replica, so that it succeeds only while this node leads
            if !matches!(local.request(self.put_off(until)).await, Ok(Response::Done)) {
                return false;
            }
            self.held.store(until.0, Ordering::SeqCst);
        }
        self.goes_on()
    }

    /// Whether what was begun may go on to the point from which the next hop has the message: there is time for its
    /// verdict before anybody else may send it, and the service does not stop.
    pub(super) fn goes_on(&self) -> bool {
        let safe = match self.held() {
            Some(until) => self.now().after(VERDICT) <= until,
            None => self.context.leads(self.store),
        };
        safe && !self.context.stop.is_cancelled()
    }

    /// Keeps the entry held for as long as this is polled. Never ends.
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
            // whoever leads now
            let renewed = self.context.stores.request_in(self.store, self.put_off(until)).await;
            if matches!(renewed, Ok(Response::Done)) {
                self.held.store(until.0, Ordering::SeqCst);
            }
        }
    }

    /// Gives back what was not tried, so that another node can send it at once.
    pub(super) async fn leave(&self) {
        let progress = self.progress.lock().await;
        if progress.left == 0 {
            return;
        }
        let now = self.now();
        if self.is_put_off_by_us(now).await {
            // who was deferred before stays so; nobody else is put off
            let due = progress.due.unwrap_or(self.entry.accepted);
            let given = self.context.stores.request_in(self.store, self.put_off(due)).await;
            tracing::debug!(target: "debug", id = self.entry.id.0, ?given, "a queued message was given back");
        }
        drop(progress);
        // what could not be done now cannot be done a moment later either
        tokio::select! {
            _ = self.context.pause() => {}
            () = self.context.stop.cancelled() => {}
        }
    }

    /// Whether the entry waits because of this attempt, and not for another node that is sending it.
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

    /// When an entry that is held from now on is due again. Never the time at which it was accepted: that is due at once.
    fn held_until(&self, now: Timestamp) -> Timestamp {
        let until = now.after(HOLD);
        if until == self.entry.accepted { until.after(Duration::from_millis(1)) } else { until }
    }

    fn put_off(&self, due: Timestamp) -> Request {
        Request::SpoolUpdate { id: self.entry.id, outcomes: Vec::new(), due, report: None }
    }

    /// Records outcomes, and the report that they cause, in one step.
    pub(super) async fn settle(&self, results: &Results<'_>) {
        let tried = results.iter().filter(|(_, outcome)| *outcome != Outcome::Untried).count();
        if tried == 0 {
            return;
        }
        let local = self.context.stores.store(self.store);
        let alone = local.is_some_and(|store| store.group().members().voters.len() < 2);
        if !alone && self.held().is_none() && !self.context.leads(self.store) {
            // nothing has left this node, and who leads now does it all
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
