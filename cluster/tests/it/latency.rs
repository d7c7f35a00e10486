//! Tests how a group with the production intervals reacts to latency, on a paused clock.

use std::time::Duration;

use posthouse_cluster::{
    Group, GroupId, GroupSpec, Node, NodeId, NodeOptions, sim::paused_environment,
};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::common::{Ledger, ledger_path, with_request_id};

#[path = "../../src/group/tests/local.rs"]
mod local;

use local::{Failure, Switch};

const MAX_GAP: Duration = Duration::from_secs(3);

struct Member {
    group: Group,
    _node: Node,
    _dir: TempDir,
}

async fn start_member(switch: &Switch, id: u64) -> Member {
    let dir = tempfile::tempdir().unwrap();
    let (log, network) = (dir.path().join("log"), switch.port(id));
    let options = NodeOptions { id: NodeId(id), log, network, level: posthouse_cluster::LEVEL };
    let node = Node::open(paused_environment(), options).await.unwrap();
    let spec = GroupSpec { id: GroupId(1), name: "three".into(), bootstrap: id == 1 };
    let ledger = Ledger::open(&ledger_path(dir.path(), 1));
    let group = node.start_group(spec, Box::new(ledger)).await.unwrap();
    Member { group, _node: node, _dir: dir }
}

/// Starts three voters, of which node 1 leads, while the one-way latency is `delay`. Then the
/// latency is 1 ms.
async fn start_voters(delay: Duration) -> (Switch, Vec<Member>) {
    let switch = Switch::default();
    let mut members = vec![start_member(&switch, 1).await];
    switch.delay(delay);
    for id in 2..=3 {
        members.push(start_member(&switch, id).await);
    }
    switch.delay(Duration::from_millis(1));
    for id in 2..=3 {
        members[0].group.add_learner(NodeId(id)).await.unwrap();
    }
    members[0].group.set_voters((1..=3).map(NodeId).collect()).await.unwrap();
    members[1].group.submit(with_request_id(b"first")).await.unwrap();
    (switch, members)
}

/// Returns the simulated time until one of the members has committed a command.
async fn time_to_commit(members: &[Member]) -> Duration {
    let start = Instant::now();
    let submit = |member: &Member| {
        let group = member.group.clone();
        Box::pin(async move { group.submit(with_request_id(b"next")).await })
    };
    futures_util::future::select_ok(members.iter().map(submit)).await.unwrap();
    start.elapsed()
}

#[tokio::test(start_paused = true)]
async fn group_recovers_quickly_from_a_rise_in_latency() {
    for delay in [40, 120] {
        let (switch, members) = start_voters(Duration::ZERO).await;
        switch.delay(Duration::from_millis(delay));
        // The leader's lease expires in this time.
        let idle = Duration::from_millis(400);
        sleep(idle).await;
        let gap = idle + time_to_commit(&members).await;
        assert!(gap < MAX_GAP, "{gap:?} with a delay of {delay} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_ping_at_start_up_does_not_delay_failover() {
    let (switch, members) = start_voters(Duration::from_millis(300)).await;
    switch.fail(1, Some(Failure::Silent));
    let gap = time_to_commit(&members[1..]).await;
    assert!(gap < MAX_GAP, "{gap:?}");
}
