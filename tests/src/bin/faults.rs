//! Implements `make faults`. Faults are injected repeatedly into three real nodes, which have their
//! own network namespaces and disks, while clients use them. The history of each round is checked.
//! A run is resumed by its seed.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use posthouse_tests::{
    checker::{judge, meetings},
    cluster::{ClusterOptions, TestCluster},
    ledger::{Op, longest_gap},
    load::{GUEST, Load, LoadOptions, empty, last_meetings, last_views},
    nemesis::{
        Dice, Fault, Nemesis,
        disk::{self, Disk},
        moved_clock,
    },
    netns,
    scorecard::{Scorecard, replace_between},
};

/// The number of faults per round. A round's history is checked as a whole.
const FAULTS_A_ROUND: usize = 22;
/// The only node whose clock can be shifted, because libfaketime costs time and may have bugs of
/// its own.
const FAKED: usize = 3;
const DISK: u64 = 800;

fn number(name: &str, usual: u64) -> Result<u64> {
    match std::env::var(name) {
        Ok(text) => text.parse().with_context(|| format!("{name}={text} is not a number")),
        Err(_) => Ok(usual),
    }
}

fn main() -> std::process::ExitCode {
    match command() {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error:#}");
            std::process::ExitCode::FAILURE
        }
    }
}

fn command() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["run", folder] => run(Path::new(folder)),
        ["report", folder, file] => report(Path::new(folder), Path::new(file)),
        _ => {
            bail!("usage: faults run FOLDER | report FOLDER FILE; FAULTS, FAULTS_SEED, FAULTS_ONLY")
        }
    }
}

/// The markers in docs/reliability.md between which the report is inserted.
const MARKS: (&str, &str) = ("<!-- faults: begin -->", "<!-- faults: end -->");

fn report(folder: &Path, file: &Path) -> Result<()> {
    let card = Scorecard::load(&folder.join("run.json"), number("FAULTS_SEED", 1)?);
    ensure!(card.rounds > 0, "nothing has run in {}", folder.display());
    let text = fs::read_to_string(file)?;
    let mut new = card.markdown();
    if !card.findings().is_empty() {
        new += &format!("\nFound:\n\n```text\n{}```\n", card.findings());
    }
    let text = replace_between(&text, MARKS.0, MARKS.1, &new)
        .with_context(|| format!("{} has no place for the report", file.display()))?;
    Ok(fs::write(file, text)?)
}

/// The disks and clock files of one cluster.
struct Ground {
    folder: tempfile::TempDir,
    disks: Vec<Disk>,
    clocks: Vec<(usize, PathBuf)>,
}

impl Ground {
    fn new(parent: &Path) -> Result<Self> {
        let folder = tempfile::Builder::new().prefix(RUN).tempdir_in(parent)?;
        let (mut disks, mut clocks) = (Vec::new(), Vec::new());
        for number in 1..=3 {
            let place = folder.path().join(format!("node-{number}"));
            disks.push(Disk::new(&place, DISK)?);
            if number == FAKED {
                let clock = place.join("clock");
                fs::write(&clock, "+0")?;
                clocks.push((number, clock));
            }
        }
        Ok(Self { folder, disks, clocks })
    }

    fn options(&self) -> ClusterOptions {
        let mut options = ClusterOptions::nodes(3);
        options.namespaces = true;
        options.data = self.disks.iter().map(|disk| disk.path().join("data")).collect();
        options.wrappers = vec![vec![]; 3];
        options.wrappers[FAKED - 1] = moved_clock(&self.clocks[0].1);
        options
    }
}

fn run(folder: &Path) -> Result<()> {
    netns::possible()?;
    fs::create_dir_all(folder)?;
    sweep(folder)?;
    let (wanted, seed) = (number("FAULTS", 1000)?, number("FAULTS_SEED", 1)?);
    let kinds = kinds()?;
    let path = folder.join("run.json");
    let mut card = Scorecard::load(&path, seed);
    if card.rounds > 0 {
        println!("Seed {seed} is resumed after {} faults", card.total());
    }
    while card.total() < wanted {
        // A new cluster is started periodically, and after a round that left the old one unusable.
        let mut ground = Ground::new(folder)?;
        let mut cluster = TestCluster::with(ground.options())?;
        for _ in 0..ROUNDS_A_CLUSTER {
            if card.total() >= wanted {
                break;
            }
            let done = round(&mut cluster, &mut ground, &mut card, &kinds, seed);
            card.save(&path)?;
            if let Err(error) = done {
                let text = format!("round {} of seed {seed}: {error:#}", card.rounds);
                println!("{text}\n{}", cluster.logs());
                card.failures.push(text);
                card.rounds += 1;
                card.save(&path)?;
                ensure!(card.failures.len() < 20, "too many rounds could not be ended");
                break;
            }
        }
        keep_logs(folder, &cluster, &card)?;
        drop(cluster);
        drop(ground);
    }
    println!("\n{}", card.markdown());
    ensure!(card.violations.is_empty() && card.failures.is_empty(), "\n{}", card.findings());
    Ok(())
}

