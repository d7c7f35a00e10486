//! The state machine of the simulated cluster: registers whose writes each have an id.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::Mutex;

use super::invariants::InvariantChecker;
use crate::{
    AppliedPosition, Command, CompletenessCheck, MachineError, NodeId, SnapshotJob, StateMachine,
    sim::{
        SimDisk,
        injected_bug::{self, InjectedBug},
        tests::machine::Journal,
    },
};

/// A write. Its id is also its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Write {
    pub key: u8,
    pub id: u64,
}

impl Write {
    /// Encodes the write with padding, so that the log spans several segments.
    pub(super) fn encode(self) -> Bytes {
        let mut bytes = vec![self.key];
        bytes.extend(self.id.to_le_bytes());
        bytes.resize(9 + (self.id as usize * 37) % 200, self.key);
        bytes.into()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (key, rest) = bytes.split_first()?;
        Some(Self { key: *key, id: u64::from_le_bytes(*rest.first_chunk()?) })
    }
}

/// The visible state of a replica.
#[derive(Clone, Debug, Default)]
pub(super) struct ReplicaView {
    pub values: BTreeMap<u8, u64>,
    /// The write ids, in the order in which they took effect.
    pub effects: Vec<u64>,
    seen: BTreeSet<u64>,
    pub applied: u64,
    /// Whether the replica pretends to lack data that is replicated outside the log.
    pub lacks_bodies: bool,
}

impl ReplicaView {
    fn apply(&mut self, bytes: &[u8]) {
        let Some(write) = Write::decode(bytes) else { return };
        if self.seen.insert(write.id) || injected_bug::is_active(InjectedBug::NoRequestCheck) {
            self.values.insert(write.key, write.id);
            self.effects.push(write.id);
        }
    }
}

/// Registers on a [`Journal`].
pub(super) struct Registers {
    journal: Journal,
    node: NodeId,
    view: Arc<Mutex<ReplicaView>>,
    checks: InvariantChecker,
}

impl Registers {
    pub(super) fn open(
        disk: &SimDisk,
        node: NodeId,
        dir: &Path,
        checks: &InvariantChecker,
    ) -> std::io::Result<(Self, Arc<Mutex<ReplicaView>>)> {
        let journal = Journal::open(disk, dir)?;
        let view = Arc::new(Mutex::new(ReplicaView::default()));
        let machine = Self { journal, node, view: view.clone(), checks: checks.clone() };
        machine.rebuild();
        Ok((machine, view))
    }

    /// Computes the view from the journal.
    fn rebuild(&self) {
        let mut view = ReplicaView::default();
        for (index, bytes) in &self.journal.content.entries {
            self.checks.check_applied(self.node, *index, bytes);
            view.apply(bytes);
        }
        view.applied = self.journal.content.applied.as_ref().map_or(0, |applied| applied.index);
        self.checks.check_effects(self.node, view.applied, &view.effects);
        *self.view.lock() = view;
    }
}

impl StateMachine for Registers {
    fn applied(&mut self) -> Result<Option<AppliedPosition>, MachineError> {
        self.journal.applied()
    }

    fn apply(
        &mut self,
        batch: &[Command],
        applied: &AppliedPosition,
    ) -> Result<Vec<Bytes>, MachineError> {
        let answers = self.journal.apply(batch, applied)?;
        let mut view = self.view.lock();
        for command in batch {
            self.checks.check_applied(self.node, command.index, &command.data);
            view.apply(&command.data);
        }
        view.applied = applied.index;
        self.checks.check_effects(self.node, view.applied, &view.effects);
        Ok(answers)
    }

    fn completeness_check(&self) -> CompletenessCheck {
        let view = self.view.clone();
        Box::new(move || !view.lock().lacks_bodies)
    }

    fn checkpoint(&mut self) -> Result<(), MachineError> {
        self.journal.checkpoint()
    }

    fn snapshot(&mut self, into: &Path) -> Result<SnapshotJob, MachineError> {
        self.journal.snapshot(into)
    }

    fn install(&mut self, from: &Path) -> Result<(), MachineError> {
        self.journal.install(from)?;
        self.checks.count_install(self.node);
        self.rebuild();
        Ok(())
    }
}
