//! The jobs, services, virus scanners and failed logins of each node.

use std::{cmp::Reverse, time::Duration};

use anyhow::Result;
use posthouse_api_types::{
    BackgroundJob, BackgroundJobState, FailureList, FailureView, NodeAntivirus, NodeServices,
};
use posthouse_auth::FailureRecord;
use posthouse_cluster::env::JobStatus;
use serde::{Deserialize, Serialize};

use super::{Answers, Nodes, Query};

/// The maximum number of failed logins in a list.
const MAX_FAILURES: usize = 500;

/// Returns a node's services with their listening addresses.
#[derive(Serialize, Deserialize)]
pub struct Services;

impl Query for Services {
    type Item = NodeServices;
    const NAME: &'static str = "Services";

    async fn answer(&self, node: &Nodes) -> Result<Vec<NodeServices>> {
        Ok(vec![NodeServices { host: node.host.clone(), items: (node.services)() }])
    }
}

/// Returns the status of a node's virus scanners.
#[derive(Serialize, Deserialize)]
pub struct VirusScanners {
    /// Also starts a signature update.
    pub update: bool,
}

impl Query for VirusScanners {
    type Item = NodeAntivirus;
    const NAME: &'static str = "Antivirus";

    async fn answer(&self, node: &Nodes) -> Result<Vec<NodeAntivirus>> {
        Ok(vec![node.antivirus.status(self.update)])
    }
}

/// Returns a node's background jobs.
#[derive(Serialize, Deserialize)]
pub struct Jobs;

impl Query for Jobs {
    type Item = BackgroundJob;
    const NAME: &'static str = "Jobs";

    async fn answer(&self, node: &Nodes) -> Result<Vec<BackgroundJob>> {
        let view = |status: JobStatus| BackgroundJob {
            state: state(&status),
            name: status.name,
            node: node.host.clone(),
            last_run: status.last_run.map(|at| at.0),
            error: status.failure.map(|failure| failure.error),
            restarts: status.restarts,
        };
        Ok(node.state.env.jobs.statuses().into_iter().map(view).collect())
    }
}

fn state(status: &JobStatus) -> BackgroundJobState {
    match status {
        JobStatus { failure: Some(_), .. } => BackgroundJobState::Failed,
        JobStatus { on_standby: true, .. } => BackgroundJobState::Standby,
        JobStatus { last_run: Some(_), .. } => BackgroundJobState::Completed,
        _ => BackgroundJobState::Started,
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Failures {
    name: Option<String>,
    limit: usize,
}

impl Query for Failures {
    type Item = FailureView;
    const NAME: &'static str = "Failures";
    const TIMEOUT: Duration = Duration::from_secs(1);

    async fn answer(&self, node: &Nodes) -> Result<Vec<FailureView>> {
        let records = node.state.auth.failures(self.name.as_deref(), self.limit);
        Ok(records.into_iter().map(|record| failure_view(record, &node.host)).collect())
    }
}

impl Nodes {
    /// Returns the newest failed logins of all nodes, optionally only those of a name or principal.
    /// `limit` is capped.
    pub async fn login_failures(&self, name: Option<&str>, limit: usize) -> FailureList {
        let (name, limit) = (name.map(str::to_owned), limit.min(MAX_FAILURES));
        let Answers { mut items, silent } = self.ask_all(Failures { name, limit }).await;
        items.sort_by_key(|failure| Reverse(failure.at));
        items.truncate(limit);
        FailureList { items, silent }
    }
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
