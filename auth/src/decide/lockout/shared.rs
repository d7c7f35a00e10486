//! Cluster-wide failure counts, so that guesses spread over several nodes add up.
//!
//! A node publishes failures in increments of a fifth of the limit, and at a limited rate across
//! all subjects, so a flood of failures does not cause a flood of writes. Each increment occupies
//! its own slot for the length of the window. Failures that cannot be published count on the node
//! that saw them.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, ChangeError};
use tokio::sync::mpsc;

use super::Subject;
use crate::people::People;

const SPACE: &str = "failures";
/// The number of increments that add up to the lockout limit.
const STEPS: u64 = 5;
/// The number of slots per subject. Several nodes may publish at the same time.
const PLACES: u8 = 8;
/// The delay after each write.
const PAUSE: Duration = Duration::from_millis(50);
/// The maximum number of queued increments. Further failures count on this node only.
const MAX_WAITING: usize = 1_024;
/// The maximum number of cancelled increments that are remembered while the directory still holds
/// them.
const MAX_FORGIVEN: usize = 65_536;
/// The maximum number of subjects with unwritten increments. Beyond it, the caller keeps counting
/// failures itself.
const MAX_UNWRITTEN: usize = 1_024;

/// A published batch of failures. The random tag prevents it from being counted twice while it is
/// in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Told {
    tag: u64,
    weight: u64,
}

impl Told {
    fn to_bytes(self) -> Vec<u8> {
        [self.tag.to_be_bytes(), self.weight.to_be_bytes()].concat()
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let (tag, weight) = bytes.split_first_chunk::<8>()?;
        let weight = weight.try_into().ok()?;
        Some(Self { tag: u64::from_be_bytes(*tag), weight: u64::from_be_bytes(weight) })
    }
}

#[derive(Default)]
struct State {
    /// Increments that the directory may not have yet.
    under_way: HashMap<Subject, Vec<Told>>,
    /// Increments that could not be written, for example on a full disk. Each counts on this node
    /// until its expiry time.
    unwritten: HashMap<Subject, Vec<(Told, Timestamp)>>,
    /// The tags of increments that were reset but may still be in the directory.
    forgiven: HashSet<u64>,
}

impl State {
    fn is_under_way(&self, subject: Subject, told: Told) -> bool {
        self.under_way.get(&subject).is_some_and(|steps| steps.contains(&told))
    }

    /// Removes an increment from the in-flight set after its write has succeeded or failed. Returns
    /// `false` if it was reset in the meantime.
    fn arrived(&mut self, subject: Subject, told: Told) -> bool {
        let Some(steps) = self.under_way.get_mut(&subject) else { return false };
        let before = steps.len();
        steps.retain(|one| *one != told);
        let counts = steps.len() < before;
        if steps.is_empty() {
            self.under_way.remove(&subject);
        }
        counts
    }
}

type Waiting = (Subject, Told, Timestamp);

/// The failure counts that are shared by all nodes.
pub(super) struct Shared {
    people: Arc<dyn People>,
    state: Arc<Mutex<State>>,
    queue: mpsc::Sender<Waiting>,
}

/// Returns the number of failures in one increment.
pub(super) fn step(limit: u64) -> u64 {
    limit.div_ceil(STEPS).max(1)
}

impl Shared {
    /// Spawns the publishing task. The task ends when this value is dropped.
    pub(super) fn new(people: Arc<dyn People>) -> Self {
        let (queue, waiting) = mpsc::channel(MAX_WAITING);
        let state = Arc::new(Mutex::new(State::default()));
        tokio::spawn(tell_all(people.clone(), state.clone(), waiting));
        Self { people, state, queue }
    }

    /// Returns the number of failures that all nodes have published for a subject.
    pub(super) fn count(&self, subject: Subject, now: Timestamp) -> u64 {
        let written = written(&*self.people, subject);
        let mut state = self.state.lock();
        state.unwritten.retain(|_, steps| {
            steps.retain(|(_, until)| *until > now);
            !steps.is_empty()
        });
        let unwritten = state.unwritten.get(&subject).into_iter().flatten().map(|(told, _)| told);
        let here = state.under_way.get(&subject).into_iter().flatten().chain(unwritten);
        let known = |told: &&Told| written.iter().any(|(_, one)| one.tag == told.tag);
        let counts = written.iter().filter(|(_, told)| !state.forgiven.contains(&told.tag));
        let sum = counts.map(|(_, told)| told.weight).sum::<u64>();
        sum + here.filter(|told| !known(told)).map(|told| told.weight).sum::<u64>()
    }

