//! Tests of concurrent snapshot building, and of members that must be rebuilt.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use tokio::sync::Semaphore;

use super::*;
use crate::{AppliedPosition, Command, MachineError, OpenError, SnapshotJob, StateMachine};

/// A ledger whose snapshot blocks until the semaphore is closed.
struct SlowSnapshotLedger {
    ledger: Ledger,
    blocker: Arc<Semaphore>,
    started: Arc<AtomicBool>,
}

impl StateMachine for SlowSnapshotLedger {
    fn applied(&mut self) -> Result<Option<AppliedPosition>, MachineError> {
        self.ledger.applied()
    }

    fn apply(
        &mut self,
        batch: &[Command],
        applied: &AppliedPosition,
    ) -> Result<Vec<Bytes>, MachineError> {
        self.ledger.apply(batch, applied)
    }

    fn checkpoint(&mut self) -> Result<(), MachineError> {
        self.ledger.checkpoint()
    }

    fn snapshot(&mut self, into: &Path) -> Result<SnapshotJob, MachineError> {
        let (work, blocker, started) =
            (self.ledger.snapshot(into)?, self.blocker.clone(), self.started.clone());
        Ok(Box::new(move || {
            started.store(true, Ordering::SeqCst);
            let closed = tokio::runtime::Handle::current().block_on(blocker.acquire()).is_err();
            assert!(closed, "nobody adds permits");
            work()
        }))
    }

