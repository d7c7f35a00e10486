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
    rush,
    script::{self, Protocol, Step, Verb, Word},
    shrink::shrink,
};

const FIXED_SEEDS: [u64; 2] = [4, 104];
const STEPS: usize = 120;
const SHRINK_SECONDS: u64 = 120;
/// The beginning of the paths of the scripts that show a safe default.
const DEFAULTS: &str = "scripts/default-";

pub(crate) fn shrink_time() -> Duration {
    Duration::from_secs(number("POSTHOUSE_OFFICE_SHRINK_SECONDS").unwrap_or(SHRINK_SECONDS))
}

pub(crate) fn number(variable: &str) -> Option<u64> {
    env::var(variable).ok().map(|text| text.parse().expect(variable))
}

fn seeded(seed: u64, scope: Scope) -> (String, Vec<Step>) {
    (format!("seed {seed}"), generate::script(seed, STEPS, scope))
}

fn first_fixed() -> (String, Vec<Step>) {
    seeded(FIXED_SEEDS[0], Scope::server_scheduling())
}

/// The second script makes up for the actions that the first one lacks.
fn second_fixed() -> (String, Vec<Step>) {
    let mut scope = Scope::server_scheduling();
    scope.wanted = not_performed(scope.actions.clone(), &first_fixed().1);
    seeded(FIXED_SEEDS[1], scope)
}

/// Returns the actions that no step performs successfully.
fn not_performed(mut actions: Vec<(Verb, Protocol)>, steps: &[Step]) -> Vec<(Verb, Protocol)> {
    let mut model = Model::after_setup();
    for step in steps.iter().filter(|step| model.apply(step) == Outcome::Accepted) {
        actions.retain(|one| *one != (step.action.verb(), step.protocol));
    }
    actions
}

fn script_files() -> impl Iterator<Item = String> {
    fs::read_dir("scripts").unwrap().map(|file| file.unwrap().path().display().to_string())
}

/// Reads the file with this name, or else the text itself.
fn read_script(name: String) -> (String, Vec<Step>) {
    let steps = script::parse(&fs::read_to_string(&name).unwrap_or_else(|_| name.clone()));
    (name, steps)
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
    let limit = shrink_time();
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
    run_all(&mut [first_fixed()].into_iter(), Link::Up);
}

#[test]
fn second_fixed_seed() {
    run_all(&mut [second_fixed()].into_iter(), Link::Up);
}

#[test]
fn many_actors_at_once() {
    rush::run(FIXED_SEEDS[0]);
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
    for (_, steps) in [first_fixed(), second_fixed()].into_iter().chain(own_mail) {
        assert_eq!(script::parse(&script::print(&steps)), steps);
        missing = not_performed(missing, &steps);
    }
    assert_eq!(missing, []);
}

#[test]
fn safe_defaults() {
    let names = script_files().filter(|name| name.starts_with(DEFAULTS));
    run_all(&mut names.map(read_script), Link::Up);
}

/// Runs the other files in `scripts`, or else the file or the text in `POSTHOUSE_OFFICE_SCRIPT`.
#[test]
fn scripts() {
    let files = script_files().filter(|name| !name.starts_with(DEFAULTS));
    let names =
        env::var("POSTHOUSE_OFFICE_SCRIPT").map_or_else(|_| files.collect(), |one| vec![one]);
    run_all(&mut names.into_iter().map(read_script), Link::Up);
}

#[test]
#[ignore = "`make sim` runs it"]
fn new_seeds() {
    let first = number("POSTHOUSE_SIM_FIRST_SEED").expect("POSTHOUSE_SIM_FIRST_SEED is not set");
    let end =
        Instant::now() + Duration::from_secs(60 * number("POSTHOUSE_SIM_MINUTES").unwrap_or(0));
    let seeds = (first..).take_while(|seed| *seed == first || Instant::now() < end);
    let scripts = seeds.inspect(|seed| rush::run(*seed));
    run_all(&mut scripts.map(|seed| seeded(seed, Scope::all())), Link::Up);
}
