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
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;
use tokio::{runtime::Runtime, time::Sleep};

use super::{START_TIME_MS, SimDisk, SimRandom, real_thread};
use crate::{
    Environment, Timestamp,
    env::{BoxFuture, Clock, Spawner, seeded_rng::swap_thread_rng},
};

/// The state that a process shares with its machine.
#[derive(Default)]
struct HostShared {
    /// The machine's monotonic clock in milliseconds.
    monotonic: AtomicU64,
    /// The offset of the wall clock from the monotonic clock in milliseconds, excluding
    /// [`START_TIME_MS`].
    wall_offset_ms: AtomicI64,
    /// The maximum time that a worker waits for its disk, in milliseconds.
    max_disk_delay_ms: AtomicU64,
}

struct HostClock(Arc<HostShared>);

impl Clock for HostClock {
    fn now(&self) -> Timestamp {
        let time = START_TIME_MS + self.0.monotonic.load(Ordering::Relaxed);
        Timestamp(time.saturating_add_signed(self.0.wall_offset_ms.load(Ordering::Relaxed)))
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
    shared: Arc<HostShared>,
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
        tokio::spawn(DelayedWorker { task, delay: None, shared, random });
        Ok(())
    }
}

/// A worker that sleeps before each poll while its disk is slow. The work then happens instantly
/// but late, which other tasks cannot distinguish from a slow disk.
struct DelayedWorker {
    task: BoxFuture<()>,
    delay: Option<Pin<Box<Sleep>>>,
    shared: Arc<HostShared>,
    random: Arc<Mutex<ChaCha12Rng>>,
}

impl Future for DelayedWorker {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let max_delay = self.shared.max_disk_delay_ms.load(Ordering::Relaxed);
        if max_delay > 0 && self.delay.is_none() {
            let wait = Duration::from_millis(self.random.lock().random_range(0..=max_delay));
            self.delay = Some(Box::pin(tokio::time::sleep(wait)));
        }
        if let Some(delay) = &mut self.delay {
            ready!(delay.as_mut().poll(context));
            self.delay = None;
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
    pending_ms: f64,
    shared: Arc<HostShared>,
    random: ChaCha12Rng,
    raft_rng: Option<ChaCha12Rng>,
}

impl Host {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = ChaCha12Rng::seed_from_u64(seed);
        let raft_rng = Some(ChaCha12Rng::seed_from_u64(random.random()));
        Self {
            disk: SimDisk::new(random.random()),
            runtime: None,
            stopped: false,
            rate: 1.0,
            pending_ms: 0.0,
            shared: Arc::default(),
            random,
            raft_rng,
        }
    }

    /// Starts an empty process.
    pub(super) fn boot(&mut self) -> io::Result<Environment> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()?;
        (self.runtime, self.stopped, self.pending_ms) = (Some(runtime), false, 0.0);
        let random = Arc::new(Mutex::new(ChaCha12Rng::seed_from_u64(self.random.random())));
        Ok(Environment {
            clock: Arc::new(HostClock(self.shared.clone())),
            disk: Arc::new(self.disk.clone()),
            random: Arc::new(SimRandom::new(self.random.random())),
            spawner: Arc::new(HostSpawner { shared: self.shared.clone(), random }),
            jobs: Default::default(),
        })
    }

    /// Advances simulated time by one millisecond, and runs the process during it.
    pub(super) fn step(&mut self) {
        self.pending_ms += self.rate;
        if self.stopped && self.runtime.is_some() {
            return;
        }
        let whole = self.pending_ms.floor();
        self.pending_ms -= whole;
        let passed = Duration::from_millis(whole as u64);
        if let Some(runtime) = &self.runtime {
            swap_thread_rng(&mut self.raft_rng);
            runtime.block_on(run_for(passed));
            swap_thread_rng(&mut self.raft_rng);
        }
        self.shared.monotonic.fetch_add(whole as u64, Ordering::Relaxed);
    }

    /// Kills the process, which discards its memory.
    pub(super) fn kill(&mut self) {
        swap_thread_rng(&mut self.raft_rng);
        drop(self.runtime.take());
        swap_thread_rng(&mut self.raft_rng);
    }

    pub(super) fn jump_clock(&self, milliseconds: i64) {
        self.shared.wall_offset_ms.fetch_add(milliseconds, Ordering::Relaxed);
    }

    pub(super) fn set_disk_delay(&self, longest: Duration) {
        self.shared.max_disk_delay_ms.store(longest.as_millis() as u64, Ordering::Relaxed);
    }
}

/// The longest step in which timers fire normally. A longer step means that the process was
/// suspended, and all its timers are due at once.
const MAX_NORMAL_STEP: Duration = Duration::from_millis(20);

async fn run_for(passed: Duration) {
    if passed > MAX_NORMAL_STEP {
        tokio::time::advance(passed).await;
    } else if !passed.is_zero() {
        return tokio::time::sleep(passed).await;
    }
    // Run the tasks that are ready without advancing time.
    for _ in 0..IDLE_YIELDS {
        tokio::task::yield_now().await;
    }
}

/// The number of times that the runtime yields to a process when no time passes.
const IDLE_YIELDS: usize = 100;
