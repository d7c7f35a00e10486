//! Tests of concurrent snapshot building, and of members that must be rebuilt.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use tokio::sync::Semaphore;

use super::*;
use crate::{Applied, Command, CopyWork, MachineError, OpenError, StateMachine};

/// A ledger whose snapshot blocks until the semaphore is closed.
struct Slow {
    ledger: Ledger,
    gate: Arc<Semaphore>,
    begun: Arc<AtomicBool>,
}

impl StateMachine for Slow {
    fn applied(&mut self) -> Result<Option<Applied>, MachineError> {
        self.ledger.applied()
    }

    fn apply(&mut self, batch: &[Command], applied: &Applied) -> Result<Vec<Bytes>, MachineError> {
        self.ledger.apply(batch, applied)
    }

    fn checkpoint(&mut self) -> Result<(), MachineError> {
        self.ledger.checkpoint()
    }

    fn snapshot(&mut self, into: &Path) -> Result<CopyWork, MachineError> {
        let (work, gate, begun) =
            (self.ledger.snapshot(into)?, self.gate.clone(), self.begun.clone());
        Ok(Box::new(move || {
            begun.store(true, Ordering::SeqCst);
            let closed = tokio::runtime::Handle::current().block_on(gate.acquire()).is_err();
            assert!(closed, "nobody adds permits");
            work()
        }))
    }

