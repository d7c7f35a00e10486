//! The results of a fault injection run. They are saved after each round so that the run can be
//! resumed, and are printed as Markdown tables.

use std::{collections::BTreeMap, fmt::Write, fs, path::Path};

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::{
    checker::{CheckReport, Violation, ViolationKind, tally::WorkloadTotals},
    nemesis::{Fault, timeline::Gaps},
};

/// The totals over all rounds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Scorecard {
    /// The seed of the run.
    pub seed: u64,
    /// The number of rounds, which is also the number of the next round.
    pub rounds: u64,
    /// The number of injected faults by kind.
    pub faults: BTreeMap<Fault, u64>,
    /// The longest gaps in accepted mail during each kind of fault.
    #[serde(default)]
    pub fault_gaps: BTreeMap<Fault, Gaps>,
    /// The duration of the load in seconds.
    pub seconds: f64,
    /// The number of operations.
    pub operations: u64,
    /// The number of acknowledged messages.
    pub acknowledged: u64,
    /// The number of acknowledged events with an attendee.
    #[serde(default)]
    pub meetings: u64,
    /// The number of messages with an unknown outcome, and how many of them were delivered.
    pub unknown: (u64, u64),
    /// The number of temporarily rejected messages, and how many of them were delivered.
    pub refused: (u64, u64),
    /// The numbers of operations with a temporary error, with a permanent error and without a
    /// response.
    pub errors: (u64, u64, u64),
    /// The numbers of register operations and of registers.
    pub registers: (u64, u64),
    /// For each round, the longest time without an acknowledged delivery, in milliseconds.
    pub gaps: Vec<u64>,
    /// For each round, the time until the cluster was healthy again, in milliseconds.
    pub healing: Vec<u64>,
    /// The acknowledged operations of the workloads.
    #[serde(default)]
    pub workloads: WorkloadTotals,
    /// All violations, each with the seed of its round.
    pub violations: Vec<(u64, Violation)>,
    /// The number of rounds whose acknowledged mail could not be checked.
    #[serde(default)]
    pub rounds_without_verdict: u64,
    /// The errors of rounds that could not be completed.
    pub failures: Vec<String>,
}

impl Scorecard {
    /// Loads the saved scorecard if it has this seed, and creates a new one otherwise.
    pub fn load(path: &Path, seed: u64) -> Self {
        let saved = fs::read_to_string(path).ok().and_then(|text| serde_json::from_str(&text).ok());
        saved
            .filter(|saved: &Self| saved.seed == seed)
            .unwrap_or_else(|| Self { seed, ..Self::default() })
    }

    /// Saves the scorecard by atomically replacing the file.
    pub fn save(&self, path: &Path) -> Result<()> {
        let new = path.with_extension("new");
        fs::write(&new, serde_json::to_string_pretty(self)?)?;
        Ok(fs::rename(new, path)?)
    }

    /// Adds the results of a round.
    pub fn add(&mut self, seed: u64, faults: &[Fault], seconds: f64, report: CheckReport) {
        self.rounds += 1;
        self.seconds += seconds;
        for fault in faults {
            *self.faults.entry(*fault).or_default() += 1;
        }
        self.operations += report.operations;
        self.acknowledged += report.acknowledged;
        self.meetings += report.meetings;
        self.workloads.add(&report);
        add(&mut self.unknown, report.unknown);
        add(&mut self.refused, report.refused);
        add(&mut self.registers, report.registers);
        self.errors.0 += report.errors.0;
        self.errors.1 += report.errors.1;
        self.errors.2 += report.errors.2;
        self.violations.extend(report.violations.into_iter().map(|found| (seed, found)));
    }

    /// Adds the error that has ended a round. Unless [`Self::add`] has counted that round, it has no verdict.
    pub fn add_failure(&mut self, round: u64, error: &anyhow::Error) {
        let has_verdict = self.rounds > round;
        self.rounds = round + 1;
        self.rounds_without_verdict += u64::from(!has_verdict);
        let outcome = if has_verdict { "failed" } else { "has no verdict" };
        self.failures.push(format!("round {round} of seed {} {outcome}: {error:#}", self.seed));
    }

    /// Adds the gaps that were measured during one fault.
    pub fn add_gaps(&mut self, fault: Fault, gaps: Gaps) {
        let longest = self.fault_gaps.entry(fault).or_default();
        *longest = longest.max(gaps);
    }

    /// Returns the total number of injected faults.
    pub fn total(&self) -> u64 {
        self.faults.values().sum()
    }

    fn count(&self, kind: ViolationKind) -> usize {
        self.violations.iter().filter(|(_, found)| found.kind == kind).count()
    }