    /// Queues an increment for publication. Returns `false` if that is not possible now.
    pub(super) fn tell(&self, subject: Subject, weight: u64, until: Timestamp) -> bool {
        if !self.people.can_change() {
            return false;
        }
        let told = Told { tag: rand::random(), weight };
        let mut state = self.state.lock();
        let sent = state.unwritten.len() < MAX_UNWRITTEN
            && self.queue.try_send((subject, told, until)).is_ok();
        if sent {
            state.under_way.entry(subject).or_default().push(told);
        }
        sent
    }

    /// Resets a subject's failures on this node. Returns the change that resets them on the other
    /// nodes, if any were published.
    pub(super) fn forgive(&self, subject: Subject) -> Option<Change> {
        let written = written(&*self.people, subject);
        let mut state = self.state.lock();
        state.under_way.remove(&subject);
        state.unwritten.remove(&subject);
        if state.forgiven.len() + written.len() > MAX_FORGIVEN {
            state.forgiven.clear();
        }
        let new = |(_, told): &(Vec<u8>, Told)| state.forgiven.insert(told.tag);
        let gone: Vec<_> = written.into_iter().filter(new).map(|(key, _)| remove(key)).collect();
        (!gone.is_empty()).then_some(Change::All(gone))
    }

    /// Returns whether no increment is in flight.
    #[cfg(test)]
    pub(super) fn is_settled(&self) -> bool {
        self.state.lock().under_way.is_empty()
    }
}

fn place(subject: Subject, place: u8) -> Vec<u8> {
    [subject.key(), vec![place]].concat()
}

fn written(people: &dyn People, subject: Subject) -> Vec<(Vec<u8>, Told)> {
    let read = |number| {
        let key = place(subject, number);
        let told = Told::read(&people.ephemeral(SPACE, &key)?)?;
        Some((key, told))
    };
    (0..PLACES).filter_map(read).collect()
}

fn put(key: Vec<u8>, value: Option<Vec<u8>>, expires: Timestamp) -> Change {
    let only_new = value.is_some();
    Change::PutEphemeral { space: SPACE.to_owned(), key, value, expires, only_new }
}

fn remove(key: Vec<u8>) -> Change {
    put(key, None, Timestamp(0))
}

fn actor() -> Actor {
    Actor::System("lock-out".to_owned())
}

async fn tell_all(
    people: Arc<dyn People>,
    state: Arc<Mutex<State>>,
    mut waiting: mpsc::Receiver<Waiting>,
) {
    while let Some((subject, told, until)) = waiting.recv().await {
        if !state.lock().is_under_way(subject, told) {
            continue;
        }
        // Once the write completes, the increment is visible in the local index.
        let key = write(&*people, subject, told, until).await;
        let counts = {
            let mut state = state.lock();
            let counts = state.arrived(subject, told);
            if counts && key.is_none() {
                state.unwritten.entry(subject).or_default().push((told, until));
            }
            counts
        };
        if let (Some(key), false) = (key, counts) {
            let _ = people.change(actor(), remove(key)).await;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Writes an increment to a free slot and returns its key. Returns `None` if no slot is free or the
/// write fails, for example without a quorum.
async fn write(
    people: &dyn People,
    subject: Subject,
    told: Told,
    until: Timestamp,
) -> Option<Vec<u8>> {
    for number in 0..PLACES {
        let key = place(subject, number);
        if people.ephemeral(SPACE, &key).is_some() {
            continue;
        }
        match people.change(actor(), put(key.clone(), Some(told.to_bytes()), until)).await {
            Ok(()) => return Some(key),
            // Another node took the slot first.
            Err(ChangeError::Refused(_)) => {}
            Err(error) => {
                tracing::debug!(target: "debug", %error, "failures were not told to other nodes");
                return None;
            }
        }
    }
    None
}
