//! Tells a request whether it has changed anything, and drops its changes that have no effect
//! together with their audit entries. The state machine decides, so an outdated replica cannot.

use std::cell::Cell;

use super::Directory;
use crate::{Actor, Change, ChangeError, ChangeOutcome, ChangeRefusedError, Feature};

/// What the writes of a task have done. A later variant outweighs an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Writes {
    /// None was seen. The task may still have changed something that does not report its writes.
    Unseen,
    /// All of them would have stored what was already there.
    Unchanged,
    Changed,
}

tokio::task_local! {
    static WRITES: Cell<Writes>;
}

/// Runs `work`, and returns what its writes have done. Tasks that it spawns are not observed.
pub async fn observe_writes<T>(work: impl Future<Output = T>) -> (T, Writes) {
    let observed = async { (work.await, WRITES.with(Cell::get)) };
    WRITES.scope(Cell::new(Writes::Unseen), observed).await
}

/// Returns whether the current task runs within [`observe_writes`].
pub fn is_observing_writes() -> bool {
    WRITES.try_with(Cell::get).is_ok()
}

/// Reports a write outside the directory, or one that was skipped because it had no effect.
pub fn note_write(write: Writes) {
    let _ = WRITES.try_with(|seen| seen.set(seen.get().max(write)));
}

/// Whether the state machine can tell that a change has no effect.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Comparison {
    /// An audit entry or a condition. Alone, it stands for an action outside the directory.
    NothingWritten,
    Possible,
    Impossible,
}

fn comparison(change: &Change) -> Comparison {
    match change {
        Change::All(all) => all.iter().map(comparison).max().unwrap_or(Comparison::NothingWritten),
        Change::Audit(_)
        | Change::AuditAction(_)
        | Change::IfDocument { .. }
        | Change::IfLastAudit(_)
        | Change::IfUnchanged { .. }
        | Change::IfUsersAtMost { .. }
        | Change::IfWatermark { .. } => Comparison::NothingWritten,
        Change::EditMembers { .. }
        | Change::PutAccount(_)
        | Change::PutAccountIn { .. }
        | Change::PutDocument { .. }
        | Change::PutDomain(_)
        | Change::PutEphemeral { .. }
        | Change::PutSource(_)
        | Change::Set(_)
        | Change::SetManualAddressing { .. }
        | Change::SetPublished { .. }
        | Change::SetRights { .. }
        | Change::SetState { .. } => Comparison::Possible,
        _ => Comparison::Impossible,
    }
}

fn if_altered(change: Change) -> Change {
    match change {
        Change::All(all) => Change::All(all.into_iter().chain([Change::IfAltered]).collect()),
        change => Change::All(vec![change, Change::IfAltered]),
    }
}

impl Directory {
    pub(super) async fn submit_observed(
        &self,
        actor: Actor,
        change: Change,
    ) -> Result<ChangeOutcome, ChangeError> {
        let is_compared = is_observing_writes()
            && comparison(&change) == Comparison::Possible
            && Feature::DocumentConditions.is_enabled_at(self.level());
        let change = if is_compared { if_altered(change) } else { change };
        match self.submit_change(actor, change).await {
            Err(ChangeError::Refused(ChangeRefusedError::NoEffect)) => {
                note_write(Writes::Unchanged);
                Ok(ChangeOutcome::default())
            }
            refused @ Err(ChangeError::Refused(_)) => refused,
            result => {
                note_write(Writes::Changed);
                result
            }
        }
    }
}
