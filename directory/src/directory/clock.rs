//! Reads and advances the guarded time.

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use posthouse_cluster::{MachineError, Timestamp, env::Clock};
use rusqlite::Connection;
use uuid::Uuid;

use crate::{
    Actor, AuditEntry, ChangeError, ClockStatus, Directory, DocumentSpace, GuardedTime,
    machine::{DATABASE_FILE, RESTORE_ACTOR, read_audit},
};

/// Ties the stored time to the monotonic clock of this node.
pub(super) struct ClockAnchor {
    /// The text from which `stored` was decoded, or `None` if `stored` is an estimate.
    text: Option<Arc<str>>,
    stored: Arc<GuardedTime>,
    first_seen: Duration,
}

impl ClockAnchor {
    /// Returns the anchor that applies until a time is stored.
    pub(super) fn estimate(clock: &dyn Clock, activity: &[Timestamp]) -> Self {
        let stored = Arc::new(GuardedTime::estimate(clock.now(), activity));
        Self { text: None, stored, first_seen: clock.monotonic() }
    }
}

/// Returns when the database in `folder` was last written, which a shutdown does. This must be
/// called before the database is opened.
pub(super) fn last_write(folder: &Path) -> Option<Timestamp> {
    let modified = folder.join(DATABASE_FILE).metadata().ok()?.modified().ok()?;
    Some(Timestamp(0).after(modified.duration_since(UNIX_EPOCH).ok()?))
}

/// Returns the times of the last audit entry and of the last write. What a restore has written does
/// not count, because the clock that is to be checked has dated it.
pub(super) fn activity(
    db: &Connection,
    last_write: Option<Timestamp>,
) -> Result<Vec<Timestamp>, MachineError> {
    let is_restore =
        |entry: &AuditEntry| matches!(&entry.actor, Actor::System(name) if name == RESTORE_ACTOR);
    Ok(match read_audit(db, None, 2, |_| true)?.as_slice() {
        [last, before] if is_restore(last) => vec![before.at],
        [last, ..] => [last.at].into_iter().chain(last_write).collect(),
        [] => Vec::new(),
    })
}

impl Directory {
    /// Reads this node's wall clock and the guarded time. All code that erases by age, or that dates
    /// a record for that purpose, must take its time from the result.
    pub fn clock_status(&self) -> ClockStatus {
        let clock = &self.environment().clock;
        let mut anchor = self.inner.clock_anchor.lock();
        let text = self.document(DocumentSpace::GuardedTime, Uuid::nil().as_bytes());
        if text.is_some() && text != anchor.text {
            // An unreadable document pauses expiry until the clock is confirmed.
            let stored = self.get(Uuid::nil()).ok().flatten();
            let stored = stored.unwrap_or_else(|| GuardedTime::starting_at(GuardedTime::EARLIEST));
            *anchor = ClockAnchor { text, stored: Arc::new(stored), first_seen: clock.monotonic() };
        }
        let elapsed = clock.monotonic().saturating_sub(anchor.first_seen);
        ClockStatus { clock: clock.now(), stored: anchor.stored.clone(), elapsed }
    }

    /// Stores the guarded time if a write is due. Only the leader of the domain group calls this,
    /// with the wall-clock time of the cluster.
    pub async fn advance_guarded_time(&self, clock: Timestamp) -> Result<(), ChangeError> {
        if self.next_guarded_time(clock).is_none() {
            return Ok(());
        }
        // A new leader may not have applied its predecessor's last write or a confirmation yet.
        self.catch_up().await?;
        match self.next_guarded_time(clock) {
            Some(next) => self.change(Actor::System("guarded time".into()), next.to_change()).await,
            None => Ok(()),
        }
    }

    fn next_guarded_time(&self, clock: Timestamp) -> Option<GuardedTime> {
        let status = ClockStatus { clock, ..self.clock_status() };
        let next = status.advanced().readable(self.supports(crate::Feature::ClockGain));
        (status.is_write_due(&next) || !self.contains::<GuardedTime>(Uuid::nil())).then_some(next)
    }
}
