//! Injects faults into a cluster one after another, chosen and timed by a seed.
//!
//! Each fault lasts for a while under load and then ends. It affects at most a minority of the
//! nodes, unless its description says otherwise. All faults are healed between rounds, so that each
//! round's history can be checked.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};

use crate::{cluster::TestCluster, link_proxy::LinkConditions, load::Load};

pub mod disk;
pub mod io_error;
mod snapshot;
pub mod timeline;
pub mod wan;

use disk::LoopDisk;
use io_error::{IoErrorInjector, SYNCS};
use timeline::Timeline;

/// The kinds of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// Kills a node with SIGKILL and restarts it.
    Kill,
    /// Kills the leader of a store with SIGKILL and restarts it.
    KillLeader,
    /// Stops a node gracefully and restarts it.
    Stop,
    /// Suspends a node with SIGSTOP, possibly for longer than any lease, and resumes it.
    Pause,
    /// Suspends the leader of a store with SIGSTOP and resumes it.
    PauseLeader,
    /// Blackholes all links of a node.
    Partition,
    /// Blackholes the traffic from one node to the others.
    OneWay,
    /// Partitions two nodes from each other while a third can reach both.
    Bridge,
    /// Drops all packets of a node, including client traffic, as if its host had vanished.
    HostLost,
    /// Drops the packets from one node to another.
    PacketsOneWay,
    /// Cuts the links one by one and restores them in a different order.
    Swizzle,
    /// Adds delay and jitter to all links.
    Delay,
    /// Simulates packet loss by delaying chunks for a retransmission.
    Loss,
    /// Limits the bandwidth of a node's links.
    Narrow,
    /// Resets the connections between nodes repeatedly.
    Reset,
    /// Fills the disk of a node.
    DiskFull,
    /// Makes the disk of a node read-only, then makes it writable and restarts the node.
    ReadOnly,
    /// Makes one disk sync of a node fail with EIO.
    SyncError,
    /// Shifts a node's clock forwards or backwards by up to a year.
    Clock,
    /// Kills all nodes at once and restarts them.
    KillAll,
    /// Performs a rolling restart of all nodes.
    Rolling,
    /// Flips a bit in the message bodies of a stopped node and restarts it.
    FlipBody,
    /// Restarts a node from an earlier copy of its data, while the other nodes are current.
    Revert,
    /// Runs an earlier copy of a node on another host, beside the original.
    Clone,
    /// Blackholes the link between two sites.
    WanCut,
    /// Blackholes one direction of the link between two sites.
    WanOneWay,
    /// Blackholes the link between two sites for longer than `cluster.replace_after_seconds`.
    LongWanCut,
}

impl Fault {
    /// The kinds of faults that need only one site.
    pub const ALL: &[Self] = &[
        Self::Kill,
        Self::KillLeader,
        Self::Stop,
        Self::Pause,
        Self::PauseLeader,
        Self::Partition,
        Self::OneWay,
        Self::Bridge,
        Self::HostLost,
        Self::PacketsOneWay,
        Self::Swizzle,
        Self::Delay,
        Self::Loss,
        Self::Narrow,
        Self::Reset,
        Self::DiskFull,
        Self::ReadOnly,
        Self::SyncError,
        Self::Clock,
        Self::KillAll,
        Self::Rolling,
        Self::FlipBody,
        Self::Revert,
        Self::Clone,
    ];

    /// The additional faults of the layout in [`wan`]. Short cuts are the most frequent.
    pub const WAN: &[Self] =
        &[Self::WanCut, Self::WanCut, Self::WanCut, Self::WanOneWay, Self::LongWanCut];

    /// Returns whether the cluster is only required to survive the fault while all links work.
    pub fn needs_working_links(self) -> bool {
        matches!(self, Self::Revert | Self::Clone | Self::LongWanCut)
    }

    /// Returns whether the fault only affects links, so that another fault can overlap with it.
    pub fn is_link_fault(self) -> bool {
        use Fault::{Bridge, Delay, Loss, Narrow, OneWay, Partition, WanCut, WanOneWay};
        matches!(self, Partition | OneWay | Bridge | Delay | Loss | Narrow | WanCut | WanOneWay)
    }
}

