//! A simulated environment for tests: manually advanced clocks, seeded randomness, an in-memory
//! disk that loses unsynced data, and workers that are tasks of one runtime.
//!
//! [`environment`] simulates one node, and must run on a current-thread runtime. [`World`]
//! simulates many nodes, on a network with injected faults. A seed determines the whole run,
//! provided that the code under test uses only its [`Environment`] and
//! [`Network`](crate::network::Network). [`history`] checks what clients observed.

use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    sync::Arc,
    task::{Poll, Waker},
    time::Duration,
};

use parking_lot::Mutex;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha12Rng;

use crate::{
    Environment, Timestamp,
    env::{BoxFuture, Clock, Random, Spawner},
};

mod disk;
pub mod history;
#[cfg(any(test, feature = "simulation"))]
mod host;
pub mod injected_bug;
#[cfg(any(test, feature = "simulation"))]
mod net;
#[cfg(test)]
mod tests;
#[cfg(any(test, feature = "simulation"))]
mod world;

pub use disk::{CrashKind, FakeSync, SimDisk};
#[cfg(any(test, feature = "simulation"))]
pub use net::{Exchange, LinkConditions, SimFabric, SimNetwork};
#[cfg(any(test, feature = "simulation"))]
pub use world::{ProcessContext, Sequence, World};

/// The start of simulated time: 2026-01-01, UTC.
const START_TIME_MS: u64 = 1_767_225_600_000;

/// The environment variable that selects a single seed, to reproduce a failure.
pub const SEED_VAR: &str = "POSTHOUSE_SIM_SEED";
/// The environment variable that overrides the number of seeds.
pub const ROUNDS_VAR: &str = "POSTHOUSE_SIM_ROUNDS";
/// The environment variable in which `make sim` passes the first of its random seeds.
const FIRST_SEED_VAR: &str = "POSTHOUSE_SIM_FIRST_SEED";
/// The environment variable that sets for how many minutes random seeds are run.
const MINUTES_VAR: &str = "POSTHOUSE_SIM_MINUTES";
/// The environment variable that sets on how many threads random seeds are run.
pub const THREADS_VAR: &str = "POSTHOUSE_SIM_THREADS";

/// Returns the seeds for a test: `default_count` seeds, unless [`SEED_VAR`] or [`ROUNDS_VAR`] is
/// set.
pub fn seeds(default_count: u64) -> Range<u64> {
    match parse_var::<u64>(SEED_VAR) {
        Some(seed) => seed..seed + 1,
        None => 0..parse_var(ROUNDS_VAR).unwrap_or(default_count),
    }
}

/// Returns the `fixed` seeds. Under `make sim`, returns its random seeds until its time is up.
pub fn further_seeds(fixed: Range<u64>) -> Box<dyn Iterator<Item = u64> + Send> {
    let Some(first) = parse_var::<u64>(FIRST_SEED_VAR) else { return Box::new(fixed) };
    let minutes: f64 = parse_var(MINUTES_VAR).unwrap_or(1.0);
    let clock = Environment::real().clock;
    let end = clock.monotonic() + Duration::from_secs_f64(minutes * 60.0);
    Box::new((first..).take_while(move |_| clock.monotonic() < end))
}

fn parse_var<T: std::str::FromStr>(name: &str) -> Option<T> {
    std::env::var(name).ok()?.parse().ok()
}

/// Builds an environment with this disk and clock, and with randomness from `seed`.
pub fn environment(seed: u64, disk: &SimDisk, clock: &SimClock) -> Environment {
    Environment {
        clock: Arc::new(clock.clone()),
        disk: Arc::new(disk.clone()),
        random: Arc::new(SimRandom::new(seed)),
        spawner: Arc::new(SimSpawner),
        jobs: Default::default(),
    }
}

