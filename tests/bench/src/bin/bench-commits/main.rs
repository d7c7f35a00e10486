//! Measures the commit rate and latency of a multi-node Raft group with a SQLite state machine on
//! each node, using 1, 16 and 256 proposers of 1 KiB commands on the leader. Then measures the gaps
//! in acknowledgements during a leadership transfer and after the loss of the leader.
//!
//! Usage: `bench-commits [processes|links|calls] [NODES] [SECONDS] [ROUNDS]
//! [FOLDER]`. With `processes`, each node is a separate process and uses mutual TLS on loopback.
//! With `links` and `calls`, all nodes run in this process and use the same links or function
//! calls. Gaps are only measured within one process, and the loss of the leader only with `calls`.
#![allow(clippy::unwrap_used, reason = "a measurement that cannot begin should say so and end")]

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use posthouse_cluster::{
    Environment, Group, GroupId, GroupSpec, Node, NodeId, NodeOptions, network::Network,
    sqlite::Database,
};

#[path = "../../../../../cluster/src/group/tests/local.rs"]
mod local;
mod members;
mod multi_process;

use local::{Failure, Switch};
use members::{MIGRATIONS, RowMachine, links};

const PAYLOAD_SIZE: usize = 1024;
const PROPOSERS: [usize; 3] = [1, 16, 256];

/// Starts a member. Member 1 bootstraps the group.
async fn member(id: u64, network: Arc<dyn Network>, folder: &Path) -> (Node, Group) {
    let folder = folder.join(id.to_string());
    fs::create_dir_all(&folder).unwrap();
    let log = folder.join("log");
    let options = NodeOptions { id: NodeId(id), log, network, level: posthouse_cluster::LEVEL };
    let node = Node::open(Environment::real(), options).await.unwrap();
    let spec = GroupSpec { id: GroupId(1), name: "rate".into(), bootstrap: id == 1 };
    let machine = RowMachine(Database::open(&folder.join("rows"), MIGRATIONS).unwrap());
    let group = node.start_group(spec, Box::new(machine)).await.unwrap();
    (node, group)
}

/// Adds the other members to the first member's group as voters.
async fn add_members(first: &Group, count: u64) {
    for id in 2..=count {
        first.add_learner(NodeId(id)).await.unwrap();
    }
    first.set_voters((1..=count).map(NodeId).collect()).await.unwrap();
}

async fn start(networks: &[Arc<dyn Network>], folder: &Path) -> Vec<(Node, Group)> {
    let mut members = Vec::new();
    for (id, network) in (1..).zip(networks) {
        members.push(member(id, network.clone(), folder).await);
    }
    add_members(&members[0].1, members.len() as u64).await;
    members
}

/// Measures the commit rates with each member in a separate process.
async fn run_multi_process(nodes: u64, time: Duration, folder: &Path) {
    let (others, network) = multi_process::start(nodes, folder).await;
    let (node, group) = member(1, network, folder).await;
    add_members(&group, nodes).await;
    for proposers in PROPOSERS {
        measure_commits(&group, proposers, time).await;
    }
    for mut other in others {
        drop(other.stdin.take());
        other.wait().unwrap();
    }
    node.shutdown().await.unwrap();
}

async fn measure_commits(group: &Group, proposers: usize, time: Duration) {
    let start = Instant::now();
    let tasks: Vec<_> = (0..proposers)
        .map(|_| {
            let (group, command) = (group.clone(), Bytes::from(vec![7; PAYLOAD_SIZE]));
            tokio::spawn(async move {
                let mut latencies = Vec::new();
                while start.elapsed() < time {
                    let proposed_at = Instant::now();
                    group.propose(command.clone()).await.unwrap();
                    latencies.push(proposed_at.elapsed());
                }
                latencies
            })
        })
        .collect();
    let mut latencies = Vec::new();
    for task in tasks {
        latencies.extend(task.await.unwrap());
    }
    let rate = latencies.len() as f64 / start.elapsed().as_secs_f64();
    println!("proposers {proposers:>3}: {rate:>8.0} commits/s, {}", format_percentiles(latencies));
}

fn format_percentiles(mut latencies: Vec<Duration>) -> String {
    latencies.sort_unstable();
    let at = |part: usize| {
        latencies.get(latencies.len().saturating_sub(1) * part / 100).copied().unwrap_or_default()
    };
    format!("p50 {:.1?}, p99 {:.1?}, max {:.1?}", at(50), at(99), at(100))
}

