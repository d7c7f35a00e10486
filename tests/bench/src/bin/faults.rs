//! Implements `make faults`. Faults are injected repeatedly into real nodes, which have their own
//! network namespaces and disks, while clients use them. The history of each round is checked. A run
//! is resumed by its layout and seed.

use std::{
    fs,
    ops::Range,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use posthouse_tests::{
    checker::{check_history, meetings::check_meetings},
    cluster::{ClusterOptions, TestCluster},
    history::OpRecord,
    load::{
        ATTENDEE, Load, LoadOptions, WorkloadKind, empty_inboxes, read_final_meetings,
        read_final_views,
    },
    nemesis::{
        Fault, Nemesis, SeededRng,
        disk::{self, LoopDisk},
        faketime_wrapper,
        timeline::{Gaps, Timeline},
        wan,
    },
    netns,
    scorecard::Scorecard,
};

/// The only node whose clock can be shifted, because libfaketime costs time and may have bugs of
/// its own.
const FAKETIME_NODE: usize = 3;
/// The Raft log takes up to 400 MB, and a round adds a few hundred MB on a fast machine. The images are sparse.
const DISK_MEGABYTES: u64 = 3000;
/// The target for the longest gap with a majority. Logs and histories are kept if a gap exceeds it.
const TARGET_GAP_MILLIS: u64 = 3000;
/// A gap begins at the last accepted message, shortly before its cause. One that begins this close
/// to the end of a fault therefore belongs to the next fault.
const NEXT_FAULT_MARGIN_NANOS: u64 = 150_000_000;

/// The number of nodes in the main site.
const MAIN_NODES: usize = 3;

/// The nodes and sites of the cluster, which `FAULTS_LAYOUT` selects.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    OneSite,
    /// Adds a branch with one node; see [`wan`].
    TwoSites,
}

impl Layout {
    fn from_environment() -> Result<Self> {
        match std::env::var("FAULTS_LAYOUT").as_deref() {
            Err(_) | Ok("one-site") => Ok(Self::OneSite),
            Ok("two-sites") => Ok(Self::TwoSites),
            Ok(other) => bail!("FAULTS_LAYOUT={other} is neither one-site nor two-sites"),
        }
    }

    /// Returns the site of each node.
    fn sites(self) -> &'static [&'static str] {
        match self {
            Self::OneSite => &wan::SITES[..MAIN_NODES],
            Self::TwoSites => &wan::SITES,
        }
    }

    fn faults(self) -> Vec<Fault> {
        match self {
            Self::OneSite => Fault::ALL.to_vec(),
            Self::TwoSites => [Fault::WAN, Fault::ALL].concat(),
        }
    }

    /// Returns the folder for the results of this layout.
    fn folder(self, parent: &str) -> PathBuf {
        match self {
            Self::OneSite => parent.into(),
            Self::TwoSites => Path::new(parent).join("two-sites"),
        }
    }
}