    fn install(&mut self, from: &Path) -> Result<(), MachineError> {
        self.ledger.install(from)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_accepts_proposals_while_building_snapshot() {
    let (switch, dir) = (Switch::default(), tempfile::tempdir().unwrap());
    let (path, network) = (dir.path().join("log"), switch.port(1));
    let options = NodeOptions { id: NodeId(1), log: path, network, level: crate::LEVEL };
    let node = Node::open(Environment::real(), options).await.unwrap();
    let ledger = Ledger::open(&ledger_path(dir.path(), GROUP.0));
    let (blocker, started) = (Arc::new(Semaphore::new(0)), Arc::new(AtomicBool::new(false)));
    let slow = SlowSnapshotLedger { ledger, blocker: blocker.clone(), started: started.clone() };
    let spec = GroupSpec { id: GROUP, name: "slow".into(), bootstrap: true };
    let group = node.start_group(spec, Box::new(slow)).await.unwrap();
    submit_blocks(&group, 20).await;
    group.checkpoint().await.unwrap();
    let second = Member::start(&switch, 2).await;
    group.add_learner(NodeId(2)).await.unwrap();
    wait_until("a copy is being made", async || started.load(Ordering::SeqCst)).await;
    group.propose(command("meanwhile")).await.unwrap();
    group.read_barrier().await.unwrap();
    assert!(second.content().is_empty());
    blocker.close();
    wait_until("all is there", async || second.content().len() == 21).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_ahead_of_forced_leader_diverges_and_is_rebuilt() {
    let (switch, mut members) = start_voters(3).await;
    let fourth = Member::start(&switch, 4).await;
    members[0].group.add_learner(NodeId(4)).await.unwrap();
    members[0].group.submit(command("one")).await.unwrap();
    members[2].group.read_barrier().await.unwrap();
    switch.fail(3, Some(Failure::Refuses));
    for _ in 0..5 {
        members[0].group.submit(command("lost")).await.unwrap();
    }
    fourth.group.read_barrier().await.unwrap();
    for id in [1, 2] {
        switch.fail(id, Some(Failure::Refuses));
    }
    let third = members.remove(2);
    members.clear();
    switch.fail(3, None);
    wait_until("it knows", async || third.node.preview_force(GROUP).await.is_ok()).await;
    third.node.force_members(GROUP).await.unwrap();
    let group = start_group(&third.node, third.dir.path(), false).await;
    wait_until("it leads", async || group.leads()).await;
    for _ in 0..8 {
        group.propose(command("kept")).await.unwrap();
    }
    group.add_learner(NodeId(4)).await.unwrap();
    wait_until("the other history is noticed", async || fourth.group.has_diverged()).await;
    assert_eq!(fourth.content().len(), 6, "nothing is mixed");
    let Member { node, group: old, dir } = fourth;
    node.forget_group(GROUP).await.unwrap();
    drop(old);
    let ledger = ledger_path(dir.path(), GROUP.0);
    for end in ["", "-wal", "-shm"] {
        let _ = std::fs::remove_file(format!("{}{end}", ledger.display()));
    }
    let rebuilt = start_group(&node, dir.path(), false).await;
    let fourth = Member { node, group: rebuilt, dir };
    wait_until("all is there", async || fourth.content().len() == 9).await;
    assert_eq!(fourth.content(), third.content());
    group.propose(command("on")).await.unwrap();
    fourth.group.read_barrier().await.unwrap();
    assert!(!fourth.group.has_diverged());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lease_read_index_covers_acknowledged_commands() {
    let (_switch, members) = start_voters(3).await;
    members[0].group.submit(command("one")).await.unwrap();
    // The race needs real threads, on which the lease can expire. Only acknowledged commands count.
    let mut acknowledged = 0;
    while acknowledged < 300 {
        let leader = leader(&members).await;
        let index = match leader.group.propose_with_index(command("x")).await {
            Ok((index, _)) => index,
            Err(ProposeError::NotLeader { .. } | ProposeError::Unavailable) => continue,
            Err(error) => panic!("{error}"),
        };
        acknowledged += 1;
        let known = leader.group.lease_read_index();
        assert!(known.is_none_or(|known| known >= index), "{known:?} after {index}");
    }
}

/// Purges all applied entries from a member's log.
async fn purge(member: &Member) {
    member.group.checkpoint().await.unwrap();
    let (inner, applied) = (&member.group.inner, member.group.status().applied);
    wait_until("the log begins behind it", async || {
        inner.raft().trigger().purge_log(applied).await.unwrap();
        inner.engine.state(GROUP).first > applied
    })
    .await;
}

/// Deletes the state of a stopped member, checks that it cannot start on its own, and restarts it
/// with a snapshot from `others`.
async fn restart_without_state(
    switch: &Switch,
    id: u64,
    dir: tempfile::TempDir,
    others: &[u64],
) -> Member {
    let path = ledger_path(dir.path(), GROUP.0);
    for end in ["", "-wal", "-shm"] {
        let _ = std::fs::remove_file(format!("{}{end}", path.display()));
    }
    let (log, spec) =
        (dir.path().join("log"), GroupSpec { id: GROUP, name: "three".into(), bootstrap: id == 1 });
    let end = Instant::now() + TEST_TIMEOUT;
    let node = loop {
        let (log, network) = (log.clone(), switch.port(id));
        let options = NodeOptions { id: NodeId(id), log, network, level: crate::LEVEL };
        match Node::open(Environment::real(), options).await {
            Ok(node) => break node,
            // The threads of the previous instance are still exiting.
            Err(error) => assert!(Instant::now() < end, "{error}"),
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    };
    let refused = node.start_group(spec.clone(), Box::new(Ledger::open(&path))).await;
    assert!(matches!(refused, Err(OpenError::StateBehindLog(_))), "{:?}", refused.map(drop));
    let others: Vec<_> = others.iter().copied().map(NodeId).collect();
    let group = node.start_group_from(spec, Box::new(Ledger::open(&path)), &others).await.unwrap();
    Member { node, group, dir }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_restores_lost_state_from_peer() {
    let (switch, mut members) = start_voters(3).await;
    for _ in 0..5 {
        members[0].group.submit(command("one")).await.unwrap();
    }
    let third = members.remove(2);
    third.group.read_barrier().await.unwrap();
    purge(&third).await;
    third.node.shutdown().await.unwrap();
    let Member { node, group, dir } = third;
    drop((node, group));
    members[0].group.submit(command("two")).await.unwrap();
    // The first snapshot source does not exist.
    let third = restart_without_state(&switch, 3, dir, &[9, 2]).await;
    third.group.read_barrier().await.unwrap();
    assert_eq!(third.content(), members[0].content());
    members[0].group.transfer_leadership(NodeId(3)).await.unwrap();
    third.group.submit(command("six")).await.unwrap();
    assert_eq!(third.content().len(), 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_voter_keeps_log_tail_when_restoring_lost_state() {
    let (switch, mut members) = start_voters(1).await;
    let learner = Member::start(&switch, 2).await;
    let sole = members.remove(0);
    sole.group.add_learner(NodeId(2)).await.unwrap();
    for _ in 0..5 {
        sole.group.propose(command("one")).await.unwrap();
    }
    wait_until("the learner has it", async || learner.content().len() == 5).await;
    purge(&sole).await;
    switch.fail(2, Some(Failure::Refuses));
    for _ in 0..3 {
        sole.group.propose(command("two")).await.unwrap();
    }
    // The node is dropped without a shutdown, as in a crash.
    let Member { node, group, dir } = sole;
    drop((node, group));
    switch.forget(1);
    switch.fail(2, None);
    let sole = restart_without_state(&switch, 1, dir, &[2]).await;
    assert_eq!(sole.content().len(), 8);
    sole.group.propose(command("six")).await.unwrap();
    wait_until("the learner follows", async || learner.content().len() == 9).await;
}
