//! Limits the wrong passwords that are sent to a domain controller, so that an attacker cannot lock
//! an account in the external directory through Posthouse. The same wrong password is never sent
//! twice.
//!
//! Each wrong password occupies a replicated slot, which holds its keyed hash, for the length of a
//! window. An account's first failure is recorded after the fact. From then on, a slot is reserved
//! with a random value before the controller is contacted, and receives the hash only after the
//! response. An attempt that gets no response also keeps a slot. A node without a quorum uses half
//! of the slots.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, Actor, Change, ChangeError, key};
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout_at},
};

use crate::{
    Reason,
    gate::network,
    ground::Ground,
    prove::password::{ldap, unproven::Unproven},
};

const SPACE: &str = "upstream-failure";
const PURPOSE: &str = "wrong password";
/// How long a login waits in the queue that serialises the attempts of one account.
const TURN: Duration = Duration::from_secs(2);
/// How long a login waits for a failure to be replicated.
const PATIENCE: Duration = Duration::from_secs(1);
/// The maximum number of accounts whose failures are recorded on this node only.
const MAX_ACCOUNTS: usize = 65_536;

/// The number of queues over which accounts are distributed.
const QUEUES: usize = 1_024;

type Hash = [u8; 8];

/// How long a successful login from an address allows one extra attempt from there when all slots
/// are occupied.
const CREDIT: Duration = Duration::from_secs(12 * 3_600);

pub(crate) struct Upstream {
    ground: Arc<Ground>,
    turns: Vec<Semaphore>,
    spare: Semaphore,
    random: RandomState,
    /// Failures that could not be replicated, as hash and expiry time.
    failures: Mutex<HashMap<AccountId, Vec<(Hash, Timestamp)>>>,
    /// The expiry time of the extra attempt for each account and network with a successful login.
    credits: Mutex<HashMap<(AccountId, IpAddr), Timestamp>>,
}

fn slot_key(account: AccountId, slot: u64) -> Vec<u8> {
    [account.0.as_bytes().as_slice(), &slot.to_be_bytes()].concat()
}

fn put(key: Vec<u8>, value: Option<Vec<u8>>, expires: Timestamp, only_new: bool) -> Change {
    Change::PutEphemeral { space: SPACE.to_owned(), key, value, expires, only_new }
}

fn paused() -> Reason {
    let text = "several passwords were sent to the directory that were wrong or had no answer; the next is not, so that the account is not locked there";
    Reason::LockedOut(text.to_owned())
}

impl Upstream {
    pub(crate) fn new(ground: Arc<Ground>) -> Self {
        Self {
            ground,
            turns: (0..QUEUES).map(|_| Semaphore::new(1)).collect(),
            spare: Semaphore::new(1),
            random: RandomState::new(),
            failures: Mutex::default(),
            credits: Mutex::default(),
        }
    }

    /// Verifies a secret with the account's external directory, unless that could lock the account
    /// there.
    ///
    /// Queueing, reserving a slot and verification together take at most [`ldap::TIMEOUT`], and
    /// recording the result takes up to one more second. `likely_correct` reports whether the
    /// secret is probably correct. `verify` receives the deadline.
    pub(crate) async fn guard<T, A: Future<Output = Result<T, Unproven>>>(
        &self,
        account: &Account,
        proof: &[u8],
        likely: impl Future<Output = bool>,
        ask: impl FnOnce(Instant) -> A,
    ) -> Result<T, Unproven> {
        let began = Instant::now();
        let turn = self.turn(account.id);
        let _turn = match timeout_at(began + TURN, turn.acquire()).await {
            Ok(Ok(turn)) => turn,
            _ => return Err(Unproven::NotAsked(Reason::Busy)),
        };
        let hash = self.wrong_hash(account.id, proof);
        let taken = self.taken(account.id);
        if taken.contains(&hash) {
            metrics::counter!("posthouse_auth_known_wrong_total").increment(1);
            return Err(Unproven::NotAsked(Reason::WrongPassword));
        }
        let limit = self.upstream_limit();
        let place = if taken.is_empty() {
            None
        } else {
            let place = match taken.len() as u64 >= limit {
                true => Err(paused()),
                false => self.take(account.id, rand::random(), limit).await,
            };
            match place {
                Ok(place) => place,
                // A secret that is probably correct is sent anyway, so that an attacker's guesses
                // do not lock out the owner.
                Err(_) if likely.await => None,
                Err(reason) => return Err(Unproven::NotAsked(reason)),
            }
        };
        let result = ask(began + ldap::TIMEOUT).await;
        match &result {
            Ok(_) if !taken.is_empty() || place.is_some() => self.give_back_all(account.id).await,
            Ok(_) => {}
            Err(Unproven::Answered(Reason::WrongPassword)) => match place {
                Some(slot) => self.say_wrong(account.id, slot, hash).await,
                None => self.count(account.id, hash, limit).await,
            },
            Err(Unproven::Unheard(_)) if place.is_some() => {}
            Err(Unproven::Unheard(_)) => self.count(account.id, rand::random(), limit).await,
            // The failure was not known to be caused by the password, so the slot is released.
            Err(_) => {
                if let Some(slot) = place {
                    self.give_back(account.id, &[slot]).await;
                }
            }
        }
        result
    }

