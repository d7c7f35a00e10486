//! Runs the lifecycle test on a node and two forests in this process.

mod account_rules;
mod installation;

use std::{
    collections::BTreeMap,
    env, fs, thread,
    time::{Duration, Instant},
};

use posthouse_tests::lifecycle::{
    self, Finding, generate, missing_verbs,
    script::{self, Step},
};

use self::installation::InProcess;
use crate::{
    shrink::{Failure, shrink},
    suite::{number, shrink_time},
};

/// The even one uses account rules.
const FIXED_SEEDS: [u64; 2] = [1, 2];
const STEPS: usize = 40;
/// A run mostly waits for refused sign-ins, so several share a processor.
const CONCURRENT_RUNS: u64 = 4;
/// Situations that a seed of this length seldom has.
const SCRIPTS: &str = "lifecycle-scripts";

type Script = (String, Vec<Step>);

impl Failure for Finding {
    type Step = Step;

    fn steps(&self) -> &[Step] {
        &self.steps
    }

    fn applicable(steps: &[Step]) -> Vec<Step> {
        lifecycle::applicable(steps)
    }
}

fn seeded(seed: u64) -> Script {
    (format!("seed {seed}"), generate(seed, STEPS))
}

/// Reads the file with this name, or else the text itself.
fn read_script(name: String) -> Script {
    let steps = script::parse(&fs::read_to_string(&name).unwrap_or_else(|_| name.clone()));
    (name, steps.unwrap())
}

fn run(steps: &[Step]) -> Option<Finding> {
    lifecycle::run(&InProcess::start(), steps)
}

fn run_named((name, steps): Script) -> Option<(String, Finding)> {
    let finding = run(&steps);
    match &finding {
        Some(found) => println!("{name}: step {} failed: {}", found.steps.len(), found.signature()),
        None => println!("{name}: {} steps passed", steps.len()),
    }
    finding.map(|finding| (name, finding))
}

/// Runs each sequence of scripts on a thread, and then shrinks and reports the shortest finding of
/// each kind.
fn run_all(sequences: impl Iterator<Item = impl Iterator<Item = Script> + Send>) {
    let mut groups = BTreeMap::<String, Vec<(String, Finding)>>::new();
    thread::scope(|scope| {
        let threads: Vec<_> = sequences
            .map(|scripts| scope.spawn(move || Vec::from_iter(scripts.filter_map(run_named))))
            .collect();
        for (name, finding) in threads.into_iter().flat_map(|thread| thread.join().unwrap()) {
            groups.entry(finding.signature()).or_default().push((name, finding));
        }
    });
    let count = groups.len() as u32;
    for (signature, group) in groups {
        let (names, findings): (Vec<_>, Vec<_>) = group.into_iter().unzip();
        let shortest = findings.into_iter().min_by_key(|one| one.steps.len()).unwrap();
        let same_kind = |steps: &[Step]| run(steps).filter(|one| one.signature() == signature);
        let report = match shortest.steps.len() {
            0 => shortest.report(),
            _ => shrink(shortest, shrink_time() / count, same_kind).report(),
        };
        println!("\n# {signature} ({})\n{report}", names.join(", "));
    }
    assert_eq!(count, 0, "the server differs from the model; the output has the scripts");
}

#[test]
fn fixed_seeds() {
    run_all(FIXED_SEEDS.into_iter().map(seeded).map(std::iter::once));
}

#[test]
fn fixed_seeds_have_every_step() {
    let steps = FIXED_SEEDS.map(|seed| seeded(seed).1).concat();
    assert_eq!(script::parse(&script::print(&steps)).unwrap(), steps);
    assert_eq!(missing_verbs(&steps), Vec::<&str>::new());
}

/// Runs the files in [`SCRIPTS`], or else the file or the text in `POSTHOUSE_LIFECYCLE_SCRIPT`.
#[test]
fn scripts() {
    let files =
        fs::read_dir(SCRIPTS).unwrap().map(|file| file.unwrap().path().display().to_string());
    let names: Vec<_> =
        env::var("POSTHOUSE_LIFECYCLE_SCRIPT").map_or_else(|_| files.collect(), |one| vec![one]);
    run_all(names.into_iter().map(read_script).map(std::iter::once));
}

#[test]
#[ignore = "`make sim` runs it"]
fn new_seeds() {
    let first = number("POSTHOUSE_SIM_FIRST_SEED").expect("POSTHOUSE_SIM_FIRST_SEED is not set");
    let end =
        Instant::now() + Duration::from_secs(60 * number("POSTHOUSE_SIM_MINUTES").unwrap_or(0));
    run_all((first..first + CONCURRENT_RUNS).map(|start| {
        let seeds = (start..).step_by(CONCURRENT_RUNS as usize);
        seeds.take_while(move |seed| *seed == start || Instant::now() < end).map(seeded)
    }));
}
