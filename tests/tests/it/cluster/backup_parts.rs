//! Tests that a folder is restored from an older backup while mail arrives and the restoring node
//! crashes.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    load::{NodeEndpoint, body, message},
    wire::Imap,
};
use serde_json::Value;

/// The first three folders are restored, and the last one is not.
const FOLDERS: [&str; 4] = ["INBOX", "INBOX/Projects", "INBOX/Projects/Old", "Private"];

/// The sorted flags, dates and texts of the messages in each folder.
type FolderContents = BTreeMap<&'static str, Vec<String>>;

fn imap(cluster: &TestCluster, user: &str) -> Imap {
    wait(TIMEOUT, || NodeEndpoint::for_node(cluster, cluster.running()[0])?.imap(user, TIMEOUT))
        .unwrap()
}

fn append(imap: &mut Imap, folder: &str, round: usize, count: usize) {
    for number in 0..count {
        let large = if number == 1 { "-large" } else { "" };
        let text = message(&format!("{folder}-{round}-{number}{large}"));
        let flags = ["", "\\Seen", "\\Seen \\Flagged Blue"][number % 3];
        let date = format!("1{round}-Mar-2025 08:{number:02}:00 +0000");
        imap.ok(&format!("APPEND {folder} ({flags}) \"{date}\" {{{}+}}\r\n{text}", text.len()))
            .unwrap();
    }
}

fn read_folders(imap: &mut Imap) -> FolderContents {
    let mut read_folder = |folder: &'static str| {
        let opened = imap.command(&format!("EXAMINE {folder}")).unwrap();
        if !opened.last().unwrap().starts_with("t OK")
            || opened.iter().any(|line| line == "* 0 EXISTS")
        {
            return (folder, Vec::new());
        }
        let lines = imap.ok("FETCH 1:* (FLAGS INTERNALDATE BODY.PEEK[])").unwrap();
        let mut all: Vec<_> = lines
            .iter()
            .filter_map(|line| Some(line.split_once(" FETCH ")?.1.to_owned()))
            .collect();
        all.sort();
        (folder, all)
    };
    FOLDERS.into_iter().map(&mut read_folder).collect()
}

/// Runs a CLI command on the nodes in turn until one succeeds, because one of them may be dead.
fn json_on_any_node(cluster: &TestCluster, args: &[&str]) -> Value {
    let mut nodes = cluster.running().into_iter().rev().cycle();
    let result = wait(TIMEOUT, || cluster.node(nodes.next().unwrap()).json(args));
    result.unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()))
}

