//! Stores the result of the last health check for all nodes, so that the admin console shows
//! problems before users notice them.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change};
use serde::{Deserialize, Serialize};

use super::{CheckStatus, DoctorFinding, Membership};

const SPACE: &str = "check-up";
const KEY: &[u8] = b"last";
/// The interval between health checks.
const CHECK_INTERVAL: Duration = Duration::from_hours(1);
/// The interval between health checks while there are problems.
const RECHECK_INTERVAL: Duration = Duration::from_mins(15);
/// The time after which a result expires.
const RESULT_TTL: Duration = Duration::from_hours(3);
/// The maximum number of stored problems.
const MAX_PROBLEMS: usize = 20;
/// The maximum length of each message and remedy, in bytes, so that the whole result fits into one
/// ephemeral directory entry.
const MAX_TEXT_LEN: usize = 700;
/// Checks whose findings the admin console's start page already shows by other means.
const REPORTED_ELSEWHERE: &[&str] = &["reading", "conflicts", "keytab"];

/// A problem found by the health check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthProblem {
    /// The check and the directory that it concerns. Earlier releases omit this field.
    #[serde(default)]
    pub subject: String,
    /// Whether logins are currently failing.
    #[serde(rename = "grave")]
    pub critical: bool,
    /// A description of the problem.
    pub message: String,
    /// The suggested remedy.
    pub remedy: String,
}

#[derive(Default, Serialize, Deserialize)]
struct HealthCheckResult {
    /// The time of the check, in milliseconds since the Unix epoch.
    at: u64,
    #[serde(rename = "troubles")]
    problems: Vec<HealthProblem>,
    /// The number of failed checks, including those omitted from `problems`.
    #[serde(default)]
    failed: usize,
    #[serde(default)]
    warnings: usize,
    /// The client host name at the time of the check.
    #[serde(default)]
    client_host: Option<String>,
}

impl HealthCheckResult {
    fn from_findings(findings: &[DoctorFinding], now: Timestamp) -> Self {
        let count = |verdict| findings.iter().filter(|finding| finding.verdict == verdict).count();
        let (failed, warnings) = (count(CheckStatus::Failed), count(CheckStatus::Warning));
        Self { at: now.0, problems: problems(findings), failed, warnings, client_host: None }
    }

    fn is_stale(&self, now: Timestamp) -> bool {
        let interval = if self.problems.is_empty() { CHECK_INTERVAL } else { RECHECK_INTERVAL };
        now.since(Timestamp(self.at)) >= interval
    }
}

impl Membership {
    /// Returns the problems found by the last health check on any node. The list is empty if the
    /// result has expired.
    pub fn problems(&self) -> Vec<HealthProblem> {
        self.last_result().map(|last| last.problems).unwrap_or_default()
    }

    /// Returns whether another health check is due. A new client host name makes it due, so that
    /// missing keys are reported before users set up their clients.
    pub fn is_health_check_due(&self) -> bool {
        let is_outdated = |last: HealthCheckResult| {
            last.is_stale(self.now()) || last.client_host != self.directory.client_host_name()
        };
        !self.directory.sources().is_empty() && self.last_result().is_none_or(is_outdated)
    }

    fn last_result(&self) -> Option<HealthCheckResult> {
        let value = self.auth.inner.directory.ephemeral(SPACE, KEY)?;
        serde_json::from_slice(&value).ok()
    }

    /// Sets the metrics from the last health check on any node, so that a node that ran an earlier
    /// check does not keep exporting stale values.
    pub fn update_metrics(&self) {
        let last = self.last_result().unwrap_or_default();
        for (name, count) in [("failed", last.failed), ("warning", last.warnings)] {
            metrics::gauge!("posthouse_checkup_findings", "verdict" => name).set(count as f64);
        }
    }

    /// Stores the findings for all nodes.
    pub(super) async fn store_findings(&self, findings: &[DoctorFinding]) {
        let last = HealthCheckResult {
            client_host: self.directory.client_host_name(),
            ..HealthCheckResult::from_findings(findings, self.now())
        };
        let change = Change::PutEphemeral {
            space: SPACE.to_owned(),
            key: KEY.to_vec(),
            value: serde_json::to_vec(&last).ok(),
            expires: self.now().after(RESULT_TTL),
            only_new: false,
        };
        let actor = Actor::System("health check".to_owned());
        if let Err(error) = self.auth.inner.directory.change(actor, change).await {
            tracing::debug!(target: "debug", %error, "cannot store the health check result");
        }
    }
}

fn problems(findings: &[DoctorFinding]) -> Vec<HealthProblem> {
    let is_problem = |finding: &&DoctorFinding| {
        finding.verdict != CheckStatus::Ok && !REPORTED_ELSEWHERE.contains(&finding.check)
    };
    let short = |text: &str| {
        text.get(..text.floor_char_boundary(MAX_TEXT_LEN)).unwrap_or_default().to_owned()
    };
    let problem = |finding: &DoctorFinding| HealthProblem {
        subject: format!("{} {}", finding.directory, finding.check).trim_start().to_owned(),
        critical: finding.verdict == CheckStatus::Failed,
        message: short(&match finding.directory.as_str() {
            "" => finding.detail.clone(),
            directory => format!("{directory}: {}", finding.detail),
        }),
        remedy: short(&finding.remedy),
    };
    let mut all: Vec<HealthProblem> = findings.iter().filter(is_problem).map(problem).collect();
    all.sort_by_key(|problem| !problem.critical);
    all.truncate(MAX_PROBLEMS);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problems_are_sorted_by_severity_and_bounded() {
        let finding = |check, verdict, detail: &str| DoctorFinding {
            check,
            directory: "ad.test".into(),
            verdict,
            detail: detail.into(),
            remedy: "ü".repeat(10_000),
        };
        let mut findings = vec![
            finding("clock", CheckStatus::Ok, "good"),
            finding("certificate", CheckStatus::Warning, "ends soon"),
            finding("reading", CheckStatus::Failed, "shown by the source"),
            finding("names", CheckStatus::Failed, "missing"),
        ];
        let reported: Vec<_> =
            problems(&findings).into_iter().map(|t| (t.critical, t.message)).collect();
        let want = [(true, "ad.test: missing"), (false, "ad.test: ends soon")];
        assert_eq!(reported, want.map(|(critical, text)| (critical, text.to_owned())));
        findings
            .extend((0..500).map(|_| finding("names", CheckStatus::Failed, &"\"".repeat(5_000))));
        let last = HealthCheckResult::from_findings(&findings, Timestamp(u64::MAX));
        assert_eq!((last.failed, last.warnings), (502, 1));
        assert!(serde_json::to_vec(&last).unwrap().len() < 64 << 10);
    }

    #[test]
    fn check_repeats_sooner_while_problems_exist() {
        let problem = HealthProblem { critical: true, ..HealthProblem::default() };
        for (problems, minutes, stale) in [
            (vec![], 59, false),
            (vec![], 60, true),
            (vec![problem.clone()], 14, false),
            (vec![problem], 15, true),
        ] {
            let last = HealthCheckResult { at: 1_000, problems, ..HealthCheckResult::default() };
            assert_eq!(last.is_stale(Timestamp(1_000 + minutes * 60_000)), stale, "{minutes}");
        }
    }
}
