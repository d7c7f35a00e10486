//! Learning from what people do with their mail: what they sort, whom they write to, what they answer.
//!
//! All of it comes together in one task on each node, and goes into the directory in batches: learning may be lost, mail may not.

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

/// What waits to be learnt, at most.
const QUEUE: usize = 1_000;
/// How long a batch is gathered.
const GATHERED: Duration = Duration::from_secs(10);
/// Messages that are learnt from one act of sorting.
const MAX_SORTED: usize = 100;
/// Of what a domain learns in a day, so much may come from one user: a part of so many, or this number.
const SHARE: u32 = 5;
const LEAST_SHARE: u32 = 20;
/// How long somebody is remembered whom people here have written to.
const REMEMBERED: Duration = Duration::from_secs(400 * 24 * 3600);
/// Name of their space among what the directory keeps for a time.
const KNOWN: &str = "written to";
const DAY: u64 = 24 * 3600 * 1000;

/// Something to learn from.
enum Heard {
    /// A message whose class is known without anybody sorting it.
    Message { domain: DomainId, message: Bytes, is_spam: bool },
    /// Somebody here has written to these addresses.
    WrittenTo(Vec<String>),
}

/// Takes what can be learnt from. Never waits.
#[derive(Clone)]
pub struct Lessons(mpsc::Sender<Heard>);

impl Lessons {
    /// With what [`run`] works off.
    pub fn new() -> (Self, Pending) {
        let (sender, receiver) = mpsc::channel(QUEUE);
        (Self(sender), Pending(receiver))
    }

    /// A message that is spam, or certainly none.
    pub fn message(&self, domain: DomainId, message: Bytes, is_spam: bool) {
        let _ = self.0.try_send(Heard::Message { domain, message, is_spam });
    }

    /// Somebody here has written to them.
    pub fn written_to(&self, addresses: Vec<String>) {
        let _ = self.0.try_send(Heard::WrittenTo(addresses));
    }
}

/// What has not been learnt yet.
pub struct Pending(mpsc::Receiver<Heard>);

/// What learning needs.
#[derive(Clone)]
pub struct Learning {
    /// Where it is kept.
    pub directory: Directory,
    /// Where messages are.
    pub stores: Stores,
    /// Clock and threads.
    pub env: Environment,
}

impl Learning {
    /// Messages of a folder, as far as they can be read now.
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

/// Whether somebody here has written to an address.
pub fn is_known(directory: &Directory, address: &str) -> bool {
    directory.ephemeral(KNOWN, &key(address)).is_some()
}

fn key(address: &str) -> Vec<u8> {
    let hash = blake3::hash(address.trim().to_lowercase().as_bytes());
    hash.as_bytes().get(..16).unwrap_or_default().to_vec()
}

/// Makes the numbers of a domain's words its own. Its id is random, and stays with its table through a restore.
pub fn salt(domain: DomainId) -> [u8; 32] {
    blake3::derive_key("posthouse words of a domain", domain.0.as_bytes())
}

/// What a domain learns from a message. Blocks.
pub fn lesson(domain: DomainId, message: &[u8], is_spam: bool) -> Lesson {
    let words = words::words(message, &salt(domain));
    Lesson { domain, message: identity(message), is_spam, version: VERSION, words }
}

/// Learns until `stop`.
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
    /// Which day the counts are of.
    day: u64,
    /// How much each user, and (with nobody) each domain, has taught today.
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

    /// Of what comes by itself, only the kind is learnt that is behind: twice as much good mail as spam is the best mix.
    async fn is_wanted(&self, domain: DomainId, is_spam: bool) -> bool {
        let learnt = self.parts.directory.learnt(domain).await;
        let [good, spam] = learnt.ok().flatten().map(|learnt| learnt.messages).unwrap_or_default();
        if is_spam { spam * 2 <= good + 400 } else { good <= spam * 2 + 400 }
    }

    async fn add(&mut self, domain: DomainId, message: Bytes, is_spam: bool) {
        let cut = self.parts.env.blocking(move || lesson(domain, &message, is_spam));
        self.lessons.extend(cut.await.ok());
    }

    /// Somebody has sorted messages.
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

    /// Where the messages are, and whether they are spam to whoever sorted them; `None`: that says nothing.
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

    /// One person who moves newsletters away must not decide for everybody.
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

/// The same for all copies of a message, whatever was written above it on its way.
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

/// What domains have learnt, as mail is compared with it: read again now and then.
#[derive(Default)]
pub struct Tables(Mutex<HashMap<DomainId, (Duration, Table)>>);

type Table = Option<Arc<Learnt>>;

/// How long a table counts.
const FRESH: Duration = Duration::from_secs(60);
/// Most tables in memory, of 1 MiB each.
const MAX_TABLES: usize = 16;

impl Tables {
    /// What a domain has learnt. `now` is the time of a clock that never goes back.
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
