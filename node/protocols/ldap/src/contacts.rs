//! The contacts in address books. They are loaded from the store when a user searches, and cached
//! for later searches.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use posthouse_directory::AccountEntry;
use posthouse_groupware::is_private_card;
use posthouse_store::{
    CallError, FolderId, FolderUse, MailboxId, ModSeq, Object, ObjectId, ObjectKind,
    ObjectSelector, Refusal, Stores,
};
use tokio::sync::Semaphore;

mod books;
mod vcard;
pub(crate) use books::BookSelection;
use books::Source;
pub(crate) use vcard::{is_personal_contact, is_shared_contact};

/// The maximum number of contacts per mailbox.
const MAX_CONTACTS: usize = 10_000;
/// The maximum number of contacts that a node caches for all users. Those of the least recently
/// active user are evicted first.
const MAX_CACHED_CONTACTS: usize = 200_000;
/// The maximum size of a vCard in bytes. Larger vCards, which only a photo makes that large, are
/// skipped.
const MAX_CARD_BYTES: u32 = 2 << 20;
/// How long cached contacts are used without querying the store again. Clients search on every
/// keystroke, so most searches are served from the cache.
const CACHE_TTL: Duration = Duration::from_secs(3);
/// How long a search waits for the store. It then continues with the cached contacts, and still
/// finds the company's entries.
const STORE_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of users whose vCards are loaded concurrently.
const MAX_CONCURRENT_LOADS: usize = 4;

/// The id, validity and modseq of an address book, and whether its private contacts are included.
pub(crate) type BookState = (FolderId, u32, ModSeq, bool);

/// A snapshot of the contacts in some address books.
#[derive(Default)]
pub(crate) struct PersonalContacts {
    /// The list changes whenever the contacts do.
    pub(crate) state: Vec<BookState>,
    pub(crate) entries: Vec<AccountEntry>,
    /// The object version from which each entry was built.
    versions: Vec<ObjectVersion>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct ObjectVersion {
    folder: FolderId,
    id: ObjectId,
    modseq: ModSeq,
}

struct CacheEntry {
    /// The contacts, or `None` if the store has not yet responded.
    contacts: Option<Arc<PersonalContacts>>,
    /// When the store was last queried.
    requested_at: Instant,
    /// A channel that stays open until the store has responded.
    loading: tokio::sync::watch::Receiver<()>,
}

/// The cached contacts of the users who have searched recently.
pub(crate) struct ContactCache {
    stores: Stores,
    cache: Mutex<HashMap<Source, CacheEntry>>,
    permits: Semaphore,
}

impl ContactCache {
    pub(crate) fn new(stores: Stores) -> Self {
        Self { stores, cache: Mutex::default(), permits: Semaphore::new(MAX_CONCURRENT_LOADS) }
    }

    /// Returns the contacts, or `None` if none are cached and the store does not respond.
    async fn get(self: &Arc<Self>, source: &Source) -> Option<Arc<PersonalContacts>> {
        let (mut loading, requested_at) = self.start_refresh(source);
        // The wait ends when the loading task drops the sender.
        let _ =
            tokio::time::timeout_at((requested_at + STORE_TIMEOUT).into(), loading.changed()).await;
        self.cache.lock().get(source)?.contacts.clone()
    }

    /// Starts a refresh from the store, unless one is in progress or was started recently.
    fn start_refresh(
        self: &Arc<Self>,
        source: &Source,
    ) -> (tokio::sync::watch::Receiver<()>, Instant) {
        let mut cache = self.cache.lock();
        let known = cache.get(source);
        let is_recent = |one: &&CacheEntry| {
            one.requested_at.elapsed() < CACHE_TTL || one.loading.has_changed().is_ok()
        };
        if let Some(one) = known.filter(is_recent) {
            return (one.loading.clone(), one.requested_at);
        }
        let contacts = known.and_then(|one| one.contacts.clone());
        let ((done, loading), requested_at) = (tokio::sync::watch::channel(()), Instant::now());
        cache.insert(
            source.clone(),
            CacheEntry { contacts: contacts.clone(), requested_at, loading: loading.clone() },
        );
        let this = self.clone();
        let source = source.clone();
        tokio::spawn(async move {
            if let Some(contacts) = this.load(&source, contacts.unwrap_or_default()).await {
                this.insert(&source, contacts);
            }
            drop(done);
        });
        (loading, requested_at)
    }

