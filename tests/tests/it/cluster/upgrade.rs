//! Tests different releases on one data directory and in one cluster.

use std::{
    fs,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use posthouse_cluster::LEVEL;
use posthouse_tests::{
    checker::{check_history, meetings::check_meetings},
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    dav::{DavClient, event},
    load::{Load, LoadOptions, WorkloadKind, read_final_meetings, read_final_views},
    node::{NodeOptions, PASSWORD, TestNode},
    wire::{Imap, Smtp},
};

use super::{
    activesync::connect_to,
    mailbox_documents::{
        DOMAIN, change_settings, check_settings, synchronised_phone, use_phone, wait_for_migration,
    },
    user_data::client::Client,
};

/// The data directory of a level 1 node (the last release without clustering) that was killed while
/// it ran. Anna has 20 messages in INBOX, five of them seen, and one in Work. Some of the data is
/// only in the log.
const LEVEL_1: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/data/level-1-node.tar.gz");

fn unpack(into: &Path) -> Result<()> {
    let status = Command::new("tar").arg("-xzf").arg(LEVEL_1).arg("-C").arg(into).status()?;
    ensure!(status.success(), "{LEVEL_1} cannot be unpacked");
    Ok(())
}

fn old_node(data: &Path) -> Result<TestNode> {
    TestNode::with(NodeOptions { data: Some(data.to_owned()), ..NodeOptions::default() })
}

fn check_mail(node: &TestNode) -> Result<()> {
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD)?;
    let status = imap.ok("STATUS INBOX (MESSAGES UIDNEXT UIDVALIDITY UNSEEN)")?.join("\n");
    for part in ["MESSAGES 20", "UIDNEXT 21", "UIDVALIDITY 1", "UNSEEN 15"] {
        ensure!(status.contains(part), "{part} is missing in {status}");
    }
    let status = imap.ok("STATUS Work (MESSAGES)")?.join("\n");
    ensure!(status.contains("MESSAGES 1"), "{status}");
    Ok(())
}

/// Checks that an event that Anna stores through one node appears in her attendee's calendar on
/// another node.
fn check_calendars(into: &TestNode, from: &TestNode, guest: &str) -> Result<()> {
    let lines = format!(
        "SUMMARY:After the update\r\nDTSTART:20990105T090000Z\r\nORGANIZER:mailto:anna@example.test\r\n\
         ATTENDEE;PARTSTAT=NEEDS-ACTION:mailto:{guest}@example.test"
    );
    // The level rises shortly after the start.
    let anna = wait(TIMEOUT, || DavClient::new(into, Vec::new(), "anna"))?;
    anna.put("after", &event("after", &lines))?;
    for user in ["anna", guest] {
        let dav = wait(TIMEOUT, || DavClient::new(from, Vec::new(), user))?;
        dav.wait_for("after", &["SUMMARY:After the update"])?;
    }
    Ok(())
}

#[test]
fn level_1_node_keeps_its_mail_and_forms_a_cluster() -> Result<()> {
    let folder = tempfile::tempdir()?;
    unpack(folder.path())?;
    let mut node = old_node(folder.path())?;
    check_mail(&node)?;
    let limit = node.json(["setting", "list"])?.to_string();
    ensure!(limit.contains("77"), "a setting of the old program is gone: {limit}");
    let invite = node.json(["cluster", "invite"])?;
    let code = invite["code"].as_str().context("no code")?.to_owned();
    let joined = TestNode::with(NodeOptions {
        host: Some("mail2.example.test".into()),
        join: Some(code),
        ..NodeOptions::default()
    })?;
    check_mail(&joined)?;
    check_calendars(&node, &joined, "admin")?;
    drop(joined);
    node.stop()?;
    Ok(())
}

