//! Records each user's last login on any node, overall and by service, so that administrators can
//! find unused accounts and protocols. The same write records the [`KnownAddresses`].

use std::{
    collections::{HashMap, HashSet},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Actor, Change};
use tokio::sync::mpsc;
use uuid::Uuid;

use super::known_addresses::{self, KnownAddresses};
use crate::{
    Service,
    connection_limiter::client_network,
    directory_access::DirectoryAccess,
    hourly_throttle::HourlyThrottle,
    jobs::{JobReceiver, spawn_consumer},
};

/// The ephemeral space that maps each account to its encoded [`LastLogin`].
const SPACE: &str = "signed-on";
/// Like [`SPACE`], for each service. The key is the account id, followed by the service's keyword.
const SERVICE_SPACE: &str = "last-login-by-service";
/// A login is retained for two years.
const RETENTION: Duration = Duration::from_secs(2 * 365 * 24 * 3_600);
/// The maximum number of queued logins. Further ones are dropped, and a later login is recorded
/// instead.
const MAX_QUEUED: usize = 4_096;
/// The maximum number of logins in one write.
const BATCH_SIZE: usize = 256;
/// How long logins are collected into one write. Many users log in at the same time at the start of
/// the working day.
const BATCH_DELAY: Duration = Duration::from_secs(2);

/// A user's last login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastLogin {
    /// The time of the login. The actual last login may be up to an hour later, or up to a day for a
    /// client that synchronises over HTTP.
    pub at: Timestamp,
    /// The service, or `None` if a newer release recorded an unknown one.
    pub service: Option<Service>,
}

impl LastLogin {
    fn encode(at: Timestamp, service: Service) -> Vec<u8> {
        [&at.0.to_be_bytes()[..], service.keyword().as_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (at, word) = bytes.split_first_chunk()?;
        let service = std::str::from_utf8(word).ok().and_then(Service::from_keyword);
        Some(Self { at: Timestamp(u64::from_be_bytes(*at)), service })
    }
}

struct LoginEvent {
    account: AccountId,
    at: Timestamp,
    service: Service,
    is_overall_due: bool,
    is_service_due: bool,
    /// The client's address, if its record is due.
    address: Option<IpAddr>,
}

impl LoginEvent {
    /// Returns the changes that record this login. The record of the service is renewed with the
    /// overall one, because that costs no further write.
    fn changes(&self, directory: &dyn DirectoryAccess, now: Timestamp) -> Vec<Change> {
        let overall = self.is_overall_due.then(|| (SPACE, self.account.0.as_bytes().to_vec()));
        let own = (self.is_overall_due || self.is_service_due)
            .then(|| (SERVICE_SPACE, service_key(self.account, self.service)));
        // Another node may have recorded a later login while this one had no quorum.
        let is_newer = |(space, key): &(&str, Vec<u8>)| {
            read(directory, space, key).is_none_or(|last| last.at < self.at || last.at > now)
        };
        let put = |(space, key): (&str, Vec<u8>)| Change::PutEphemeral {
            space: space.to_owned(),
            key,
            value: Some(LastLogin::encode(self.at, self.service)),
            expires: self.at.after(RETENTION),
            only_new: false,
        };
        overall.into_iter().chain(own).filter(is_newer).map(put).collect()
    }
}

/// Returns the changes that record the addresses of these logins, one for each account.
fn address_changes(
    directory: &dyn DirectoryAccess,
    events: &[LoginEvent],
    now: Timestamp,
) -> Vec<Change> {
    let mut all = HashMap::new();
    for event in events {
        if let Some(address) = event.address {
            let stored = || KnownAddresses::read(directory, event.account);
            all.entry(event.account).or_insert_with(stored).add(address, event.at);
        }
    }
    all.into_iter().map(|(account, known)| known.to_change(account, now)).collect()
}

fn service_key(account: AccountId, service: Service) -> Vec<u8> {
    [account.0.as_bytes().as_slice(), service.keyword().as_bytes()].concat()
}

fn read(directory: &dyn DirectoryAccess, space: &str, key: &[u8]) -> Option<LastLogin> {
    LastLogin::decode(&directory.ephemeral(space, key)?)
}

/// Records the logins on this node.
pub(crate) struct LastLoginRecorder {
    directory: Arc<dyn DirectoryAccess>,
    throttle: HourlyThrottle<AccountId>,
    service_throttle: HourlyThrottle<(AccountId, Service)>,
    address_throttle: HourlyThrottle<(AccountId, IpAddr)>,
    queue: mpsc::Sender<LoginEvent>,
}

impl LastLoginRecorder {
    /// Spawns the writer task. The task ends when this value is dropped.
    pub(crate) fn new(directory: Arc<dyn DirectoryAccess>) -> Self {
        let (queue, receiver) = mpsc::channel(MAX_QUEUED);
        spawn_consumer(&*directory, "last-logins", directory.clone(), receiver, write_loop);
        Self {
            directory,
            throttle: HourlyThrottle::default(),
            service_throttle: HourlyThrottle::default(),
            address_throttle: HourlyThrottle::default(),
            queue,
        }
    }

