//! Trains the Bayes classifier from the way users file their mail, and records the addresses that
//! they write and reply to.
//!
//! One task on each node collects the events and writes them to the directory in batches. Training
//! data may be lost; mail may not.

use std::{collections::HashMap, sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_cluster::{Environment, Timestamp};
use posthouse_directory::{AccountId, Actor, Change, Directory, DomainId, Learnt, Lesson};
use posthouse_mime::Header;
use posthouse_store::{
    FolderId, FolderUse, MailboxId, Parts, Request, Response, Sorted, Stores, UidSet, Way,
};
use tokio::{
    sync::{broadcast::error::RecvError, mpsc},
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;

use crate::words::{self, VERSION};

/// Maximum number of queued training events.
const QUEUE: usize = 1_000;
/// How long events are collected before a batch is written.
const GATHERED: Duration = Duration::from_secs(10);
/// Maximum number of messages that are used for training from one move or flag change.
const MAX_SORTED: usize = 100;
/// One user may contribute 1/`USER_SHARE_DIVISOR` of a domain's daily training, or `MIN_USER_QUOTA`
/// messages if that is more.
const SHARE: u32 = 5;
const LEAST_SHARE: u32 = 20;
/// How long the address of a correspondent is remembered.
const REMEMBERED: Duration = Duration::from_secs(400 * 24 * 3600);
/// The ephemeral space of the directory that stores correspondents.
const KNOWN: &str = "written to";
const DAY: u64 = 24 * 3600 * 1000;

enum Heard {
    /// A message whose class is known without any user action.
    Message { domain: DomainId, message: Bytes, is_spam: bool },
    /// Addresses to which a local user has sent mail.
    WrittenTo(Vec<String>),
}

/// The sending end of the training queue. It never blocks, and drops events when the queue is full.
#[derive(Clone)]
pub struct Lessons(mpsc::Sender<Heard>);

impl Lessons {
    /// Creates the queue and the receiver that [`run`] consumes.
    pub fn new() -> (Self, Pending) {
        let (sender, receiver) = mpsc::channel(QUEUE);
        (Self(sender), Pending(receiver))
    }

    /// Queues a message that is known to be spam or ham.
    pub fn message(&self, domain: DomainId, message: Bytes, is_spam: bool) {
        let _ = self.0.try_send(Heard::Message { domain, message, is_spam });
    }

    /// Records that a local user has sent mail to these addresses.
    pub fn written_to(&self, addresses: Vec<String>) {
        let _ = self.0.try_send(Heard::WrittenTo(addresses));
    }
}

/// The receiving end of the training queue.
pub struct Pending(mpsc::Receiver<Heard>);

/// The services that training uses.
#[derive(Clone)]
pub struct Learning {
    /// Stores the Bayes tables and the correspondents.
    pub directory: Directory,
    /// Provides the messages.
    pub stores: Stores,
    /// Provides the clock and the blocking threads.
    pub env: Environment,
}

impl Learning {
    /// Returns those of the given messages that can be read at the moment.
    pub async fn messages(&self, mailbox: MailboxId, folder: FolderId, uids: UidSet) -> Vec<Bytes> {
        let request =
            Request::Items { mailbox, folder, uids, parts: Parts::default(), changed_since: 0 };
        let Ok(Response::Items { items, .. }) = self.stores.request(request).await else {
            return Vec::new();
        };
        let mut found = Vec::with_capacity(items.len());
        for item in items {
            if let Ok(Response::Body(bytes)) =
                self.stores.request(Request::Body { mailbox, body: item.body }).await
            {
                found.push(bytes);
            }
        }
        found
    }
}

/// Returns whether a local user has sent mail to the address.
pub fn is_known(directory: &Directory, address: &str) -> bool {
    directory.ephemeral(KNOWN, &key(address)).is_some()
}

fn key(address: &str) -> Vec<u8> {
    let hash = blake3::hash(address.trim().to_lowercase().as_bytes());
    hash.as_bytes().get(..16).unwrap_or_default().to_vec()
}

/// Returns the salt that makes token hashes specific to a domain. The domain id is random, and a
/// restore preserves it together with the table.
pub fn salt(domain: DomainId) -> [u8; 32] {
    blake3::derive_key("posthouse words of a domain", domain.0.as_bytes())
}

/// Tokenises a message into a training sample for a domain. This function blocks.
pub fn lesson(domain: DomainId, message: &[u8], is_spam: bool) -> Lesson {
    let words = words::words(message, &salt(domain));
    Lesson { domain, message: identity(message), is_spam, version: VERSION, words }
}

/// Processes training events until `stop` is cancelled.
pub async fn run(parts: Learning, pending: Pending, stop: CancellationToken) {
    let mut sorted = parts.stores.sorted();
    let Pending(mut heard) = pending;
    let mut learner =
        Learner { parts, day: 0, by_user: HashMap::new(), lessons: Vec::new(), known: Vec::new() };
    let mut due = None;
    loop {
        let pause = async {
            match due {
                Some(due) => sleep_until(due).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = stop.cancelled() => return learner.write().await,
            () = pause => {
                due = None;
                learner.write().await;
            }
            Some(heard) = heard.recv() => learner.hear(heard).await,
            event = sorted.recv() => match event {
                Ok(event) => learner.sort(event).await,
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            },
        }
        if learner.lessons.len() >= Lesson::MAX || learner.known.len() >= Lesson::MAX {
            learner.write().await;
        }
        if !learner.lessons.is_empty() || !learner.known.is_empty() {
            due = due.or_else(|| Some(Instant::now() + GATHERED));
        }
    }
}

struct Learner {
    parts: Learning,
    /// The day to which the counts in `by_user` refer.
    day: u64,
    /// The number of samples contributed today by each user and, under `None`, by each domain.
    by_user: HashMap<(DomainId, Option<AccountId>), u32>,
    lessons: Vec<Lesson>,
    known: Vec<Vec<u8>>,
}

impl Learner {
    async fn hear(&mut self, heard: Heard) {
        match heard {
            Heard::Message { domain, message, is_spam } => {
                if self.is_wanted(domain, is_spam).await {
                    self.add(domain, message, is_spam).await;
                }
            }
            Heard::WrittenTo(addresses) => {
                let directory = &self.parts.directory;
                let new = addresses.iter().filter(|one| !is_known(directory, one));
                self.known.extend(new.map(|address| key(address)));
            }
        }
    }

    /// Returns whether automatic training should use a message of this class. Only the class that
    /// is under-represented is trained, because the best ratio is two ham messages to one spam
    /// message.
    async fn is_wanted(&self, domain: DomainId, is_spam: bool) -> bool {
        let learnt = self.parts.directory.learnt(domain).await;
        let [good, spam] = learnt.ok().flatten().map(|learnt| learnt.messages).unwrap_or_default();
        if is_spam { spam * 2 <= good + 400 } else { good <= spam * 2 + 400 }
    }

    async fn add(&mut self, domain: DomainId, message: Bytes, is_spam: bool) {
        let cut = self.parts.env.blocking(move || lesson(domain, &message, is_spam));
        self.lessons.extend(cut.await.ok());
    }

    /// Trains on messages that a user has moved or marked.
    async fn sort(&mut self, event: Sorted) {
        let Some(domain) = self.parts.directory.account(AccountId(event.mailbox.0)) else { return };
        let domain = domain.domain;
        let Some((folder, is_spam)) = self.opinion(&event).await else { return };
        let mut uids = event.uids;
        uids.truncate(MAX_SORTED);
        for message in self.parts.messages(event.mailbox, folder, UidSet::from_uids(uids)).await {
            if !self.may_teach(domain, AccountId(event.mailbox.0)) {
                return;
            }
            self.add(domain, message, is_spam).await;
        }
    }

    /// Returns the folder that now contains the messages and whether the user regards them as spam,
    /// or `None` if the action implies neither.
    async fn opinion(&self, event: &Sorted) -> Option<(FolderId, bool)> {
        let (from, to) = match &event.way {
            Way::Marked { folder, is_spam } => return Some((*folder, *is_spam)),
            Way::Moved { from, to } => (from, to),
        };
        let mailbox = event.mailbox;
        let Ok(Response::Folders(folders)) =
            self.parts.stores.request(Request::Folders { mailbox }).await
        else {
            return None;
        };
        let is_inbox =
            |name: &str| name.eq_ignore_ascii_case("inbox") && to.eq_ignore_ascii_case("inbox");
        let before = folders.iter().find(|folder| folder.id == *from)?.purpose;
        let now = folders.iter().find(|folder| folder.name == *to || is_inbox(&folder.name))?;
        match (before, now.purpose) {
            (FolderUse::Junk, FolderUse::Junk | FolderUse::Trash) => None,
            (_, FolderUse::Junk) => Some((now.id, true)),
            (FolderUse::Junk, _) => Some((now.id, false)),
            _ => None,
        }
    }

    /// Counts one sample against the user's daily quota, and returns false if the quota is used up.
    /// This prevents one user who files newsletters as junk from deciding for the whole domain.
    fn may_teach(&mut self, domain: DomainId, user: AccountId) -> bool {
        let today = self.parts.env.clock.now().0 / DAY;
        if today != self.day {
            self.day = today;
            self.by_user.clear();
        }
        let all = self.by_user.get(&(domain, None)).copied().unwrap_or(0);
        let own = self.by_user.entry((domain, Some(user))).or_default();
        if *own >= (all / SHARE).max(LEAST_SHARE) {
            return false;
        }
        *own += 1;
        *self.by_user.entry((domain, None)).or_default() += 1;
        true
    }

    async fn write(&mut self) {
        let (mut lessons, known) =
            (std::mem::take(&mut self.lessons), std::mem::take(&mut self.known));
        let expires = Timestamp(self.parts.env.clock.now().0).after(REMEMBERED);
        let (directory, actor) = (&self.parts.directory, || Actor::System("learning".to_owned()));
        let remember = |key| Change::PutEphemeral {
            space: KNOWN.to_owned(),
            key,
            value: Some(Vec::new()),
            expires,
            only_new: false,
        };
        let mut changes: Vec<Change> = known.into_iter().map(remember).collect();
        while !lessons.is_empty() {
            let rest = lessons.split_off(lessons.len().min(Lesson::MAX));
            changes.push(Change::Learn(std::mem::replace(&mut lessons, rest)));
        }
        changes.retain(|change| change.level() <= directory.level());
        if changes.is_empty() {
            return;
        }
        if let Err(error) = directory.change(actor(), Change::All(changes)).await {
            tracing::debug!(target: "debug", %error, "something was not learnt");
        }
    }
}

/// Returns a digest that is the same for all copies of a message, whatever header fields were
/// prepended in transit.
fn identity(message: &[u8]) -> [u8; 16] {
    let header = Header::of(message);
    let id = header.all("Message-ID").next().map(|field| header.text(&field)).unwrap_or_default();
    let mut hasher = blake3::Hasher::new();
    hasher.update(id.trim().as_bytes());
    hasher.update(message.get(header.bytes().len()..).unwrap_or_default());
    let hash = *hasher.finalize().as_bytes();
    let (first, _) = hash.split_at(16);
    first.try_into().unwrap_or_default()
}

/// A cache of the Bayes table of each domain, for classifying mail.
#[derive(Default)]
pub struct Tables(Mutex<HashMap<DomainId, (Duration, Table)>>);

type Table = Option<Arc<Learnt>>;

/// How long a cached table is used before it is reloaded.
const FRESH: Duration = Duration::from_secs(60);
/// Maximum number of cached tables, each of which takes 1 MiB.
const MAX_TABLES: usize = 16;

impl Tables {
    /// Returns the Bayes table of a domain. `now` must come from a monotonic clock.
    pub async fn of(&self, directory: &Directory, domain: DomainId, now: Duration) -> Table {
        let known = self.0.lock().get(&domain).cloned();
        if let Some((at, learnt)) = known
            && now.saturating_sub(at) < FRESH
        {
            return learnt;
        }
        let learnt = directory.learnt(domain).await.ok().flatten().map(Arc::new);
        let mut tables = self.0.lock();
        if tables.len() >= MAX_TABLES {
            tables.clear();
        }
        tables.insert(domain, (now, learnt.clone()));
        learnt
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_the_same_one_whatever_was_written_above_it() {
        let message = "Subject: x\r\nMessage-ID: <1@x>\r\n\r\ntext\r\n";
        let one = identity(message.as_bytes());
        assert_eq!(one, identity(format!("Received: by y\r\n{message}").as_bytes()));
        assert_ne!(one, identity(message.replace("text", "other").as_bytes()));
        assert_ne!(one, identity(message.replace("1@x", "2@x").as_bytes()));
    }
}