    /// Returns the semaphore that serialises an account's attempts against its directory.
    pub(crate) fn turn(&self, account: AccountId) -> &Semaphore {
        let at = self.random.hash_one(account) as usize % QUEUES;
        // The index is always in range, so the fallback is never used.
        self.turns.get(at).unwrap_or(&self.spare)
    }

    fn wrong_hash(&self, account: AccountId, proof: &[u8]) -> Hash {
        let parts = [account.0.as_bytes().as_slice(), proof];
        let hash = self.ground.keyed_hash(PURPOSE, &parts);
        let mut short = Hash::default();
        short.copy_from_slice(hash.get(..8).unwrap_or(&[0; 8]));
        short
    }

    /// Grants one extra attempt after the directory has accepted a secret that cannot be recognised
    /// again, such as an NTLM response, which differs every time.
    pub(crate) fn give_credit(&self, account: AccountId, address: IpAddr) {
        let now = self.ground.now();
        let mut credits = self.credits.lock();
        if credits.len() >= MAX_ACCOUNTS {
            credits.retain(|_, until| *until > now);
        }
        if credits.len() >= MAX_ACCOUNTS {
            credits.clear();
        }
        credits.insert((account, network(address)), now.after(CREDIT));
    }

    /// Consumes the credit for this account and address, and returns whether it was valid. Each
    /// successful login grants one credit, and a wrong attempt from the same address also consumes
    /// it.
    pub(crate) fn take_credit(&self, account: AccountId, address: IpAddr) -> bool {
        let credit = self.credits.lock().remove(&(account, network(address)));
        credit.is_some_and(|until| until > self.ground.now())
    }

    fn upstream_limit(&self) -> u64 {
        let limit = self.ground.people.integer(key::UPSTREAM_FAILURES).max(1);
        if self.ground.people.can_change() { limit } else { (limit / 2).max(1) }
    }

    fn window(&self) -> Timestamp {
        self.ground
            .now()
            .after(Duration::from_secs(self.ground.people.integer(key::UPSTREAM_SECONDS)))
    }

    /// Returns the hashes of the failed attempts in the current window.
    fn taken(&self, account: AccountId) -> Vec<Hash> {
        let now = self.ground.now();
        let slots = 0..self.ground.people.integer(key::UPSTREAM_FAILURES).max(1);
        let replicated = slots
            .filter_map(|slot| self.ground.people.ephemeral(SPACE, &slot_key(account, slot)))
            .filter_map(|value| Hash::try_from(value.as_slice()).ok());
        let mut taken: Vec<Hash> = replicated.collect();
        let here = self.failures.lock();
        let own = here.get(&account).into_iter().flatten();
        taken.extend(own.filter(|(_, until)| *until > now).map(|(hash, _)| *hash));
        taken
    }

    /// Reserves a slot for a password that is or may be wrong. Returns `None` if the reservation
    /// cannot be replicated now.
    async fn take(
        &self,
        account: AccountId,
        hash: Hash,
        limit: u64,
    ) -> Result<Option<u64>, Reason> {
        if !self.ground.people.can_change() {
            return Ok(None);
        }
        for slot in 0..limit {
            let key = slot_key(account, slot);
            if self.ground.people.ephemeral(SPACE, &key).is_some() {
                continue;
            }
            let change = put(key, Some(hash.to_vec()), self.window(), true);
            match tokio::time::timeout(PATIENCE, self.ground.people.change(actor(), change)).await {
                Ok(Ok(())) => return Ok(Some(slot)),
                Ok(Err(ChangeError::Refused(_))) => {}
                Ok(Err(_)) | Err(_) => return Ok(None),
            }
        }
        Err(paused())
    }