#[test]
fn older_release_refuses_newer_data_format() -> Result<()> {
    let mut node = TestNode::start()?;
    node.stop()?;
    let format = node.data().join("format.json");
    let text = std::fs::read_to_string(&format)?;
    std::fs::write(&format, r#"{"format":99,"program":"9.9.9"}"#)?;
    let error = node.spawn().err().context("the node started")?.to_string();
    ensure!(error.contains("newer version of Posthouse (9.9.9, format 99)"), "{error}");
    std::fs::write(&format, text)?;
    node.spawn()
}

/// Makes a node behave like the last release without mailbox moves.
const PREVIOUS_RELEASE_TOML: &str = "max_level = 2\n";

fn level(cluster: &TestCluster) -> Result<u64> {
    let status = cluster.node(1).json(["cluster", "status"])?;
    status["domain_group"]["level"].as_u64().context("no level")
}

/// Restarts a node as the current or the previous release.
fn switch_release(cluster: &mut TestCluster, number: usize, previous: bool) -> Result<()> {
    cluster.stop(number)?;
    let path = cluster.node(number).data().join("node.toml");
    let text = fs::read_to_string(&path)?.replace(PREVIOUS_RELEASE_TOML, "");
    fs::write(&path, if previous { format!("{PREVIOUS_RELEASE_TOML}{text}") } else { text })?;
    cluster.restart(number)
}

fn deliver_and_read(cluster: &TestCluster, into: usize, from: usize, id: &str) -> Result<()> {
    let mut smtp = Smtp::connect(cluster.node(into).port("smtp"))?;
    let message = format!("Message-ID: <{id}>\r\nSubject: levels\r\n\r\nbody");
    let reply = smtp.deliver("anna@example.test", &message)?;
    ensure!(reply.starts_with("250"), "{reply}");
    let node = cluster.node(from);
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD)?;
    let ids = imap.message_ids("INBOX")?;
    let times = ids.iter().filter(|found| *found == id).count();
    ensure!(times == 1, "{id} is there {times} times");
    Ok(())
}

fn move_anna(cluster: &TestCluster) -> Result<std::result::Result<(), String>> {
    let output = cluster.node(1).command(["store", "move", "anna", "2", "--yes"])?;
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    Ok(if output.status.success() { Ok(()) } else { Err(errors) })
}

#[test]
fn rolling_update_raises_level_after_the_last_node() -> Result<()> {
    let options = ClusterOptions {
        extra_node_toml: PREVIOUS_RELEASE_TOML.into(),
        ..ClusterOptions::nodes(3)
    };
    let mut cluster = TestCluster::with(options)?;
    ensure!(level(&cluster)? == 2, "nodes of the previous program agreed on more than they know");
    deliver_and_read(&cluster, 1, 3, "old@x")?;
    for number in [3, 2] {
        switch_release(&mut cluster, number, false)?;
        cluster.wait_until_healthy()?;
        deliver_and_read(&cluster, number, 1, &format!("mixed{number}@x"))?;
        ensure!(level(&cluster)? == 2, "the level rose before node 1 knew it");
        let refused = move_anna(&cluster)?
            .err()
            .context("a command was proposed that node 1 does not know")?;
        ensure!(refused.contains("level"), "{refused}");
    }
    switch_release(&mut cluster, 1, false)?;
    cluster.wait_until_healthy()?;
    let deadline = Instant::now() + Duration::from_secs(20);
    while level(&cluster)? < u64::from(LEVEL) {
        ensure!(Instant::now() < deadline, "the level does not rise");
        std::thread::sleep(Duration::from_millis(100));
    }
    move_anna(&cluster)?.map_err(anyhow::Error::msg)?;
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let moves = cluster.node(2).json(["store", "moves"])?;
        if moves.to_string().contains("\"done\"") {
            break;
        }
        ensure!(Instant::now() < deadline, "the move does not end: {moves}");
        std::thread::sleep(Duration::from_millis(100));
    }
    deliver_and_read(&cluster, 1, 2, "new@x")?;
    check_calendars(cluster.node(3), cluster.node(1), "bob")?;
    let late =
        switch_release(&mut cluster, 3, true).err().context("the previous program started")?;
    ensure!(format!("{late:#}").contains(&format!("level {LEVEL}")), "{late:#}");
    Ok(())
}

