//! Pauses the deliveries to a destination that throttles. After the pause, each node uses one
//! connection until several deliveries have succeeded.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_cluster::Timestamp;
use posthouse_directory::Directory;
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{Destination, shared_entries, shared_table::SharedTable};

const SPACE: &str = "destination pauses";
/// The first pause of a provider, as Gmail asks for it.
const PROVIDER_PAUSE: Duration = Duration::from_mins(10);
/// The first pause of any other host, which usually limits connections per minute.
const HOST_PAUSE: Duration = Duration::from_mins(2);
const MAX_PAUSE: Duration = Duration::from_hours(1);
/// How long after a pause the single connection is kept if too few deliveries succeed.
const RESUMPTION: Duration = Duration::from_hours(6);
/// The number of successful deliveries that lifts the limit of one connection.
const SUCCESSES_TO_RECOVER: u32 = 3;
/// Maximum number of deliveries that use or await the single connection. The others return to the
/// spool for `BUSY_DELAY`, so that they do not occupy the places of mail for other destinations.
const MAX_WAITING: usize = 10;
const BUSY_DELAY: Duration = Duration::from_mins(1);

/// A destination that is paused, or that is resuming with one connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    pub destination: Destination,
    /// The reply that began the pause. This text is untrusted.
    pub reply: String,
    pub since: Timestamp,
    pub until: Timestamp,
    /// The number of earlier pauses since the destination last recovered.
    pub repeats: u32,
}

impl Pause {
    /// Returns whether no delivery may start. A pause that ends too far ahead was dated by a wrong
    /// clock.
    pub fn is_active(&self, now: Timestamp) -> bool {
        now < self.until && self.until <= now.after(2 * MAX_PAUSE)
    }
}

/// Returns the destinations that are paused or resuming.
pub fn pauses(directory: &Directory) -> Vec<Pause> {
    let mut all: Vec<Pause> = shared_entries::all(directory, SPACE);
    all.sort_by(|a, b| a.destination.cmp(&b.destination));
    all
}

fn pause_length(destination: &Destination, repeats: u32) -> Duration {
    let first = if destination.provider().is_some() { PROVIDER_PAUSE } else { HOST_PAUSE };
    first.saturating_mul(2_u32.saturating_pow(repeats)).min(MAX_PAUSE)
}

/// The reason why a delivery may not start before `until`.
pub(crate) struct Wait {
    pub(crate) destination: Destination,
    pub(crate) until: Timestamp,
}

/// The pauses as this node applies them. The argument `servers` of its methods lists the
/// destinations that stand for one domain's servers.
pub(crate) struct Pauses {
    table: SharedTable,
    /// The single connection of each resuming destination, while it is in use.
    connections: Mutex<HashMap<Destination, Weak<Semaphore>>>,
    /// The deliveries since the pause that began at the given time. The lock also serialises the
    /// changes of `table`.
    successes: Mutex<Cache<Destination, (Timestamp, u32), 1_000>>,
}

impl Pauses {
    pub(crate) fn new(directory: Directory) -> Self {
        let table = SharedTable::new(directory, SPACE);
        Self { table, connections: Mutex::default(), successes: Mutex::default() }
    }

