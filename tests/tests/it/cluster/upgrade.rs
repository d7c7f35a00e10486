//! Tests different releases on one data directory and in one cluster.

use std::{path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use posthouse_cluster::LEVEL;
use posthouse_tests::{
    checker::{check_history, meetings::check_meetings},
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    dav::{DavClient, event},
    load::{Load, LoadOptions, PhoneLoad, WorkloadKind, read_final_meetings, read_final_views},
    node::{NodeOptions, PASSWORD, Release, TestNode, previous_binary},
    wire::{Imap, Smtp},
};

use super::{
    activesync::connect_to,
    mailbox_documents::{DOMAIN, change_settings, check_settings, synchronised_phone, use_phone},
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
    let status = imap.ok("STATUS INBOX (MESSAGES UIDVALIDITY UNSEEN)")?.join("\n");
    for part in ["MESSAGES 20", "UIDVALIDITY 1", "UNSEEN 15"] {
        ensure!(status.contains(part), "{part} is missing in {status}");
    }
    imap.ok("EXAMINE INBOX")?;
    let last = imap.ok("FETCH 20 UID")?.join("\n");
    ensure!(last.contains("(UID 20)"), "{last}");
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

fn level(cluster: &TestCluster) -> Result<u64> {
    let status = cluster.node(1).json(["cluster", "status"])?;
    status["domain_group"]["level"].as_u64().context("no level")
}

fn wait_for_current_level(cluster: &TestCluster) -> Result<()> {
    wait(TIMEOUT, || (level(cluster)? == u64::from(LEVEL)).then_some(()).context("the old level"))
}

fn switch_to(cluster: &mut TestCluster, number: usize, release: Release) -> Result<()> {
    cluster.stop(number)?;
    cluster.node_mut(number).install(release)?;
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

/// Changes a setting that the previous release does not have.
fn use_new_feature(cluster: &TestCluster, number: usize) -> Result<()> {
    cluster.node(number).json(["setting", "set", "address_book.country_code", "49"]).map(drop)
}

#[test]
fn rolling_update_raises_level_after_the_last_node() -> Result<()> {
    let previous = LEVEL - 1;
    let environment = vec![("POSTHOUSE_MAX_LEVEL".to_owned(), previous.to_string())];
    let mut cluster =
        TestCluster::with(ClusterOptions { environment, ..ClusterOptions::nodes(3) })?;
    deliver_and_read(&cluster, 1, 3, "old@x")?;
    for number in [3, 2] {
        switch_to(&mut cluster, number, Release::Current)?;
        cluster.wait_until_healthy()?;
        deliver_and_read(&cluster, number, 1, &format!("mixed{number}@x"))?;
        ensure!(level(&cluster)? == u64::from(previous), "the level rose before node 1 knew it");
        ensure!(use_new_feature(&cluster, number).is_err(), "node 1 does not know this command");
    }
    switch_to(&mut cluster, 1, Release::Current)?;
    cluster.wait_until_healthy()?;
    wait_for_current_level(&cluster)?;
    use_new_feature(&cluster, 1)?;
    deliver_and_read(&cluster, 1, 2, "new@x")?;
    let late = switch_to(&mut cluster, 3, Release::Trial).err();
    let late = late.context("the previous program started")?;
    ensure!(format!("{late:#}").contains(&format!("level {LEVEL}")), "{late:#}");
    Ok(())
}

/// The previous release stands in for an older one, whose directory holds the mailboxes' documents.
#[test]
#[ignore = "run by `make update-test`"]
fn previous_release_below_the_floor_serves_again_once_all_nodes_are_updated() -> Result<()> {
    let environment = vec![("POSTHOUSE_MAX_LEVEL".to_owned(), "47".to_owned())];
    let binary = Some(previous_binary()?);
    let mut cluster =
        TestCluster::with(ClusterOptions { binary, environment, ..ClusterOptions::nodes(3) })?;
    change_settings(&Client::new(cluster.node(1), "anna", DOMAIN)?, "old")?;
    let mut phone = synchronised_phone(cluster.node(1), "anna")?;
    (1..=3).try_for_each(|number| cluster.kill(number))?;
    for (number, awaited) in [(1, Some("quorum")), (2, Some("start node 3")), (3, None)] {
        cluster.node_mut(number).options_mut().environment.clear();
        cluster.node_mut(number).install(Release::Current)?;
        cluster.launch(number)?;
        let Some(awaited) = awaited else { break };
        cluster.node(1).wait_for_log(&["waiting to upgrade", awaited])?;
        wait(TIMEOUT, || {
            let error = String::from_utf8(cluster.node(1).command(["status"])?.stderr)?;
            ensure!(error.contains("serves no clients") && error.contains(awaited), "{error}");
            Ok(())
        })?;
    }
    (1..=3).try_for_each(|number| cluster.wait_until_serving(number))?;
    ensure!(level(&cluster)? == u64::from(LEVEL), "a node serves below the floor");
    cluster.wait_until_healthy()?;
    check_settings(&Client::new(cluster.node(3), "anna", DOMAIN)?, "old")?;
    connect_to(&mut phone, &cluster, 2)?;
    use_phone(cluster.node(2), &mut phone, "new")?;
    deliver_and_read(&cluster, 1, 3, "new@x")
}

/// The workloads that need no network namespaces.
const WORKLOADS: &str = "archive,jmap,ews,list,recoverable,backup";

#[test]
#[ignore = "run by `make update-test`"]
fn previous_release_is_updated_and_rolled_back_under_load() -> Result<()> {
    let options = ClusterOptions {
        binary: Some(previous_binary()?),
        extra_answers: format!("[[users]]\nname = 'dora'\npassword = '{PASSWORD}'\n"),
        ..ClusterOptions::nodes(3)
    };
    let mut cluster = TestCluster::with(options)?;
    update_under_load(&mut cluster).with_context(|| cluster.logs())
}

fn update_under_load(cluster: &mut TestCluster) -> Result<()> {
    let workloads = WorkloadKind::named(WORKLOADS)?;
    let options = LoadOptions { organizers: 1, workloads, ..LoadOptions::default() };
    let mut load = Load::start(cluster, options.clone())?;
    let workloads = load.take_workloads();
    // This phone fails if the server rejects one of its sync keys.
    let phone = load.start_phone(cluster, 1, false)?;
    pass_through_releases(cluster, &load, &phone)?;
    let phone_actions = load.phone_actions();
    let history = load.finish();
    phone.check(cluster).context("the phone differs from the server")?;
    let (last, damaged) = read_final_views(cluster, 1, &options.mailboxes)?;
    let mut report = check_history(&history, &last, &damaged);
    check_meetings(&history, &read_final_meetings(cluster, 1, &options)?, &mut report);
    workloads.check(cluster, 1, &history, &mut report)?;
    report.workloads.insert("ActiveSync: actions".to_owned(), phone_actions);
    println!("{report:#?}");
    ensure!(report.violations.is_empty(), "{:#?}", report.violations);
    let mut counts = report.workloads.values().chain([&report.acknowledged, &report.meetings]);
    ensure!(counts.all(|count| *count > 0), "a workload had no acknowledged operation");
    Ok(())
}

/// Updates the cluster on trial, rolls it back, and updates it for good. Dora works only between
/// these steps, and her settings and her phone's sync keys must survive each.
fn pass_through_releases(cluster: &mut TestCluster, load: &Load, phone: &PhoneLoad) -> Result<()> {
    let mut idle_phone = synchronised_phone(cluster.node(1), "dora")?;
    for (release, mark) in
        [(Release::Trial, "trial"), (Release::Previous, "rollback"), (Release::Current, "update")]
    {
        ensure!(
            level(cluster)? == u64::from(LEVEL - 1),
            "this is not the previous release's level"
        );
        change_settings(&Client::new(cluster.node(1), "dora", DOMAIN)?, mark)?;
        replace_nodes(cluster, release, load, phone).context(mark)?;
        connect_to(&mut idle_phone, cluster, 2)?;
        use_phone(cluster.node(2), &mut idle_phone, mark).context(mark)?;
        check_settings(&Client::new(cluster.node(3), "dora", DOMAIN)?, mark).context(mark)?;
    }
    wait_for_current_level(cluster)?;
    wait_for_work(load, phone)
}

/// Restarts one node after another with a release. The clients work in each state in between.
fn replace_nodes(
    cluster: &mut TestCluster,
    release: Release,
    load: &Load,
    phone: &PhoneLoad,
) -> Result<()> {
    for number in [3, 2, 1] {
        wait_for_work(load, phone)?;
        cluster.stop(number)?;
        load.refresh(cluster);
        load.wait_for(200, TIMEOUT)?;
        cluster.node_mut(number).install(release)?;
        cluster.restart(number)?;
        load.refresh(cluster);
        cluster.wait_until_healthy()?;
    }
    Ok(())
}

fn wait_for_work(load: &Load, phone: &PhoneLoad) -> Result<()> {
    load.wait_for(1000, TIMEOUT * 3)?;
    load.wait_for_phone(phone, 20)
}