/// Builds an environment with the real disk for a tokio runtime whose clock is paused.
///
/// Workers are tasks of that runtime, so time advances only while every task waits for a timer. A
/// slow processor or disk therefore causes no timeout.
pub fn paused_environment() -> Environment {
    Environment {
        clock: Arc::new(RuntimeClock(tokio::time::Instant::now())),
        spawner: Arc::new(SimSpawner),
        ..Environment::real()
    }
}

/// A clock that follows the time of the tokio runtime.
struct RuntimeClock(tokio::time::Instant);

impl Clock for RuntimeClock {
    fn now(&self) -> Timestamp {
        Timestamp(START_TIME_MS + self.0.elapsed().as_millis() as u64)
    }

    fn monotonic(&self) -> Duration {
        // The clock does not start at zero, because a group uses that value to mean "never".
        Duration::from_millis(1) + self.0.elapsed()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<()> {
        Box::pin(tokio::time::sleep(duration))
    }
}

#[derive(Default)]
struct ClockState {
    now: Duration,
    wall_offset_ms: i64,
    sleepers: BTreeMap<(Duration, u64), Option<Waker>>,
    next: u64,
}

/// A clock that moves only through [`SimClock::advance`]. Cheap to clone.
#[derive(Clone, Default)]
pub struct SimClock(Arc<Mutex<ClockState>>);

impl SimClock {
    /// Advances the time and wakes the sleepers that are due.
    pub fn advance(&self, by: Duration) {
        let mut time = self.0.lock();
        time.now += by;
        let later = (time.now, u64::MAX);
        let rest = time.sleepers.split_off(&later);
        let due = std::mem::replace(&mut time.sleepers, rest);
        drop(time);
        due.into_values().flatten().for_each(Waker::wake);
    }

    /// Shifts the wall clock without affecting the monotonic clock.
    pub fn jump(&self, milliseconds: i64) {
        self.0.lock().wall_offset_ms += milliseconds;
    }
}

impl Clock for SimClock {
    fn now(&self) -> Timestamp {
        let time = self.0.lock();
        let now = START_TIME_MS + time.now.as_millis() as u64;
        Timestamp(now.saturating_add_signed(time.wall_offset_ms))
    }

    fn monotonic(&self) -> Duration {
        self.0.lock().now
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<()> {
        let clock = self.0.clone();
        let key = {
            let mut time = clock.lock();
            time.next += 1;
            let key = (time.now + duration, time.next);
            time.sleepers.insert(key, None);
            key
        };
        let guard = Sleeper { clock, key };
        Box::pin(std::future::poll_fn(move |context| {
            match guard.clock.lock().sleepers.get_mut(&guard.key) {
                None => Poll::Ready(()),
                Some(waker) => {
                    *waker = Some(context.waker().clone());
                    Poll::Pending
                }
            }
        }))
    }
}

struct Sleeper {
    clock: Arc<Mutex<ClockState>>,
    key: (Duration, u64),
}

impl Drop for Sleeper {
    fn drop(&mut self) {
        self.clock.lock().sleepers.remove(&self.key);
    }
}

/// A seeded random generator.
pub struct SimRandom(Mutex<ChaCha12Rng>);

impl SimRandom {
    pub fn new(seed: u64) -> Self {
        Self(Mutex::new(ChaCha12Rng::seed_from_u64(seed)))
    }
}

impl Random for SimRandom {
    fn fill(&self, bytes: &mut [u8]) {
        self.0.lock().fill_bytes(bytes);
    }
}

/// Spawns a real thread, which is outside the simulation's control.
fn real_thread(name: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()> {
    std::thread::Builder::new().name(name.to_owned()).spawn(body).map(drop)
}

/// Runs everything, including workers, as tasks of the current runtime.
pub struct SimSpawner;

impl Spawner for SimSpawner {
    fn spawn(&self, _name: &'static str, task: BoxFuture<()>) {
        tokio::spawn(task);
    }

    fn thread(&self, name: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        real_thread(name, body)
    }

    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn worker(&self, _name: &str, task: BoxFuture<()>) -> io::Result<()> {
        tokio::spawn(task);
        Ok(())
    }
}
