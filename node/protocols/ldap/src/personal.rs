//! The personal contacts in users' own address books. They are loaded from the store when their
//! owner searches, and cached for later searches.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use posthouse_directory::{AccountId, PersonEntry};
use posthouse_store::{
    FolderId, FolderUse, MailboxId, ModSeq, Object, ObjectId, ObjectKind, Refusal, Request,
    Response, Stores, Which,
};
use tokio::sync::Semaphore;

mod card;
pub(crate) use card::is_personal;

/// The maximum number of contacts per user.
const MAX_CONTACTS: usize = 10_000;
/// The maximum number of contacts that a node caches for all users. Those of the least recently
/// active user are evicted first.
const MAX_KEPT: usize = 200_000;
/// Larger vCards, whose size is due to a photo, are skipped.
const MAX_CARD: u32 = 2 << 20;
/// The store is not queried again within this time, because clients search on every keystroke.
const FRESH: Duration = Duration::from_secs(3);
/// How long a search waits for the store. It then continues with the cached contacts, and still
/// finds the company's entries.
const PATIENCE: Duration = Duration::from_secs(1);
/// The maximum number of users whose vCards are loaded concurrently.
const AT_ONCE: usize = 4;

/// A snapshot of one user's contacts.
#[derive(Default)]
pub(crate) struct Contacts {
    /// The id, validity and modseq of each address book. The list changes whenever the contacts do.
    pub(crate) state: Vec<(FolderId, u32, ModSeq)>,
    pub(crate) entries: Vec<PersonEntry>,
    /// The object version from which each entry was built.
    versions: Vec<(ObjectId, ModSeq)>,
}

struct Kept {
    /// The contacts, or `None` if the store has not yet responded.
    contacts: Option<Arc<Contacts>>,
    /// When the store was last queried.
    asked: Instant,
    /// A channel that stays open until the store has responded.
    reading: tokio::sync::watch::Receiver<()>,
}

/// The cached contacts of the users who have searched recently.
pub(crate) struct Personal {
    stores: Stores,
    kept: Mutex<HashMap<AccountId, Kept>>,
    turns: Semaphore,
}

impl Personal {
    pub(crate) fn new(stores: Stores) -> Self {
        Self { stores, kept: Mutex::default(), turns: Semaphore::new(AT_ONCE) }
    }

    /// Returns a user's contacts, or `None` if none are cached and the store does not respond.
    pub(crate) async fn of(self: &Arc<Self>, owner: AccountId) -> Option<Arc<Contacts>> {
        let (mut reading, asked) = self.ask(owner);
        // The wait ends when the loading task drops the sender.
        let _ = tokio::time::timeout_at((asked + PATIENCE).into(), reading.changed()).await;
        self.kept.lock().get(&owner)?.contacts.clone()
    }

    /// Starts a refresh from the store, unless one is in progress or was started recently.
    fn ask(self: &Arc<Self>, owner: AccountId) -> (tokio::sync::watch::Receiver<()>, Instant) {
        let mut kept = self.kept.lock();
        let known = kept.get(&owner);
        let is_recent =
            |one: &&Kept| one.asked.elapsed() < FRESH || one.reading.has_changed().is_ok();
        if let Some(one) = known.filter(is_recent) {
            return (one.reading.clone(), one.asked);
        }
        let contacts = known.and_then(|one| one.contacts.clone());
        let ((done, reading), asked) = (tokio::sync::watch::channel(()), Instant::now());
        kept.insert(owner, Kept { contacts: contacts.clone(), asked, reading: reading.clone() });
        let this = self.clone();
        tokio::spawn(async move {
            if let Some(contacts) =
                this.read(MailboxId(owner.0), contacts.unwrap_or_default()).await
            {
                this.keep(owner, contacts);
            }
            drop(done);
        });
        (reading, asked)
    }

