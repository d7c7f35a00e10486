//! Tests the leader lease while commands are being applied.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use super::*;
use crate::{AppliedPosition, Command, MachineError, StateMachine};

/// A ledger that blocks in `apply` while its flag is set.
struct PausableLedger(Ledger, Arc<AtomicBool>);

impl StateMachine for PausableLedger {
    fn applied(&mut self) -> Result<Option<AppliedPosition>, MachineError> {
        self.0.applied()
    }

    fn apply(
        &mut self,
        batch: &[Command],
        applied: &AppliedPosition,
    ) -> Result<Vec<Bytes>, MachineError> {
        while self.1.load(Ordering::SeqCst) {
            std::thread::sleep(Duration::from_millis(1));
        }
        self.0.apply(batch, applied)
    }

    fn checkpoint(&mut self) -> Result<(), MachineError> {
        self.0.checkpoint()
    }

    fn snapshot(&mut self, into: &Path) -> Result<crate::machine::SnapshotJob, MachineError> {
        self.0.snapshot(into)
    }

    fn install(&mut self, from: &Path) -> Result<(), MachineError> {
        self.0.install(from)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_keeps_lease_but_serves_no_reads_while_applying() {
    let dir = tempfile::tempdir().unwrap();
    let options = NodeOptions::standalone(NodeId(1), dir.path().join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let (ledger, paused) = (Ledger::open(&ledger_path(dir.path(), GROUP.0)), Arc::default());
    let machine = PausableLedger(ledger, Arc::clone(&paused));
    let spec = GroupSpec { id: GROUP, name: "one".into(), bootstrap: true };
    let group = node.start_group(spec, Box::new(machine)).await.unwrap();
    wait_until("it leads", async || group.leads()).await;
    paused.store(true, Ordering::SeqCst);
    let proposer = group.clone();
    let proposed = tokio::spawn(async move { proposer.propose(command("one")).await });
    wait_until("it is committed", async || !group.leads()).await;
    assert!(group.has_lease());
    paused.store(false, Ordering::SeqCst);
    proposed.await.unwrap().unwrap();
    assert!(group.leads() && group.has_lease());
}