    /// Records an attempt that the directory may have counted as a failure.
    async fn count(&self, account: AccountId, hash: Hash, limit: u64) {
        if self.take(account, hash, limit).await.ok().flatten().is_none() {
            self.note_here(account, hash);
        }
    }

    /// Stores the hash of a rejected password in its reserved slot, so that the password is
    /// recognised from now on.
    async fn say_wrong(&self, account: AccountId, slot: u64, hash: Hash) {
        let change = put(slot_key(account, slot), Some(hash.to_vec()), self.window(), false);
        let written = self.ground.people.change(actor(), change);
        if !matches!(tokio::time::timeout(PATIENCE, written).await, Ok(Ok(()))) {
            self.note_here(account, hash);
        }
    }

    fn note_here(&self, account: AccountId, hash: Hash) {
        let until = self.window();
        let mut here = self.failures.lock();
        if here.len() >= MAX_ACCOUNTS && !here.contains_key(&account) {
            here.clear();
        }
        let own = here.entry(account).or_default();
        own.retain(|(_, until)| *until > self.ground.now());
        own.push((hash, until));
    }

    async fn give_back(&self, account: AccountId, slots: &[u64]) {
        let now = self.ground.now();
        let free = slots.iter().map(|slot| put(slot_key(account, *slot), None, now, false));
        let change = self.ground.people.change(actor(), Change::All(free.collect()));
        let _ = tokio::time::timeout(PATIENCE, change).await;
    }

    /// Releases all slots after a successful login or an unlock, which also resets the directory's
    /// own counter.
    pub(crate) async fn give_back_all(&self, account: AccountId) {
        self.failures.lock().remove(&account);
        let present =
            |slot: &u64| self.ground.people.ephemeral(SPACE, &slot_key(account, *slot)).is_some();
        let slots = 0..self.ground.people.integer(key::UPSTREAM_FAILURES).max(1);
        let slots: Vec<u64> = slots.filter(present).collect();
        if !slots.is_empty() && self.ground.people.can_change() {
            self.give_back(account, &slots).await;
        }
    }
}

fn actor() -> Actor {
    Actor::System("sign-on".to_owned())
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{SourceId, fresh_id};

    use super::*;
    use crate::fake::{Fake, authenticator, joined, mapped};

    type Answer = Result<(), Unproven>;

    async fn asked(upstream: &Upstream, anna: &Account, proof: &[u8], answer: Answer) -> Answer {
        upstream.guard(anna, proof, async { false }, |_| async { answer }).await
    }

    #[tokio::test]
    async fn a_password_is_known_as_wrong_only_after_the_directory_has_said_so() {
        let fake = Fake::new();
        let (first, _folder) = authenticator(fake.clone()).await;
        let (second, _other) = joined(fake.clone(), &first).await;
        let [first, second] = [&first.inner.upstream, &second.inner.upstream];
        let anna = mapped("anna", SourceId(fresh_id()), "anna@R");
        let wrong = || Err(Unproven::Answered(Reason::WrongPassword));
        let known = Err(Unproven::NotAsked(Reason::WrongPassword));
        assert_eq!(asked(first, &anna, b"old", wrong()).await, wrong());
        assert_eq!(asked(second, &anna, b"old", Ok(())).await, known);
        // Two devices log in concurrently on two nodes.
        let both = first.guard(&anna, b"right", async { false }, |_| async {
            asked(second, &anna, b"right", Ok(())).await
        });
        assert_eq!(both.await, Ok(()));
        // The second failure is recorded in the slot that was reserved for it.
        for proof in [b"one", b"two"] {
            assert_eq!(asked(first, &anna, proof, wrong()).await, wrong());
            assert_eq!(asked(second, &anna, proof, Ok(())).await, known);
        }
    }

    #[tokio::test]
    async fn what_was_sent_and_not_answered_uses_up_a_place() {
        let fake = Fake::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let anna = mapped("anna", SourceId(fresh_id()), "anna@R");
        let upstream = &auth.inner.upstream;
        let never_sent = || Err(Unproven::NotReached("away".into()));
        let unheard = || Err(Unproven::Unheard("slow".into()));
        for number in 0..10_u8 {
            assert_eq!(asked(upstream, &anna, &[number], never_sent()).await, never_sent());
        }
        for number in 0..3_u8 {
            assert_eq!(asked(upstream, &anna, &[number], unheard()).await, unheard());
        }
        let paused = asked(upstream, &anna, b"a fourth", Ok(())).await;
        assert!(matches!(paused, Err(Unproven::NotAsked(Reason::LockedOut(_)))), "{paused:?}");
    }
}
