//! The queue runner: delivers the spool of each store and reports the result for each recipient.
//!
//! Each result is recorded by a single [`posthouse_store::Request::SpoolUpdate`], together with the
//! DSN that it causes. A recipient receives a duplicate only if this process crashes, or loses
//! contact with all other nodes, between the next hop's 250 reply and that update.

mod asking;
mod attempt;
mod candidates;
mod client;
pub(crate) mod dane;
mod decisions;
mod describe;
mod destinations;
mod entry;
mod handshakes;
mod held;
mod in_flight;
mod local;
mod meetings;
mod misdated;
mod name_servers;
mod outcome;
mod recording;
mod relay;
mod report;
mod resolver;
mod sent;
mod signing;
mod sorting;
pub(crate) mod sts;
mod tls;
mod transaction;
mod web;
mod work;

use std::{collections::HashSet, sync::Arc, time::Duration};

use hickory_resolver::proto::dnssec::TrustAnchors;
use parking_lot::Mutex;
use posthouse_auth::Authenticator;
use posthouse_cluster::{Environment, GroupId};
use posthouse_directory::Directory;
use posthouse_groupware::Zones;
use posthouse_store::{Event, Request, Response, SpoolEntry, SpoolId, Store, Stores};
use tokio::sync::{
    Notify, Semaphore, SemaphorePermit,
    broadcast::{Receiver, error::RecvError},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{history::History, outside::Outside};

pub(crate) use asking::{Asker, Said};
pub use describe::{RecipientDescription, SpoolDescription, describe};
pub(crate) use resolver::Found;
pub use resolver::Resolver;
use signing::Signing;
pub use signing::secret_name;
pub use sorting::SRS_SECRET;
pub(crate) use sorting::srs_key;
use sts::Sts;
pub use web::Web;

pub(crate) use attempt::{MAX_ADDRESSES, MAX_REPEATED, MAX_SESSIONS};
#[cfg(test)]
pub(crate) use client::stuffed;
use dane::Dane;
use destinations::Destinations;
pub(crate) use destinations::{MAX_PER_DOMAIN, MAX_TOTAL};
use handshakes::Handshakes;
use in_flight::{EntryId, InFlight};
use misdated::Misdated;
#[cfg(test)]
pub(crate) use outcome::SCHEDULE;
pub(crate) use transaction::MAX_RECIPIENTS;

/// The number of spool entries read per request.
const PAGE: u32 = 200;
/// How often the spool is scanned without an event, because entries also become due as time passes.
const POLL: Duration = Duration::from_secs(2);
/// After a scan the runner sleeps for this multiple of the scan time, so that a large spool is not
/// scanned continuously.
const REST: u32 = 4;
/// How long shutdown waits for deliveries in progress.
const STOP_GRACE: Duration = Duration::from_secs(10);
/// The memory budget for concurrent local deliveries, in KiB. Remote deliveries are bounded by the
/// connection limits.
const HERE: u32 = 256 * 1024;

/// The shared state of the queue runner.
pub struct SenderContext {
    stores: Stores,
    directory: Directory,
    resolver: Resolver,
    host: String,
    env: Environment,
    tls: Arc<rustls::ClientConfig>,
    destinations: Destinations,
    handshakes: Handshakes,
    here: Semaphore,
    /// Limits the number of threads that process calendars.
    planners: Arc<Semaphore>,
    in_flight: Mutex<InFlight>,
    misdated: Mutex<Misdated>,
    finished: Notify,
    /// Decrypts relay host passwords and the keys of domains.
    auth: Option<Authenticator>,
    signing: Signing,
    history: Option<History>,
    /// Counts messages forwarded by Sieve scripts.
    outside: Outside,
    sts: Sts,
    dane: Dane,
    /// The time zones, including the default for events that specify none.
    zones: Zones,
    /// Cancelled when no further deliveries may start.
    stop: CancellationToken,
    /// Cancelled when the shutdown grace period has ended.
    over: CancellationToken,
}

impl SenderContext {
    /// Creates the context. `host` is the name of this node, and mail is never sent to a next hop
    /// with that name.
    pub fn new(
        stores: Stores,
        directory: Directory,
        resolver: Resolver,
        host: String,
        env: Environment,
    ) -> Result<Self, rustls::Error> {
        Ok(Self {
            outside: Outside::new(directory.clone(), stores.clone(), host.clone(), env.clone()),
            stores,
            directory,
            resolver,
            host,
            env,
            tls: tls::opportunistic()?,
            destinations: Destinations::default(),
            handshakes: Handshakes::default(),
            here: Semaphore::new(HERE as usize),
            planners: Arc::new(Semaphore::new(meetings::PLANNERS)),
            in_flight: Mutex::default(),
            misdated: Mutex::default(),
            finished: Notify::new(),
            auth: None,
            signing: Signing::default(),
            history: None,
            sts: Sts::default(),
            dane: Dane::default(),
            zones: Zones::default(),
            stop: CancellationToken::new(),
            over: CancellationToken::new(),
        })
    }

    /// Sets the authenticator that decrypts passwords and keys.
    pub fn with_auth(self, auth: Authenticator) -> Self {
        Self { auth: Some(auth), ..self }
    }

    /// Replaces the DNSSEC root trust anchors, for tests.
    pub fn with_anchors(self, anchors: Arc<TrustAnchors>) -> Self {
        Self { dane: Dane::with(anchors), ..self }
    }

    /// Sets the time zones, with this machine's zone as the default.
    pub fn with_zones(self, zones: Zones) -> Self {
        Self { zones, ..self }
    }

    /// Enables message tracking.
    pub fn with_history(self, history: History) -> Self {
        Self { history: Some(history), ..self }
    }

    /// Returns whether this node holds the leader lease for the store and is therefore responsible
    /// for its spool.
    fn leads(&self, store: GroupId) -> bool {
        self.stores.store(store).is_some_and(|local| local.has_lease())
    }

    /// Returns whether an entry that the store listed as due must nevertheless wait.
    fn is_put_off(&self, store: GroupId, entry: &SpoolEntry) -> bool {
        let clock = &self.env.clock;
        !entry.is_due(clock.now())
            && !self.misdated.lock().is_free((store, entry.id), entry.due, clock.monotonic())
    }

    /// Waits until the local delivery memory budget has room for a message of `size` bytes.
    async fn room(&self, size: u32) -> Option<SemaphorePermit<'_>> {
        self.here.acquire_many((size / 1024 + 1).min(HERE)).await.ok()
    }
}

