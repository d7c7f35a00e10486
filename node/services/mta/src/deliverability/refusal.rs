//! Records the destinations that repeatedly refuse this server's identity or reputation.

use std::time::Duration;

use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_cluster::Timestamp;
use posthouse_directory::Directory;
use posthouse_store::SpoolId;
use serde::{Deserialize, Serialize};

use super::{Destination, Provider, RefusalCause, shared_entries, shared_table::SharedTable};

const SPACE: &str = "destination refusals";
/// The number of distinct messages that must be refused before a record is published.
const MIN_MESSAGES: usize = 3;
/// A record ends after this time without another refusal.
const RETENTION: Duration = Duration::from_hours(3 * 24);
/// A published record is updated at most once in this interval.
const UPDATE_INTERVAL: Duration = Duration::from_mins(10);
/// After this time without a refusal, another node's success can end a record.
const QUIET_PERIOD: Duration = Duration::from_hours(1);
/// Maximum number of records for one destination.
const MAX_RECORDS: usize = 16;
/// Maximum number of recipient domains in one record.
const MAX_DOMAINS: usize = 5;

/// A series of refusals for one cause that no successful delivery has interrupted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    pub destination: Destination,
    pub cause: RefusalCause,
    /// The host name of the node that was refused.
    pub node: String,
    /// The local domain whose mail is refused, or `None` if the refusal concerns all mail.
    pub sender_domain: Option<String>,
    /// The first few recipient domains.
    pub domains: Vec<String>,
    /// A recent reply. This text is untrusted.
    pub reply: String,
    pub since: Timestamp,
    pub last: Timestamp,
    /// The number of refused delivery attempts up to `last`.
    pub count: u64,
}

impl Refusal {
    pub const fn provider(&self) -> Option<Provider> {
        self.destination.provider()
    }

    pub const fn remedy(&self) -> &'static str {
        self.cause.remedy()
    }

    fn is_current(&self, now: Timestamp) -> bool {
        now < self.last.after(RETENTION)
    }

    fn is_same_series(&self, other: &Self) -> bool {
        (self.cause, &self.node, &self.sender_domain)
            == (other.cause, &other.node, &other.sender_domain)
    }

    fn add(&mut self, later: Self) {
        for domain in later.domains {
            if self.domains.len() < MAX_DOMAINS && !self.domains.contains(&domain) {
                self.domains.push(domain);
            }
        }
        (self.reply, self.last) = (later.reply, later.last);
        self.count = self.count.saturating_add(later.count);
    }

    /// Returns whether the refusal is over if the destination accepts a message from `node`. Nodes
    /// can have different addresses, but they share their keys and credentials.
    fn is_disproved_by(&self, node: &str, sender_domain: Option<&str>, now: Timestamp) -> bool {
        use RefusalCause::{Authentication, Dkim, RelayCredentials};
        let is_shared = matches!(self.cause, Dkim | Authentication | RelayCredentials)
            && now >= self.last.after(QUIET_PERIOD);
        (self.node == node || is_shared)
            && self.sender_domain.as_deref().is_none_or(|domain| Some(domain) == sender_domain)
    }

    /// Returns whether this is the refusal of a relay host that is no longer configured.
    fn is_obsolete(&self, directory: &Directory) -> bool {
        matches!(&self.destination, Destination::Relay { host, .. }
            if !directory.relay_hosts().contains(host))
    }

    /// Returns whether the mail that an MX host has refused is now routed to the relay `host`.
    fn is_bypassed_by(&self, directory: &Directory, host: &str) -> bool {
        let sender = format!("postmaster@{}", self.sender_domain.as_deref().unwrap_or_default());
        let is_relayed = |domain: &String| {
            let own = self.provider().and_then(|one| one.relay_for(directory, domain).ok()?);
            let relay = own.or_else(|| directory.relay_for(&sender).ok()?);
            relay.is_some_and(|relay| relay.host == host)
        };
        !self.destination.is_relay() && self.domains.iter().all(is_relayed)
    }
}

/// Returns the current refusals of all nodes, ordered by destination.
pub fn refusals(directory: &Directory) -> Vec<Refusal> {
    let now = directory.environment().clock.now();
    let mut all = shared_entries::all::<Vec<Refusal>>(directory, SPACE).concat();
    all.retain(|refusal| refusal.is_current(now) && !refusal.is_obsolete(directory));
    all.sort_by(|a, b| (&a.destination, a.since).cmp(&(&b.destination, b.since)));
    all
}

/// The refusals of a series that have not been published yet.
struct Unpublished {
    refusal: Refusal,
    /// The first distinct messages.
    messages: Vec<SpoolId>,
}

/// Collects this node's refusals and publishes those that repeat.
pub(crate) struct Refusals {
    table: SharedTable,
    /// The lock also serialises the changes of `table`.
    unpublished: Mutex<Cache<Destination, Vec<Unpublished>, 1_000>>,
}

impl Refusals {
    pub(crate) fn new(directory: Directory) -> Self {
        Self { table: SharedTable::new(directory, SPACE), unpublished: Mutex::default() }
    }

    /// Shares the records with the other nodes. This future never completes.
    pub(crate) async fn share(&self) {
        self.table.share().await;
    }

