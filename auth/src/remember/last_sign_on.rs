//! Records each user's last login on any node, so that administrators can find unused accounts.

use std::{collections::HashSet, sync::Arc, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Actor, Change};
use tokio::sync::mpsc;
use uuid::Uuid;

use crate::{Service, hourly::Hourly, people::People};

/// The ephemeral space that maps each account to its encoded [`LastLogin`].
const SPACE: &str = "signed-on";
/// A login is retained for two years.
const KEPT: Duration = Duration::from_secs(2 * 365 * 24 * 3_600);
/// The maximum number of queued logins. Further ones are dropped, and a later login is recorded
/// instead.
const MAX_WAITING: usize = 4_096;
/// The maximum number of logins in one write.
const BATCH: usize = 256;
/// How long logins are collected into one write. Many users log in at the same time at the start of
/// the working day.
const GATHER: Duration = Duration::from_secs(2);

/// A user's last login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignedOn {
    /// The time of the login. The actual last login may be up to an hour later.
    pub at: Timestamp,
    /// The service, or `None` if a newer release recorded an unknown one.
    pub service: Option<Service>,
}

impl SignedOn {
    fn bytes(at: Timestamp, service: Service) -> Vec<u8> {
        [&at.0.to_be_bytes()[..], service.word().as_bytes()].concat()
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let (at, word) = bytes.split_first_chunk()?;
        let service = std::str::from_utf8(word).ok().and_then(Service::named);
        Some(Self { at: Timestamp(u64::from_be_bytes(*at)), service })
    }
}

type Noted = (AccountId, Timestamp, Service);

/// Records the logins on this node.
pub(crate) struct LastSignOns {
    people: Arc<dyn People>,
    seen: Hourly<AccountId>,
    queue: mpsc::Sender<Noted>,
}

impl LastSignOns {
    /// Spawns the writer task. The task ends when this value is dropped.
    pub(crate) fn new(people: Arc<dyn People>) -> Self {
        let (queue, waiting) = mpsc::channel(MAX_WAITING);
        tokio::spawn(write(people.clone(), waiting));
        Self { people, seen: Hourly::default(), queue }
    }

    /// Records a login, at most once an hour per account.
    pub(crate) fn note(&self, account: AccountId, service: Service, now: Timestamp) {
        let kept = || {
            let value = self.people.ephemeral(SPACE, account.0.as_bytes())?;
            SignedOn::read(&value).map(|last| last.at)
        };
        if self.seen.is_due(account, now, kept) && self.people.can_change() {
            let _ = self.queue.try_send((account, now, service));
        }
    }
}

async fn write(people: Arc<dyn People>, mut waiting: mpsc::Receiver<Noted>) {
    let mut batch = Vec::new();
    while waiting.recv_many(&mut batch, BATCH).await > 0 {
        tokio::time::sleep(GATHER).await;
        while batch.len() < BATCH
            && let Ok(next) = waiting.try_recv()
        {
            batch.push(next);
        }
        let put = |(account, at, service): Noted| Change::PutEphemeral {
            space: SPACE.to_owned(),
            key: account.0.as_bytes().to_vec(),
            value: Some(SignedOn::bytes(at, service)),
            expires: at.after(KEPT),
            only_new: false,
        };
        let changes = batch.drain(..).map(put).collect();
        let written = people.change(Actor::System("sign-on".to_owned()), Change::All(changes));
        if let Err(error) = written.await {
            tracing::debug!(target: "debug", %error, "last sign-ons were not written down");
        }
    }
}

/// Returns a user's last login.
pub(crate) fn of(people: &dyn People, account: AccountId) -> Option<SignedOn> {
    SignedOn::read(&people.ephemeral(SPACE, account.0.as_bytes())?)
}

/// Returns the accounts that have logged in since the given time.
pub(crate) fn since(people: &dyn People, since: Timestamp) -> HashSet<AccountId> {
    let recent = |(key, value): (Vec<u8>, Arc<Vec<u8>>)| {
        let last = SignedOn::read(&value)?;
        (last.at >= since).then_some(AccountId(Uuid::from_slice(&key).ok()?))
    };
    people.ephemerals(SPACE).into_iter().filter_map(recent).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::{Fake, user};

    #[tokio::test(start_paused = true)]
    async fn a_sign_on_is_written_down_once_an_hour_by_whatever_node() {
        let fake = Fake::new();
        let anna = user("anna", None).id;
        let nodes = [(); 2].map(|()| LastSignOns::new(fake.clone()));
        let start = posthouse_cluster::Environment::real().clock.now();
        let minutes = |minutes: u64| start.after(Duration::from_secs(minutes * 60));
        let kept = || {
            let value = fake.ephemeral(SPACE, anna.0.as_bytes())?;
            SignedOn::read(&value)
        };
        for (node, at, service, expected) in [
            (0, 0, Service::Imap, 0),
            (0, 10, Service::Http, 0),
            (1, 50, Service::Http, 0),
            (0, 61, Service::Http, 61),
            (1, 111, Service::Imap, 61),
            (1, 172, Service::Imap, 172),
        ] {
            nodes[node].note(anna, service, minutes(at));
            tokio::time::sleep(GATHER * 2).await;
            assert_eq!(kept().map(|last| last.at), Some(minutes(expected)), "{at}");
        }
        assert_eq!(kept().and_then(|last| last.service), Some(Service::Imap));
    }
}