    fn insert(&self, source: &Source, contacts: Arc<PersonalContacts>) {
        let mut cache = self.cache.lock();
        let Some(one) = cache.get_mut(source) else { return };
        if one.contacts.replace(contacts.clone()).is_some_and(|old| Arc::ptr_eq(&old, &contacts)) {
            return;
        }
        let size = |one: &CacheEntry| 1 + one.contacts.as_ref().map_or(0, |all| all.entries.len());
        let mut all: usize = cache.values().map(size).sum();
        while all > MAX_CACHED_CONTACTS {
            let others = cache.iter().filter(|(id, _)| *id != source);
            let Some(oldest) =
                others.min_by_key(|(_, one)| one.requested_at).map(|(id, _)| id.clone())
            else {
                return;
            };
            all -= cache.remove(&oldest).as_ref().map_or(0, size);
        }
    }

    /// Loads the contacts, reusing those in `known` that have not changed.
    async fn load(
        &self,
        source: &Source,
        known: Arc<PersonalContacts>,
    ) -> Option<Arc<PersonalContacts>> {
        let mailbox = MailboxId(source.owner.0);
        let is_shared = source.is_shared;
        let folders = match self.stores.mailbox(mailbox).object_folders(None).await {
            Ok(folders) => folders,
            Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Vec::new(),
            Err(_) => return None,
        };
        let books = folders
            .iter()
            .filter(|folder| folder.purpose == FolderUse::Contacts && source.includes(folder.id));
        let state: Vec<BookState> = books
            .map(|book| (book.id, book.validity, book.modseq, source.includes_private(book.id)))
            .collect();
        if state == known.state {
            return Some(known);
        }
        let _permit = self.permits.acquire().await.ok()?;
        let known: HashMap<_, _> = known.versions.iter().zip(&known.entries).collect();
        let (mut found, mut left) = (Vec::new(), MAX_CONTACTS);
        for &(folder, .., with_private) in &state {
            let (mut names, mut after) = (Vec::new(), Some(String::new()));
            while after.is_some() && left > 0 {
                let objects =
                    self.next_objects(mailbox, folder, ObjectSelector::All, &mut after).await?;
                let is_included = |one: &Object| {
                    one.row.facts.kind == ObjectKind::Contact && one.size <= MAX_CARD_BYTES
                };
                for Object { row, .. } in objects.into_iter().filter(is_included).take(left) {
                    left -= 1;
                    let version = ObjectVersion { folder, id: row.id, modseq: row.modseq };
                    match known.get(&version) {
                        Some(entry) => found.push((version, (*entry).clone())),
                        None => names.push(row.name),
                    }
                }
            }
            for names in names.chunks(ObjectSelector::MAX_KEYS) {
                let mut after = Some(String::new());
                while after.is_some() {
                    let which = ObjectSelector::Names(names.to_vec());
                    let objects = self.next_objects(mailbox, folder, which, &mut after).await?;
                    let parse = move |object: &Object| parse_object(object, folder, is_shared);
                    let is_shown = move |object: &&Object| {
                        with_private
                            || !is_private_card(object.content.as_deref().unwrap_or_default())
                    };
                    let read = move || {
                        objects.iter().filter(is_shown).filter_map(parse).collect::<Vec<_>>()
                    };
                    found.extend(tokio::task::spawn_blocking(read).await.ok()?);
                }
            }
        }
        let (versions, entries) = found.into_iter().unzip();
        Some(Arc::new(PersonalContacts { state, entries, versions }))
    }

    /// Fetches the next page of objects. Their contents are included unless `selector` selects all
    /// objects. Sets `after` to `None` after the last page.
    async fn next_objects(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        selector: ObjectSelector,
        after: &mut Option<String>,
    ) -> Option<Vec<Object>> {
        let content = selector != ObjectSelector::All;
        let client = self.stores.mailbox(mailbox);
        let page = client.objects_page(folder, selector, after.take()?, content).await.ok()?;
        *after = page.continues_after();
        Some(page.objects)
    }
}

fn parse_object(
    object: &Object,
    folder: FolderId,
    is_shared: bool,
) -> Option<(ObjectVersion, AccountEntry)> {
    let id = vcard::contact_id(object.row.id.0, is_shared);
    let entry = vcard::vcard_to_entry(id, object.content.as_deref()?, object.changed)?;
    Some((ObjectVersion { folder, id: object.row.id, modseq: object.row.modseq }, entry))
}
