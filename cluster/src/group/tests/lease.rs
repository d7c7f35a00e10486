//! Tests the leader lease while commands are being applied.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use super::*;
use crate::{Applied, Command, MachineError, StateMachine};

/// A ledger that blocks in `apply` while its flag is set.
struct Held(Ledger, Arc<AtomicBool>);

impl StateMachine for Held {
    fn applied(&mut self) -> Result<Option<Applied>, MachineError> {
        self.0.applied()
    }

    fn apply(&mut self, batch: &[Command], applied: &Applied) -> Result<Vec<Bytes>, MachineError> {
        while self.1.load(Ordering::SeqCst) {
            std::thread::sleep(Duration::from_millis(1));
        }
        self.0.apply(batch, applied)
    }

    fn checkpoint(&mut self) -> Result<(), MachineError> {
        self.0.checkpoint()
    }

    fn snapshot(&mut self, into: &Path) -> Result<crate::machine::CopyWork, MachineError> {
        self.0.snapshot(into)
    }

    fn install(&mut self, from: &Path) -> Result<(), MachineError> {
        self.0.install(from)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_has_its_lease_while_it_applies_and_must_not_be_read_then() {
    let folder = tempfile::tempdir().unwrap();
    let options = NodeOptions::alone(NodeId(1), folder.path().join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let (ledger, held) = (Ledger::open(&ledger_path(folder.path(), GROUP.0)), Arc::default());
    let machine = Held(ledger, Arc::clone(&held));
    let spec = GroupSpec { id: GROUP, name: "one".into(), bootstrap: true };
    let group = node.start_group(spec, Box::new(machine)).await.unwrap();
    until("it leads", async || group.leads()).await;
    held.store(true, Ordering::SeqCst);
    let proposer = group.clone();
    let proposed = tokio::spawn(async move { proposer.propose(word("one")).await });
    until("it is committed", async || !group.leads()).await;
    assert!(group.has_lease());
    held.store(false, Ordering::SeqCst);
    proposed.await.unwrap().unwrap();
    assert!(group.leads() && group.has_lease());
}
