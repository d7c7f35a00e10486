//! The findings that only one node can observe, such as a port that it cannot bind.

use std::time::Duration;

use anyhow::Result;
use parking_lot::Mutex;
use posthouse_alerts::{Finding, Severity, kind};
use serde::{Deserialize, Serialize};

use super::{Nodes, Query};

/// A node evaluates its findings every few seconds, so older ones show that it has stopped.
const MAX_AGE: Duration = Duration::from_secs(60);

/// The local findings of this node's last evaluation, with its time by the monotonic clock.
#[derive(Default)]
pub struct LocalFindings(Mutex<Option<(Duration, Vec<Finding>)>>);

/// Returns one report, or none if the node has no current findings.
#[derive(Serialize, Deserialize)]
pub(super) struct Findings;

/// The local findings of another node.
#[derive(Serialize, Deserialize)]
pub struct FindingsReport {
    pub node: u64,
    host: String,
    findings: Vec<ReportedFinding>,
}

#[derive(Serialize, Deserialize)]
struct ReportedFinding {
    kind: String,
    subject: String,
    severity: Severity,
    message: String,
    remedy: String,
}

impl FindingsReport {
    fn new(node: u64, host: &str, findings: &[Finding]) -> Self {
        let report = |finding: &Finding| ReportedFinding {
            kind: finding.kind.name.to_owned(),
            subject: finding.subject.clone(),
            severity: finding.severity,
            message: finding.message.clone(),
            remedy: finding.remedy.clone(),
        };
        Self { node, host: host.to_owned(), findings: findings.iter().map(report).collect() }
    }

    /// Returns the findings, each of which names the node.
    pub fn findings(&self) -> impl Iterator<Item = Finding> + '_ {
        self.findings.iter().map(|one| {
            // A later release may report a kind that this one does not have.
            let kind = kind::by_name(&one.kind).unwrap_or(kind::NOT_CHECKED);
            let message = match one.message.contains(&self.host) {
                true => one.message.clone(),
                false => format!("on {}, {}", self.host, one.message),
            };
            let finding = Finding::new(kind, &one.subject, message, &one.remedy);
            Finding { severity: one.severity, ..finding.on_node(self.node) }
        })
    }
}

impl Query for Findings {
    type Item = FindingsReport;
    const NAME: &'static str = "Findings";
    const TIMEOUT: Duration = Duration::from_secs(1);

    async fn answer(&self, node: &Nodes) -> Result<Vec<FindingsReport>> {
        let now = node.state.env.clock.monotonic();
        let last = node.findings.0.lock();
        let current = last.iter().filter(|(at, _)| now.saturating_sub(*at) < MAX_AGE);
        Ok(current.map(|(_, all)| FindingsReport::new(node.state.node, &node.host, all)).collect())
    }
}

impl Nodes {
    /// Keeps those of this node's findings that other nodes cannot observe, for them to ask for.
    pub fn publish_findings(&self, all: &[Finding]) {
        let local = all.iter().filter(|finding| finding.kind.is_local()).cloned().collect();
        *self.findings.0.lock() = Some((self.state.env.clock.monotonic(), local));
    }

    pub async fn findings_of_others(&self) -> Vec<FindingsReport> {
        self.ask_others(Findings).await.items
    }
}
