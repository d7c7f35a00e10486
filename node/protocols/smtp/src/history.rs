//! Message tracking: records the events of each message, from the connection to the last recipient,
//! including rejections.
//!
//! Each node keeps its own log outside the replicated data, for 30 days and up to a million
//! entries. Recording never blocks and never fails a message. Events that have not been written yet
//! are lost if the machine crashes.

mod correct;
mod table;
#[cfg(test)]
mod tests;

use std::{
    path::Path,
    sync::{
        Arc,
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Directory, Lesson};
use posthouse_filter::{
    reports::{Received, Row},
    verdict::{Action, Verdict},
};
use posthouse_store::{DeliveryId, Envelope, FolderUse, MailboxId, Submission};
use serde::{Deserialize, Serialize};

pub use correct::Corrected;
use table::Table;

use crate::{message::log_id, serve::Placing};

/// Maximum number of records waiting to be written.
const QUEUE: usize = 10_000;
/// Maximum number of records written in one batch.
const BATCH: usize = 1_000;
/// How long records are collected before a batch is written.
const GATHERED: Duration = Duration::from_millis(500);
/// Maximum number of recipients stored in one event.
const MAX_NAMED: usize = 100;
/// Maximum length of a text field of an event, in characters.
const MAX_TEXT: usize = 300;

/// The type of a tracking event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum What {
    /// The message was accepted.
    #[default]
    Accepted,
    /// The message, or one of its recipients, was rejected permanently.
    Refused,
    /// The message was rejected temporarily, and the sending server will retry.
    Postponed,
    /// A mailbox's allow or block list or its Sieve script chose the folder.
    Sorted,
    /// A Sieve script discarded the message, or a held message was cancelled.
    Discarded,
    /// An administrator corrected the spam classification.
    Corrected,
    /// The message was delivered to a mailbox.
    Delivered,
    /// A next hop accepted the message.
    Sent,
    /// Delivery failed temporarily and will be retried.
    Deferred,
    /// Delivery failed permanently.
    Failed,
}

impl What {
    /// Returns whether this event can occur only after the message was accepted.
    const fn is_later(self) -> bool {
        !matches!(self, Self::Accepted | Self::Refused | Self::Postponed)
    }

    /// Returns the serialised name.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Refused => "refused",
            Self::Postponed => "postponed",
            Self::Sorted => "sorted",
            Self::Discarded => "discarded",
            Self::Corrected => "corrected",
            Self::Delivered => "delivered",
            Self::Sent => "sent",
            Self::Deferred => "deferred",
            Self::Failed => "failed",
        }
    }
}

/// A filter rule that matched the message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Because {
    pub name: String,
    /// The rule's contribution to the spam score, in tenths of a point.
    pub points: i32,
    /// A human-readable description.
    pub text: String,
}

/// An entry in the message tracking log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Event {
    /// The message's log id, which stays the same from acceptance to delivery.
    pub id: String,
    /// The time of the event, in milliseconds since the Unix epoch.
    pub at: u64,
    pub what: What,
    /// The envelope sender, or empty for the null sender.
    pub from: String,
    /// The recipients that the event applies to.
    pub to: Vec<String>,
    /// The client that sent the message, or the host that received it.
    pub host: String,
    /// The authenticated user, if any.
    pub user: String,
    pub subject: String,
    /// The message size in bytes.
    pub size: u64,
    /// The SMTP reply or the reason for the failure.
    pub text: String,
    /// The message was filed into the Junk folder.
    pub junk: bool,
    /// The spam score, in tenths of a point.
    pub points: i32,
    /// A sentence that names the source of the verdict, or empty if there was no verdict.
    pub by: String,
    /// A one-word category for statistics that gives the reason for a rejection, a deferral or
    /// filing as junk.
    pub cause: String,
    /// The `From` address, if it is authenticated.
    pub author: String,
    /// The filter rules that matched.
    pub because: Vec<Because>,
}

