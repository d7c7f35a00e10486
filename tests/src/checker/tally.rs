//! Checks that each acknowledged operation of a workload took effect exactly once, and each other
//! one at most once.

use std::{collections::BTreeMap, fmt::Write};

use serde::{Deserialize, Serialize};

use super::{CheckReport, ViolationKind};
use crate::history::OpOutcome;

/// The outcome of each operation of one kind, by the id of its item.
pub type Outcomes = BTreeMap<String, OpOutcome>;

impl CheckReport {
    /// Compares operations with the ids that were `found` afterwards, one for each copy.
    pub fn tally(&mut self, name: &str, outcomes: &Outcomes, found: &[String]) {
        let mut copies: BTreeMap<&str, usize> = BTreeMap::new();
        for id in found {
            *copies.entry(id).or_default() += 1;
        }
        for (id, outcome) in outcomes {
            let (kind, text) = match (outcome, copies.remove(id.as_str()).unwrap_or(0)) {
                (_, count @ 2..) => (ViolationKind::Duplicated, format!("exists {count} times")),
                (OpOutcome::Permanent(why), 1) => {
                    (ViolationKind::Phantom, format!("must not exist ({why})"))
                }
                (_, 0) if outcome.is_done() => (ViolationKind::Lost, "is missing".to_owned()),
                _ => continue,
            };
            self.add_violation(kind, format!("{name}: {id} {text}"));
        }
        for id in copies.keys() {
            self.add_violation(ViolationKind::Phantom, format!("{name}: nobody created {id}"));
        }
        let acknowledged = outcomes.values().filter(|outcome| outcome.is_done()).count();
        *self.workloads.entry(name.to_owned()).or_default() += acknowledged as u64;
    }
}

/// Returns what is expected in a place to which items were `added` and from which some of them were
/// then `removed`.
pub fn remaining(added: &Outcomes, removed: &Outcomes) -> Outcomes {
    let expect = |(id, outcome): (&String, &OpOutcome)| {
        let outcome = match removed.get(id) {
            None | Some(OpOutcome::Permanent(_)) => outcome.clone(),
            Some(removal) if removal.is_done() => OpOutcome::Permanent("it was removed".into()),
            Some(removal) => removal.clone(),
        };
        (id.clone(), outcome)
    };
    added.iter().map(expect).collect()
}

/// The number of acknowledged operations of each workload in each round of a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct WorkloadTotals(BTreeMap<String, Vec<u64>>);

impl WorkloadTotals {
    /// Adds the results of a round.
    pub fn add(&mut self, report: &CheckReport) {
        for (name, acknowledged) in &report.workloads {
            self.0.entry(name.clone()).or_default().push(*acknowledged);
        }
    }

    /// Returns the workloads that never had an operation acknowledged, whose checks prove nothing.
    pub fn idle(&self) -> Vec<&str> {
        let idle = self.0.iter().filter(|(_, rounds)| rounds.iter().all(|count| *count == 0));
        idle.map(|(name, _)| name.as_str()).collect()
    }

    /// Formats the totals as a Markdown table.
    pub fn markdown(&self) -> String {
        let mut text = String::from(
            "\n| Workload | Acknowledged | Rounds with none |\n| --- | ---: | ---: |\n",
        );
        for (name, rounds) in &self.0 {
            let idle = rounds.iter().filter(|count| **count == 0).count();
            let _ = writeln!(text, "| {name} | {} | {idle} |", rounds.iter().sum::<u64>());
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ViolationKind::{Duplicated, Lost, Phantom};

    fn outcomes(outcome: &OpOutcome) -> Outcomes {
        Outcomes::from([("a".to_owned(), outcome.clone())])
    }

    /// Returns the violation for none, one and two copies of the item.
    fn verdicts(outcomes: &Outcomes) -> [Option<ViolationKind>; 3] {
        [0, 1, 2].map(|copies| {
            let mut report = CheckReport::default();
            report.tally("test", outcomes, &vec!["a".to_owned(); copies]);
            report.violations.first().map(|violation| violation.kind)
        })
    }

    #[test]
    fn loss_duplication_and_phantoms_are_detected() {
        for (outcome, expected) in [
            (OpOutcome::Done, [Some(Lost), None, Some(Duplicated)]),
            (OpOutcome::Unknown(String::new()), [None, None, Some(Duplicated)]),
            (OpOutcome::Temporary(String::new()), [None, None, Some(Duplicated)]),
            (OpOutcome::Permanent(String::new()), [None, Some(Phantom), Some(Duplicated)]),
        ] {
            assert_eq!(verdicts(&outcomes(&outcome)), expected, "{outcome:?}");
        }
        assert_eq!(verdicts(&Outcomes::new()), [None, Some(Phantom), Some(Phantom)]);
    }

    #[test]
    fn item_remains_unless_its_removal_may_have_taken_effect() {
        for (removal, expected) in [
            (OpOutcome::Done, [None, Some(Phantom)]),
            (OpOutcome::Unknown(String::new()), [None, None]),
            (OpOutcome::Permanent(String::new()), [Some(Lost), None]),
        ] {
            let left = remaining(&outcomes(&OpOutcome::Done), &outcomes(&removal));
            assert_eq!(verdicts(&left)[..2], expected, "{removal:?}");
        }
    }

    #[test]
    fn rounds_without_an_acknowledged_operation_are_reported() {
        let mut totals = WorkloadTotals::default();
        for outcome in [OpOutcome::Unknown(String::new()), OpOutcome::Done] {
            let mut report = CheckReport::default();
            report.tally("busy", &outcomes(&outcome), &["a".to_owned()]);
            report.tally("idle", &Outcomes::new(), &[]);
            totals.add(&report);
        }
        assert_eq!(totals.idle(), ["idle"]);
        assert!(totals.markdown().ends_with("| busy | 1 | 1 |\n| idle | 0 | 2 |\n"));
    }
}