    /// Returns whether the user has recently signed in from this address, on any node.
    pub(crate) fn is_known(&self, account: AccountId, address: IpAddr, now: Timestamp) -> bool {
        let address = client_network(address);
        let is_recent = |at: Timestamp| now < at.after(known_addresses::RETENTION);
        let stored = || KnownAddresses::read(&*self.directory, account).last_login(address);
        self.address_throttle.last_write(&(account, address)).is_some_and(is_recent)
            || stored().is_some_and(is_recent)
    }

    /// Returns the stored addresses from which the user has recently signed in.
    pub(crate) fn known_addresses(&self, account: AccountId, now: Timestamp) -> Vec<IpAddr> {
        KnownAddresses::read(&*self.directory, account).recent(now)
    }

    /// Records a login, unless recent ones of the account, service and address are recorded.
    pub(crate) fn record(
        &self,
        account: AccountId,
        service: Service,
        address: IpAddr,
        now: Timestamp,
    ) {
        let directory = &*self.directory;
        let overall = || get(directory, account).map(|last| last.at);
        let own =
            || read(directory, SERVICE_SPACE, &service_key(account, service)).map(|last| last.at);
        let is_overall_due = self.throttle.is_login_due(account, service, now, overall);
        let is_service_due = self.service_throttle.is_due_daily((account, service), now, own);
        let address = client_network(address);
        let known = || KnownAddresses::read(directory, account).last_login(address);
        let address =
            self.address_throttle.is_due_daily((account, address), now, known).then_some(address);
        if is_overall_due || is_service_due || address.is_some() {
            let event =
                LoginEvent { account, at: now, service, is_overall_due, is_service_due, address };
            let _ = self.queue.try_send(event);
        }
    }
}

async fn write_loop(
    directory: Arc<dyn DirectoryAccess>,
    mut receiver: JobReceiver<mpsc::Receiver<LoginEvent>>,
) {
    let mut batch = Vec::new();
    while receiver.recv_many(&mut batch, BATCH_SIZE).await > 0 {
        tokio::time::sleep(BATCH_DELAY).await;
        while !directory.is_writable() && !receiver.is_closed() {
            tokio::time::sleep(BATCH_DELAY).await;
        }
        while batch.len() < BATCH_SIZE
            && let Ok(next) = receiver.try_recv()
        {
            batch.push(next);
        }
        let now = directory.environment().clock.now();
        let mut changes = address_changes(&*directory, &batch, now);
        changes.extend(batch.drain(..).flat_map(|event| event.changes(&*directory, now)));
        if changes.is_empty() {
            continue;
        }
        let written =
            directory.change(Actor::System("authentication".to_owned()), Change::All(changes));
        if let Err(error) = written.await {
            tracing::debug!(target: "debug", %error, "cannot store last login times");
        }
    }
}

/// Returns a user's last login.
pub(crate) fn get(directory: &dyn DirectoryAccess, account: AccountId) -> Option<LastLogin> {
    read(directory, SPACE, account.0.as_bytes())
}

/// Returns the time of a user's last login to a service.
pub(crate) fn for_service(
    directory: &dyn DirectoryAccess,
    account: AccountId,
    service: Service,
) -> Option<Timestamp> {
    // Earlier releases write only the overall record.
    let overall = get(directory, account).filter(|last| last.service == Some(service));
    let own = read(directory, SERVICE_SPACE, &service_key(account, service));
    overall.into_iter().chain(own).map(|last| last.at).max()
}

/// Returns the accounts that have logged in since the given time.
pub(crate) fn since(directory: &dyn DirectoryAccess, since: Timestamp) -> HashSet<AccountId> {
    let recent = |(key, value): (Vec<u8>, Arc<Vec<u8>>)| {
        let last = LastLogin::decode(&value)?;
        (last.at >= since).then_some(AccountId(Uuid::from_slice(&key).ok()?))
    };
    directory.ephemerals(SPACE).into_iter().filter_map(recent).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::{MemoryDirectory, user};

    const OFFICE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));

    #[tokio::test(start_paused = true)]
    async fn address_is_known_to_its_user_on_all_nodes_for_thirty_days() {
        let fake = MemoryDirectory::new();
        let [anna, ben] = ["anna", "ben"].map(|name| user(name, None).id);
        let [here, there] = [(); 2].map(|()| LastLoginRecorder::new(fake.clone()));
        let [home, same_home, other] =
            ["2001:db8::1", "2001:db8::2", "2001:db8:1::1"].map(|text| text.parse().unwrap());
        let now = fake.environment().clock.now();
        for address in [OFFICE, home] {
            here.record(anna, Service::Imap, address, now);
        }
        assert!(here.is_known(anna, OFFICE, now), "the write is not waited for");
        tokio::time::sleep(BATCH_DELAY * 2).await;
        for node in [&here, &there] {
            let known = [OFFICE, same_home, other].map(|from| node.is_known(anna, from, now));
            assert_eq!(known, [true, true, false]);
            assert!(!node.is_known(ben, OFFICE, now));
            assert!(!node.is_known(anna, OFFICE, now.after(known_addresses::RETENTION)));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn login_is_recorded_once_an_hour_across_nodes() {
        let fake = MemoryDirectory::new();
        let anna = user("anna", None).id;
        let nodes = [(); 2].map(|()| LastLoginRecorder::new(fake.clone()));
        let start = posthouse_cluster::Environment::real().clock.now();
        let minutes = |minutes: u64| start.after(Duration::from_secs(minutes * 60));
        let stored = || {
            let value = fake.ephemeral(SPACE, anna.0.as_bytes())?;
            LastLogin::decode(&value)
        };
        for (node, at, service, expected) in [
            (0, 0, Service::Imap, 0),
            (0, 10, Service::Http, 0),
            (1, 50, Service::Http, 0),
            (0, 61, Service::Http, 61),
            (1, 111, Service::Imap, 61),
            (1, 172, Service::Imap, 172),
        ] {
            nodes[node].record(anna, service, OFFICE, minutes(at));
            tokio::time::sleep(BATCH_DELAY * 2).await;
            assert_eq!(stored().map(|last| last.at), Some(minutes(expected)), "{at}");
        }
        assert_eq!(stored().and_then(|last| last.service), Some(Service::Imap));
    }

    #[tokio::test(start_paused = true)]
    async fn synchronising_phone_causes_one_write_a_day() {
        let fake = MemoryDirectory::new();
        let anna = user("anna", None).id;
        let nodes = [(); 2].map(|()| LastLoginRecorder::new(fake.clone()));
        let start = fake.environment().clock.now();
        for hour in 0..48_u64 {
            let now = start.after(Duration::from_hours(hour));
            nodes[hour as usize % 2].record(anna, Service::ActiveSync, OFFICE, now);
            tokio::time::sleep(BATCH_DELAY * 2).await;
        }
        assert_eq!(*fake.writes.lock(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn second_protocol_is_recorded_with_one_more_write_a_day() {
        let fake = MemoryDirectory::new();
        let anna = user("anna", None).id;
        let node = LastLoginRecorder::new(fake.clone());
        let start = fake.environment().clock.now();
        let hours = |hours| start.after(Duration::from_hours(hours));
        for hour in 0..48 {
            for service in [Service::Imap, Service::Pop3] {
                node.record(anna, service, OFFICE, hours(hour));
                tokio::time::sleep(BATCH_DELAY * 2).await;
            }
        }
        assert_eq!(*fake.writes.lock(), 48 + 2);
        let services = [Service::Imap, Service::Pop3, Service::Dav];
        let last = services.map(|service| for_service(&*fake, anna, service));
        assert_eq!(last, [Some(hours(47)), Some(hours(24)), None]);
    }

    #[tokio::test(start_paused = true)]
    async fn login_without_quorum_is_recorded_later_unless_a_newer_one_is() {
        let fake = MemoryDirectory::new();
        let [anna, ben] = ["anna", "ben"].map(|name| user(name, None).id);
        let now = fake.environment().clock.now();
        let earlier = Timestamp(now.0 - 1_000);
        let branch = LastLoginRecorder::new(fake.clone());
        fake.set_down(true);
        branch.record(anna, Service::Imap, OFFICE, earlier);
        branch.record(ben, Service::Imap, OFFICE, earlier);
        tokio::time::sleep(BATCH_DELAY * 10).await;
        let newer = (Arc::new(LastLogin::encode(now, Service::Http)), now.after(RETENTION));
        fake.ephemerals.lock().insert((SPACE.to_owned(), ben.0.as_bytes().to_vec()), newer);
        fake.set_down(false);
        tokio::time::sleep(BATCH_DELAY * 2).await;
        let stored = [anna, ben].map(|id| get(&*fake, id).map(|last| last.at));
        assert_eq!(stored, [Some(earlier), Some(now)]);
    }
}
