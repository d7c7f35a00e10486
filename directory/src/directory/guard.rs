//! Makes a check of the configuration and the following change one step, on whichever node another
//! change is made. Every change by an administrator has an audit entry, so an unchanged audit log
//! proves that the check still holds.

use std::{cell::Cell, future, pin::pin, task::Poll};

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
    /// In a rehearsal, whether the work has reached its first change.
    static HAS_REACHED_CHANGE: Cell<bool>;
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

    /// Runs `work` up to its first change, which is not proposed, and returns `None` if it gets that
    /// far. The work is dropped there and sees no error, so it cannot fall back on another way to
    /// make the change. Other effects, and the tasks that it spawns, are not held back.
    pub async fn rehearse<T>(work: impl Future<Output = T>) -> Option<T> {
        let mut work = pin!(work);
        let watched = future::poll_fn(move |context| match work.as_mut().poll(context) {
            _ if HAS_REACHED_CHANGE.with(Cell::get) => Poll::Ready(None),
            poll => poll.map(Some),
        });
        HAS_REACHED_CHANGE.scope(Cell::new(false), watched).await
    }

    /// Returns whether the current task runs within [`Self::rehearse`].
    pub fn is_rehearsal() -> bool {
        HAS_REACHED_CHANGE.try_with(|_| ()).is_ok()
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
    if HAS_REACHED_CHANGE.try_with(|has_reached| has_reached.set(true)).is_ok() {
        return future::pending().await;
    }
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