/// The workloads whose features format 4 has.
const OLD_WORKLOADS: &str = "archive,jmap,ews,recoverable,backup";

#[test]
#[ignore = "needs the program of format 4 or later in POSTHOUSE_OLD_BINARY"]
fn rolling_update_from_an_earlier_release_under_load_loses_nothing() -> Result<()> {
    let old =
        std::env::var_os("POSTHOUSE_OLD_BINARY").context("POSTHOUSE_OLD_BINARY is not set")?;
    let options = ClusterOptions {
        binary: Some(old.into()),
        extra_answers: format!("[[users]]\nname = 'dora'\npassword = '{PASSWORD}'\n"),
        ..ClusterOptions::nodes(3)
    };
    let mut cluster = TestCluster::with(options)?;
    update_with_idle_phone(&mut cluster).with_context(|| cluster.logs())
}

/// Updates the cluster while Dora is away. Her settings and her phone's sync keys must survive.
fn update_with_idle_phone(cluster: &mut TestCluster) -> Result<()> {
    change_settings(&Client::new(cluster.node(1), "dora", DOMAIN)?, "old")?;
    let mut phone = synchronised_phone(cluster.node(1), "dora")?;
    use_phone(cluster.node(1), &mut phone, "before")?;
    update_under_load(cluster)?;
    connect_to(&mut phone, cluster, 2)?;
    use_phone(cluster.node(2), &mut phone, "after")?;
    check_settings(&Client::new(cluster.node(3), "dora", DOMAIN)?, "old")
}

/// The level at which settings and client states moved from the directory to the mailboxes.
const MAILBOX_DOCUMENTS_LEVEL: u64 = 48;

fn update_under_load(cluster: &mut TestCluster) -> Result<()> {
    let workloads = WorkloadKind::named(OLD_WORKLOADS)?;
    let options = LoadOptions { organizers: 1, workloads, ..LoadOptions::default() };
    let mut load = Load::start(cluster, options.clone())?;
    let workloads = load.take_workloads();
    // This phone fails if the server rejects one of its sync keys.
    let phone = load.start_phone(cluster, 1, false)?;
    let old_level = level(cluster)?;
    for number in [3, 2, 1] {
        load.wait_for(1000, TIMEOUT * 3)?;
        load.wait_for_phone(&phone, 20)?;
        cluster.stop(number)?;
        load.refresh(cluster);
        load.wait_for(200, TIMEOUT)?;
        cluster.node_mut(number).options_mut().binary = None;
        cluster.restart(number)?;
        load.refresh(cluster);
        cluster.wait_until_healthy()?;
    }
    wait(TIMEOUT, || (level(cluster)? >= LEVEL.into()).then_some(()).context("the old level"))?;
    // Later releases have always kept these documents in the mailboxes.
    if old_level < MAILBOX_DOCUMENTS_LEVEL {
        wait_for_migration(cluster)?;
    }
    load.wait_for(1000, TIMEOUT * 3)?;
    load.wait_for_phone(&phone, 20)?;
    let phone_actions = load.phone_actions();
    let history = load.finish();
    phone.check(cluster).context("the phone differs from the server")?;
    let (last, damaged) = read_final_views(cluster, 1, &options.mailboxes)?;
    let mut report = check_history(&history, &last, &damaged);
    check_meetings(&history, &read_final_meetings(cluster, 1, &options)?, &mut report);
    workloads.check(cluster, 1, &history, &mut report)?;
    report.workloads.insert("ActiveSync: actions".to_owned(), phone_actions);
    println!("Level {old_level} to {LEVEL}: {report:#?}");
    ensure!(report.violations.is_empty(), "{:#?}", report.violations);
    let mut counts = report.workloads.values().chain([&report.acknowledged, &report.meetings]);
    ensure!(counts.all(|count| *count > 0), "a workload had no acknowledged operation");
    Ok(())
}