    fn keep(&self, owner: AccountId, contacts: Arc<Contacts>) {
        let mut kept = self.kept.lock();
        let Some(one) = kept.get_mut(&owner) else { return };
        if one.contacts.replace(contacts.clone()).is_some_and(|old| Arc::ptr_eq(&old, &contacts)) {
            return;
        }
        let size = |one: &Kept| 1 + one.contacts.as_ref().map_or(0, |all| all.entries.len());
        let mut all: usize = kept.values().map(size).sum();
        while all > MAX_KEPT {
            let others = kept.iter().filter(|(id, _)| **id != owner);
            let Some(oldest) = others.min_by_key(|(_, one)| one.asked).map(|(id, _)| *id) else {
                return;
            };
            all -= kept.remove(&oldest).as_ref().map_or(0, size);
        }
    }

    /// Loads the contacts, reusing those in `known` that have not changed.
    async fn read(&self, mailbox: MailboxId, known: Arc<Contacts>) -> Option<Arc<Contacts>> {
        if self.stores.level() < Request::OBJECTS_LEVEL {
            return Some(known);
        }
        let folders =
            match self.stores.request(Request::ObjectFolders { mailbox, viewer: None }).await {
                Ok(Response::ObjectFolders(folders)) => folders,
                Ok(Response::Refused(Refusal::NoSuchMailbox(_))) => Vec::new(),
                _ => return None,
            };
        let books = folders.iter().filter(|folder| folder.purpose == FolderUse::Contacts);
        let state: Vec<_> = books.map(|book| (book.id, book.validity, book.modseq)).collect();
        if state == known.state {
            return Some(known);
        }
        let _turn = self.turns.acquire().await.ok()?;
        let known: HashMap<_, _> = known.versions.iter().zip(&known.entries).collect();
        let (mut found, mut left) = (Vec::new(), MAX_CONTACTS);
        for (folder, ..) in &state {
            let (mut names, mut after) = (Vec::new(), Some(String::new()));
            while after.is_some() && left > 0 {
                let objects = self.objects((mailbox, *folder), Which::All, &mut after).await?;
                let is_shown = |one: &Object| {
                    one.row.facts.kind == ObjectKind::Contact && one.size <= MAX_CARD
                };
                for Object { row, .. } in objects.into_iter().filter(is_shown).take(left) {
                    left -= 1;
                    match known.get(&(row.id, row.modseq)) {
                        Some(entry) => found.push(((row.id, row.modseq), (*entry).clone())),
                        None => names.push(row.name),
                    }
                }
            }
            for names in names.chunks(Which::MAX) {
                let mut after = Some(String::new());
                while after.is_some() {
                    let which = Which::Names(names.to_vec());
                    let objects = self.objects((mailbox, *folder), which, &mut after).await?;
                    let read = move || objects.iter().filter_map(entry).collect::<Vec<_>>();
                    found.extend(tokio::task::spawn_blocking(read).await.ok()?);
                }
            }
        }
        let (versions, entries) = found.into_iter().unzip();
        Some(Arc::new(Contacts { state, entries, versions }))
    }

    /// Fetches the next page of objects, with their contents if `which` names them. Sets `after` to
    /// `None` after the last page.
    async fn objects(
        &self,
        (mailbox, folder): (MailboxId, FolderId),
        which: Which,
        after: &mut Option<String>,
    ) -> Option<Vec<Object>> {
        let content = which != Which::All;
        let request = Request::Objects { mailbox, folder, which, after: after.take()?, content };
        let Ok(Response::Objects { objects, more }) = self.stores.request(request).await else {
            return None;
        };
        *after = objects.last().filter(|_| more).map(|last| last.row.name.clone());
        Some(objects)
    }
}

fn entry(object: &Object) -> Option<((ObjectId, ModSeq), PersonEntry)> {
    let entry = card::entry(object.row.id.0, object.content.as_deref()?, object.changed)?;
    Some(((object.row.id, object.row.modseq), entry))
}