async fn leader(members: &[(Node, Group)]) -> usize {
    loop {
        if let Some(number) = members.iter().position(|(_, group)| group.leads()) {
            return number;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Returns the longest time between two acknowledgements at a follower while `event` happens.
async fn gap(group: &Group, event: impl Future<Output = ()>) -> Duration {
    let (stop, mut stopped) = tokio::sync::oneshot::channel::<()>();
    let writer = group.clone();
    let writes = tokio::spawn(async move {
        let (mut last, mut longest) = (Instant::now(), Duration::ZERO);
        let mut after = None;
        loop {
            writer.submit(Bytes::from_static(b"x")).await.unwrap();
            longest = longest.max(last.elapsed());
            last = Instant::now();
            if after.is_none()
                && !matches!(
                    stopped.try_recv(),
                    Err(tokio::sync::oneshot::error::TryRecvError::Empty)
                )
            {
                after = Some(Instant::now());
            }
            // Writing continues briefly, so that requests in flight during the event are counted.
            if after.is_some_and(|after: Instant| after.elapsed() > Duration::from_millis(300)) {
                return longest;
            }
        }
    });
    tokio::time::sleep(Duration::from_millis(300)).await;
    event.await;
    drop(stop);
    writes.await.unwrap()
}

async fn gaps(members: &[(Node, Group)], switch: Option<&Switch>, rounds: usize) {
    let mut latencies = Vec::new();
    for _ in 0..rounds {
        let (from, count) = (leader(members).await, members.len());
        let (to, writer) = ((from + 1) % count, (from + count - 1) % count);
        let hand_over =
            async { members[from].1.transfer_leadership(NodeId(to as u64 + 1)).await.unwrap() };
        latencies.push(gap(&members[writer].1, hand_over).await);
    }
    println!("handed over, {rounds} rounds: longest gap {}", format_percentiles(latencies));
    let Some(switch) = switch else { return };
    for failure in [Failure::Refuses, Failure::Silent] {
        let mut latencies = Vec::new();
        for _ in 0..rounds {
            let from = leader(members).await;
            let writer = (from + 1) % members.len();
            let lost = async { switch.fail(from as u64 + 1, Some(failure)) };
            latencies.push(gap(&members[writer].1, lost).await);
            switch.fail(from as u64 + 1, None);
            while members[from].1.read_barrier().await.is_err() {}
        }
        println!(
            "leader lost, {failure:?}, {rounds} rounds: longest gap {}",
            format_percentiles(latencies)
        );
    }
}

#[tokio::main]
async fn main() {
    let mut arguments = std::env::args().skip(1);
    let mode = arguments.next().unwrap_or_default();
    if mode == multi_process::MEMBER_ARG {
        let id = arguments.next().unwrap().parse().unwrap();
        let folder = PathBuf::from(arguments.next().unwrap());
        let (node, _group) = member(id, multi_process::join(id, &folder).await, &folder).await;
        multi_process::wait_for_parent().await;
        return node.shutdown().await.unwrap();
    }
    let mut number = |default| arguments.next().and_then(|n| n.parse().ok()).unwrap_or(default);
    let (nodes, seconds, rounds) = (number(3), number(3), number(20));
    let folder = arguments.next().map_or_else(std::env::temp_dir, PathBuf::from);
    let folder = folder.join("posthouse-cluster-rate");
    let _ = fs::remove_dir_all(&folder);
    if mode == "processes" {
        run_multi_process(nodes, Duration::from_secs(seconds), &folder).await;
        let _ = fs::remove_dir_all(&folder);
        return;
    }
    let switch = Switch::default();
    let by_links = mode == "links";
    let networks = match by_links {
        true => links(nodes).await,
        false => (1..=nodes).map(|id| switch.port(id)).collect(),
    };
    let members = start(&networks, &folder).await;
    for proposers in PROPOSERS {
        measure_commits(
            &members[leader(&members).await].1,
            proposers,
            Duration::from_secs(seconds),
        )
        .await;
    }
    if nodes > 2 {
        gaps(&members, (!by_links).then_some(&switch), rounds as usize).await;
    }
    for (node, _) in &members {
        node.shutdown().await.unwrap();
    }
    let _ = fs::remove_dir_all(&folder);
}