/// A deterministic pseudo-random number generator.
#[derive(Clone, Debug)]
pub struct SeededRng(u64);

impl SeededRng {
    /// Creates a generator. The same seed produces the same sequence.
    pub fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ 0x5851_f42d_4c95_7f2d)
    }

    /// Returns a number below `end`, which must not be 0.
    pub fn below(&mut self, end: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        ((self.0 >> 33) as usize) % end
    }

    /// Returns a random element.
    pub fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for at in (1..items.len()).rev() {
            items.swap(at, self.below(at + 1));
        }
    }

    fn millis(&mut self, from: u64, to: u64) -> Duration {
        Duration::from_millis(from + self.below((to - from) as usize) as u64)
    }
}

/// The fault injector of a cluster.
pub struct Nemesis<'a> {
    pub cluster: &'a mut TestCluster,
    /// The load clients, whose endpoints are refreshed after each restart.
    pub load: &'a Load,
    /// The file systems of the nodes, starting with node 1. Empty if the nodes have none of their
    /// own.
    pub disks: &'a mut [LoopDisk],
    /// The nodes whose clock can be shifted, each with the file that holds its offset.
    pub clocks: &'a [(usize, PathBuf)],
    pub rng: SeededRng,
    /// The record of when the faults left a majority up and connected.
    pub timeline: Timeline,
}