    fn install(&mut self, from: &Path) -> Result<(), MachineError> {
        self.ledger.install(from)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_goes_on_while_a_copy_for_another_member_is_made() {
    let (switch, folder) = (Switch::default(), tempfile::tempdir().unwrap());
    let (path, network) = (folder.path().join("log"), switch.port(1));
    let options = NodeOptions { id: NodeId(1), log: path, network, level: crate::LEVEL };
    let node = Node::open(Environment::real(), options).await.unwrap();
    let ledger = Ledger::open(&ledger_path(folder.path(), GROUP.0));
    let (gate, begun) = (Arc::new(Semaphore::new(0)), Arc::new(AtomicBool::new(false)));
    let slow = Slow { ledger, gate: gate.clone(), begun: begun.clone() };
    let spec = GroupSpec { id: GROUP, name: "slow".into(), bootstrap: true };
    let group = node.start_group(spec, Box::new(slow)).await.unwrap();
    submit_blocks(&group, 20).await;
    group.checkpoint().await.unwrap();
    let second = Member::start(&switch, 2).await;
    group.add_learner(NodeId(2)).await.unwrap();
    until("a copy is being made", async || begun.load(Ordering::SeqCst)).await;
    group.propose(word("meanwhile")).await.unwrap();
    group.read_barrier().await.unwrap();
    assert!(second.content().is_empty());
    gate.close();
    until("all is there", async || second.content().len() == 21).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_was_ahead_of_the_one_that_went_on_alone_begins_anew() {
    let (switch, mut members) = voters(3).await;
    let fourth = Member::start(&switch, 4).await;
    members[0].group.add_learner(NodeId(4)).await.unwrap();
    members[0].group.submit(word("one")).await.unwrap();
    members[2].group.read_barrier().await.unwrap();
    switch.fail(3, Some(Failure::Refuses));
    for _ in 0..5 {
        members[0].group.submit(word("lost")).await.unwrap();
    }
    fourth.group.read_barrier().await.unwrap();
    for id in [1, 2] {
        switch.fail(id, Some(Failure::Refuses));
    }
    let third = members.remove(2);
    members.clear();
    switch.fail(3, None);
    until("it knows", async || third.node.would_force(GROUP).await.is_ok()).await;
    third.node.force_members(GROUP).await.unwrap();
    let group = start_group(&third.node, third.folder.path(), false).await;
    until("it leads", async || group.leads()).await;
    for _ in 0..8 {
        group.propose(word("kept")).await.unwrap();
    }
    group.add_learner(NodeId(4)).await.unwrap();
    until("the other history is noticed", async || fourth.group.has_other_history()).await;
    assert_eq!(fourth.content().len(), 6, "nothing is mixed");
    let Member { node, group: old, folder } = fourth;
    node.forget_group(GROUP).await.unwrap();
    drop(old);
    let ledger = ledger_path(folder.path(), GROUP.0);
    for end in ["", "-wal", "-shm"] {
        let _ = std::fs::remove_file(format!("{}{end}", ledger.display()));
    }
    let anew = start_group(&node, folder.path(), false).await;
    let fourth = Member { node, group: anew, folder };
    until("all is there", async || fourth.content().len() == 9).await;
    assert_eq!(fourth.content(), third.content());
    group.propose(word("on")).await.unwrap();
    fourth.group.read_barrier().await.unwrap();
    assert!(!fourth.group.has_other_history());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_answered_is_part_of_what_a_read_must_see() {
    let (_switch, members) = voters(3).await;
    members[0].group.submit(word("one")).await.unwrap();
    let leader = leader(&members).await;
    for _ in 0..300 {
        let (index, _) = leader.group.propose_at(word("x")).await.unwrap();
        let known = leader.group.leased();
        assert!(known.is_none_or(|known| known >= index), "{known:?} after {index}");
    }
}

/// Purges all applied entries from a member's log.
async fn purge(member: &Member) {
    member.group.checkpoint().await.unwrap();
    let (inner, applied) = (&member.group.inner, member.group.status().applied);
    until("the log begins behind it", async || {
        inner.raft().trigger().purge_log(applied).await.unwrap();
        inner.engine.state(GROUP).first > applied
    })
    .await;
}

/// Deletes the state of a stopped member, checks that it cannot start on its own, and restarts it
/// with a snapshot from `others`.
async fn lose_state(switch: &Switch, id: u64, folder: tempfile::TempDir, others: &[u64]) -> Member {
    let path = ledger_path(folder.path(), GROUP.0);
    for end in ["", "-wal", "-shm"] {
        let _ = std::fs::remove_file(format!("{}{end}", path.display()));
    }
    let (log, spec) = (
        folder.path().join("log"),
        GroupSpec { id: GROUP, name: "three".into(), bootstrap: id == 1 },
    );
    let end = Instant::now() + SOON;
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
    assert!(matches!(refused, Err(OpenError::Behind(_))), "{:?}", refused.map(drop));
    let others: Vec<_> = others.iter().copied().map(NodeId).collect();
    let group = node.start_group_from(spec, Box::new(Ledger::open(&path)), &others).await.unwrap();
    Member { node, group, folder }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_lost_its_state_goes_on_with_that_of_another() {
    let (switch, mut members) = voters(3).await;
    for _ in 0..5 {
        members[0].group.submit(word("one")).await.unwrap();
    }
    let third = members.remove(2);
    third.group.read_barrier().await.unwrap();
    purge(&third).await;
    third.node.shutdown().await.unwrap();
    let Member { node, group, folder } = third;
    drop((node, group));
    members[0].group.submit(word("two")).await.unwrap();
    // The first snapshot source does not exist.
    let third = lose_state(&switch, 3, folder, &[9, 2]).await;
    third.group.read_barrier().await.unwrap();
    assert_eq!(third.content(), members[0].content());
    members[0].group.transfer(NodeId(3)).await.unwrap();
    third.group.submit(word("six")).await.unwrap();
    assert_eq!(third.content().len(), 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_alone_has_the_end_of_the_log_loses_none_of_it_with_its_state() {
    let (switch, mut members) = voters(1).await;
    let learner = Member::start(&switch, 2).await;
    let sole = members.remove(0);
    sole.group.add_learner(NodeId(2)).await.unwrap();
    for _ in 0..5 {
        sole.group.propose(word("one")).await.unwrap();
    }
    until("the learner has it", async || learner.content().len() == 5).await;
    purge(&sole).await;
    switch.fail(2, Some(Failure::Refuses));
    for _ in 0..3 {
        sole.group.propose(word("two")).await.unwrap();
    }
    // The node is dropped without a shutdown, as in a crash.
    let Member { node, group, folder } = sole;
    drop((node, group));
    switch.forget(1);
    switch.fail(2, None);
    let sole = lose_state(&switch, 1, folder, &[2]).await;
    assert_eq!(sole.content().len(), 8);
    sole.group.propose(word("six")).await.unwrap();
    until("the learner follows", async || learner.content().len() == 9).await;
}
