//! Queries the full-text indexes, and runs the task that builds them while the node is lightly
//! loaded.

mod rota;

use std::{
    collections::BTreeSet,
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::{Inner, Store, query::Answered};
use crate::{
    FolderId, MailboxId, StoreError, Words,
    outcome::Stop,
    words::{Asking, Chore, InBodies, Indexes, Matches},
};
use rota::{Calm, Rota};

/// The interval between checks for indexing work.
const LOOK: Duration = Duration::from_secs(2);
const QUESTIONS: usize = 4;
/// With less free disk space than this, nothing is indexed, because mail takes priority.
const ROOM: u64 = 16 * Store::RESERVE;

/// The full-text state of a store.
pub(super) struct FullText {
    indexes: Arc<Indexes>,
    questions: Arc<Semaphore>,
    neighbours: Mutex<Neighbours>,
}

impl FullText {
    pub(super) fn new(indexes: Indexes) -> Self {
        let questions = Arc::new(Semaphore::new(QUESTIONS));
        Self { indexes: Arc::new(indexes), questions, neighbours: Mutex::default() }
    }
}

/// Coordinates indexing across the stores of one node. Only one store indexes at a time, and none
/// does while any store is busy. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Neighbours {
    stores: Arc<Mutex<Vec<Weak<Inner>>>>,
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl Neighbours {
    pub(crate) fn add(&self, store: &Store) {
        let mut stores = self.stores.lock();
        stores.retain(|store| store.strong_count() > 0);
        stores.push(Arc::downgrade(&store.inner));
        *store.inner.words.neighbours.lock() = self.clone();
    }

    /// Returns a counter that increases by one with each change in any of the stores.
    fn changes(&self) -> u64 {
        let stores: Vec<_> = self.stores.lock().iter().filter_map(Weak::upgrade).collect();
        stores.iter().map(|store| store.group.status().applied).sum()
    }
}

impl Store {
    /// Returns the messages of a mailbox that match a full-text query. Recent messages are indexed
    /// first.
    pub(crate) async fn bodies_with(&self, mailbox: MailboxId, words: &Words) -> Answered<Matches> {
        let words = words.clone();
        self.ask_index(mailbox, move |indexes, asking| indexes.matches(asking, &words)).await
    }

    /// Looks up folded substrings in the index. If the index is unavailable, the result is empty
    /// and the caller reads the messages.
    pub(super) async fn in_bodies(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        pieces: Vec<String>,
    ) -> InBodies {
        if pieces.is_empty() {
            return InBodies::default();
        }
        let ask = move |indexes: &Indexes, asking| indexes.in_bodies(asking, folder, &pieces);
        self.ask_index(mailbox, ask).await.ok().and_then(Result::ok).unwrap_or_default()
    }

    async fn ask_index<T: Send + 'static>(
        &self,
        mailbox: MailboxId,
        ask: impl FnOnce(&Indexes, Asking) -> Result<T, Stop> + Send + 'static,
    ) -> Answered<T> {
        let turn = self.inner.words.questions.clone().acquire_owned().await;
        let at = self.inner.env.clock.monotonic();
        let asking = Asking { mailbox, at, may_write: self.has_room_for_words() };
        let answer = self.with_indexes(move |indexes| {
            // The closure holds the permit, because the work continues if the caller is cancelled.
            let _turn = turn;
            ask(indexes, asking)
        });
        match answer.await? {
            Ok(answer) => Ok(Ok(answer)),
            Err(Stop::Refused(refusal)) => Ok(Err(refusal)),
            Err(Stop::Failed(error)) => Err(error.into()),
        }
    }

    async fn with_indexes<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Indexes) -> T + Send + 'static,
    ) -> Result<T, StoreError> {
        let indexes = self.inner.words.indexes.clone();
        self.inner.env.blocking(move || work(&indexes)).await.map_err(StoreError::Unavailable)
    }

    fn has_room_for_words(&self) -> bool {
        self.inner.free.load(Ordering::Relaxed) >= ROOM
    }
}

