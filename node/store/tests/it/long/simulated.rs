//! Runs the real directory and a real store on three simulated nodes, with faults that are derived
//! from a seed.
//!
//! The network, the clocks, the Raft log and the body log are simulated. The databases are real
//! files because SQLite requires them. A crash leaves them as they were at that moment, and a power
//! cut also removes part of the tail of their write-ahead logs. Crashes in the middle of an SQLite
//! write are not simulated; the `power_cut` and `crash` tests cover them with real disks and
//! processes.
//!
//! The following invariants are checked:
//!
//! - An acknowledged message is stored exactly once, with its content intact.
//! - A UID always refers to the same message.
//! - An event exists if and only if its invitation was sent exactly once and no cancellation was
//!   sent.
//! - A deleted message is either recoverable or recovered, exists once, and has one audit entry.
//! - The archive holds exactly one copy of each message that is in a mailbox or was sent, and no
//!   others, and its hash chain is unbroken.
//! - An email keeps its id and its thread, and stays in the folder in which it was filed.
//! - Settings are linearizable, so they never revert.
//! - All replicas converge after the faults end.

use std::time::Duration;

use posthouse_cluster::sim::{SEED_VAR, further_seeds, seeds};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;

mod archive;
mod checker;
mod clients;
mod cluster;
mod emails;
mod faults;
mod files;
mod meetings;
mod recoverable_items;

use clients::Clients;
use cluster::{Cluster, ms};
use faults::FaultInjector;

/// The simulated time within which the cluster must recover after the faults have ended.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the simulation for one seed. Returns a summary, or the violated invariant as an error.
fn run_seed(seed: u64) -> Result<String, String> {
    let mut random = ChaCha12Rng::seed_from_u64(seed);
    let mut cluster = Cluster::bootstrap(random.random())?;
    let mut clients = Clients::new(random.random_range(3..7), random.random());
    let mut faults = FaultInjector::new(&mut cluster);
    let end = cluster.world.now() + ms(random.random_range(4000..12_000));
    while cluster.world.now() < end && clients.checker.violations.is_empty() {
        cluster.step();
        clients.step(&cluster, false);
        faults.step(&mut cluster);
    }
    faults.heal_all(&mut cluster);
    wait_for_convergence(&mut cluster, &mut clients)?;
    clients.checker.verify(&mut cluster)?;
    Ok(format!("{} {:?}", clients.checker.summary(), cluster.counts))
}

/// Runs the cluster without faults until all client requests have completed and the replicas agree.
fn wait_for_convergence(cluster: &mut Cluster, clients: &mut Clients) -> Result<(), String> {
    let (load_end, end) = (cluster.world.now() + ms(1000), cluster.world.now() + RECOVERY_TIMEOUT);
    let mut divergence = "a client has no answer".to_owned();
    loop {
        let now = cluster.world.now();
        if !clients.checker.violations.is_empty() {
            return Err(clients.checker.violations.join("\n"));
        }
        if now >= end {
            return Err(format!(
                "not well {RECOVERY_TIMEOUT:?} after the last fault: {divergence}"
            ));
        }
        cluster.step();
        clients.step(cluster, now >= load_end);
        if now >= load_end && clients.is_idle() && now.as_millis().is_multiple_of(50) {
            match cluster.divergence() {
                None => return Ok(()),
                Some(what) => divergence = what,
            }
        }
    }
}

fn check_seeds(seeds: impl Iterator<Item = u64>) {
    for seed in seeds {
        match run_seed(seed) {
            Ok(done) => println!("seed {seed}: {done}"),
            Err(what) => panic!(
                "{what}\nsee it again: {SEED_VAR}={seed} cargo nextest run -p posthouse-store fixed_seeds_of_faults"
            ),
        }
    }
}

#[test]
fn fixed_seeds_of_faults_preserve_mail_and_settings() {
    check_seeds(seeds(4));
}

/// `make sim` runs this test with new seeds.
#[test]
fn further_seeds_of_faults_preserve_mail_and_settings() {
    check_seeds(further_seeds(4..8));
}
