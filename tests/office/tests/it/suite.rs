//! The tests that run seeds and scripts.

use std::{
    collections::BTreeMap,
    env, fs,
    time::{Duration, Instant},
};

use crate::{
    generate::{self, Scope},
    model::{Model, Outcome},
    run::{Finding, Link, run},
    script::{self, Protocol, Step, Word},
    shrink::shrink,
};

/// These seeds also reach rare cases, such as an answer on a delegate's copy and a request for a room
/// that a renamed user has booked. A change to the generator requires a new choice.
const FIXED_SEEDS: [u64; 2] = [15, 26];
const STEPS: usize = 120;
const SHRINK_SECONDS: u64 = 120;

fn number(variable: &str) -> Option<u64> {
    env::var(variable).ok().map(|text| text.parse().expect(variable))
}

fn seeded(seed: u64, scope: Scope) -> (String, Vec<Step>) {
    (format!("seed {seed}"), generate::script(seed, STEPS, scope))
}

fn fixed(seed: u64) -> (String, Vec<Step>) {
    seeded(seed, Scope::server_scheduling())
}

fn own_mail(client: Protocol) -> (String, Vec<Step>) {
    (client.word(), script::parse(&include_str!("own_mail.txt").replace("CLIENT", &client.word())))
}

/// Runs all scripts, and then shrinks and reports the shortest finding of each kind.
fn run_all(scripts: &mut dyn Iterator<Item = (String, Vec<Step>)>, link: Link) {
    let run = |steps: &[Step]| run(steps, link);
    let mut groups = BTreeMap::<String, Vec<(String, Finding)>>::new();
    for (name, steps) in scripts {
        if let Some(finding) = run(&steps) {
            println!("{name}: step {} failed: {}", finding.steps.len(), finding.signature());
            groups.entry(finding.signature()).or_default().push((name, finding));
        } else {
            println!("{name}: {} steps passed", steps.len());
        }
    }
    let count = groups.len() as u32;
    let limit =
        Duration::from_secs(number("POSTHOUSE_OFFICE_SHRINK_SECONDS").unwrap_or(SHRINK_SECONDS));
    for (signature, group) in groups {
        let (names, findings): (Vec<_>, Vec<_>) = group.into_iter().unzip();
        let shortest = findings.into_iter().min_by_key(|one| one.steps.len()).unwrap();
        let report = shrink(shortest, limit / count, run).report();
        println!("\n# {signature} ({})\n{report}", names.join(", "));
    }
    assert_eq!(count, 0, "the server differs from the model; the output has the scripts");
}

#[test]
fn first_fixed_seed() {
    run_all(&mut [fixed(FIXED_SEEDS[0])].into_iter(), Link::Up);
}

#[test]
fn second_fixed_seed() {
    run_all(&mut [fixed(FIXED_SEEDS[1])].into_iter(), Link::Up);
}

#[test]
fn clients_that_mail_their_own_scheduling_messages() {
    run_all(&mut Protocol::OWN_MAIL.iter().copied().map(own_mail), Link::Up);
}

#[test]
fn users_work_at_a_branch_that_is_cut_off() {
    let has_every_action = |(_, steps): &(String, Vec<Step>)| {
        let performed: Vec<_> =
            steps.iter().map(|step| (step.action.verb(), step.protocol)).collect();
        Scope::own_work().actions.iter().all(|action| performed.contains(action))
    };
    // The generator consults the model, so a change to either changes the script of a seed.
    let script = (1..=50).map(|seed| seeded(seed, Scope::own_work())).find(has_every_action);
    let script = script.expect("no seed performs every action by every protocol");
    run_all(&mut [script].into_iter(), Link::Down);
}

/// A run fails unless the server accepts what the model accepts, so the model can show this alone.
#[test]
fn fixed_seeds_perform_each_action_by_each_protocol() {
    let mut missing = generate::combinations();
    let own_mail = Protocol::OWN_MAIL.iter().copied().map(own_mail);
    for (_, steps) in FIXED_SEEDS.map(fixed).into_iter().chain(own_mail) {
        assert_eq!(script::parse(&script::print(&steps)), steps);
        let mut model = Model::after_setup();
        for step in steps.iter().filter(|step| model.apply(step) == Outcome::Accepted) {
            missing.retain(|one| *one != (step.action.verb(), step.protocol));
        }
    }
    assert_eq!(missing, []);
}

/// Runs the files in `scripts`, or else the file or the text in `POSTHOUSE_OFFICE_SCRIPT`.
#[test]
fn scripts() {
    let read = |name: String| {
        let steps = script::parse(&fs::read_to_string(&name).unwrap_or_else(|_| name.clone()));
        (name, steps)
    };
    let files =
        fs::read_dir("scripts").unwrap().map(|file| file.unwrap().path().display().to_string());
    let names =
        env::var("POSTHOUSE_OFFICE_SCRIPT").map_or_else(|_| files.collect(), |one| vec![one]);
    run_all(&mut names.into_iter().map(read), Link::Up);
}

#[test]
#[ignore = "`make sim` runs it"]
fn new_seeds() {
    let first = number("POSTHOUSE_SIM_FIRST_SEED").expect("POSTHOUSE_SIM_FIRST_SEED is not set");
    let end =
        Instant::now() + Duration::from_secs(60 * number("POSTHOUSE_SIM_MINUTES").unwrap_or(0));
    let seeds = (first..).take_while(|seed| *seed == first || Instant::now() < end);
    run_all(&mut seeds.map(|seed| seeded(seed, Scope::all())), Link::Up);
}