    /// Formats the results as Markdown tables.
    pub fn markdown(&self) -> String {
        let mut text =
            String::from("| Fault | Injected | Longest gap | Longest gap with a majority |\n");
        text += "| --- | ---: | ---: | ---: |\n";
        let cells = |gaps: Gaps| {
            let seconds = |millis: u64| millis as f64 / 1000.0;
            format!("{:.2} s | {:.2} s", seconds(gaps.overall), seconds(gaps.with_majority))
        };
        for (fault, count) in &self.faults {
            let name = serde_json::to_string(fault).unwrap_or_default();
            let name = name.trim_matches('"').replace('_', " ");
            let gaps = cells(self.fault_gaps.get(fault).copied().unwrap_or_default());
            let _ = writeln!(text, "| {name} | {count} | {gaps} |");
        }
        let longest = cells(self.fault_gaps.values().copied().fold(Gaps::default(), Gaps::max));
        let _ = writeln!(text, "| **all** | **{}** | {longest} |", self.total());
        text += "\n| Metric | Value |\n| --- | ---: |\n";
        let percent =
            |part: u64| format!("{:.2} %", 100.0 * part as f64 / self.operations.max(1) as f64);
        let rows = [
            (
                "seed, rounds, minutes of load",
                format!("{}, {}, {:.0}", self.seed, self.rounds, self.seconds / 60.0),
            ),
            ("rounds without a verdict", self.rounds_without_verdict.to_string()),
            ("operations", self.operations.to_string()),
            ("messages acknowledged", self.acknowledged.to_string()),
            ("acknowledged messages lost", self.count(ViolationKind::Lost).to_string()),
            ("messages duplicated", self.count(ViolationKind::Duplicated).to_string()),
            ("phantom or corrupted messages", self.count(ViolationKind::Phantom).to_string()),
            (
                "messages with unknown outcome; of which delivered",
                format!("{}; {}", self.unknown.0, self.unknown.1),
            ),
            (
                "messages deferred; of which delivered anyway",
                format!("{}; {}", self.refused.0, self.refused.1),
            ),
            (
                "events acknowledged; events lost or without exactly one invitation",
                format!("{}; {}", self.meetings, self.count(ViolationKind::Meeting)),
            ),
            (
                "UID reuse, UID regressions and UIDVALIDITY changes",
                self.count(ViolationKind::Uid).to_string(),
            ),
            ("stale reads", self.count(ViolationKind::Stale).to_string()),
            (
                "expunged messages that reappeared",
                self.count(ViolationKind::Resurrected).to_string(),
            ),
            (
                "registers; operations on them",
                format!("{}; {}", self.registers.1, self.registers.0),
            ),
            ("non-linearisable registers", self.count(ViolationKind::Linearizability).to_string()),
            (
                "settings that reverted on a node",
                self.count(ViolationKind::Monotonicity).to_string(),
            ),
            (
                "longest gap in accepted mail per round: p50, p99, max",
                format_percentiles(&self.gaps),
            ),
            ("recovery time after a round: p50, p99, max", format_percentiles(&self.healing)),
            ("operations with a temporary error", percent(self.errors.0)),
            ("operations with a permanent error", percent(self.errors.1)),
            ("operations without a response", percent(self.errors.2)),
        ];
        for (name, value) in rows {
            let _ = writeln!(text, "| {name} | {value} |");
        }
        text + &self.workloads.markdown()
    }

    /// Returns a human-readable list of violations and failures, which is empty if there are none.
    pub fn findings(&self) -> String {
        let mut text = String::new();
        for (seed, found) in self.violations.iter().take(30) {
            let _ = writeln!(text, "seed {seed}: {:?}: {}", found.kind, found.text);
        }
        for name in self.workloads.idle() {
            let _ = writeln!(text, "{name}: no operation was acknowledged");
        }
        for failure in self.failures.iter().take(30) {
            let _ = writeln!(text, "{}", failure.lines().next().unwrap_or_default());
        }
        text
    }
}

fn add(sum: &mut (u64, u64), more: (u64, u64)) {
    sum.0 += more.0;
    sum.1 += more.1;
}

/// Formats the median, 99th percentile and maximum of millisecond values as seconds.
pub fn format_percentiles(millis: &[u64]) -> String {
    let mut sorted = millis.to_vec();
    sorted.sort_unstable();
    let at = |part: f64| {
        let last = sorted.len().saturating_sub(1);
        sorted.get((last as f64 * part).round() as usize).copied().unwrap_or(0) as f64 / 1000.0
    };
    format!("{:.2} s, {:.2} s, {:.2} s", at(0.5), at(0.99), at(1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_resumes_with_same_seed_and_restarts_with_another() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("run.json");
        let mut card = Scorecard::load(&path, 7);
        let found = Violation { kind: ViolationKind::Lost, text: "m-1".into() };
        let report =
            CheckReport { acknowledged: 5, violations: vec![found], ..CheckReport::default() };
        card.add(70, &[Fault::Kill, Fault::Kill, Fault::Pause], 2.0, report);
        card.add_gaps(Fault::Kill, Gaps { overall: 900, with_majority: 200 });
        card.add_gaps(Fault::Kill, Gaps { overall: 500, with_majority: 500 });
        card.save(&path).unwrap();
        let resumed = Scorecard::load(&path, 7);
        assert_eq!((resumed.rounds, resumed.total(), resumed.acknowledged), (1, 3, 5));
        assert!(resumed.markdown().contains("| acknowledged messages lost | 1 |"));
        assert!(resumed.markdown().contains("| kill | 2 | 0.90 s | 0.50 s |"));
        assert!(resumed.findings().contains("seed 70: Lost: m-1"));
        assert_eq!(Scorecard::load(&path, 8).rounds, 0);
    }

    #[test]
    fn failed_round_is_a_finding_and_has_a_verdict_only_if_it_was_checked() {
        let mut card = Scorecard::default();
        card.add(0, &[Fault::Kill], 1.0, CheckReport::default());
        card.add_failure(0, &anyhow::anyhow!("the phone differs"));
        card.add_failure(1, &anyhow::anyhow!("no quorum"));
        assert_eq!(card.rounds, 2);
        assert!(card.markdown().contains("| rounds without a verdict | 1 |"));
        assert!(card.findings().contains("round 0 of seed 0 failed: the phone differs"));
        assert!(card.findings().contains("round 1 of seed 0 has no verdict: no quorum"));
    }

    #[test]
    fn percentiles_use_sorted_values() {
        let millis: Vec<u64> = (1..=100).rev().map(|n| n * 10).collect();
        assert_eq!(format_percentiles(&millis), "0.51 s, 0.99 s, 1.00 s");
        assert_eq!(format_percentiles(&[]), "0.00 s, 0.00 s, 0.00 s");
    }
}