impl Nemesis<'_> {
    /// Injects one fault and ends it again. Returns a description for the report.
    pub fn inject(&mut self, fault: Fault) -> Result<String> {
        let node = 1 + self.rng.below(self.cluster.count());
        let other = 1 + (node + self.rng.below(self.cluster.count() - 1)) % self.cluster.count();
        // The branch's node is the only voter of its store, so damage to its data may lose writes.
        let replicated = if node == wan::BRANCH { other } else { node };
        match fault {
            Fault::Kill => self.kill(node),
            Fault::KillLeader => {
                let node = self.leader();
                self.kill(node)
            }
            Fault::Stop => self.stop(node),
            Fault::Pause => self.pause(node),
            Fault::PauseLeader => {
                let node = self.leader();
                self.pause(node)
            }
            Fault::Partition
            | Fault::OneWay
            | Fault::Bridge
            | Fault::Delay
            | Fault::Loss
            | Fault::Narrow
            | Fault::WanCut
            | Fault::WanOneWay => {
                let text = self.begin_link_fault(fault)?;
                self.sleep_between(600, 1800);
                self.heal_links()?;
                Ok(text)
            }
            Fault::HostLost | Fault::PacketsOneWay => self.drop_packets(fault, node, other),
            Fault::Swizzle => self.swizzle(),
            Fault::Reset => self.reset(node),
            Fault::DiskFull => self.disk_full(node),
            Fault::ReadOnly => self.read_only(node),
            Fault::SyncError => self.sync_error(node),
            Fault::Clock => self.shift_clock(),
            Fault::KillAll => self.kill_all(),
            Fault::Rolling => self.rolling_restart(),
            Fault::FlipBody => self.corrupt_body(replicated),
            Fault::Revert => self.revert(replicated),
            Fault::Clone => self.run_clone(node),
            Fault::LongWanCut => self.cut_wan_for_long(),
        }
    }

    fn sleep_between(&mut self, from: u64, to: u64) {
        let time = self.rng.millis(from, to);
        std::thread::sleep(time);
    }

    /// Returns the leader of the store that holds the mailboxes, as a random node reports it. Falls
    /// back to that node if no running leader is known.
    fn leader(&mut self) -> usize {
        let queried_node = self.rng.pick(&self.cluster.running());
        let leader = self.cluster.leader(queried_node, 1).ok().flatten();
        leader.filter(|leader| self.cluster.node(*leader).is_running()).unwrap_or(queried_node)
    }

    fn set_up(&mut self, node: usize, up: bool) {
        self.timeline.set_up(self.load.recorder().now(), node, up);
    }

    fn set_connected(&mut self, one: usize, other: usize, connected: bool) {
        self.timeline.set_connected(self.load.recorder().now(), one, other, connected);
    }

    fn start(&mut self, node: usize) -> Result<()> {
        self.set_up(node, true);
        self.cluster.restart(node)?;
        self.load.refresh(self.cluster);
        Ok(())
    }

    fn kill(&mut self, node: usize) -> Result<String> {
        self.ensure_killed(node)?;
        self.sleep_between(50, 900);
        self.start(node)?;
        self.sleep_between(100, 400);
        Ok(format!("killed node {node}"))
    }

    fn stop(&mut self, node: usize) -> Result<String> {
        self.set_up(node, false);
        self.cluster.stop(node)?;
        self.load.refresh(self.cluster);
        self.sleep_between(50, 400);
        self.start(node)?;
        self.sleep_between(100, 400);
        Ok(format!("stopped node {node}"))
    }

    fn pause(&mut self, node: usize) -> Result<String> {
        self.cluster.pause(node, true)?;
        self.set_up(node, false);
        self.sleep_between(300, 1800);
        self.set_up(node, true);
        self.cluster.pause(node, false)?;
        self.sleep_between(100, 400);
        Ok(format!("paused node {node}"))
    }

    /// Starts a link fault that lasts until [`Nemesis::heal_links`] is called.
    pub fn begin_link_fault(&mut self, fault: Fault) -> Result<String> {
        if matches!(fault, Fault::WanCut | Fault::WanOneWay) {
            return Ok(self.cut_wan(fault));
        }
        let count = self.cluster.count();
        let node = 1 + self.rng.below(count);
        let others: Vec<_> = (1..=count).filter(|other| *other != node).collect();
        let other = self.rng.pick(&others);
        let (delay, jitter) = (self.rng.millis(10, 150), self.rng.millis(1, 100));
        match fault {
            Fault::Partition | Fault::OneWay => {
                others.iter().for_each(|to| self.set_connected(node, *to, false));
            }
            Fault::Bridge => self.set_connected(node, other, false),
            _ => {}
        }
        let proxy = &self.cluster.proxy;
        let all = |link: LinkConditions| {
            for one in 1..=count {
                (1..one).for_each(|other| proxy.set_both(one, other, link));
            }
        };
        let links =
            |link: LinkConditions| others.iter().for_each(|to| proxy.set_both(node, *to, link));
        Ok(match fault {
            Fault::Partition => {
                links(LinkConditions::BLACKHOLE);
                format!("node {node} cut off")
            }
            Fault::OneWay => {
                others.iter().for_each(|to| proxy.set(node, *to, LinkConditions::BLACKHOLE));
                format!("nothing from node {node} arrives")
            }
            Fault::Bridge => {
                proxy.set_both(node, other, LinkConditions::BLACKHOLE);
                format!("nodes {node} and {other} do not see each other")
            }
            Fault::Delay => {
                all(LinkConditions::slow(delay, jitter));
                format!("all links take {} ms and more", delay.as_millis())
            }
            Fault::Loss => {
                all(LinkConditions { stall: 0.05, ..LinkConditions::default() });
                "all links lossy".to_owned()
            }
            Fault::Narrow => {
                links(LinkConditions { rate: 200_000, ..LinkConditions::default() });
                format!("links of node {node} narrow")
            }
            _ => bail!("{fault:?} is not about links"),
        })
    }

    /// Removes all link faults.
    pub fn heal_links(&mut self) -> Result<()> {
        self.cluster.heal()?;
        self.timeline.connect_all(self.load.recorder().now());
        self.sleep_between(100, 400);
        Ok(())
    }

    fn drop_packets(&mut self, fault: Fault, node: usize, other: usize) -> Result<String> {
        let hosts = self.cluster.hosts.as_ref().context("there are no hosts")?;
        let text = if fault == Fault::HostLost {
            hosts.isolate(node)?;
            (1..=self.cluster.count())
                .filter(|to| *to != node)
                .for_each(|to| self.set_connected(node, to, false));
            format!("host {node} is lost")
        } else {
            hosts.block(node, other)?;
            self.set_connected(node, other, false);
            format!("packets from host {node} to {other} are dropped")
        };
        self.sleep_between(600, 1800);
        self.heal_links()?;
        Ok(text)
    }

    fn swizzle(&mut self) -> Result<String> {
        let count = self.cluster.count();
        let mut links: Vec<_> =
            (1..=count).flat_map(|one| (1..one).map(move |other| (one, other))).collect();
        for link in [LinkConditions::BLACKHOLE, LinkConditions::default()] {
            self.rng.shuffle(&mut links);
            for (one, other) in &links {
                self.cluster.proxy.set_both(*one, *other, link);
                self.set_connected(*one, *other, !link.blackhole);
                self.sleep_between(20, 250);
            }
        }
        self.heal_links()?;
        Ok("links cut and restored one by one".to_owned())
    }

    fn reset(&mut self, node: usize) -> Result<String> {
        for _ in 0..5 {
            for other in (1..=self.cluster.count()).filter(|other| *other != node) {
                self.cluster.proxy.reset(node, other);
            }
            self.sleep_between(20, 150);
        }
        Ok(format!("connections of node {node} reset"))
    }

    fn disk(&mut self, node: usize) -> Result<&mut LoopDisk> {
        self.disks.get_mut(node - 1).context("nodes have no disks of their own")
    }

    fn disk_full(&mut self, node: usize) -> Result<String> {
        let before = self.cluster.node(node).log().len();
        self.disk(node)?.fill()?;
        self.set_up(node, false);
        self.sleep_between(500, 1500);
        self.disk(node)?.free()?;
        let freed = self.load.recorder().now();
        self.sleep_between(200, 600);
        let log = self.cluster.node(node).log();
        let mut text = format!("disk of node {node} full");
        // Like a failed sync, a failed database write lasts until the process is restarted.
        if log.get(before..).is_some_and(|new| new.contains("no longer applies entries")) {
            self.ensure_killed(node)?;
            self.start(node)?;
            self.sleep_between(100, 400);
            text += ", which had to be restarted";
        } else {
            self.timeline.set_up(freed, node, true);
        }
        Ok(text)
    }

    fn read_only(&mut self, node: usize) -> Result<String> {
        self.disk(node)?.set_read_only(true)?;
        self.set_up(node, false);
        self.outlast_gap_target();
        // A failed log write lasts until the process is restarted.
        self.ensure_killed(node)?;
        self.disk(node)?.set_read_only(false)?;
        self.start(node)?;
        self.sleep_between(100, 400);
        Ok(format!("disk of node {node} read-only"))
    }

    /// Leaves a node with a failed disk running for longer than the target for gaps. An earlier
    /// restart would hide that no other node takes over.
    fn outlast_gap_target(&mut self) {
        self.sleep_between(4000, 5000);
    }

    /// Kills a node unless it has already exited.
    fn ensure_killed(&mut self, node: usize) -> Result<()> {
        self.set_up(node, false);
        self.cluster.kill(node)?;
        self.load.refresh(self.cluster);
        Ok(())
    }

    fn sync_error(&mut self, node: usize) -> Result<String> {
        let when = 1 + self.rng.below(20);
        let injector = IoErrorInjector::attach(self.cluster.node(node).pid(), SYNCS, when, None)?;
        self.set_up(node, false);
        self.outlast_gap_target();
        let failed = injector.detach()?;
        self.ensure_killed(node)?;
        self.start(node)?;
        self.sleep_between(100, 400);
        Ok(format!("sync {when} failed in {failed} threads of node {node}"))
    }

    fn shift_clock(&mut self) -> Result<String> {
        ensure!(!self.clocks.is_empty(), "clocks cannot be moved");
        let (node, file) = self.clocks[self.rng.below(self.clocks.len())].clone();
        let offset: &str = self.rng.pick(&["+1h", "-1h", "+1y", "-3d", "+47", "-9"]);
        fs::write(&file, offset)?;
        self.sleep_between(1100, 1800);
        fs::write(&file, "+0")?;
        self.sleep_between(200, 600);
        Ok(format!("clock of node {node} {offset}"))
    }

    fn kill_all(&mut self) -> Result<String> {
        for node in 1..=self.cluster.count() {
            self.ensure_killed(node)?;
        }
        // The nodes start together, because each waits for a quorum before it serves.
        for node in 1..=self.cluster.count() {
            self.set_up(node, true);
            self.cluster.launch(node)?;
        }
        // Clients try all nodes at once, because two may serve long before an isolated third.
        self.load.refresh(self.cluster);
        for node in 1..=self.cluster.count() {
            self.cluster.wait_until_serving(node)?;
            self.load.refresh(self.cluster);
        }
        self.sleep_between(200, 600);
        Ok("all nodes killed".to_owned())
    }

    fn rolling_restart(&mut self) -> Result<String> {
        for node in 1..=self.cluster.count() {
            self.set_up(node, false);
            self.cluster.stop(node)?;
            self.load.refresh(self.cluster);
            self.start(node)?;
            self.sleep_between(200, 500);
        }
        Ok("all nodes stopped and started in turn".to_owned())
    }

    fn corrupt_body(&mut self, node: usize) -> Result<String> {
        self.ensure_killed(node)?;
        let flipped = flip_body(self.cluster.node(node).data(), &mut self.rng)?;
        let flipped = flipped.map_or("nothing".to_owned(), |path| path.display().to_string());
        self.start(node)?;
        self.sleep_between(100, 400);
        Ok(format!("a bit of {flipped} of node {node} flipped"))
    }

    /// Removes all faults and restarts every stopped node.
    pub fn heal_all(&mut self) -> Result<()> {
        self.cluster.heal()?;
        for (_, file) in self.clocks {
            fs::write(file, "+0")?;
        }
        for disk in &mut *self.disks {
            disk.set_read_only(false)?;
            disk.free()?;
        }
        for node in 1..=self.cluster.count() {
            if self.cluster.node(node).is_running() {
                let _ = self.cluster.pause(node, false);
            } else {
                self.cluster.restart(node)?;
            }
        }
        self.load.refresh(self.cluster);
        Ok(())
    }
}