/// The id and envelope of a delivery, and the time of an event.
type Of<'a> = (DeliveryId, &'a Envelope, Timestamp);

impl Event {
    /// Creates an event for a delivery to `mailbox`.
    pub(crate) fn at_mailbox(directory: &Directory, mailbox: MailboxId, of: Of<'_>) -> Self {
        let (delivery, envelope, at) = of;
        let owner = directory.account(AccountId(mailbox.0));
        let to = owner.map(|one| directory.address_of(&one).unwrap_or_else(|| one.name.clone()));
        let (id, from, to) = (log_id(delivery), envelope.sender.clone(), Vec::from_iter(to));
        Self { id, at: at.0, from, to, ..Self::default() }
    }

    /// Logs the cancellation of a held message and returns the event for it.
    pub(crate) fn cancelled(held: &Submission, at: Timestamp, why: &str) -> Self {
        let (id, from, text) = (log_id(held.id), held.sender.clone(), why.to_owned());
        tracing::info!(target: "mail", id, ?from, text, "cancelled");
        Self { id, at: at.0, what: What::Discarded, from, text, ..Self::default() }
    }

    /// Adds the filter's verdict to the event.
    pub(crate) fn judged(self, verdict: Option<&Verdict>) -> Self {
        let Some(verdict) = verdict else { return self };
        let because = |reason: &posthouse_filter::rating::Reason| Because {
            name: reason.name.clone().into_owned(),
            points: reason.points,
            text: reason.text.clone().into_owned(),
        };
        Self {
            junk: verdict.action == Action::Junk,
            points: verdict.points,
            by: verdict.by.sentence(),
            cause: match verdict.action {
                Action::Take => self.cause.clone(),
                Action::Junk | Action::Refuse => verdict.by.cause().to_owned(),
            },
            because: verdict.reasons.iter().map(because).collect(),
            ..self
        }
    }

    /// Applies the size limits and removes control characters.
    fn tidy(mut self) -> Self {
        self.to.truncate(MAX_NAMED);
        for text in
            [&mut self.subject, &mut self.text, &mut self.from, &mut self.host, &mut self.author]
        {
            *text = text.chars().filter(|c| !c.is_control()).take(MAX_TEXT).collect();
        }
        self
    }
}

/// The criteria of a message tracking search.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Search {
    /// An address, a domain with a leading `@`, or a message's log id. An empty string matches all
    /// messages.
    pub text: String,
    /// Restricts the search to messages with an event of this type.
    pub what: Option<What>,
    /// Restricts the search to messages that were filed into the Junk folder.
    pub junk: bool,
    /// The inclusive start time, in milliseconds since the Unix epoch.
    pub since: u64,
    /// The exclusive end time. The value 0 means now.
    pub before: u64,
    /// Maximum number of messages to return.
    pub limit: usize,
}

impl Search {
    /// Maximum number of messages in one result.
    pub const MAX: usize = 500;
}

/// The daily total for one type of event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Count {
    /// Days since the Unix epoch.
    pub day: u64,
    /// The event type or `junk`. Events with a cause are also counted with the cause after a colon,
    /// such as `refused:virus`.
    pub what: String,
    /// The number of messages.
    pub messages: u64,
    /// The total size of the messages in bytes.
    pub bytes: u64,
}

/// A record for the writer thread.
enum Note {
    Event(Box<Event>),
    Report(Received),
    /// The Bayes tokens of a rejected message, with its log id.
    Words(String, Vec<Lesson>),
}

/// Records and searches tracking events. Cloning is cheap.
#[derive(Clone)]
pub struct History {
    sender: SyncSender<Note>,
    reader: Arc<Mutex<Table>>,
}

