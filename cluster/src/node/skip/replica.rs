//! A replica's part in the agreement to skip a log entry.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    FailedEntry, GroupId, MachineError, NodeId, StateMachine,
    env::{BoxFuture, Disk},
    group::WeakGroupRegistry,
    network::RequestHandler,
    raft::skip_markers::{Mark, SkipMarkers},
};

#[derive(Serialize, Deserialize)]
pub(super) struct SkipRequest {
    pub group: GroupId,
    pub entry: FailedEntry,
    pub step: Step,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Step {
    Query,
    /// Promises not to apply the entry, unless it is already applied.
    Hold,
    Skip,
    /// Withdraws the promise.
    Release,
}

/// The response to every step: the state of the entry before that step.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum EntryState {
    /// The entry has failed, or the replica has not reached it.
    NotApplied,
    Applied,
    Held,
    Skipped,
}

/// Handles the requests for all groups of a node.
#[derive(Clone)]
pub(in crate::node) struct SkipService {
    groups: WeakGroupRegistry,
    needs_restart: Arc<AtomicBool>,
}

impl SkipService {
    pub(in crate::node) fn new(groups: WeakGroupRegistry) -> Self {
        Self { groups, needs_restart: Arc::default() }
    }

    pub(super) fn needs_restart(&self) -> bool {
        self.needs_restart.load(Ordering::SeqCst)
    }

    pub(super) async fn execute(&self, request: SkipRequest) -> Result<EntryState, String> {
        let group = self.groups.get(request.group)?.inner;
        let markers = group.machine.skip_markers.clone();
        let disk = group.env.disk.clone();
        let service = self.clone();
        let state = group.machine.run_even_if_failed(move |machine| {
            let state = entry_state(machine, &markers, &request.entry)?;
            service.record_step(&request, state, &markers, disk.as_ref())?;
            Ok(state)
        });
        state.await.map_err(|error| error.to_string())
    }

    fn record_step(
        &self,
        SkipRequest { group, entry, step }: &SkipRequest,
        state: EntryState,
        markers: &SkipMarkers,
        disk: &dyn Disk,
    ) -> std::io::Result<()> {
        match (step, state) {
            (Step::Hold, EntryState::NotApplied) => markers.add(disk, entry, Mark::Held)?,
            (Step::Skip, EntryState::NotApplied | EntryState::Held) => {
                markers.add(disk, entry, Mark::Skipped)?;
                tracing::warn!(target: "warning", group = group.0, index = entry.index,
                    kind = entry.kind, "a log entry is skipped at an administrator's request");
                self.needs_restart.store(true, Ordering::SeqCst);
            }
            (Step::Release, EntryState::Held) => {
                markers.release(disk, entry)?;
                self.needs_restart.store(true, Ordering::SeqCst);
            }
            _ => {}
        }
        Ok(())
    }
}

fn entry_state(
    machine: &mut dyn StateMachine,
    markers: &SkipMarkers,
    entry: &FailedEntry,
) -> Result<EntryState, MachineError> {
    let is_past = machine.applied()?.is_some_and(|applied| applied.index >= entry.index);
    Ok(match markers.get(entry.index, entry.digest) {
        Some(Mark::Skipped) => EntryState::Skipped,
        _ if is_past => EntryState::Applied,
        Some(Mark::Held) => EntryState::Held,
        None => EntryState::NotApplied,
    })
}

impl RequestHandler for SkipService {
    fn handle(&self, _from: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>> {
        let service = self.clone();
        Box::pin(async move {
            let request = postcard::from_bytes(&request).map_err(|error| error.to_string())?;
            let state = service.execute(request).await?;
            postcard::to_vec(&state).map(Bytes::from).map_err(|error| error.to_string())
        })
    }
}