fn number(name: &str, default: u64) -> Result<u64> {
    match std::env::var(name) {
        Ok(text) => text.parse().with_context(|| format!("{name}={text} is not a number")),
        Err(_) => Ok(default),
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
    let usage = "usage: faults FOLDER; FAULTS, FAULTS_SEED, FAULTS_ONLY, FAULTS_LAYOUT";
    let folder = std::env::args().nth(1).context(usage)?;
    let layout = Layout::from_environment()?;
    run(layout, &layout.folder(&folder))
}

/// The disks and clock files of one cluster.
struct ClusterResources {
    layout: Layout,
    disks: Vec<LoopDisk>,
    clocks: Vec<(usize, PathBuf)>,
    /// It is dropped last, because it cannot be deleted while the disks are mounted in it.
    folder: tempfile::TempDir,
}

impl ClusterResources {
    fn new(layout: Layout, parent: &Path) -> Result<Self> {
        let folder = tempfile::Builder::new().prefix(RUN_DIR_PREFIX).tempdir_in(parent)?;
        let (mut disks, mut clocks) = (Vec::new(), Vec::new());
        for number in 1..=layout.sites().len() {
            let node_dir = folder.path().join(format!("node-{number}"));
            disks.push(LoopDisk::new(&node_dir, DISK_MEGABYTES)?);
            if number == FAKETIME_NODE {
                let clock = node_dir.join("clock");
                fs::write(&clock, "+0")?;
                clocks.push((number, clock));
            }
        }
        Ok(Self { layout, folder, disks, clocks })
    }

    /// The archive and the recoverable items keep all mail, and a faster machine accepts more of it. A
    /// round needs less space than the cluster has taken so far, so half a disk is enough.
    fn has_room_for_a_round(&self) -> Result<bool> {
        self.disks.iter().try_fold(true, |all, disk| Ok(all && disk.is_half_free()?))
    }

    fn save_history(&self, round: u64, history: &[OpRecord]) -> Result<()> {
        let lines = history.iter().map(serde_json::to_string).collect::<Result<Vec<_>, _>>()?;
        let path = self.folder.path().with_file_name(format!("history-{round}.jsonl"));
        Ok(fs::write(path, lines.join("\n"))?)
    }

    fn options(&self) -> ClusterOptions {
        let sites = self.layout.sites().iter().map(ToString::to_string).collect();
        let mut options = ClusterOptions { sites, ..ClusterOptions::default() };
        options.namespaces = true;
        options.address_services = true;
        options.data = self.disks.iter().map(|disk| disk.path().join("data")).collect();
        options.wrappers = vec![vec![]; self.disks.len()];
        options.wrappers[FAKETIME_NODE - 1] = faketime_wrapper(&self.clocks[0].1);
        options
    }
}

fn run(layout: Layout, folder: &Path) -> Result<()> {
    netns::check_prerequisites()?;
    fs::create_dir_all(folder)?;
    remove_stale_runs(folder)?;
    let (wanted, seed) = (number("FAULTS", 1000)?, number("FAULTS_SEED", 1)?);
    let kinds = kinds(layout)?;
    let path = folder.join("run.json");
    let mut card = Scorecard::load(&path, seed);
    if card.rounds > 0 {
        println!("Seed {seed} is resumed after {} faults", card.total());
    }
    while card.total() < wanted && card.failures.len() < MAX_FAILURES {
        // A new cluster is started periodically, before its disks fill, and after a failed round.
        let mut resources = ClusterResources::new(layout, folder)?;
        let mut cluster = TestCluster::with(resources.options())?;
        if layout == Layout::TwoSites {
            wan::set_up(&cluster)?;
        }
        for _ in 0..ROUNDS_PER_CLUSTER {
            let number = card.rounds;
            let chosen = round_faults(layout, &kinds, number, wanted - card.total());
            let done = round(&mut cluster, &mut resources, &mut card, chosen, seed);
            if let Err(error) = &done {
                println!("round {number}: {error:#}\n{}", cluster.logs());
                card.add_failure(number, error);
            }
            card.save(&path)?;
            if done.is_err() || card.total() >= wanted || !resources.has_room_for_a_round()? {
                break;
            }
        }
        save_logs(folder, &cluster, &card)?;
        drop(cluster);
        drop(resources);
    }
    fs::write(folder.join("report.md"), card.markdown())?;
    println!("\n{}", card.markdown());
    ensure!(card.findings().is_empty(), "\n{}", card.findings());
    Ok(())
}

/// Unmounts and removes the directories that a killed run left behind.
fn remove_stale_runs(folder: &Path) -> Result<()> {
    for entry in fs::read_dir(folder)?.flatten() {
        if !entry.file_name().to_string_lossy().starts_with(RUN_DIR_PREFIX) {
            continue;
        }
        for number in 1..=wan::SITES.len() {
            disk::unmount(&entry.path().join(format!("node-{number}")));
        }
        fs::remove_dir_all(entry.path())?;
    }
    Ok(())
}

const RUN_DIR_PREFIX: &str = "run-";

/// The number of failed rounds that ends a run.
const MAX_FAILURES: usize = 20;

/// The number of rounds after which the cluster is replaced.
const ROUNDS_PER_CLUSTER: usize = 5;

/// Saves the node logs if the run has violations, failed rounds or long gaps.
fn save_logs(folder: &Path, cluster: &TestCluster, card: &Scorecard) -> Result<()> {
    let long_gap = card.fault_gaps.values().any(|gaps| gaps.with_majority > TARGET_GAP_MILLIS);
    if card.violations.is_empty() && card.failures.is_empty() && !long_gap {
        return Ok(());
    }
    for number in 1..=cluster.count() {
        let name = format!("node-{number}-round-{}.log", card.rounds);
        fs::write(folder.join(name), cluster.node(number).log())?;
    }
    Ok(())
}

/// Returns the kinds of faults to inject, which can be restricted as in `FAULTS_ONLY=kill,pause`.
fn kinds(layout: Layout) -> Result<Vec<Fault>> {
    let all = layout.faults();
    let Ok(text) = std::env::var("FAULTS_ONLY") else { return Ok(all) };
    text.split(',')
        .map(|name| {
            let fault = serde_json::from_value(serde_json::Value::String(name.to_owned())).ok();
            let fault = fault.filter(|fault| all.contains(fault));
            fault.with_context(|| format!("{name} is no kind of fault in this layout"))
        })
        .collect()
}

/// Returns the faults of a round, at most `remaining`. Each round continues the rotation through the
/// kinds, so that all are injected equally often.
fn round_faults(layout: Layout, kinds: &[Fault], round: u64, remaining: u64) -> Vec<Fault> {
    let per_round = layout.faults().len();
    let rotation = kinds.iter().copied().cycle().skip(round as usize * per_round % kinds.len());
    rotation.take(per_round.min(remaining as usize)).collect()
}

/// The injected faults, each with its period on the clock of the history.
type Periods = Vec<(Fault, Range<u64>)>;

/// Runs one round: injects faults under load, heals the cluster and checks the history. The
/// acknowledged mail is checked even if something else has failed.
fn round(
    cluster: &mut TestCluster,
    resources: &mut ClusterResources,
    card: &mut Scorecard,
    mut chosen: Vec<Fault>,
    seed: u64,
) -> Result<()> {
    let round = card.rounds;
    let node = 1 + round as usize % MAIN_NODES;
    let mut rng = SeededRng::new(seed.wrapping_mul(1_000_003) + round);
    let (tag, workloads) = (format!("s{seed}r{round}"), WorkloadKind::ALL.to_vec());
    let options = LoadOptions { tag, organizers: 2, workloads, ..LoadOptions::default() };
    let mut load = Load::start(cluster, options.clone())?;
    let workloads = load.take_workloads();
    let phone = load.start_phone(cluster, seed.wrapping_add(round), false)?;
    let begin = Instant::now();
    rng.shuffle(&mut chosen);
    let mut nemesis = Nemesis {
        timeline: Timeline::new(MAIN_NODES),
        cluster,
        load: &load,
        disks: &mut resources.disks,
        clocks: &resources.clocks,
        rng,
    };
    let mut periods = Periods::new();
    let mut outcomes = vec![inject(&mut nemesis, chosen, &mut periods), nemesis.heal_all()];
    let timeline = nemesis.timeline;
    let seconds = begin.elapsed().as_secs_f64();
    let healing = Instant::now();
    outcomes
        .push(load.wait_for(20, Duration::from_secs(60)).context("nothing works after healing"));
    let phone_actions = load.phone_actions();
    let history = load.finish();
    outcomes.push(cluster.wait_until_healthy());
    card.healing.push(healing.elapsed().as_millis() as u64);
    outcomes.push(phone.check(cluster).map(drop).context("the phone differs from the server"));
    for error in outcomes.iter().filter_map(|outcome| outcome.as_ref().err()) {
        println!("  {error:#}");
    }

    let views = read_final_views(cluster, node, &options.mailboxes);
    let (last, damaged) =
        views.or_else(|error| resources.save_history(round, &history).and(Err(error)))?;
    let mut report = check_history(&history, &last, &damaged);
    let meetings = read_final_meetings(cluster, node, &options);
    outcomes.push(meetings.map(|meetings| check_meetings(&history, &meetings, &mut report)));
    outcomes.push(workloads.check(cluster, node, &history, &mut report));
    report.workloads.insert("ActiveSync: actions".to_owned(), phone_actions);
    let gaps = add_gaps(card, &timeline, &history, &periods);
    for found in &report.violations {
        println!("  {:?}: {}", found.kind, found.text);
    }
    let (acknowledged, violation_count) = (report.acknowledged, report.violations.len());
    let faults: Vec<Fault> = periods.iter().map(|(fault, _)| *fault).collect();
    card.add(round, &faults, seconds, report);
    println!(
        "round {round}: {} faults, {acknowledged} messages acknowledged, longest gap {} ms ({} ms with a majority), {violation_count} violations",
        card.total(),
        gaps.overall,
        gaps.with_majority
    );
    let outcome: Result<()> = outcomes.into_iter().collect();
    if violation_count > 0 || outcome.is_err() || gaps.with_majority > TARGET_GAP_MILLIS {
        resources.save_history(round, &history)?;
    }
    outcome?;
    if resources.layout == Layout::TwoSites {
        wan::wait_until_independent(cluster)?;
    }
    empty_inboxes(cluster, node, &[options.mailboxes, vec![ATTENDEE.to_owned()]].concat())
}

/// Injects the faults in this order. Each link fault overlaps with a fault of another kind.
fn inject(nemesis: &mut Nemesis<'_>, faults: Vec<Fault>, periods: &mut Periods) -> Result<()> {
    let recorder = nemesis.load.recorder();
    let (mut links, others): (Vec<_>, Vec<_>) =
        faults.into_iter().partition(|fault| fault.is_link_fault());
    for fault in others {
        let link_fault = links.pop_if(|_| !fault.needs_working_links());
        let start = recorder.now();
        let at = start / 1_000_000;
        let begun = link_fault.map(|fault| nemesis.begin_link_fault(fault)).transpose()?;
        let text = nemesis.inject(fault).with_context(|| format!("{fault:?}"))?;
        println!(
            "  {at:>6} ms: {text}{}",
            begun.map_or(String::new(), |text| format!(", while {text}"))
        );
        nemesis.heal_links()?;
        let period = start..recorder.now();
        periods.extend(link_fault.map(|fault| (fault, period.clone())));
        periods.push((fault, period));
    }
    for fault in links {
        let start = recorder.now();
        let text = nemesis.inject(fault)?;
        println!("  {:>6} ms: {text}", start / 1_000_000);
        periods.push((fault, start..recorder.now()));
    }
    Ok(())
}

/// Adds the gaps of a round and of its faults to the scorecard, and returns those of the round.
fn add_gaps(
    card: &mut Scorecard,
    timeline: &Timeline,
    history: &[OpRecord],
    periods: &Periods,
) -> Gaps {
    for (fault, period) in periods {
        let period = period.start..period.end.saturating_sub(NEXT_FAULT_MARGIN_NANOS);
        card.add_gaps(*fault, timeline.gaps(history, &period));
    }
    let gaps = timeline.gaps(history, &(0..u64::MAX));
    card.gaps.push(gaps.overall);
    gaps
}
