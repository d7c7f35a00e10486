//! Stores the result of the last health check for all nodes, so that the admin console shows
//! problems before users notice them.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change};
use serde::{Deserialize, Serialize};

use super::{Finding, Membership, Verdict};

const SPACE: &str = "check-up";
const KEY: &[u8] = b"last";
/// The interval between health checks.
const EVERY: Duration = Duration::from_hours(1);
/// The interval between health checks while there are problems.
const AGAIN: Duration = Duration::from_mins(15);
/// The time after which a result expires.
const KEPT: Duration = Duration::from_hours(3);
/// The maximum number of stored problems.
const MAX_KEPT: usize = 20;
/// The maximum length of each text, in bytes, so that the whole result fits into one ephemeral
/// value.
const MAX_TEXT: usize = 700;
/// Checks whose findings the admin console's start page already shows by other means.
const SHOWN_ANYHOW: &[&str] = &["reading", "keytab"];

/// A problem found by the health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trouble {
    /// Whether logins are currently failing.
    pub grave: bool,
    /// A description of the problem.
    pub message: String,
    /// The suggested remedy.
    pub remedy: String,
}

#[derive(Default, Serialize, Deserialize)]
struct Last {
    /// The time of the check, in milliseconds since the Unix epoch.
    at: u64,
    troubles: Vec<Trouble>,
    /// The number of failed checks, including those omitted from `problems`.
    #[serde(default)]
    failed: usize,
    #[serde(default)]
    warnings: usize,
}

impl Last {
    fn of(findings: &[Finding], now: Timestamp) -> Self {
        let count = |verdict| findings.iter().filter(|finding| finding.verdict == verdict).count();
        let (failed, warnings) = (count(Verdict::Failed), count(Verdict::Warning));
        Self { at: now.0, troubles: troubles(findings), failed, warnings }
    }

    fn is_over(&self, now: Timestamp) -> bool {
        let pause = if self.troubles.is_empty() { EVERY } else { AGAIN };
        now.since(Timestamp(self.at)) >= pause
    }
}

impl Membership {
    /// Returns the problems found by the last health check on any node. The list is empty if the
    /// result has expired.
    pub fn troubles(&self) -> Vec<Trouble> {
        self.last().map(|last| last.troubles).unwrap_or_default()
    }

    /// Returns whether another health check is due.
    pub fn is_check_up_due(&self) -> bool {
        let is_due = || self.last().is_none_or(|last| last.is_over(self.now()));
        !self.directory.sources().is_empty() && is_due()
    }

    fn last(&self) -> Option<Last> {
        let value = self.auth.inner.people.ephemeral(SPACE, KEY)?;
        serde_json::from_slice(&value).ok()
    }

    /// Sets the metrics from the last health check on any node, so that a node that ran an earlier
    /// check does not keep exporting stale values.
    pub fn count(&self) {
        let last = self.last().unwrap_or_default();
        for (name, count) in [("failed", last.failed), ("warning", last.warnings)] {
            metrics::gauge!("posthouse_checkup_findings", "verdict" => name).set(count as f64);
        }
    }

    /// Stores the findings for all nodes.
    pub(super) async fn remember(&self, findings: &[Finding]) {
        let last = Last::of(findings, self.now());
        let change = Change::PutEphemeral {
            space: SPACE.to_owned(),
            key: KEY.to_vec(),
            value: serde_json::to_vec(&last).ok(),
            expires: self.now().after(KEPT),
            only_new: false,
        };
        let actor = Actor::System("check-up".to_owned());
        if let Err(error) = self.auth.inner.people.change(actor, change).await {
            tracing::debug!(target: "debug", %error, "the check-up is not kept");
        }
    }
}

fn troubles(findings: &[Finding]) -> Vec<Trouble> {
    let is_wrong = |finding: &&Finding| {
        finding.verdict != Verdict::Ok && !SHOWN_ANYHOW.contains(&finding.check)
    };
    let short =
        |text: &str| text.get(..text.floor_char_boundary(MAX_TEXT)).unwrap_or_default().to_owned();
    let trouble = |finding: &Finding| Trouble {
        grave: finding.verdict == Verdict::Failed,
        message: short(&match finding.directory.as_str() {
            "" => finding.detail.clone(),
            directory => format!("{directory}: {}", finding.detail),
        }),
        remedy: short(&finding.remedy),
    };
    let mut all: Vec<Trouble> = findings.iter().filter(is_wrong).map(trouble).collect();
    all.sort_by_key(|trouble| !trouble.grave);
    all.truncate(MAX_KEPT);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_wrong_is_told_the_gravest_first_and_fits() {
        let finding = |check, verdict, detail: &str| Finding {
            check,
            directory: "ad.test".into(),
            verdict,
            detail: detail.into(),
            remedy: "ü".repeat(10_000),
        };
        let mut findings = vec![
            finding("clock", Verdict::Ok, "good"),
            finding("certificate", Verdict::Warning, "ends soon"),
            finding("reading", Verdict::Failed, "shown by the source"),
            finding("names", Verdict::Failed, "missing"),
        ];
        let told: Vec<_> = troubles(&findings).into_iter().map(|t| (t.grave, t.message)).collect();
        let want = [(true, "ad.test: missing"), (false, "ad.test: ends soon")];
        assert_eq!(told, want.map(|(grave, text)| (grave, text.to_owned())));
        findings.extend((0..500).map(|_| finding("names", Verdict::Failed, &"\"".repeat(5_000))));
        let last = Last::of(&findings, Timestamp(u64::MAX));
        assert_eq!((last.failed, last.warnings), (502, 1));
        assert!(serde_json::to_vec(&last).unwrap().len() < 64 << 10);
    }

    #[test]
    fn it_is_repeated_sooner_while_something_is_wrong() {
        let trouble = Trouble { grave: true, message: String::new(), remedy: String::new() };
        for (troubles, minutes, over) in [
            (vec![], 59, false),
            (vec![], 60, true),
            (vec![trouble.clone()], 14, false),
            (vec![trouble], 15, true),
        ] {
            let last = Last { at: 1_000, troubles, ..Last::default() };
            assert_eq!(last.is_over(Timestamp(1_000 + minutes * 60_000)), over, "{minutes}");
        }
    }
}