/// Starts the indexing task. It exits when the last handle to the store is dropped.
pub(super) fn start(store: &Store) {
    Neighbours::default().add(store);
    let weak = Arc::downgrade(&store.inner);
    store.inner.env.spawner.spawn("store-words", Box::pin(run(weak)));
}

async fn run(weak: Weak<Inner>) {
    let Some(clock) = weak.upgrade().map(|inner| inner.env.clock.clone()) else { return };
    let mut filler = Filler::default();
    clock.sleep(LOOK).await;
    loop {
        let Some(neighbours) = weak.upgrade().map(|inner| inner.words.neighbours.lock().clone())
        else {
            return;
        };
        let turn = neighbours.turn.lock().await;
        // Once the group has stopped, the files may belong to a reopened store.
        let Some(inner) = weak.upgrade().filter(|inner| !inner.group.has_ended()) else { return };
        let started = clock.monotonic();
        let is_calm = filler.calm.is(neighbours.changes(), started);
        let worked = filler.step(&Store { inner }, is_calm, started).await;
        if let Ok(true) = worked {
            // Use at most half of one processor for all stores together.
            clock.sleep(clock.monotonic().saturating_sub(started)).await;
        } else {
            drop(turn);
            clock.sleep(LOOK).await;
        }
    }
}

#[derive(Default)]
struct Filler {
    rota: Rota,
    calm: Calm,
    /// The time of the last scan of the mailboxes, and the applied log index at that time.
    looked: Option<(Duration, u64)>,
    /// The time at which obsolete index files were last removed.
    swept: Option<Duration>,
}

impl Filler {
    /// Runs one indexing step and returns whether there was any work.
    async fn step(
        &mut self,
        store: &Store,
        is_calm: bool,
        now: Duration,
    ) -> Result<bool, StoreError> {
        let indexes = &store.inner.words.indexes;
        self.look(store, now).await?;
        let votes = || store.inner.group.members().voters.contains(&store.inner.node);
        let may = is_calm && store.has_room_for_words() && votes();
        let next = may.then(|| self.rota.next(now, || indexes.take_wanted())).flatten();
        if next.is_none_or(|(_, chore)| chore == Chore::Begin) && indexes.has_idle(now) {
            store.with_indexes(move |indexes| indexes.close_idle(now)).await?;
        }
        let Some((mailbox, chore)) = next else { return Ok(false) };
        let today = store.inner.env.clock.now();
        let worked = store.with_indexes(move |indexes| indexes.work(mailbox, chore, today)).await;
        let error = match worked {
            Ok(Ok(next)) => {
                self.rota.goes_on(next, now);
                return Ok(true);
            }
            // The mailbox has been deleted or moved.
            Ok(Err(Stop::Refused(_))) => None,
            Ok(Err(Stop::Failed(error))) => Some(error.to_string()),
            Err(error) => Some(error.to_string()),
        };
        if let Some(error) = &error {
            tracing::warn!(target: "warning", ?mailbox, error, "mail cannot be indexed now");
        }
        self.rota.goes_on(Chore::Done { again: true }, now);
        Ok(error.is_none())
    }

    /// Finds the mailboxes that have changed, and removes the index files of empty or deleted ones.
    async fn look(&mut self, store: &Store, now: Duration) -> Result<(), StoreError> {
        let applied = store.inner.group.status().applied;
        if self.looked.is_none_or(|(at, then)| then != applied && now >= at + LOOK) {
            let mailboxes = store.inner.readers.read(|db| Ok(rota::mailboxes(db)?)).await?;
            self.looked = Some((now, applied));
            if self.rota.update(mailboxes, now) {
                self.swept = None;
            }
        }
        // The clean-up also runs periodically, because a query may have created the file of a
        // mailbox that no scan has seen.
        if self.swept.is_none_or(|at| now >= at + rota::HOUR) {
            let kept: BTreeSet<_> = self.rota.mailboxes().collect();
            store.with_indexes(move |indexes| indexes.keep_only(&kept)).await?;
            self.swept = Some(now);
        }
        Ok(())
    }
}
