//! Measures the CPU time and memory that idle Raft groups cost one node of three, and prints JSON.
//!
//! Usage: `bench-idle-groups [GROUPS] [SECONDS] [FOLDER]`. Three nodes run in this process over
//! mutual TLS on loopback, and each leads a third of the groups. The printed values are a third of
//! the process's usage.
#![allow(clippy::unwrap_used, reason = "a measurement that cannot begin should say so and end")]

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use posthouse_cluster::{
    Environment, Group, GroupId, GroupSpec, Node, NodeId, NodeOptions, network::Network,
    sqlite::Database,
};

#[path = "bench-commits/members.rs"]
mod members;

use members::{MIGRATIONS, RowMachine, links};

const NODES: u64 = 3;

async fn open(networks: &[Arc<dyn Network>], folder: &Path) -> Vec<Node> {
    let mut nodes = Vec::new();
    for (id, network) in (1..).zip(networks) {
        let folder = folder.join(id.to_string());
        fs::create_dir_all(&folder).unwrap();
        let (log, network) = (folder.join("log"), network.clone());
        let options = NodeOptions { id: NodeId(id), log, network, level: posthouse_cluster::LEVEL };
        nodes.push(Node::open(Environment::real(), options).await.unwrap());
    }
    nodes
}

async fn start(nodes: &[Node], number: u64, folder: &Path) -> Vec<Group> {
    let leader = (number % NODES) as usize;
    let mut groups = Vec::new();
    for (at, node) in nodes.iter().enumerate() {
        let rows = folder.join((at + 1).to_string()).join(format!("rows-{number}"));
        let spec =
            GroupSpec { id: GroupId(number), name: format!("g{number}"), bootstrap: at == leader };
        let machine = RowMachine(Database::open(&rows, MIGRATIONS).unwrap());
        groups.push(node.start_group(spec, Box::new(machine)).await.unwrap());
    }
    for id in (1..=NODES).filter(|id| *id as usize != leader + 1) {
        groups[leader].add_learner(NodeId(id)).await.unwrap();
    }
    groups[leader].set_voters((1..=NODES).map(NodeId).collect()).await.unwrap();
    groups
}

/// Returns the CPU time of this process in seconds.
fn cpu_seconds() -> f64 {
    let text = fs::read_to_string("/proc/self/stat").unwrap();
    let fields: Vec<&str> = text.rsplit(')').next().unwrap().split_whitespace().collect();
    // The fields are the user and system time in ticks, of which Linux reports 100 per second.
    (fields[11].parse::<f64>().unwrap() + fields[12].parse::<f64>().unwrap()) / 100.0
}

fn resident_mib() -> f64 {
    let text = fs::read_to_string("/proc/self/status").unwrap();
    let line = text.lines().find(|line| line.starts_with("VmRSS")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<f64>().unwrap() / 1024.0
}

#[tokio::main]
async fn main() {
    let mut arguments = std::env::args().skip(1);
    let mut number = |default| arguments.next().and_then(|n| n.parse().ok()).unwrap_or(default);
    let (count, seconds) = (number(30), number(20));
    let folder = arguments.next().map_or_else(std::env::temp_dir, PathBuf::from);
    let folder = folder.join("posthouse-idle-groups");
    let _ = fs::remove_dir_all(&folder);
    let nodes = open(&links(NODES).await, &folder).await;
    let mut groups = Vec::new();
    for number in 1..=count {
        groups.push(start(&nodes, number, &folder).await);
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    let before = cpu_seconds();
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let used = (cpu_seconds() - before) / seconds as f64 / NODES as f64;
    println!(
        "{{\"groups\": {count}, \"percent_of_one_processor\": {:.2}, \"resident_mib\": {:.1}}}",
        100.0 * used,
        resident_mib() / NODES as f64
    );
    for node in &nodes {
        node.shutdown().await.unwrap();
    }
    let _ = fs::remove_dir_all(&folder);
}
