//! What became of each message, for whoever asks where it is: from the connection to the last recipient, refused ones too.
//!
//! Each node keeps its own, beside the replicated data: the last 30 days, a million entries at most. Writing never waits and never fails a
//! message; what was not written yet is lost when the machine dies.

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

/// Events that wait to be written, at most.
const QUEUE: usize = 10_000;
/// Events that are written at once.
const BATCH: usize = 1_000;
/// How long they are gathered.
const GATHERED: Duration = Duration::from_millis(500);
/// Recipients that one event names.
const MAX_NAMED: usize = 100;
/// Longest text of an event, in characters.
const MAX_TEXT: usize = 300;

/// What happened to a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum What {
    /// It was taken.
    #[default]
    Accepted,
    /// It was not taken, or one recipient was not.
    Refused,
    /// It was not taken now: its sender tries again.
    Postponed,
    /// The list of senders or the rules of a mailbox have decided where it goes.
    Sorted,
    /// The rules of a mailbox keep no copy, or it was held and is called back.
    Discarded,
    /// An administrator has said that it was judged wrongly.
    Corrected,
    /// It is in a mailbox.
    Delivered,
    /// Another server has it.
    Sent,
    /// It is tried again later.
    Deferred,
    /// It was given up.
    Failed,
}

impl What {
    /// Whether it happens only to what was taken.
    const fn is_later(self) -> bool {
        !matches!(self, Self::Accepted | Self::Refused | Self::Postponed)
    }

    /// As it is written.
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

/// A rule that held.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Because {
    /// Its name.
    pub name: String,
    /// What it adds, in tenths of a point.
    pub points: i32,
    /// For people.
    pub text: String,
}

/// Something that happened to a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Event {
    /// The message's id in the logs, the same from acceptance to sending.
    pub id: String,
    /// When, in milliseconds since the Unix epoch.
    pub at: u64,
    /// What.
    pub what: What,
    /// Envelope sender; empty: nobody.
    pub from: String,
    /// Recipients that it is about.
    pub to: Vec<String>,
    /// Where it came from, or the host that it went to.
    pub host: String,
    /// Who had signed on.
    pub user: String,
    /// Subject.
    pub subject: String,
    /// Bytes.
    pub size: u64,
    /// The answer, or why not.
    pub text: String,
    /// It went into the folder for spam.
    pub junk: bool,
    /// Sum of the rules, in tenths of a point.
    pub points: i32,
    /// Who or what has decided, as one sentence; empty: nobody had to.
    pub by: String,
    /// Why it was refused, put off or set aside, as one word that figures count.
    pub cause: String,
    /// The address in `From`, if it is proven.
    pub author: String,
    /// Rules that held.
    pub because: Vec<Because>,
}

/// A delivery, and when something happens to it.
type Of<'a> = (DeliveryId, &'a Envelope, Timestamp);

impl Event {
    /// One at the door of a mailbox.
    pub(crate) fn at_mailbox(directory: &Directory, mailbox: MailboxId, of: Of<'_>) -> Self {
        let (delivery, envelope, at) = of;
        let owner = directory.account(AccountId(mailbox.0));
        let to = owner.map(|one| directory.address_of(&one).unwrap_or_else(|| one.name.clone()));
        let (id, from, to) = (log_id(delivery), envelope.sender.clone(), Vec::from_iter(to));
        Self { id, at: at.0, from, to, ..Self::default() }
    }

    /// A message that was held goes to nobody.
    pub(crate) fn cancelled(held: &Submission, at: Timestamp, why: &str) -> Self {
        let (id, from, text) = (log_id(held.id), held.sender.clone(), why.to_owned());
        tracing::info!(target: "mail", id, ?from, text, "cancelled");
        Self { id, at: at.0, what: What::Discarded, from, text, ..Self::default() }
    }

    /// With what was decided about it.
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

    /// Within its bounds.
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

/// Which messages are looked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Search {
    /// An address, a part of a domain behind `@`, or the id of a message; empty: all.
    pub text: String,
    /// Only those to which this happened.
    pub what: Option<What>,
    /// Only those that went into the folder for spam.
    pub junk: bool,
    /// Not before, in milliseconds since the Unix epoch.
    pub since: u64,
    /// Before; 0: now.
    pub before: u64,
    /// At most so many messages.
    pub limit: usize,
}

impl Search {
    /// Most messages of one answer.
    pub const MAX: usize = 500;
}

/// How much there was of something on a day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Count {
    /// Days since the Unix epoch.
    pub day: u64,
    /// What happened, or `junk`; and again with the cause behind a colon, such as `refused:virus`.
    pub what: String,
    /// Messages.
    pub messages: u64,
    /// Their bytes.
    pub bytes: u64,
}

/// Something to note.
enum Note {
    Event(Box<Event>),
    Report(Received),
    /// Of a refused message, by its id.
    Words(String, Vec<Lesson>),
}

/// Takes events, and finds them again. Cheap to clone.
#[derive(Clone)]
pub struct History {
    sender: SyncSender<Note>,
    reader: Arc<Mutex<Table>>,
}

impl History {
    /// Opens or makes it in a folder. A file that cannot be read is begun anew.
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

    /// Notes an event. When too much happens it is left out.
    pub fn note(&self, event: Event) {
        self.send(Note::Event(Box::new(event)));
    }

    /// Notes where lists of senders of these mailboxes put a message elsewhere than it would have gone.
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

    /// Keeps what could be learnt from a message that nobody has.
    pub(crate) fn keep(&self, id: &str, lessons: Vec<Lesson>) {
        self.send(Note::Words(id.to_owned(), lessons));
    }

    /// Notes a report of another server.
    pub fn note_report(&self, report: Received) {
        self.send(Note::Report(report));
    }

    fn send(&self, note: Note) {
        if self.sender.try_send(note).is_err() {
            metrics::counter!("posthouse_smtp_history_lost_total").increment(1);
        }
    }

    /// Events of the newest messages that match, those of a message together, newest message first. Blocks.
    pub fn find(&self, search: &Search) -> Vec<Event> {
        self.reader.lock().find(search).unwrap_or_else(|error| {
            tracing::warn!(target: "warning", %error, "the history of messages cannot be read");
            Vec::new()
        })
    }

    /// What other servers have reported since then, in seconds since the Unix epoch, added up. Blocks.
    pub fn reports(&self, since: u64) -> Vec<Row> {
        self.reader.lock().reports(since).unwrap_or_default()
    }

    /// What there was since that day. Blocks.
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
        // who sees an event can ask for its words
        let written = table.write_words(&words).and_then(|()| table.write(&events));
        if let Err(error) = written.and_then(|()| table.write_reports(&reports)) {
            tracing::warn!(target: "warning", %error, "the history of messages cannot be written");
        }
    }
}