/// Unmounts and removes the directories that a killed run left behind.
fn sweep(folder: &Path) -> Result<()> {
    for entry in fs::read_dir(folder)?.flatten() {
        if !entry.file_name().to_string_lossy().starts_with(RUN) {
            continue;
        }
        for number in 1..=3 {
            disk::unmount(&entry.path().join(format!("node-{number}")));
        }
        fs::remove_dir_all(entry.path())?;
    }
    Ok(())
}

const RUN: &str = "run-";

/// The number of rounds after which the cluster is replaced.
const ROUNDS_A_CLUSTER: usize = 10;

/// Saves the node logs if the run has violations or failed rounds.
fn keep_logs(folder: &Path, cluster: &TestCluster, card: &Scorecard) -> Result<()> {
    if card.violations.is_empty() && card.failures.is_empty() {
        return Ok(());
    }
    for number in 1..=cluster.count() {
        let name = format!("node-{number}-round-{}.log", card.rounds);
        fs::write(folder.join(name), cluster.node(number).log())?;
    }
    Ok(())
}

/// Returns the kinds of faults to inject, which can be restricted as in `FAULTS_ONLY=kill,pause`.
fn kinds() -> Result<Vec<Fault>> {
    let Ok(text) = std::env::var("FAULTS_ONLY") else { return Ok(Fault::ALL.to_vec()) };
    text.split(',')
        .map(|name| {
            serde_json::from_value(serde_json::Value::String(name.to_owned()))
                .with_context(|| format!("{name} is no kind of fault"))
        })
        .collect()
}

/// Runs one round: injects faults under load, heals the cluster and checks the history.
fn round(
    cluster: &mut TestCluster,
    ground: &mut Ground,
    card: &mut Scorecard,
    kinds: &[Fault],
    seed: u64,
) -> Result<()> {
    let round = card.rounds;
    let mut dice = Dice::new(seed.wrapping_mul(1_000_003) + round);
    let options =
        LoadOptions { tag: format!("s{seed}r{round}"), planners: 2, ..LoadOptions::default() };
    let load = Load::start(cluster, options.clone())?;
    let begin = Instant::now();
    let mut faults: Vec<Fault> = Vec::new();
    // Each round continues the rotation through the kinds, so that all kinds are injected equally
    // often.
    let first = (round as usize * FAULTS_A_ROUND) % kinds.len();
    let mut chosen: Vec<Fault> =
        (0..FAULTS_A_ROUND).map(|at| kinds[(first + at) % kinds.len()]).collect();
    dice.shuffle(&mut chosen);
    let mut nemesis =
        Nemesis { cluster, load: &load, disks: &mut ground.disks, clocks: &ground.clocks, dice };
    // Each link fault overlaps with a fault of another kind.
    let (mut links, others): (Vec<_>, Vec<_>) =
        chosen.into_iter().partition(|fault| fault.is_about_links());
    for fault in others {
        let below = links.pop();
        let at = load.ledger().now() / 1_000_000;
        let begun = below.map(|fault| nemesis.begin(fault)).transpose()?;
        let text = nemesis.inject(fault).with_context(|| format!("{fault:?}"))?;
        println!(
            "  {at:>6} ms: {text}{}",
            begun.map_or(String::new(), |text| format!(", while {text}"))
        );
        nemesis.mend()?;
        faults.extend(below);
        faults.push(fault);
    }
    for fault in links {
        let text = nemesis.inject(fault)?;
        println!("  {:>6} ms: {text}", load.ledger().now() / 1_000_000);
        faults.push(fault);
    }
    nemesis.mend_all()?;
    let seconds = begin.elapsed().as_secs_f64();
    let healing = Instant::now();
    load.wait_for(20, Duration::from_secs(60)).context("nothing works after mending")?;
    let history = load.finish();
    cluster.wait_until_whole()?;
    card.healing.push(healing.elapsed().as_millis() as u64);
    let (last, damaged) = last_views(cluster, 1 + round as usize % 3, &options.mailboxes)?;
    let mut verdict = judge(&history, &last, &damaged);
    meetings::judge(
        &history,
        &last_meetings(cluster, 1 + round as usize % 3, &options)?,
        &mut verdict,
    );
    let gap = longest_gap(&history, 0, |op| matches!(op, Op::Deliver { .. })).unwrap_or(0);
    card.gaps.push(gap / 1_000_000);
    for found in &verdict.violations {
        println!("  {:?}: {}", found.kind, found.text);
    }
    let (acknowledged, wrong) = (verdict.acknowledged, verdict.violations.len());
    if wrong > 0 {
        let lines: Vec<String> = history
            .iter()
            .map(|record| serde_json::to_string(record).unwrap_or_default())
            .collect();
        let path = ground.folder.path().parent().context("no folder")?;
        fs::write(path.join(format!("history-{round}.jsonl")), lines.join("\n"))?;
    }
    card.add(round, &faults, seconds, verdict);
    println!(
        "round {round}: {} faults, {acknowledged} messages acknowledged, longest gap {} ms, {wrong} violations",
        card.total(),
        gap / 1_000_000
    );
    empty(cluster, 1 + round as usize % 3, &[options.mailboxes, vec![GUEST.to_owned()]].concat())
}
