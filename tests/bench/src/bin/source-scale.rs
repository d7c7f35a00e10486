//! Measures the time and memory that the initial sync of a large directory takes:
//! `source-scale [USERS [FOLDER]]`. The directory is a fake LDAP server in a separate process. The
//! synced data remains in FOLDER.
#![allow(clippy::unwrap_used)]
// The futures nest deeply, down to the consensus library.
#![recursion_limit = "256"]

use std::{
    io::{BufRead, BufReader},
    path::Path,
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{
    Actor, Change, Directory, DirectoryOptions, Domain, DomainId, SourceId, SourceKind, SourceSpec,
    StoreId, StoreInfo, new_id,
};
use posthouse_sources::{Syncer, SyncerOptions};
use posthouse_tests::fake_ldap::{FakeEntry, FakeLdap, PASSWORD, READER};

/// The number of members of the largest groups.
const LARGE_GROUP_SIZE: usize = 20_000;

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let runtime = tokio::runtime::Runtime::new()?;
    match arguments.next().as_deref() {
        Some("serve") => runtime.block_on(serve(arguments.next().context("how many?")?.parse()?)),
        Some("open") => {
            runtime.block_on(measure_restart(arguments.next().context("which?")?.as_ref()))
        }
        users => {
            let temporary = tempfile::tempdir()?;
            let folder = arguments.next().map_or(temporary.path().to_owned(), Into::into);
            runtime.block_on(measure(users.unwrap_or("100000").parse()?, &folder))
        }
    }
}

async fn serve(users: u128) -> Result<()> {
    let mut entries: Vec<_> = (1..=users)
        .map(|n| FakeEntry::user(n, &format!("user{n}"), &[&format!("first.last{n}@example.test")]))
        .collect();
    let names: Vec<String> = entries.iter().map(|entry| entry.dn.clone()).collect();
    for (at, members) in names.chunks(LARGE_GROUP_SIZE).enumerate() {
        let name = format!("large{at}");
        let mail = format!("{name}@example.test");
        entries.push(FakeEntry::group(users + 1 + at as u128, &name, &mail, members));
    }
    let fake = FakeLdap::start(entries).await?;
    println!("{}", serde_json::json!({ "controller": fake.controller, "ca": fake.ca }));
    std::future::pending().await
}

/// Returns the anonymous resident memory in MiB. File-backed pages, through which the database is
/// read, are excluded because the kernel can reclaim them.
fn anonymous_memory_mib() -> Result<u64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find(|line| line.starts_with("RssAnon:")).context("no RssAnon")?;
    let kib: u64 = line.split_whitespace().nth(1).context("no number")?.parse()?;
    Ok(kib / 1024)
}

/// Samples [`anonymous_memory_mib`] in the background and tracks its maximum.
fn track_peak_memory() -> Arc<AtomicU64> {
    let peak = Arc::new(AtomicU64::new(0));
    let weak_peak = Arc::downgrade(&peak);
    std::thread::spawn(move || {
        while let (Some(peak), Ok(now)) = (weak_peak.upgrade(), anonymous_memory_mib()) {
            peak.fetch_max(now, Ordering::Relaxed);
            std::thread::sleep(Duration::from_millis(20));
        }
    });
    peak
}

async fn measure(users: u128, folder: &Path) -> Result<()> {
    let mut server = Command::new(std::env::current_exe()?)
        .args(["serve", &users.to_string()])
        .stdout(Stdio::piped())
        .spawn()?;
    let mut line = String::new();
    BufReader::new(server.stdout.take().context("stdout")?).read_line(&mut line)?;
    let outcome = measure_initial_sync(serde_json::from_str(&line)?, folder).await;
    let _ = server.kill();
    let _ = server.wait();
    outcome
}

async fn measure_initial_sync(fake: serde_json::Value, folder: &Path) -> Result<()> {
    let node =
        Node::open(Environment::real(), NodeOptions::standalone(NodeId(1), folder.join("log")))
            .await?;
    let options = DirectoryOptions { folder: folder.join("directory"), bootstrap: true };
    let directory = Directory::open(&node, options).await?;
    let actor = || Actor::System("measurement".into());
    let domain = Domain {
        id: DomainId(new_id()),
        name: "example.test".into(),
        aliases: Vec::new(),
        primary: true,
        description: String::new(),
    };
    let text = |name: &str| fake[name].as_str().unwrap_or_default().to_owned();
    let spec = SourceSpec {
        directory_domain: "fake.test".into(),
        controllers: vec![text("controller")],
        ca: text("ca"),
        bind_name: READER.into(),
        enabled: false,
        ..SourceSpec::new(SourceId(new_id()), domain.id, "large", SourceKind::Ldap)
    };
    let source = spec.id;
    let store = StoreInfo { id: StoreId(2), home: 1, replicas: vec![1], ..StoreInfo::default() };
    let changes =
        vec![Change::PutDomain(domain), Change::PutStore(store), Change::PutSource(Box::new(spec))];
    directory.change(actor(), Change::All(changes)).await?;
    let unseal: posthouse_sources::Unseal = Arc::new(|_| Some(PASSWORD.into()));
    let syncer = Syncer::start(directory.clone(), SyncerOptions { node: NodeId(1), unseal });
    let (before, peak) = (anonymous_memory_mib()?, track_peak_memory());
    for what in ["first reading", "second reading"] {
        let started = Instant::now();
        let status = syncer.sync_now(source).await.map_err(anyhow::Error::msg)?;
        println!(
            "{what}: {:.1} s, {} changed, {} accounts; {before} MiB before, {} MiB after, {} MiB at most",
            started.elapsed().as_secs_f64(),
            status.changed,
            directory.accounts_of(source).len(),
            anonymous_memory_mib()?,
            peak.load(Ordering::Relaxed),
        );
    }
    drop((syncer, directory));
    node.shutdown().await?;
    let status = Command::new(std::env::current_exe()?).arg("open").arg(folder).status()?;
    anyhow::ensure!(status.success(), "not opened again");
    Ok(())
}

/// Measures the memory that the accounts alone need, by opening the same directory after a restart.
async fn measure_restart(folder: &Path) -> Result<()> {
    let (before, peak) = (anonymous_memory_mib()?, track_peak_memory());
    let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await?;
    let options = DirectoryOptions { folder: folder.join("directory"), bootstrap: false };
    let directory = Directory::open(&node, options).await?;
    println!(
        "after a restart: {} users; {before} MiB before, {} MiB after, {} MiB at most",
        directory.users().count(),
        anonymous_memory_mib()?,
        peak.load(Ordering::Relaxed),
    );
    Ok(())
}
