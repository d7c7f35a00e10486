//! The job results and failed logins of this node, as it reports them to the API and to its peers.

use posthouse_api_types::{BackgroundJob, BackgroundJobState, FailureView};
use posthouse_auth::{Authenticator, FailureRecord};
use posthouse_cluster::env::{JobRegistry, JobStatus};

/// The maximum number of failed logins in a list.
pub const MAX_FAILURES: usize = 500;

/// Returns the jobs of this node, whose name is `host`.
pub fn local_jobs(registry: &JobRegistry, host: &str) -> Vec<BackgroundJob> {
    let view = |status: JobStatus| BackgroundJob {
        state: state(&status),
        name: status.name,
        node: host.to_owned(),
        last_run: status.last_run.map(|at| at.0),
        error: status.failure.map(|failure| failure.error),
        restarts: status.restarts,
    };
    registry.statuses().into_iter().map(view).collect()
}

fn state(status: &JobStatus) -> BackgroundJobState {
    match status {
        JobStatus { failure: Some(_), .. } => BackgroundJobState::Failed,
        JobStatus { on_standby: true, .. } => BackgroundJobState::Standby,
        JobStatus { last_run: Some(_), .. } => BackgroundJobState::Completed,
        _ => BackgroundJobState::Started,
    }
}

/// Returns the newest failures recorded on the node `host`, optionally only those of `name`.
/// `limit` is capped.
pub fn newest_failures(
    auth: &Authenticator,
    host: &str,
    name: Option<&str>,
    limit: usize,
) -> Vec<FailureView> {
    let records = auth.failures(name, limit.min(MAX_FAILURES)).into_iter();
    records.map(|record| failure_view(record, host)).collect()
}

fn failure_view(record: FailureRecord, host: &str) -> FailureView {
    FailureView {
        node: host.to_owned(),
        at: record.at.0,
        service: record.service,
        address: record.address.to_string(),
        mechanism: record.mechanism,
        name: record.name,
        reason: record.reason.to_string(),
        codes: record.codes,
        findings: record.findings,
        remedies: record.remedies,
    }
}