/// Returns a command prefix that shifts a program's wall clock by the offset in `file`, such as
/// `+1h`. The monotonic clock is unaffected.
pub fn faketime_wrapper(file: &Path) -> Vec<String> {
    let folder = format!("/usr/lib/{}-linux-gnu/faketime", std::env::consts::ARCH);
    let prefix = [
        "env".to_owned(),
        format!("LD_PRELOAD={folder}/libfaketime.so.1"),
        format!("FAKETIME_TIMESTAMP_FILE={}", file.display()),
        "FAKETIME_CACHE_DURATION=1".to_owned(),
        "FAKETIME_DONT_FAKE_MONOTONIC=1".to_owned(),
    ];
    prefix.to_vec()
}

/// Flips one bit in a message body file, if there is one.
fn flip_body(data: &Path, rng: &mut SeededRng) -> Result<Option<PathBuf>> {
    let mut files = Vec::new();
    for store in fs::read_dir(data)?.flatten() {
        let bodies = store.path().join("bodies");
        if let Ok(entries) = fs::read_dir(&bodies) {
            files.extend(entries.flatten().map(|entry| entry.path()));
        }
    }
    files.retain(|path| {
        fs::metadata(path).is_ok_and(|metadata| metadata.is_file() && metadata.len() > 4096)
    });
    files.sort();
    if files.is_empty() {
        return Ok(None);
    }
    let path = files.swap_remove(rng.below(files.len()));
    let mut bytes = fs::read(&path)?;
    // The bit is chosen from the written data, not from preallocated space.
    let end = bytes.iter().rposition(|byte| *byte != 0).context("an empty file")?;
    let at = rng.below(end.max(1));
    bytes[at] ^= 1 << rng.below(8);
    fs::write(&path, bytes)?;
    Ok(Some(path.strip_prefix(data).unwrap_or(&path).to_owned()))
}
