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
    cluster::{ClusterOptions, PATIENCE, TestCluster, wait},
    load::{Endpoint, body, message},
    wire::Imap,
};
use serde_json::Value;

/// The first three folders are restored, and the last one is not.
const FOLDERS: [&str; 4] = ["INBOX", "INBOX/Projects", "INBOX/Projects/Old", "Private"];

/// The sorted flags, dates and texts of the messages in each folder.
type Mail = BTreeMap<&'static str, Vec<String>>;

fn imap(cluster: &TestCluster, user: &str) -> Imap {
    wait(PATIENCE, || Endpoint::of(cluster, cluster.running()[0])?.imap(user, PATIENCE)).unwrap()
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

fn mail(imap: &mut Imap) -> Mail {
    let mut of = |folder: &'static str| {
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
    FOLDERS.into_iter().map(&mut of).collect()
}

/// Runs a CLI command on the nodes in turn until one succeeds, because one of them may be dead.
fn ask(cluster: &TestCluster, words: &[&str]) -> Value {
    let mut nodes = cluster.running().into_iter().rev().cycle();
    let answer = wait(PATIENCE, || cluster.node(nodes.next().unwrap()).json(words));
    answer.unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()))
}

/// Returns whether the node's process has exited without being reaped.
fn is_dead(cluster: &TestCluster, node: usize) -> bool {
    fs::read_to_string(format!("/proc/{}/stat", cluster.node(node).pid())).unwrap().contains(") Z ")
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Sends mail to Anna through all nodes in turn until `stop` is set. Records each message and
/// whether it was acknowledged.
fn send(endpoints: &[Endpoint], sent: &Mutex<Vec<(String, bool)>>, stop: &AtomicBool) {
    for (number, endpoint) in endpoints.iter().cycle().enumerate() {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        let id = format!("meanwhile-{number}");
        let reply = endpoint
            .smtp(PATIENCE)
            .and_then(|mut smtp| smtp.deliver("anna@example.test", &message(&id)));
        sent.lock().unwrap().push((id, reply.is_ok_and(|reply| reply.starts_with("250"))));
        std::thread::sleep(Duration::from_millis(30));
    }
}

#[test]
fn a_folder_comes_out_of_the_third_of_five_backups_while_mail_comes_and_a_leader_dies() -> Result<()>
{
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
    ask(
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
        read += ask(&cluster, &["backup", "now"])["read"].as_u64().unwrap();
        let newest = ask(&cluster, &["backup", "points"])["items"][0]["id"].to_string();
        points.push((newest, mail(&mut anna)));
    }
    let ((third, then), (_, before), of_bob) = (&points[2], &points[4], mail(&mut bob));
    assert_eq!(FOLDERS.map(|folder| then[folder].len()), [12; 4]);
    let saved = ask(&cluster, &["backup", "points"])["items"][0]["bytes"].as_u64().unwrap();
    assert!((1..=saved).contains(&read), "each backup reads only what is new: {read} of {saved}");

    let bring = [
        "backup",
        "bring",
        "anna",
        "--folder",
        "INBOX",
        "--way",
        "replace",
        "--preview",
        "--point",
        third,
    ];
    let preview = ask(&cluster, &bring);
    let counts = &preview["preview"]["counts"];
    assert_eq!(
        [&counts["added"], &counts["changed"], &counts["removed"]],
        [16, 4, 20],
        "{preview:#}"
    );

    let endpoints: Vec<_> =
        (1..=3).map(|node| Endpoint::of(&cluster, node)).collect::<Result<_>>()?;
    let (sent, stop) = (Mutex::new(Vec::new()), AtomicBool::new(false));
    let acknowledged =
        || sent.lock().unwrap().iter().filter(|(_, is): &&(String, bool)| *is).count();
    let some_more = || {
        let before = acknowledged();
        wait(PATIENCE, || (acknowledged() > before + 1).then_some(()).context("no mail comes in"))
    };
    let done = std::thread::scope(|scope| {
        scope.spawn(|| send(&endpoints, &sent, &stop));
        let mut nodes = (1..=3).cycle();
        let start = ["backup", "restores", "start", preview["id"].as_str().unwrap()];
        let done = some_more()
            .and_then(|()| wait(PATIENCE, || cluster.node(nodes.next().unwrap()).json(start)));
        let done = done.and_then(|done| some_more().map(|()| done));
        stop.store(true, Ordering::Relaxed);
        done
    });
    let done = done.with_context(|| cluster.logs())?;
    let dead: Vec<_> = (1..=3).filter(|node| is_dead(&cluster, *node)).collect();
    ensure!(dead.len() == 1, "one node has to die within the restore: {dead:?}");
    cluster.kill(dead[0])?;
    assert_eq!((&done["state"], &done["report"]["counts"]), (&"done".into(), counts));

    cluster.wait_until_delivered()?;
    let mut now = mail(&mut imap(&cluster, "anna"));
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
            now[folder] == then[folder],
            "{folder}: {:.300?}\nwas {:.300?}",
            now[folder],
            then[folder]
        );
    }
    assert!(now["Private"] == before["Private"] && mail(&mut imap(&cluster, "bob")) == of_bob);
    let bin = ask(&cluster, &["bin", "list", "anna", "INBOX/Projects-5-"]);
    assert_eq!(
        bin["items"].as_array().unwrap().len(),
        5,
        "what came after the third backup: {bin:#}"
    );

    let rehearsal = || -> Result<(bool, Value)> {
        let output =
            cluster.node(cluster.running()[0]).command(["backup", "rehearse", "--json"])?;
        let plans = ask(&cluster, &["backup", "plan", "list"]);
        Ok((output.status.success(), plans["items"][0]["rehearsal"].clone()))
    };
    let (passed, report) = rehearsal()?;
    // The count covers every message ever added, because deleted ones are in recoverable items.
    assert!(passed && report["passed"] == true && report["messages"] == 105, "{report:#}");
    let file = files(&folder.path().join("bodies")).into_iter().min().unwrap();
    let mut bytes = fs::read(&file)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x10;
    fs::write(&file, bytes)?;
    let (passed, report) = rehearsal()?;
    assert!(!passed && report["passed"] == false && report["damaged"][0].is_string(), "{report:#}");
    Ok(())
}