impl History {
    /// Opens or creates the database in `folder`. An unreadable database is replaced with an empty
    /// one.
    pub fn open(folder: &Path) -> Result<Self, String> {
        std::fs::create_dir_all(folder).map_err(|error| error.to_string())?;
        let path = folder.join("history.sqlite");
        let table = match Table::open(&path) {
            Ok(table) => table,
            Err(error) => {
                tracing::warn!(target: "warning", %error, "the history of messages begins anew");
                let _ = std::fs::remove_file(&path);
                Table::open(&path).map_err(|error| error.to_string())?
            }
        };
        let reader = Table::open(&path).map_err(|error| error.to_string())?;
        let (sender, receiver) = sync_channel(QUEUE);
        std::thread::Builder::new()
            .name("history".to_owned())
            .spawn(move || write(table, &receiver))
            .map_err(|error| error.to_string())?;
        Ok(Self { sender, reader: Arc::new(Mutex::new(reader)) })
    }

    /// Records an event. The event is dropped if the writer's channel is full.
    pub fn note(&self, event: Event) {
        self.send(Note::Event(Box::new(event)));
    }

    /// Records an event for each mailbox whose allow or block list changes the folder of the
    /// message.
    pub(crate) fn note_lists<'a>(
        &self,
        directory: &Directory,
        placing: &Placing<'_>,
        mailboxes: impl Iterator<Item = &'a MailboxId>,
        of: Of<'_>,
    ) {
        for mailbox in mailboxes {
            let Some(folder) = placing.by_list(directory, *mailbox) else { continue };
            let junk = folder == FolderUse::Junk;
            let wish = if junk { "never" } else { "always" };
            let text = format!("The owner of the mailbox {wish} wants mail of this sender.");
            let event = Event::at_mailbox(directory, *mailbox, of);
            self.note(Event { what: What::Sorted, junk, text, ..event });
        }
    }

    /// Stores the Bayes tokens of a rejected message, so that it can be used for training although
    /// no mailbox has it.
    pub(crate) fn keep(&self, id: &str, lessons: Vec<Lesson>) {
        self.send(Note::Words(id.to_owned(), lessons));
    }

    /// Records a DMARC or TLS report from another server.
    pub fn note_report(&self, report: Received) {
        self.send(Note::Report(report));
    }

    fn send(&self, note: Note) {
        if self.sender.try_send(note).is_err() {
            metrics::counter!("posthouse_smtp_history_lost_total").increment(1);
        }
    }

    /// Returns the events of the newest matching messages, grouped by message, newest message
    /// first. This call blocks.
    pub fn find(&self, search: &Search) -> Vec<Event> {
        self.reader.lock().find(search).unwrap_or_else(|error| {
            tracing::warn!(target: "warning", %error, "the history of messages cannot be read");
            Vec::new()
        })
    }

    /// Returns the aggregated rows of the DMARC and TLS reports since `since`, in seconds since the
    /// Unix epoch. This call blocks.
    pub fn reports(&self, since: u64) -> Vec<Row> {
        self.reader.lock().reports(since).unwrap_or_default()
    }

    /// Returns the daily totals from day `since` onwards. This call blocks.
    pub fn counts(&self, since: u64) -> Vec<Count> {
        self.reader.lock().counts(since).unwrap_or_default()
    }
}

fn write(mut table: Table, receiver: &Receiver<Note>) {
    while let Ok(first) = receiver.recv() {
        let (mut events, mut reports, mut words) = (Vec::new(), Vec::new(), Vec::new());
        let until = Instant::now() + GATHERED;
        let more = || receiver.recv_timeout(until.saturating_duration_since(Instant::now())).ok();
        for note in std::iter::once(first).chain(std::iter::from_fn(more)).take(BATCH) {
            match note {
                Note::Event(event) => events.push(event.tidy()),
                Note::Report(report) => reports.push(report),
                Note::Words(id, lessons) => words.push((id, lessons)),
            }
        }
        // The tokens are written first, so that they are available as soon as the event is visible.
        let written = table.write_words(&words).and_then(|()| table.write(&events));
        if let Err(error) = written.and_then(|()| table.write_reports(&reports)) {
            tracing::warn!(target: "warning", %error, "the history of messages cannot be written");
        }
    }
}
