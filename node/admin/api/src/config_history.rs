//! The history of the configuration, and its comparison with a pinned file.
//!
//! The history is recorded by comparing the exported objects with their last recorded state, so it
//! has the changes of every route and no secret. Like the pin, it is stored in the directory.

mod authors;
pub(crate) mod log;
mod parts;
pub(crate) mod pin;
mod recorder;
mod shorten;

use std::{sync::Arc, time::Duration};

use posthouse_config::api::ConfigOutcome;
use posthouse_directory::{
    Actor, AuditDetails, AuditEntry, Change, ChangeError, ChangeRefusedError, Directory,
    observe_writes,
};
use posthouse_jobs::{Job, Leadership, fail_run};

use crate::{HttpContext, Problem};
pub use log::Batch;
pub use parts::Part;
pub use recorder::Head;
pub(crate) use recorder::record;

const FIRST_RUN: Duration = Duration::from_secs(3);
const INTERVAL: Duration = Duration::from_secs(20);
/// A synchronisation can rename the accounts that objects refer to, and leaves no audit entry.
const SYNC_INTERVAL: Duration = Duration::from_hours(1);
/// After a run, the job rests this many times as long, so that it takes a small share of a processor.
const REST_FACTOR: u32 = 20;
const MAX_REST: Duration = Duration::from_mins(5);
const REST_AFTER_FAILURE: Duration = Duration::from_mins(1);

/// What the results of a run depend on.
#[derive(PartialEq, Eq)]
struct Inputs {
    audit_sequence: u64,
    /// The pin's document, in which another node may have stored an outdated result.
    pin: Option<Arc<str>>,
}

/// The state of the job.
#[derive(Default)]
struct Watcher {
    /// The inputs of the last run that has succeeded.
    inputs: Option<Inputs>,
    /// The monotonic time of the last run that did not rely on the audit log.
    compared: Option<Duration>,
}

impl Watcher {
    /// Returns whether the export may differ without an audit entry. A restart alone is no reason,
    /// and an export would occupy memory on a node that is otherwise idle.
    fn distrusts_audit(&self, now: Duration, is_same_release: bool, has_sources: bool) -> bool {
        let is_due = self.compared.is_none_or(|at| now >= at + SYNC_INTERVAL);
        !is_same_release || (has_sources && is_due)
    }

    /// Returns whether there was work.
    async fn run(&mut self, context: &Arc<HttpContext>) -> Result<bool, Problem> {
        let (directory, now) = (&context.directory, context.env.clock.monotonic());
        let audit_sequence = last_audit_sequence(directory).await?;
        let is_recorded = recorder::has_reached(directory, audit_sequence);
        let inputs = Inputs { audit_sequence, pin: pin::document(directory) };
        let is_same_release = recorder::is_of_release(directory, &context.version);
        let has_sources = !directory.sources().is_empty();
        let distrusts_audit = self.distrusts_audit(now, is_same_release, has_sources);
        if !distrusts_audit && is_recorded && self.inputs.as_ref() == Some(&inputs) {
            return Ok(false);
        }
        let recorded = match distrusts_audit {
            true => recorder::record_unconditionally(context).await,
            false => record(context).await,
        };
        recorded.and(pin::check(context).await)?;
        self.inputs = Some(inputs);
        if distrusts_audit {
            self.compared = Some(now);
        }
        Ok(true)
    }
}

/// Records the history and checks the pinned file on the leader, until the future is dropped.
pub async fn watch_configuration(context: Arc<HttpContext>) {
    let (directory, clock) = (&context.directory, &context.env.clock);
    let mut job = Job::every(INTERVAL, &context.env).start_after(FIRST_RUN).only_on_leader(
        Leadership::WithQuorum,
        directory,
        context.health.node,
    );
    let (mut watcher, mut rests_until) = (Watcher::default(), Duration::ZERO);
    while job.next_run().await {
        let start = clock.monotonic();
        if start < rests_until || !recorder::is_supported(directory) {
            job.keep_last_result();
            continue;
        }
        let result = watcher.run(&context).await;
        let end = clock.monotonic();
        rests_until = end + (end.saturating_sub(start) * REST_FACTOR).min(MAX_REST);
        match result {
            Ok(true) => {}
            Ok(false) => job.keep_last_result(),
            Err(problem) => {
                rests_until = rests_until.max(end + REST_AFTER_FAILURE);
                fail_run(problem.message);
            }
        }
    }
}

/// Records the pending changes, so that they stay apart from those of a file or a restore.
pub(crate) async fn before_apply(context: &Arc<HttpContext>) {
    leave_to_job(record(context).await);
}

/// Records what a file or a restore has changed, and updates the finding about the pinned file.
pub(crate) async fn after_apply(context: &Arc<HttpContext>, outcome: &ConfigOutcome) {
    if outcome.changed && outcome.next_plan.is_none() {
        leave_to_job(record(context).await);
        leave_to_job(pin::check(context).await.map(drop));
    }
}

/// A failure must not fail the request, because the job repeats the work and reports its errors.
fn leave_to_job(result: Result<(), Problem>) {
    if let Err(problem) = result {
        let error = problem.message;
        tracing::debug!(target: "debug", error, "the configuration history is left to its job");
    }
}

/// Writes a result. Returns false if its condition fails, because another node has written one.
async fn write_result(directory: &Directory, change: Change) -> Result<bool, Problem> {
    let write = directory.change(Actor::System("configuration history".to_owned()), change);
    // The request that has caused the write must not report it as its own change.
    match observe_writes(write).await.0 {
        Ok(()) => Ok(true),
        Err(ChangeError::Refused(ChangeRefusedError::ConcurrentModification)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Returns whether an entry only records a sign-in. Entries have no type, so the text has to tell.
fn is_sign_in(entry: &AuditEntry) -> bool {
    entry.details == AuditDetails::default() && entry.text.starts_with("signed in ")
}

/// Returns the number of the last audit entry that can stand for a change.
async fn last_audit_sequence(directory: &Directory) -> Result<u64, Problem> {
    let last = directory.search_audit_log(None, 1, |entry| !is_sign_in(entry)).await?;
    Ok(last.first().map_or(0, |entry| entry.sequence))
}

/// Runs work that can take a second in a large configuration.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let joined = tokio::task::spawn_blocking(work).await;
    joined.map_err(|error| Problem::internal(&error.to_string()))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_release_or_a_directory_causes_an_export_without_an_audit_entry() {
        let (long_ago, just_now) = (Some(Duration::ZERO), Some(SYNC_INTERVAL));
        for (compared, is_same_release, has_sources, expected) in [
            (None, true, false, false),
            (long_ago, true, false, false),
            (just_now, true, true, false),
            (None, true, true, true),
            (long_ago, true, true, true),
            (just_now, false, false, true),
        ] {
            let watcher = Watcher { compared, ..Watcher::default() };
            let exports = watcher.distrusts_audit(SYNC_INTERVAL, is_same_release, has_sources);
            assert_eq!(exports, expected, "{compared:?} {is_same_release} {has_sources}");
        }
    }
}