/// Returns whether the node's process has exited without being reaped.
pub(super) fn is_zombie(cluster: &TestCluster, node: usize) -> bool {
    fs::read_to_string(format!("/proc/{}/stat", cluster.node(node).pid())).unwrap().contains(") Z ")
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Sends mail to Anna through all nodes in turn until `stop` is set. Records each message and
/// whether it was acknowledged.
fn send_until_stopped(
    endpoints: &[NodeEndpoint],
    sent: &Mutex<Vec<(String, bool)>>,
    stop: &AtomicBool,
) {
    for (number, endpoint) in endpoints.iter().cycle().enumerate() {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        let id = format!("meanwhile-{number}");
        let reply = endpoint
            .smtp(TIMEOUT)
            .and_then(|mut smtp| smtp.deliver("anna@example.test", &message(&id)));
        sent.lock().unwrap().push((id, reply.is_ok_and(|reply| reply.starts_with("250"))));
        std::thread::sleep(Duration::from_millis(30));
    }
}

#[test]
fn folder_restore_survives_leader_crash_during_delivery() -> Result<()> {
    // The node that starts a restore crashes after it has stored the first batch, before it records
    // that progress.
    let environment = vec![("POSTHOUSE_FAIL_POINT".to_owned(), "restore-portion".to_owned())];
    let mut cluster =
        TestCluster::with(ClusterOptions { environment, ..ClusterOptions::nodes(3) })?;
    // Anna's mailbox is moved to a store that the same node leads.
    let leader = cluster.wait_for_leader(1, 0, |_| true)?;
    let store =
        (1..=3).find(|store| cluster.leader(1, *store).is_ok_and(|led| led == Some(leader)));
    cluster.move_mailbox("anna", store.unwrap_or(1))?;
    let (folder, passphrase) = (tempfile::tempdir()?, cluster.node(1).scratch().join("passphrase"));
    fs::write(&passphrase, "a passphrase of the test\n")?;
    let (to, passphrase) = (folder.path().to_str().unwrap(), passphrase.to_str().unwrap());
    json_on_any_node(
        &cluster,
        &["backup", "plan", "add", "nightly", "--to", to, "--passphrase-file", passphrase],
    );

    let (mut anna, mut bob) = (imap(&cluster, "anna"), imap(&cluster, "bob"));
    for folder in &FOLDERS[1..] {
        anna.ok(&format!("CREATE {folder}"))?;
    }
    let (mut points, mut read) = (Vec::new(), 0);
    for round in 1..=5 {
        for folder in &FOLDERS[..] {
            if round == 5 && *folder == "INBOX/Projects/Old" {
                anna.ok(&format!("DELETE {folder}"))?;
                continue;
            }
            append(&mut anna, folder, round, 5);
            anna.ok(&format!("SELECT {folder}"))?;
            anna.ok(&format!("STORE 3 +FLAGS (\\Answered Round{round})"))?;
            anna.ok("STORE 1 +FLAGS (\\Deleted)")?;
            anna.ok("CLOSE")?;
        }
        append(&mut bob, "INBOX", round, 2);
        read += json_on_any_node(&cluster, &["backup", "run"])["read"].as_u64().unwrap();
        let newest =
            json_on_any_node(&cluster, &["backup", "points"])["items"][0]["id"].to_string();
        points.push((newest, read_folders(&mut anna)));
    }
    let ((third, mail_at_third), (_, before), bobs_mail) =
        (&points[2], &points[4], read_folders(&mut bob));
    assert_eq!(FOLDERS.map(|folder| mail_at_third[folder].len()), [12; 4]);
    let saved =
        json_on_any_node(&cluster, &["backup", "points"])["items"][0]["bytes"].as_u64().unwrap();
    assert!((1..=saved).contains(&read), "each backup reads only what is new: {read} of {saved}");

    let restore_args = [
        "backup",
        "restore-items",
        "anna",
        "--folder",
        "INBOX",
        "--way",
        "replace",
        "--preview",
        "--point",
        third,
    ];
    let preview = json_on_any_node(&cluster, &restore_args);
    let counts = &preview["preview"]["counts"];
    assert_eq!(
        [&counts["added"], &counts["changed"], &counts["removed"]],
        [16, 4, 20],
        "{preview:#}"
    );

    let endpoints: Vec<_> =
        (1..=3).map(|node| NodeEndpoint::for_node(&cluster, node)).collect::<Result<_>>()?;
    let (sent, stop) = (Mutex::new(Vec::new()), AtomicBool::new(false));
    let acknowledged =
        || sent.lock().unwrap().iter().filter(|(_, is): &&(String, bool)| *is).count();
    let wait_for_more_mail = || {
        let before = acknowledged();
        wait(TIMEOUT, || (acknowledged() > before + 1).then_some(()).context("no mail comes in"))
    };
    let done = std::thread::scope(|scope| {
        scope.spawn(|| send_until_stopped(&endpoints, &sent, &stop));
        let mut nodes = (1..=3).cycle();
        let start = ["backup", "restores", "start", preview["id"].as_str().unwrap()];
        let done = wait_for_more_mail()
            .and_then(|()| wait(TIMEOUT, || cluster.node(nodes.next().unwrap()).json(start)));
        let done = done.and_then(|done| wait_for_more_mail().map(|()| done));
        stop.store(true, Ordering::Relaxed);
        done
    });
    let done = done.with_context(|| cluster.logs())?;
    let dead: Vec<_> = (1..=3).filter(|node| is_zombie(&cluster, *node)).collect();
    ensure!(dead.len() == 1, "one node has to die within the restore: {dead:?}");
    cluster.kill(dead[0])?;
    assert_eq!((&done["state"], &done["report"]["counts"]), (&"done".into(), counts));

    cluster.wait_until_delivered()?;
    let mut now = read_folders(&mut imap(&cluster, "anna"));
    let inbox = now.get_mut("INBOX").unwrap();
    for (id, is_acknowledged) in sent.into_inner().unwrap() {
        let copies: Vec<_> = inbox.extract_if(.., |one| one.contains(&format!("<{id}>"))).collect();
        assert!(copies.len() <= 1 && copies.len() >= is_acknowledged.into(), "{id}: {copies:?}");
        assert!(
            copies.iter().all(|one| one.contains(&body(&id)) && !one.contains("\\Seen")),
            "{copies:?}"
        );
    }
    for folder in &FOLDERS[..3] {
        assert!(
            now[folder] == mail_at_third[folder],
            "{folder}: {:.300?}\nwas {:.300?}",
            now[folder],
            mail_at_third[folder]
        );
    }
    assert!(
        now["Private"] == before["Private"]
            && read_folders(&mut imap(&cluster, "bob")) == bobs_mail
    );
    let recoverable =
        json_on_any_node(&cluster, &["recoverable-items", "list", "anna", "INBOX/Projects-5-"]);
    assert_eq!(
        recoverable["items"].as_array().unwrap().len(),
        5,
        "what came after the third backup: {recoverable:#}"
    );

    let run_restore_test = || -> Result<(bool, Value)> {
        let output =
            cluster.node(cluster.running()[0]).command(["backup", "test-restore", "--json"])?;
        let plans = json_on_any_node(&cluster, &["backup", "plan", "list"]);
        Ok((output.status.success(), plans["items"][0]["rehearsal"].clone()))
    };
    let (passed, report) = run_restore_test()?;
    // The count covers every message ever added, because deleted ones are in recoverable items.
    assert!(passed && report["passed"] == true && report["messages"] == 105, "{report:#}");
    let file = files(&folder.path().join("bodies")).into_iter().min().unwrap();
    let mut bytes = fs::read(&file)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x10;
    fs::write(&file, bytes)?;
    let (passed, report) = run_restore_test()?;
    assert!(!passed && report["passed"] == false && report["damaged"][0].is_string(), "{report:#}");
    Ok(())
}
