//! A simulated machine with a disk, its own clocks and a process that can be killed.

use std::{
    future::Future,
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use parking_lot::Mutex;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha12Rng;
use tokio::{runtime::Runtime, time::Sleep};

use super::{START, SimDisk, SimRandom, real_thread};
use crate::{
    Environment, Timestamp,
    env::{BoxFuture, Clock, Spawner, lent::exchange_random},
};

/// The state that a process shares with its machine.
#[derive(Default)]
struct Shared {
    /// The machine's monotonic clock in milliseconds.
    monotonic: AtomicU64,
    /// The offset of the wall clock from the monotonic clock in milliseconds, excluding
    /// [`START_TIME_MS`].
    ahead: AtomicI64,
    /// The maximum time that a worker waits for its disk, in milliseconds.
    slow: AtomicU64,
}

struct HostClock(Arc<Shared>);

impl Clock for HostClock {
    fn now(&self) -> Timestamp {
        let time = START + self.0.monotonic.load(Ordering::Relaxed);
        Timestamp(time.saturating_add_signed(self.0.ahead.load(Ordering::Relaxed)))
    }

    fn monotonic(&self) -> Duration {
        Duration::from_millis(self.0.monotonic.load(Ordering::Relaxed))
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<()> {
        Box::pin(tokio::time::sleep(duration))
    }
}

/// Runs everything as tasks of the host's runtime, and delays workers by the disk latency.
struct HostSpawner {
    shared: Arc<Shared>,
    random: Arc<Mutex<ChaCha12Rng>>,
}

impl Spawner for HostSpawner {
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
        let (shared, random) = (self.shared.clone(), self.random.clone());
        tokio::spawn(Worker { task, nap: None, shared, random });
        Ok(())
    }
}

/// A worker that sleeps before each poll while its disk is slow. The work then happens instantly
/// but late, which other tasks cannot distinguish from a slow disk.
struct Worker {
    task: BoxFuture<()>,
    nap: Option<Pin<Box<Sleep>>>,
    shared: Arc<Shared>,
    random: Arc<Mutex<ChaCha12Rng>>,
}

impl Future for Worker {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let slow = self.shared.slow.load(Ordering::Relaxed);
        if slow > 0 && self.nap.is_none() {
            let wait = Duration::from_millis(self.random.lock().random_range(0..=slow));
            self.nap = Some(Box::pin(tokio::time::sleep(wait)));
        }
        if let Some(nap) = &mut self.nap {
            ready!(nap.as_mut().poll(context));
            self.nap = None;
        }
        self.task.as_mut().poll(context)
    }
}

/// A machine. Its process consists of all tasks on [`Host::runtime`].
pub(super) struct Host {
    pub disk: SimDisk,
    pub runtime: Option<Runtime>,
    pub stopped: bool,
    /// The local milliseconds that pass per millisecond of simulated time.
    pub rate: f64,
    /// The local milliseconds that have passed but for which the process has not run yet.
    owed: f64,
    shared: Arc<Shared>,
    random: ChaCha12Rng,
    consensus: Option<ChaCha12Rng>,
}

impl Host {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = ChaCha12Rng::seed_from_u64(seed);
        let consensus = Some(ChaCha12Rng::seed_from_u64(random.random()));
        Self {
            disk: SimDisk::new(random.random()),
            runtime: None,
            stopped: false,
            rate: 1.0,
            owed: 0.0,
            shared: Arc::default(),
            random,
            consensus,
        }
    }

    /// Starts an empty process.
    pub(super) fn boot(&mut self) -> io::Result<Environment> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()?;
        (self.runtime, self.stopped, self.owed) = (Some(runtime), false, 0.0);
        let random = Arc::new(Mutex::new(ChaCha12Rng::seed_from_u64(self.random.random())));
        Ok(Environment {
            clock: Arc::new(HostClock(self.shared.clone())),
            disk: Arc::new(self.disk.clone()),
            random: Arc::new(SimRandom::new(self.random.random())),
            spawner: Arc::new(HostSpawner { shared: self.shared.clone(), random }),
        })
    }

    /// Advances simulated time by one millisecond, and runs the process during it.
    pub(super) fn step(&mut self) {
        self.owed += self.rate;
        if self.stopped && self.runtime.is_some() {
            return;
        }
        let whole = self.owed.floor();
        self.owed -= whole;
        let passed = Duration::from_millis(whole as u64);
        if let Some(runtime) = &self.runtime {
            exchange_random(&mut self.consensus);
            runtime.block_on(live(passed));
            exchange_random(&mut self.consensus);
        }
        self.shared.monotonic.fetch_add(whole as u64, Ordering::Relaxed);
    }

    /// Kills the process, which discards its memory.
    pub(super) fn end(&mut self) {
        exchange_random(&mut self.consensus);
        drop(self.runtime.take());
        exchange_random(&mut self.consensus);
    }

    pub(super) fn jump(&self, milliseconds: i64) {
        self.shared.ahead.fetch_add(milliseconds, Ordering::Relaxed);
    }

    pub(super) fn slow(&self, longest: Duration) {
        self.shared.slow.store(longest.as_millis() as u64, Ordering::Relaxed);
    }
}

/// The longest step in which timers fire normally. A longer step means that the process was
/// suspended, and all its timers are due at once.
const BREATH: Duration = Duration::from_millis(20);

async fn live(passed: Duration) {
    if passed > BREATH {
        tokio::time::advance(passed).await;
    } else if !passed.is_zero() {
        return tokio::time::sleep(passed).await;
    }
    // Run the tasks that are ready without advancing time.
    for _ in 0..ROUNDS {
        tokio::task::yield_now().await;
    }
}

/// The number of times that the runtime yields to a process when no time passes.
const ROUNDS: usize = 100;
