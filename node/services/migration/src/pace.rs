//! Throttles migrations so that interactive users have priority.

use std::{collections::HashSet, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::CopyRate;
use posthouse_store::{Event, MailboxId, Stores};
use tokio::{
    sync::{Semaphore, broadcast},
    time::{Instant, sleep},
};

/// The number of batches that all migrations on a node may store concurrently. A user's command
/// never waits behind more than this.
const AT_ONCE: usize = 2;
/// How long users count as active after a change in a mailbox that is not being migrated.
const BUSY: Duration = Duration::from_secs(2);
/// Maximum delay after a batch.
const MAX_PAUSE: Duration = Duration::from_secs(2);

pub(crate) struct Pace {
    rate: CopyRate,
    turns: Semaphore,
    seen: Mutex<Seen>,
}

struct Seen {
    events: broadcast::Receiver<Event>,
    /// The mailboxes that runs are currently writing to.
    filled: HashSet<MailboxId>,
    last: Option<Instant>,
}

impl Seen {
    fn is_busy(&mut self) -> bool {
        loop {
            match self.events.try_recv() {
                Ok(Event::Folder { mailbox, .. })
                    if !mailbox.is_ledger() && !self.filled.contains(&mailbox) =>
                {
                    self.last = Some(Instant::now());
                }
                Ok(_) | Err(broadcast::error::TryRecvError::Lagged(_)) => {}
                Err(_) => return self.last.is_some_and(|last| last.elapsed() < BUSY),
            }
        }
    }
}

impl Pace {
    pub(crate) fn new(stores: &Stores, rate: CopyRate) -> Self {
        let seen = Seen { events: stores.events(), filled: HashSet::new(), last: None };
        Self { rate, turns: Semaphore::new(AT_ONCE), seen: Mutex::new(seen) }
    }

    /// Sets whether changes to a mailbox are attributed to a migration from now on, instead of to
    /// user activity.
    pub(crate) fn fills(&self, mailbox: MailboxId, is_filled: bool) {
        let mut seen = self.seen.lock();
        seen.is_busy();
        if is_filled {
            seen.filled.insert(mailbox)
        } else {
            seen.filled.remove(&mailbox)
        };
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.seen.lock().is_busy()
    }

    /// Stores a batch when a permit is available. While users are active, the store is then left to
    /// them for as long as the batch took.
    pub(crate) async fn store<T>(&self, bytes: u64, work: impl Future<Output = T>) -> T {
        self.rate.spend(bytes).await;
        let share = if self.is_busy() { AT_ONCE } else { 1 };
        let _turn = self.turns.acquire_many(share as u32).await;
        let began = Instant::now();
        let done = work.await;
        if self.is_busy() {
            sleep(began.elapsed().min(MAX_PAUSE)).await;
        }
        done
    }
}
