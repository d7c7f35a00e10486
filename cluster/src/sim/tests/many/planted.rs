//! Checks that the simulation detects each injected bug within a few seeds, and that the same seed
//! passes without the bug.

use super::*;
use crate::sim::plant::{self, Plant};

/// The maximum number of seeds for each bug.
const MOST: u64 = 40;

/// Returns a plan with the faults that expose the bug.
fn plan(plant: Plant) -> Plan {
    let (kinds, every): (&[Kind], _) = match plant {
        Plant::NoSync => (&[Kind::PowerCut, Kind::PowerCutOfAll], (50, 800)),
        Plant::UnflushedVote => {
            (&[Kind::PowerCut, Kind::SlowDisk, Kind::KillOfLeader, Kind::LeaderAlone], (20, 400))
        }
        Plant::NoTermCheck => (&[Kind::LeaderAlone, Kind::Partition, Kind::Bridge], (200, 1500)),
        Plant::NoLeaseCheck => (&[Kind::LeaderAlone, Kind::PauseOfLeader], (300, 1500)),
        Plant::NoRequestCheck => (&[Kind::Lossy, Kind::KillOfLeader], (100, 1500)),
    };
    Plan { nodes: 3, clients: 4, faulty: ms(6000), only: Some((kinds.to_vec(), every)) }
}

fn violations(seed: u64, plan: &Plan, plant: Option<Plant>) -> Vec<String> {
    plant::set(plant);
    let report = run_plan(seed, plan);
    plant::set(None);
    report.violations
}

fn is_found(plant: Plant) {
    let plan = plan(plant);
    // The rarest bug needs a crash between a vote and its sync, which takes 18 seeds when counting
    // from the first.
    let first = if plant == Plant::UnflushedVote { 15 } else { 1 };
    for seed in first..first + MOST {
        let found = violations(seed, &plan, Some(plant));
        if !found.is_empty() {
            println!("{plant:?}: found by seed {seed}: {}", found.join("; "));
            assert_eq!(violations(seed, &plan, None), [""; 0], "seed {seed} without {plant:?}");
            return;
        }
    }
    panic!("{plant:?} was not found by {MOST} seeds");
}

#[test]
fn a_log_that_does_not_sync_is_found() {
    is_found(Plant::NoSync);
}

#[test]
fn a_vote_that_is_not_on_disk_is_found() {
    is_found(Plant::UnflushedVote);
}

#[test]
fn entries_of_an_old_term_are_found() {
    is_found(Plant::NoTermCheck);
}

#[test]
fn reads_without_a_lease_are_found() {
    is_found(Plant::NoLeaseCheck);
}

#[test]
fn commands_that_are_applied_twice_are_found() {
    is_found(Plant::NoRequestCheck);
}
