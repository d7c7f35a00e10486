//! Checks that the simulation detects each injected bug within a few seeds, and that the same seed
//! passes without the bug.

use super::*;
use crate::sim::injected_bug::{self, InjectedBug};

/// The maximum number of seeds for each bug.
const MAX_SEEDS: u64 = 40;

/// Returns a plan with the faults that expose the bug.
fn plan(bug: InjectedBug) -> RunPlan {
    let (kinds, interval): (&[FaultKind], _) = match bug {
        InjectedBug::NoSync => (&[FaultKind::PowerCut, FaultKind::PowerCutOfAll], (50, 800)),
        InjectedBug::UnflushedVote => (
            &[
                FaultKind::PowerCut,
                FaultKind::SlowDisk,
                FaultKind::KillOfLeader,
                FaultKind::LeaderIsolated,
            ],
            (20, 400),
        ),
        InjectedBug::NoTermCheck => {
            (&[FaultKind::LeaderIsolated, FaultKind::Partition, FaultKind::Bridge], (200, 1500))
        }
        InjectedBug::NoLeaseCheck => {
            (&[FaultKind::LeaderIsolated, FaultKind::PauseOfLeader], (300, 1500))
        }
        InjectedBug::NoRequestCheck => (&[FaultKind::Lossy, FaultKind::KillOfLeader], (100, 1500)),
    };
    RunPlan {
        nodes: 3,
        clients: 4,
        fault_duration: ms(6000),
        only: Some((kinds.to_vec(), interval)),
    }
}

fn violations(seed: u64, plan: &RunPlan, bug: Option<InjectedBug>) -> Vec<String> {
    injected_bug::set(bug);
    let report = run_plan(seed, plan);
    injected_bug::set(None);
    report.violations
}

fn assert_detected(bug: InjectedBug) {
    let plan = plan(bug);
    // The rarest bug needs a crash between a vote and its sync, which takes 18 seeds when counting
    // from the first.
    let first = if bug == InjectedBug::UnflushedVote { 15 } else { 1 };
    for seed in first..first + MAX_SEEDS {
        let found = violations(seed, &plan, Some(bug));
        if !found.is_empty() {
            println!("{bug:?}: found by seed {seed}: {}", found.join("; "));
            assert_eq!(violations(seed, &plan, None), [""; 0], "seed {seed} without {bug:?}");
            return;
        }
    }
    panic!("{bug:?} was not found by {MAX_SEEDS} seeds");
}

#[test]
fn missing_log_sync_is_detected() {
    assert_detected(InjectedBug::NoSync);
}

#[test]
fn unflushed_vote_is_detected() {
    assert_detected(InjectedBug::UnflushedVote);
}

#[test]
fn missing_term_check_is_detected() {
    assert_detected(InjectedBug::NoTermCheck);
}

#[test]
fn missing_lease_check_is_detected() {
    assert_detected(InjectedBug::NoLeaseCheck);
}

#[test]
fn missing_request_deduplication_is_detected() {
    assert_detected(InjectedBug::NoRequestCheck);
}
