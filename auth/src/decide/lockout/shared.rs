//! Failures that all nodes know of, so that guesses at several nodes count together.
//!
//! A node tells the others in steps of a fifth of the limit, and not more than some in a second, whoever guesses: a flood of failures
//! does not become a flood of writes. Each step takes a place of its own for the length of the window. What could not be told counts
//! where it was seen.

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
/// Steps to the limit.
const STEPS: u64 = 5;
/// Places of one subject: nodes may tell at the same time.
const PLACES: u8 = 8;
/// After each write.
const PAUSE: Duration = Duration::from_millis(50);
/// Most steps that wait to be told; beyond, failures count where they were seen.
const MAX_WAITING: usize = 1_024;
/// Most steps that are remembered as forgiven while the directory still has them.
const MAX_FORGIVEN: usize = 65_536;
/// Maximum number of subjects with unwritten steps. Beyond it, the caller keeps counting failures itself.
const MAX_UNWRITTEN: usize = 1_024;

/// A step. The tag is random: it is counted once while it is under way.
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
    /// Steps that the directory may not have yet.
    under_way: HashMap<Subject, Vec<Told>>,
    /// Steps that could not be written, for example on a full disk. Each counts on this node until its expiry time.
    unwritten: HashMap<Subject, Vec<(Told, Timestamp)>>,
    /// Tags of steps that count no longer, though the directory may still have them.
    forgiven: HashSet<u64>,
}

impl State {
    fn is_under_way(&self, subject: Subject, told: Told) -> bool {
        self.under_way.get(&subject).is_some_and(|steps| steps.contains(&told))
    }

    /// A step is written, or never will be. False: it was forgiven meanwhile.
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

/// What all nodes have counted.
pub(super) struct Shared {
    people: Arc<dyn People>,
    state: Arc<Mutex<State>>,
    queue: mpsc::Sender<Waiting>,
}

/// Failures that are told at a time.
pub(super) fn step(limit: u64) -> u64 {
    limit.div_ceil(STEPS).max(1)
}

impl Shared {
    /// Starts the task that tells; it ends when this is dropped.
    pub(super) fn new(people: Arc<dyn People>) -> Self {
        let (queue, waiting) = mpsc::channel(MAX_WAITING);
        let state = Arc::new(Mutex::new(State::default()));
        tokio::spawn(tell_all(people.clone(), state.clone(), waiting));
        Self { people, state, queue }
    }

    /// Failures of all nodes, as far as they were told.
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

    /// Tells the others. False: it cannot be done now.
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

    /// Earlier failures count no longer here. The change that says so to the others, if they have heard of any.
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

    /// Whether everything was told that there is to tell.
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
        // once it is written, the index here shows it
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

/// Takes a free place. `None`: there is none, or no majority.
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
            // another node was faster
            Err(ChangeError::Refused(_)) => {}
            Err(error) => {
                tracing::debug!(target: "debug", %error, "failures were not told to other nodes");
                return None;
            }
        }
    }
    None
}