/// Delivers due messages until `stop` is cancelled. Deliveries that are waiting for the next hop's
/// final reply then get a grace period. All others are left to the next leader or the next start.
pub async fn run_sender(context: Arc<SenderContext>, stop: CancellationToken) {
    let mut events = context.stores.events();
    let tasks = TaskTracker::new();
    let clock = context.env.clock.clone();
    while !stop.is_cancelled() {
        let began = clock.monotonic();
        // A node that has lost the lease starts no deliveries.
        for store in context.stores.local().iter().filter(|store| store.has_lease()) {
            context.release_due(store).await;
            start_due(&context, store, &tasks).await;
        }
        let rest = (clock.monotonic().saturating_sub(began) * REST).min(POLL);
        let something = async {
            tokio::time::sleep(rest).await;
            tokio::select! {
                () = spool_event(&mut events) => {}
                () = context.finished.notified() => {}
                () = tokio::time::sleep(POLL) => {}
            }
        };
        tokio::select! {
            () = stop.cancelled() => {}
            () = something => {}
        }
    }
    context.stop.cancel();
    tasks.close();
    let _ = tokio::time::timeout(STOP_GRACE, tasks.wait()).await;
    context.over.cancel();
}

/// Waits until the spool may have new entries.
async fn spool_event(events: &mut Receiver<Event>) {
    loop {
        match events.recv().await {
            Ok(Event::Spool | Event::Missed) | Err(RecvError::Lagged(_)) => return,
            Ok(_) => {}
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
}

/// Spawns a task for each due entry that the concurrency limits allow.
async fn start_due(context: &Arc<SenderContext>, store: &Store, tasks: &TaskTracker) {
    let domains = context.directory.domains();
    let names = domains.iter().flat_map(|domain| domain.aliases.iter().chain([&domain.name]));
    let ours: HashSet<String> = names.cloned().collect();
    let mut after = SpoolId(0);
    while !context.in_flight.lock().is_full() {
        let due = Some(context.env.clock.now());
        let entries = match store.request(Request::Spool { after, limit: PAGE, due }).await {
            Ok(Response::Spool(entries)) => entries,
            Ok(other) => {
                tracing::error!(target: "error", ?other, "the spool cannot be listed");
                return;
            }
            Err(error) => {
                tracing::warn!(target: "warning", %error, "the spool cannot be listed");
                return;
            }
        };
        let Some(last) = entries.last().map(|entry| entry.id) else { return };
        after = last;
        for entry in entries {
            if context.is_put_off(store.id(), &entry) {
                continue;
            }
            if context.in_flight.lock().begin(store.id(), &entry, &ours) {
                start(context, store.id(), tasks, entry);
            }
        }
    }
}

fn start(context: &Arc<SenderContext>, store: GroupId, tasks: &TaskTracker, entry: SpoolEntry) {
    let context = context.clone();
    tasks.spawn(async move {
        let claim = Claim { context: &context, id: (store, entry.id) };
        entry::process(&context, store, entry).await;
        drop(claim);
    });
}

/// Marks an entry as in flight until it is dropped, so that the entry is released even if the task
/// panics.
struct Claim<'a> {
    context: &'a SenderContext,
    id: EntryId,
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.context.in_flight.lock().end(self.id);
        self.context.finished.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::Timestamp;
    use posthouse_store::{BodyHash, Envelope, RelayRecipient, SpoolRecipient};

    use super::*;

    /// Returns an entry without delivery attempts.
    pub(super) fn entry(id: u64, to: &[&str]) -> SpoolEntry {
        let recipient = |address: &&str| SpoolRecipient {
            recipient: RelayRecipient { address: (*address).into(), original: None, notify: 6 },
            attempts: 0,
            last_error: None,
            delay_reported: false,
        };
        SpoolEntry {
            id: SpoolId(id),
            accepted: Timestamp(0),
            due: Timestamp(0),
            envelope: Envelope {
                sender: "sender@x.test".into(),
                envelope_id: None,
                return_full: false,
                eight_bit: false,
                utf8: false,
            },
            recipients: to.iter().map(recipient).collect(),
            body: BodyHash([0; 32]),
            size: 1,
            delivery: None,
        }
    }
}
