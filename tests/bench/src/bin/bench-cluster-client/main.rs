//! The part of `tests/tools/bench-cluster` that needs real nodes. It provides a cluster for load
//! tests, and measures failover, replica seeding and mailbox moves. Prints one JSON object.

use std::{
    io::Read,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use posthouse_tests::{
    cluster::{ClusterOptions, TestCluster, deliver_during_idle, wait},
    history::OpOutcome,
    load::{NodeEndpoint, append, message},
};
use serde_json::{Value, json};

mod failover;
mod probe;

use probe::Probes;

/// The timeout of every wait.
const TIMEOUT: Duration = Duration::from_secs(120);

fn main() -> std::process::ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let done = match args.as_slice() {
        ["hold", users, password] => hold(users, password),
        ["failover", rounds] => failover::failover(rounds, ""),
        ["failover", rounds, way] => failover::failover(rounds, way),
        ["idle", seconds] => idle(seconds),
        ["copies", megabytes] => copies(megabytes),
        ["steady", seconds] => steady(seconds),
        ["wakeup"] => wakeup(),
        _ => Err(anyhow::anyhow!(
            "usage: bench-cluster-client hold USERS PASSWORD | failover ROUNDS [WAY] | idle SECONDS | copies MEGABYTES | \
             steady SECONDS | wakeup"
        )),
    };
    match done {
        Ok(value) => {
            println!("{value}");
            std::process::ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{error:#}");
            std::process::ExitCode::FAILURE
        }
    }
}

/// Starts three nodes, prints their ports and process ids, and keeps them running until standard
/// input ends.
fn hold(users: &str, password: &str) -> Result<Value> {
    let users: usize = users.parse()?;
    let mut options = ClusterOptions::nodes(3);
    for number in 0..users {
        options.extra_answers +=
            &format!("[[users]]\nname = 'user{number}'\npassword = '{password}'\n");
    }
    let cluster = TestCluster::with(options)?;
    let port = |name: &str| -> Vec<u16> {
        (1..=3).map(|number| cluster.node(number).port(name).port()).collect()
    };
    let pids: Vec<u32> = (1..=3).map(|number| cluster.node(number).pid()).collect();
    let [smtp, imaps, https] = ["smtp", "imaps", "https"].map(port);
    println!("{}", json!({ "smtp": smtp, "imaps": imaps, "https": https, "pids": pids }));
    std::io::stdin().read_to_end(&mut Vec::new())?;
    Ok(json!({}))
}

/// Returns the CPU time that a process has used.
fn cpu_time(pid: u32) -> Result<Duration> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, rest) = text.rsplit_once(')').context("no stat")?;
    let fields: Vec<_> = rest.split_whitespace().collect();
    let ticks: u64 = [11, 12].iter().filter_map(|at| fields.get(*at)?.parse::<u64>().ok()).sum();
    Ok(Duration::from_millis(ticks * 10))
}

fn resident_mib(pid: u32) -> Result<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = text.lines().find(|line| line.starts_with("VmRSS")).context("no VmRSS")?;
    Ok(line.split_whitespace().nth(1).context("no number")?.parse::<u64>()? / 1024)
}

/// Measures the CPU and memory use of an idle node in a three-node cluster.
fn idle(seconds: &str) -> Result<Value> {
    let seconds: u64 = seconds.parse()?;
    let cluster = TestCluster::start(3)?;
    std::thread::sleep(Duration::from_secs(5));
    let pid = cluster.node(2).pid();
    let before = cpu_time(pid)?;
    std::thread::sleep(Duration::from_secs(seconds));
    let used = cpu_time(pid)? - before;
    Ok(json!({
        "percent of one processor": 100.0 * used.as_secs_f64() / seconds as f64,
        "resident MiB": resident_mib(pid)?,
    }))
}

/// Measures how soon IDLE reports a delivery, on the node that accepts it and on another one.
fn wakeup() -> Result<Value> {
    let cluster = TestCluster::start(3)?;
    let mut smtp = NodeEndpoint::for_node(&cluster, 1)?.smtp(TIMEOUT)?;
    let mut median_ms = |node| -> Result<f64> {
        let mut imap = NodeEndpoint::for_node(&cluster, node)?.imap("anna", TIMEOUT)?;
        imap.ok("SELECT INBOX")?;
        let deliver = |round| deliver_during_idle(&mut imap, &mut smtp, &format!("{node}-{round}"));
        let mut times = (0..21).map(deliver).collect::<Result<Vec<_>>>()?;
        times.sort();
        Ok(times[times.len() / 2].as_secs_f64() * 1000.0)
    };
    let same = median_ms(1)?;
    let other = median_ms(3)?;
    Ok(json!({ "same node, ms": same, "another node, ms": other, "ratio": other / same }))
}

/// How long a node is frozen, to simulate the migration or snapshot of a virtual machine.
const FREEZE_DURATION: Duration = Duration::from_millis(200);

