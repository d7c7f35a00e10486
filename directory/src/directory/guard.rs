//! Makes a check of the configuration and the following change one step, on whichever node another
//! change is made. Every change by an administrator has an audit entry, so an unchanged audit log
//! proves that the check still holds.

use std::cell::Cell;

use super::Directory;
use crate::{Change, ChangeError, ChangeRefusedError, Feature, machine::last_audit_sequence};

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The next change requires this last audit entry.
    Armed(u64),
    Off,
    Overtaken,
}

tokio::task_local! {
    static STATE: Cell<State>;
}

/// A point in the history of the configuration.
pub struct ChangeGuard(State);

impl ChangeGuard {
    /// A guard that permits everything.
    pub const OFF: Self = Self(State::Off);

    /// Runs `work`, whose first change is refused if another one has been made since this point.
    /// Returns `None` in that case.
    pub async fn run<T>(self, work: impl Future<Output = T>) -> Option<T> {
        let guarded = async {
            let result = work.await;
            (STATE.with(Cell::get) != State::Overtaken).then_some(result)
        };
        STATE.scope(Cell::new(self.0), guarded).await
    }
}

impl Directory {
    /// Returns the present point. Reads that follow see all changes up to it.
    pub async fn change_guard(&self) -> ChangeGuard {
        // Without a quorum, nothing can change.
        if !self.supports(Feature::DocumentConditions) || self.read_only_reason().is_some() {
            return ChangeGuard::OFF;
        }
        let last = self.inner.readers.read(|db| Ok(last_audit_sequence(db)?)).await;
        match (last, self.catch_up().await) {
            (Ok(last), Ok(())) => ChangeGuard(State::Armed(last)),
            _ => ChangeGuard::OFF,
        }
    }
}

fn is_only_audit(change: &Change) -> bool {
    match change {
        Change::All(changes) => changes.iter().all(is_only_audit),
        other => matches!(other, Change::Audit(_) | Change::AuditAction(_)),
    }
}

/// Passes a change to `submit`, with the condition of the current task's guard.
pub(super) async fn guarded<T, F: Future<Output = Result<T, ChangeError>>>(
    change: Change,
    submit: impl FnOnce(Change) -> F,
) -> Result<T, ChangeError> {
    let last = match STATE.try_with(Cell::get) {
        Ok(State::Armed(last)) => last,
        Ok(State::Overtaken) => return Err(ChangeRefusedError::ConcurrentModification.into()),
        _ => return submit(change).await,
    };
    STATE.with(|state| state.set(State::Off));
    let mut all = vec![Change::IfLastAudit(last)];
    match change {
        // It reports a change outside the directory, which has already been made.
        change if is_only_audit(&change) => return submit(change).await,
        Change::All(changes) => all.extend(changes),
        change => all.push(change),
    }
    let result = submit(Change::All(all)).await;
    if let Err(ChangeError::Refused(ChangeRefusedError::ConcurrentModification)) = result {
        STATE.with(|state| state.set(State::Overtaken));
    }
    result
}
