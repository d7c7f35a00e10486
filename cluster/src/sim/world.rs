//! Simulates many machines on one thread, in steps of a millisecond.
//!
//! Each machine has its own runtime, so that a crash appears instantaneous from outside: the disk
//! accepts no more writes, no more messages are sent, and then the runtime is dropped. In each step
//! the machines run one after another, in an order derived from the seed.

use std::{
    collections::BTreeMap,
    future::Future,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use rand::{RngExt, SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha12Rng;

use super::{CrashKind, SimDisk, SimFabric, SimNetwork, host::Host};
use crate::{Environment, NodeId};

/// The simulated time per step.
const STEP: Duration = Duration::from_millis(1);

/// A shared counter that gives later events greater numbers.
#[derive(Clone, Default)]
pub struct Sequence(Arc<AtomicU64>);

impl Sequence {
    /// Returns the next number.
    pub fn next(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed) + 1
    }
}

/// The simulated machines and the network between them.
pub struct World {
    hosts: BTreeMap<NodeId, Host>,
    fabric: SimFabric,
    sequence: Sequence,
    now: Duration,
    random: ChaCha12Rng,
    scratch: PathBuf,
}

/// The resources of a newly started process.
pub struct ProcessContext {
    /// The machine's clock, disk, randomness and spawner.
    pub environment: Environment,
    pub network: Arc<SimNetwork>,
    /// The machine's directory. The path is the same on the simulated disk and on the real one,
    /// which only state machines with real files use.
    pub dir: PathBuf,
}

impl World {
    /// Creates a world without machines. State machines that need real files keep them in
    /// `scratch`.
    pub fn new(seed: u64, scratch: &Path) -> Self {
        let mut random = ChaCha12Rng::seed_from_u64(seed);
        let fabric = SimFabric::new(random.random());
        let (hosts, scratch) = (BTreeMap::new(), scratch.to_owned());
        Self { hosts, fabric, sequence: Sequence::default(), now: Duration::ZERO, random, scratch }
    }

    /// Adds a machine with an empty disk and no process.
    pub fn add(&mut self, node: NodeId) {
        let seed = self.random.random();
        self.hosts.insert(node, Host::new(seed));
    }

    /// Returns the ids of all machines.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.hosts.keys().copied().collect()
    }

    /// Starts a process on a machine that has none.
    pub fn boot(&mut self, node: NodeId) -> io::Result<ProcessContext> {
        let host = self.hosts.get_mut(&node).ok_or(io::ErrorKind::NotFound)?;
        let environment = host.boot()?;
        let runtime = host.runtime.as_ref().ok_or(io::ErrorKind::NotFound)?;
        let network = Arc::new(self.fabric.attach(node, &host.disk, runtime.handle()));
        let dir = self.scratch.join(format!("node-{}", node.0));
        Ok(ProcessContext { environment, network, dir })
    }

    /// Spawns a task in a machine's process, if it has one.
    pub fn spawn(&self, node: NodeId, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(runtime) = self.hosts.get(&node).and_then(|host| host.runtime.as_ref()) {
            runtime.spawn(task);
        }
    }

    /// Crashes a machine's process, and replaces its disk with the state that survives the crash.
    pub fn crash(&mut self, node: NodeId, how: CrashKind) {
        self.fabric.detach(node);
        if how == CrashKind::Process {
            self.fabric.report_process_exit(node);
        }
        if let Some(host) = self.hosts.get_mut(&node) {
            let left = host.disk.crash(how);
            host.kill();
            host.disk = left;
        }
    }

    /// Advances by one millisecond. Returns the machines whose disk lost power during the step; the
    /// caller must call [`Self::crash`] for them.
    pub fn step(&mut self) -> Vec<NodeId> {
        self.now += STEP;
        self.fabric.deliver(self.now);
        let mut order = self.nodes();
        order.shuffle(&mut self.random);
        for node in &order {
            if let Some(host) = self.hosts.get_mut(node) {
                host.step();
            }
        }
        let off = |node: &NodeId| self.hosts.get(node).is_some_and(|host| host.disk.is_off());
        order.retain(off);
        order
    }

    /// Suspends a machine's process, as SIGSTOP does, or resumes it. Time keeps passing.
    pub fn set_suspended(&mut self, node: NodeId, stopped: bool) {
        if let Some(host) = self.hosts.get_mut(&node) {
            host.stopped = stopped;
        }
    }

    /// Sets the speed of a machine's clocks: 1.1 is 10% too fast.
    pub fn set_clock_rate(&mut self, node: NodeId, rate: f64) {
        if let Some(host) = self.hosts.get_mut(&node) {
            host.rate = rate;
        }
    }

    /// Shifts a machine's wall clock without affecting its monotonic clock.
    pub fn jump_clock(&mut self, node: NodeId, milliseconds: i64) {
        if let Some(host) = self.hosts.get(&node) {
            host.jump_clock(milliseconds);
        }
    }

    /// Sets the maximum delay of a disk operation on a machine.
    pub fn set_disk_delay(&mut self, node: NodeId, longest: Duration) {
        if let Some(host) = self.hosts.get(&node) {
            host.set_disk_delay(longest);
        }
    }

    /// Returns a machine's disk. Each crash replaces it.
    pub fn disk(&self, node: NodeId) -> Option<SimDisk> {
        self.hosts.get(&node).map(|host| host.disk.clone())
    }

    /// Replaces the disk of a machine that has no process.
    pub fn replace_disk(&mut self, node: NodeId, disk: SimDisk) {
        if let Some(host) = self.hosts.get_mut(&node) {
            host.disk = disk;
        }
    }

    /// Returns whether a process is running on a machine.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.hosts.get(&node).is_some_and(|host| host.runtime.is_some() && !host.disk.is_off())
    }

    /// Returns the network.
    pub fn fabric(&self) -> &SimFabric {
        &self.fabric
    }

    /// Returns the counter that orders events.
    pub fn sequence(&self) -> &Sequence {
        &self.sequence
    }

    /// Returns the simulated time since the start.
    pub fn now(&self) -> Duration {
        self.now
    }
}