/// Returns the leaders of the domain group and of the stores, as node 1 reports them.
fn leaders(cluster: &TestCluster) -> Result<Vec<Option<usize>>> {
    let status = cluster.status(1)?;
    let stores = status["stores"].as_array().context("no stores")?.len() as u64;
    let number = |value: &Value| value.as_u64().map(|leader| leader as usize);
    let mut leaders = vec![number(&status["domain_group"]["leader"])];
    for id in 1..=stores {
        let all = status["stores"].as_array().context("no stores")?;
        let store = all.iter().find(|store| store["id"] == id).context("no store")?;
        leaders.push(number(&store["leader"]));
    }
    Ok(leaders)
}

/// Counts spurious leader changes while all CPUs are busy, mail arrives and the nodes are frozen in
/// turn.
fn steady(seconds: &str) -> Result<Value> {
    let time = Duration::from_secs(seconds.parse()?);
    let cluster = TestCluster::start(3)?;
    let stop = Arc::new(AtomicBool::new(false));
    let mut probes = Probes::default();
    let mut threads = Vec::new();
    for _ in 0..std::thread::available_parallelism()?.get() {
        let stop = stop.clone();
        threads.push(std::thread::spawn(move || {
            while !stop.load(Ordering::Relaxed) {
                std::hint::spin_loop();
            }
        }));
    }
    for number in 1..=3 {
        probes.add(NodeEndpoint::for_node(&cluster, number)?, false, format!("steady-{number}"));
    }
    std::thread::sleep(Duration::from_secs(5));
    let mut known = leaders(&cluster)?;
    let (begin, mut pauses, mut changes, mut samples) = (Instant::now(), 0_usize, 0, 0);
    while begin.elapsed() < time {
        cluster.pause(1 + pauses % 3, true)?;
        std::thread::sleep(FREEZE_DURATION);
        cluster.pause(1 + pauses % 3, false)?;
        pauses += 1;
        for _ in 0..3 {
            std::thread::sleep(Duration::from_millis(400));
            let now = leaders(&cluster)?;
            samples += 1;
            let changed = known.iter().zip(&now).filter(|(before, now)| before != now).count();
            if changed > 0 {
                eprintln!("after {:?}: {known:?} became {now:?}", begin.elapsed());
            }
            changes += changed;
            known = now;
        }
    }
    stop.store(true, Ordering::Relaxed);
    for thread in threads {
        let _ = thread.join();
    }
    let accepted = probes.accepted();
    Ok(json!({
        "seconds": time.as_secs(), "pauses of 200 ms": pauses, "looks": samples,
        "messages accepted": accepted, "leader changes": changes,
    }))
}

/// The body size in bytes of each message in the mailbox that is replicated and moved.
const MESSAGE_SIZE: usize = 256 << 10;

/// Fills a mailbox with `megabytes` of mail, and measures how fast it is moved and how fast a
/// joining node receives its replica.
fn copies(megabytes: &str) -> Result<Value> {
    let megabytes: usize = megabytes.parse()?;
    let mut cluster = TestCluster::start(3)?;
    let line = format!("{}\r\n", "0123456789abcdef".repeat(4));
    let begin = Instant::now();
    let mut imap = NodeEndpoint::for_node(&cluster, 1)?.imap("anna", TIMEOUT)?;
    for number in 0..(megabytes << 20) / MESSAGE_SIZE {
        let id = format!("fill-{number}");
        let text = format!("{}\r\n{}", message(&id), line.repeat(MESSAGE_SIZE / line.len()));
        match append(&mut imap, &text)? {
            OpOutcome::Placed(..) => {}
            other => bail!("{other:?}"),
        }
    }
    let filled = begin.elapsed();
    drop(imap);

    let begin = Instant::now();
    let made = cluster.node(1).json(["store", "move", "anna", "2", "--yes"])?;
    let moved = wait(TIMEOUT * 10, || {
        let moves = cluster.node(1).json(["store", "moves"])?;
        let last = moves.as_array().and_then(|all| all.last()).context("no move")?.clone();
        ensure!(last["state"] == "done", "{last} {made}");
        Ok(begin.elapsed())
    })?;

    // An additional replica of the store whose home is node 2 can only be placed on the new node.
    cluster.node(1).json(["store", "set-replicas", "2", "4", "--yes"])?;
    let begin = Instant::now();
    let number = cluster.add("main")?;
    let seeded = wait(TIMEOUT * 10, || {
        let status = cluster.status(1)?;
        let stores = status["stores"].as_array().context("no stores")?;
        let two = stores.iter().find(|store| store["id"] == 2).context("no store 2")?;
        let replicas = two["replicas"].as_array().context("no replicas")?;
        let copy = replicas.iter().find(|copy| copy["node"] == number).context("no copy")?;
        ensure!(copy["complete"] == true, "{copy}");
        Ok(begin.elapsed())
    })?;
    let rate = |time: Duration| megabytes as f64 / time.as_secs_f64();
    Ok(json!({
        "appended MiB/s": rate(filled), "moved MiB/s": rate(moved), "seeded MiB/s": rate(seeded),
    }))
}