    fn published(&self, destination: &Destination, now: Timestamp) -> Vec<Refusal> {
        let mut all: Vec<Refusal> = self.table.get(destination).unwrap_or_default();
        all.retain(|refusal| refusal.is_current(now));
        all
    }

    fn publish(&self, destination: &Destination, mut all: Vec<Refusal>, now: Timestamp) {
        all.sort_by_key(|refusal| std::cmp::Reverse(refusal.last));
        all.truncate(MAX_RECORDS);
        self.table.put(destination, (!all.is_empty()).then_some(&all), now.after(RETENTION));
    }

    /// Records one refused attempt to deliver `message`.
    pub(crate) fn record_refusal(&self, refusal: Refusal, message: SpoolId) {
        let (destination, now) = (refusal.destination.clone(), refusal.last);
        self.unpublished.lock().update(destination.clone(), |unpublished| {
            let series = take_series(unpublished, refusal, message);
            let mut all = self.published(&destination, now);
            match all.iter().position(|known| known.is_same_series(&series.refusal)) {
                Some(at) if now >= all[at].last.after(UPDATE_INTERVAL) => {
                    all[at].add(series.refusal);
                }
                None if series.messages.len() >= MIN_MESSAGES => all.push(series.refusal),
                _ => {
                    unpublished.truncate(MAX_RECORDS - 1);
                    unpublished.insert(0, series);
                    return;
                }
            }
            self.publish(&destination, all, now);
        });
    }

    /// Ends the series that an accepted message disproves. `sender_domain` is the author's domain
    /// if the message originated here.
    pub(crate) fn record_success(
        &self,
        destination: &Destination,
        node: &str,
        sender_domain: Option<&str>,
    ) {
        let now = self.table.now();
        self.end(destination, |refusal| !refusal.is_disproved_by(node, sender_domain, now));
    }

    /// Ends the series whose mail is now routed to the relay `host`, which has accepted a message.
    pub(crate) fn record_relayed(&self, directory: &Directory, host: &str) {
        let remains = |refusal: &Refusal| !refusal.is_bypassed_by(directory, host);
        for ended in refusals(directory).iter().filter(|refusal| !remains(refusal)) {
            self.end(&ended.destination, remains);
        }
    }

    /// Ends the series of a destination for which `remains` returns `false`.
    fn end(&self, destination: &Destination, remains: impl Fn(&Refusal) -> bool) {
        let now = self.table.now();
        let mut unpublished = self.unpublished.lock();
        if let Some(mut all) = unpublished.get_mut(destination) {
            all.retain(|series| remains(&series.refusal));
        }
        let mut all = self.published(destination, now);
        if !all.iter().all(&remains) {
            all.retain(remains);
            self.publish(destination, all, now);
        }
    }
}

/// Removes the series to which `refusal` belongs, or begins one, and returns it with the refusal.
fn take_series(all: &mut Vec<Unpublished>, refusal: Refusal, message: SpoolId) -> Unpublished {
    all.retain(|series| series.refusal.is_current(refusal.last));
    let Some(at) = all.iter().position(|series| series.refusal.is_same_series(&refusal)) else {
        return Unpublished { refusal, messages: vec![message] };
    };
    let mut series = all.remove(at);
    series.refusal.add(refusal);
    if series.messages.len() < MIN_MESSAGES && !series.messages.contains(&message) {
        series.messages.push(message);
    }
    series
}

#[cfg(test)]
mod tests {
    use super::{
        RefusalCause::{Authentication, BlockList, Spf},
        *,
    };

    fn refusal(cause: RefusalCause, sender_domain: Option<&str>) -> Refusal {
        Refusal {
            destination: Destination::Provider(Provider::Google),
            cause,
            node: "one".into(),
            sender_domain: sender_domain.map(String::from),
            domains: Vec::new(),
            reply: String::new(),
            since: Timestamp(0),
            last: Timestamp(0),
            count: 1,
        }
    }

    #[test]
    fn only_a_comparable_delivery_disproves_a_refusal() {
        let (a, b) = (Some("a.test"), Some("b.test"));
        for (cause, refused, node, accepted, hours, expected) in [
            (BlockList, None, "one", None, 0, true),
            (BlockList, None, "two", a, 9, false),
            (Authentication, a, "one", a, 0, true),
            (Authentication, a, "one", b, 9, false),
            (Authentication, a, "one", None, 9, false),
            (Authentication, a, "two", a, 0, false),
            (Authentication, a, "two", a, 1, true),
            (Spf, a, "two", a, 9, false),
        ] {
            let now = Timestamp(0).after(Duration::from_hours(hours));
            let found = refusal(cause, refused).is_disproved_by(node, accepted, now);
            assert_eq!(found, expected, "{cause:?} {node} {accepted:?} {hours}");
        }
    }

    #[test]
    fn retries_of_one_message_count_as_one_message() {
        let mut all = Vec::new();
        for id in [1, 1, 2, 1] {
            let series = take_series(&mut all, refusal(BlockList, None), SpoolId(id));
            all.push(series);
        }
        assert_eq!((all.len(), all[0].messages.len(), all[0].refusal.count), (1, 2, 4));
    }
}
