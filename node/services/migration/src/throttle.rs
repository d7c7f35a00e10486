//! Throttles migrations so that interactive users have priority.

use std::{collections::HashSet, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::CopyRateLimiter;
use posthouse_store::{Event, MailboxId, Stores};
use tokio::{
    sync::{Semaphore, broadcast},
    time::{Instant, sleep},
};

/// The number of batches that all migrations on a node may store concurrently. A user's command
/// never waits behind more than this.
const MAX_CONCURRENT_BATCHES: usize = 2;
/// How long users count as active after a change in a mailbox that is not being migrated.
const ACTIVITY_WINDOW: Duration = Duration::from_secs(2);
/// Maximum delay after a batch.
const MAX_DELAY: Duration = Duration::from_secs(2);

pub(crate) struct Throttle {
    rate: CopyRateLimiter,
    permits: Semaphore,
    activity: Mutex<ActivityMonitor>,
}

struct ActivityMonitor {
    events: broadcast::Receiver<Event>,
    /// The mailboxes that runs are currently writing to.
    migrating: HashSet<MailboxId>,
    last_activity: Option<Instant>,
}

impl ActivityMonitor {
    fn is_busy(&mut self) -> bool {
        loop {
            match self.events.try_recv() {
                Ok(Event::Folder { mailbox, .. })
                    if !mailbox.is_migration_state() && !self.migrating.contains(&mailbox) =>
                {
                    self.last_activity = Some(Instant::now());
                }
                Ok(_) | Err(broadcast::error::TryRecvError::Lagged(_)) => {}
                Err(_) => {
                    return self
                        .last_activity
                        .is_some_and(|last_activity| last_activity.elapsed() < ACTIVITY_WINDOW);
                }
            }
        }
    }
}

impl Throttle {
    pub(crate) fn new(stores: &Stores, rate: CopyRateLimiter) -> Self {
        let activity = ActivityMonitor {
            events: stores.events(),
            migrating: HashSet::new(),
            last_activity: None,
        };
        Self {
            rate,
            permits: Semaphore::new(MAX_CONCURRENT_BATCHES),
            activity: Mutex::new(activity),
        }
    }

    /// Sets whether changes to a mailbox are attributed to a migration from now on, instead of to
    /// user activity.
    pub(crate) fn set_migrating(&self, mailbox: MailboxId, is_migrating: bool) {
        let mut activity = self.activity.lock();
        activity.is_busy();
        if is_migrating {
            activity.migrating.insert(mailbox)
        } else {
            activity.migrating.remove(&mailbox)
        };
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.activity.lock().is_busy()
    }

    /// Stores a batch when a permit is available. While users are active, the store is then left to
    /// them for as long as the batch took.
    pub(crate) async fn run<T>(&self, bytes: u64, work: impl Future<Output = T>) -> T {
        self.rate.acquire(bytes).await;
        let share = if self.is_busy() { MAX_CONCURRENT_BATCHES } else { 1 };
        let _permit = self.permits.acquire_many(share as u32).await;
        let began = Instant::now();
        let done = work.await;
        if self.is_busy() {
            sleep(began.elapsed().min(MAX_DELAY)).await;
        }
        done
    }
}
