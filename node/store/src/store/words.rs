//! Questions to the full-text indexes, and the task that fills them while the node has little else to do.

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

/// Between two looks for work.
const LOOK: Duration = Duration::from_secs(2);
/// Questions that are worked on at a time.
const QUESTIONS: usize = 4;
/// With less than this many bytes free on the disk nothing is indexed: mail needs the room more.
const ROOM: u64 = 16 * Store::RESERVE;

/// What a store has for full text.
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

/// The stores of one node: they index in turns, and none does while another is busy. Cheap to clone.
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

    /// Grows by one with each change in any of them.
    fn changes(&self) -> u64 {
        let stores: Vec<_> = self.stores.lock().iter().filter_map(Weak::upgrade).collect();
        stores.iter().map(|store| store.group.status().applied).sum()
    }
}

impl Store {
    /// The messages of a mailbox that have some words. What has come lately is read first.
    pub(crate) async fn bodies_with(&self, mailbox: MailboxId, words: &Words) -> Answered<Matches> {
        let words = words.clone();
        self.ask_index(mailbox, move |indexes, asking| indexes.matches(asking, &words)).await
    }

    /// What the index knows of pieces of folded text. Without it the messages tell.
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
            // the work goes on if whoever asked goes away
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

/// Starts the background task; it ends with the last handle of the store.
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
        // after the end the files belong to whoever has opened the store again
        let Some(inner) = weak.upgrade().filter(|inner| !inner.group.has_ended()) else { return };
        let started = clock.monotonic();
        let is_calm = filler.calm.is(neighbours.changes(), started);
        let worked = filler.step(&Store { inner }, is_calm, started).await;
        if let Ok(true) = worked {
            // half of one processor at most, for all stores together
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
    /// When the mailboxes were looked at, and how far the log was applied then.
    looked: Option<(Duration, u64)>,
    /// When the files were.
    swept: Option<Duration>,
}

impl Filler {
    /// Whether there was something to index.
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
            // it has gone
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

    /// Finds out which mailboxes have changed, and removes the files of those that are empty or gone.
    async fn look(&mut self, store: &Store, now: Duration) -> Result<(), StoreError> {
        let applied = store.inner.group.status().applied;
        if self.looked.is_none_or(|(at, then)| then != applied && now >= at + LOOK) {
            let mailboxes = store.inner.readers.read(|db| Ok(rota::mailboxes(db)?)).await?;
            self.looked = Some((now, applied));
            if self.rota.update(mailboxes, now) {
                self.swept = None;
            }
        }
        // by the clock, too: a question may have made the file of a mailbox that was never seen here
        if self.swept.is_none_or(|at| now >= at + rota::HOUR) {
            let kept: BTreeSet<_> = self.rota.mailboxes().collect();
            store.with_indexes(move |indexes| indexes.keep_only(&kept)).await?;
            self.swept = Some(now);
        }
        Ok(())
    }
}
