//! Named fail points at which a test can abort the process. A fail point costs one comparison in
//! debug builds and nothing in release builds.

/// The environment variable that selects a fail point. An optional count after `:` selects the
/// visit at which it triggers: `staged:3` aborts at the third visit of `staged`.
pub const ENV_VAR: &str = "POSTHOUSE_FAIL_POINT";

/// Before a batch of log records is written.
pub const LOG_BEFORE_WRITE: &str = "log-before-write";
/// After a batch is written and before it is synced.
pub const LOG_AFTER_WRITE: &str = "log-after-write";
/// After a batch is synced and before its callbacks run.
pub const LOG_AFTER_SYNC: &str = "log-after-sync";
/// Before a batch of committed commands is applied.
pub const BEFORE_APPLY: &str = "before-apply";
/// After a batch is applied and before the result is published.
pub const AFTER_APPLY: &str = "after-apply";
/// Before a command's response is returned to its proposer.
pub const BEFORE_RESPONSE: &str = "before-answer";
/// Before a state machine is made durable.
pub const CHECKPOINT_BEFORE: &str = "checkpoint-before";
/// After a state machine is made durable and before the log is purged.
pub const CHECKPOINT_AFTER: &str = "checkpoint-after";
/// After a purge is on disk.
pub const PURGE_AFTER: &str = "purge-after";

/// `job-panic=<name>` makes a supervised job panic whenever it starts.
pub const JOB_PANIC: &str = "job-panic";
/// `apply-panic=<kind>` makes every command of that kind panic before its transaction commits.
pub const APPLY_PANIC: &str = "apply-panic";
/// `apply-error=<kind>` makes every command of that kind end with an invalid SQL statement.
pub const APPLY_ERROR: &str = "apply-error";

/// The fail points of this crate that abort the process. Dependent crates have their own lists.
pub const POINTS: &[&str] = &[
    LOG_BEFORE_WRITE,
    LOG_AFTER_WRITE,
    LOG_AFTER_SYNC,
    BEFORE_APPLY,
    AFTER_APPLY,
    BEFORE_RESPONSE,
    CHECKPOINT_BEFORE,
    CHECKPOINT_AFTER,
    PURGE_AFTER,
];

/// Aborts the process, as `kill -9` would, if the fail point `name` is set and this visit triggers
/// it.
#[inline]
pub fn hit(name: &str) {
    #[cfg(debug_assertions)]
    armed::hit(name);
    #[cfg(not(debug_assertions))]
    let _ = name;
}

/// Returns whether the fail point `name=subject` is set. The caller injects the failure.
pub fn is_set(name: &str, subject: &str) -> bool {
    subject_of(name) == Some(subject)
}

/// Injects the failures [`APPLY_PANIC`] and [`APPLY_ERROR`] into a command of the given kind.
pub fn after_command(db: &rusqlite::Connection, kind: impl Fn() -> String) -> rusqlite::Result<()> {
    let is_selected = |name| subject_of(name).is_some_and(|subject| kind().contains(subject));
    assert!(!is_selected(APPLY_PANIC), "fail point");
    if is_selected(APPLY_ERROR) { db.execute_batch("SELECT fail_point") } else { Ok(()) }
}

/// Returns the subject if the fail point `name=subject` is set.
fn subject_of(name: &str) -> Option<&'static str> {
    #[cfg(debug_assertions)]
    let point = armed::name();
    #[cfg(not(debug_assertions))]
    let point: Option<&str> = None;
    point?.strip_prefix(name)?.strip_prefix('=')
}

#[cfg(debug_assertions)]
mod armed {
    use std::sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    };

    static POINT: OnceLock<Option<(String, u64)>> = OnceLock::new();
    static VISITS: AtomicU64 = AtomicU64::new(0);

    fn parse() -> Option<(String, u64)> {
        let value = std::env::var(super::ENV_VAR).ok()?;
        match value.split_once(':') {
            Some((name, visit)) => Some((name.to_owned(), visit.parse().ok()?)),
            None => Some((value, 1)),
        }
    }

    pub(super) fn name() -> Option<&'static str> {
        POINT.get_or_init(parse).as_ref().map(|(name, _)| name.as_str())
    }

    pub(super) fn hit(name: &str) {
        let Some((point, visit)) = POINT.get_or_init(parse) else { return };
        if point == name && VISITS.fetch_add(1, Ordering::SeqCst) + 1 == *visit {
            std::process::abort();
        }
    }
}