    /// Shares the pauses with the other nodes. This future never completes.
    pub(crate) async fn share(&self) {
        self.table.share().await;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    fn find(&self, servers: &[Destination]) -> Vec<Pause> {
        servers.iter().filter_map(|destination| self.table.get(destination)).collect()
    }

    fn store(&self, pause: &Pause) {
        self.table.put(&pause.destination, Some(pause), pause.until.after(RESUMPTION));
    }

    /// Returns the pause that is in effect, if any.
    pub(crate) fn active(&self, servers: &[Destination]) -> Option<Wait> {
        let now = self.table.now();
        let active = self.find(servers).into_iter().filter(|pause| pause.is_active(now));
        let Pause { destination, until, .. } = active.max_by_key(|pause| pause.until)?;
        Some(Wait { destination, until })
    }

    fn busy(&self, pause: Pause) -> Wait {
        Wait { destination: pause.destination, until: self.table.now().after(BUSY_DELAY) }
    }

    /// Admits a delivery. If the destination is resuming, this waits for its single connection and
    /// returns the permit for it.
    pub(crate) async fn admit(
        &self,
        servers: &[Destination],
    ) -> Result<Option<OwnedSemaphorePermit>, Wait> {
        let Some(pause) = self.find(servers).into_iter().next() else { return Ok(None) };
        self.confirm(servers, true)?;
        let connection = self.connection(&pause.destination);
        if Arc::strong_count(&connection) > MAX_WAITING {
            return Err(self.busy(pause));
        }
        let permit = connection.acquire_owned().await.ok();
        self.confirm(servers, true)?;
        // The destination may have recovered during the wait.
        Ok(permit.filter(|_| !self.find(servers).is_empty()))
    }

    /// Checks whether an admitted delivery may still start after it has waited for something else.
    pub(crate) fn confirm(&self, servers: &[Destination], has_permit: bool) -> Result<(), Wait> {
        if let Some(wait) = self.active(servers) {
            return Err(wait);
        }
        match self.find(servers).pop() {
            Some(pause) if !has_permit => Err(self.busy(pause)),
            _ => Ok(()),
        }
    }

    fn connection(&self, destination: &Destination) -> Arc<Semaphore> {
        let mut all = self.connections.lock();
        all.retain(|_, connection| connection.strong_count() > 0);
        let slot = all.entry(destination.clone()).or_default();
        let connection = slot.upgrade().unwrap_or_else(|| Arc::new(Semaphore::new(1)));
        *slot = Arc::downgrade(&connection);
        connection
    }

    /// Pauses a destination. The replies to sessions that were already open do not prolong a pause.
    pub(crate) fn record_throttle(&self, destination: Destination, reply: &str) {
        let _changing = self.successes.lock();
        let (since, earlier) = (self.table.now(), self.table.get::<Pause>(&destination));
        if earlier.as_ref().is_some_and(|pause| pause.is_active(since)) {
            return;
        }
        let repeats = earlier.map_or(0, |pause| pause.repeats.saturating_add(1));
        let length = pause_length(&destination, repeats);
        tracing::warn!(target: "mail", %destination, ?reply, minutes = length.as_secs() / 60, "delivery is paused");
        let until = since.after(length);
        self.store(&Pause { destination, reply: reply.to_owned(), since, until, repeats });
    }

    pub(crate) fn record_success(&self, servers: &[Destination]) {
        let mut successes = self.successes.lock();
        let now = self.table.now();
        for pause in self.find(servers).iter().filter(|pause| !pause.is_active(now)) {
            let destination = &pause.destination;
            let earlier = successes.get(destination).filter(|(since, _)| *since == pause.since);
            let count = earlier.map_or(1, |(_, count)| count + 1);
            successes.insert(destination.clone(), (pause.since, count));
            if count >= SUCCESSES_TO_RECOVER {
                self.table.put::<Pause>(destination, None, pause.until.after(RESUMPTION));
            }
        }
    }

    /// Ends the pauses that began before an administrator's request at `requested`.
    pub(crate) fn resume(&self, servers: &[Destination], requested: Timestamp) {
        let _changing = self.successes.lock();
        let now = self.table.now();
        for pause in self.find(servers) {
            if pause.since < requested && pause.is_active(now) {
                self.store(&Pause { until: now, ..pause });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_doubles_up_to_an_hour() {
        for (host, repeats, minutes) in [
            ("smtp.google.com", 0, 10),
            ("smtp.google.com", 2, 40),
            ("smtp.google.com", 3, 60),
            ("mx.small.test", 0, 2),
            ("mx.small.test", u32::MAX, 60),
        ] {
            let length = pause_length(&Destination::of_host(host), repeats);
            assert_eq!(length, Duration::from_mins(minutes), "{host} {repeats}");
        }
    }
}
