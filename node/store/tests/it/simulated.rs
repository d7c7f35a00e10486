//! Three simulated nodes with the real directory and a real store, with everything going wrong from a seed.
//!
//! Network, clocks, log and body log are simulated. The databases are real files, because SQLite needs them: a crash leaves
//! them as they were at that moment, a power cut without some of the end of their write-ahead logs. A crash in the middle of a
//! write of SQLite is not shown here: `power_cut` and `crash` show that with real disks and processes.
//!
//! What must hold: a message that was acknowledged is there once, with its text; a uid stays that of one message for ever;
//! an event is there exactly if its invitation went out, once, and no cancellation did;
//! what was removed is in the bin or has come back, once, and has one line in the trail;
//! the archive has each message that is in a mailbox or went out, once, and no other, in a chain without a break;
//! an email keeps its id and its thread, and stays where it was filed;
//! settings are linearizable, so that they never go back; and when the faults end, all replicas have the same.

use std::time::{Duration, Instant};

use posthouse_cluster::sim::{MINUTES, SEED, seeds};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha12Rng;

mod archive;
mod bin;
mod clients;
mod cluster;
mod emails;
mod faults;
mod files;
mod ledger;
mod meetings;

use clients::Clients;
use cluster::{Cluster, ms};
use faults::Faults;

/// Simulated time within which everything must be well again once the faults ended.
const RECOVERY: Duration = Duration::from_secs(60);

/// One seed; what was done, or what does not hold.
fn run(seed: u64) -> Result<String, String> {
    let mut random = ChaCha12Rng::seed_from_u64(seed);
    let mut cluster = Cluster::founded(random.random())?;
    let mut clients = Clients::new(random.random_range(3..7), random.random());
    let mut faults = Faults::new(&mut cluster);
    let end = cluster.world.now() + ms(random.random_range(4000..12_000));
    while cluster.world.now() < end && clients.ledger.violations.is_empty() {
        cluster.step();
        clients.step(&cluster, false);
        faults.step(&mut cluster);
    }
    faults.end(&mut cluster);
    recover(&mut cluster, &mut clients)?;
    clients.ledger.judge(&mut cluster)?;
    Ok(format!("{} {:?}", clients.ledger.summary(), cluster.counts))
}

/// Everybody must go on, and agree.
fn recover(cluster: &mut Cluster, clients: &mut Clients) -> Result<(), String> {
    let (busy, end) = (cluster.world.now() + ms(1000), cluster.world.now() + RECOVERY);
    let mut differs = "a client has no answer".to_owned();
    loop {
        let now = cluster.world.now();
        if !clients.ledger.violations.is_empty() {
            return Err(clients.ledger.violations.join("\n"));
        }
        if now >= end {
            return Err(format!("not well {RECOVERY:?} after the last fault: {differs}"));
        }
        cluster.step();
        clients.step(cluster, now >= busy);
        if now >= busy && clients.idle() && now.as_millis().is_multiple_of(50) {
            match cluster.differs() {
                None => return Ok(()),
                Some(what) => differs = what,
            }
        }
    }
}

fn all_hold(seeds: impl Iterator<Item = u64>) {
    for seed in seeds {
        match run(seed) {
            Ok(done) => println!("seed {seed}: {done}"),
            Err(what) => panic!(
                "{what}\nsee it again: {SEED}={seed} cargo nextest run -p posthouse-store fixed_seeds_of_faults"
            ),
        }
    }
}

#[test]
fn fixed_seeds_of_faults_lose_double_and_mix_up_no_mail_and_no_setting() {
    all_hold(seeds(4));
}

/// For a tenth of the minutes that [`MINUTES`] says, otherwise for some seconds.
#[test]
fn new_seeds_of_faults_lose_double_and_mix_up_no_mail_and_no_setting() {
    let minutes = std::env::var(MINUTES).ok().and_then(|value| value.parse::<f64>().ok());
    let end = Instant::now() + Duration::from_secs_f64(minutes.map_or(5.0, |count| count * 6.0));
    let first = u64::from(rand::random::<u32>()) << 16;
    all_hold((first..).take_while(|_| Instant::now() < end));
}
