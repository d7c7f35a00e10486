//! Tests backup plans through the CLI: a failure is reported, and a blank node is restored from an
//! older restore point.

use std::{fs, time::Duration};

use anyhow::ensure;
use posthouse_tests::{
    cluster::{TestCluster, wait},
    load::NodeEndpoint,
    node::TestNode,
};

const TIMEOUT: Duration = Duration::from_secs(90);

fn run_failing(node: &TestNode, args: &[&str]) -> String {
    let output = node.command(args).unwrap();
    assert!(!output.status.success(), "{args:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn failed_backup_is_reported_and_blank_node_restores_older_point() {
    let mut cluster = TestCluster::start(1).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let paths = ["place", "away", "passphrase", "file"].map(|name| folder.path().join(name));
    let [target, moved_target, passphrase, file] =
        paths.each_ref().map(|path| path.to_str().unwrap());
    fs::create_dir(target).unwrap();
    fs::write(passphrase, "canary of a plan\n").unwrap();
    let node = cluster.node(1);
    let add = ["backup", "plan", "add", "nightly", "--to", target, "--passphrase-file", passphrase];
    wait(TIMEOUT, || node.json(add)).unwrap();
    let changed = node.json(["backup", "plan", "set", "nightly", "--on", "sun,mon"]).unwrap();
    assert_eq!(changed["timetable"].to_string(), r#"{"time":"01:00","weekdays":[1,7]}"#);
    let mut points = Vec::new();
    for ids in [&["one"][..], &["one", "two"]] {
        assert!(cluster.deliver(1, "anna", ids[ids.len() - 1]).unwrap().starts_with("250"));
        cluster.wait_for_inbox(1, "anna", ids).unwrap();
        points.push(node.json(["backup", "run"]).unwrap()["point"]["id"].to_string());
    }

    let inbox = NodeEndpoint::for_node(&cluster, 1).unwrap().imap("admin", TIMEOUT);
    let before = inbox.unwrap().message_ids("INBOX").unwrap().len();
    fs::rename(target, moved_target).unwrap();
    assert!(run_failing(node, &["backup", "run"]).contains("no restore point was created"));
    let problems = node.json(["status"]).unwrap()["problems"].to_string();
    assert!(problems.contains("failed, and the last successful backup was on"), "{problems}");
    wait(TIMEOUT, || {
        let inbox_ids =
            NodeEndpoint::for_node(&cluster, 1)?.imap("admin", TIMEOUT)?.message_ids("INBOX")?;
        ensure!(inbox_ids.len() == before + 1, "{inbox_ids:?}");
        Ok(())
    })
    .unwrap();
    fs::rename(moved_target, target).unwrap();
    let with = ["--passphrase-file", passphrase];
    node.json([&["backup", "create", file, "--point", &points[1]][..], &with].concat()).unwrap();
    assert_eq!(node.json([&["backup", "check", file][..], &with].concat()).unwrap()["messages"], 2);
    assert!(!cluster.logs().contains("canary"));

    cluster.kill(1).unwrap();
    let node = cluster.node(1);
    node.wipe_data().unwrap();
    let listed_points =
        node.json([&["backup", "points", "--from", target][..], &with].concat()).unwrap();
    assert_eq!(listed_points["items"][1]["id"].to_string(), points[0]);
    let restore = ["backup", "restore", "--from", target, "--point", &points[0]];
    assert_eq!(node.json([&restore[..], &with].concat()).unwrap()["contents"]["messages"], 1);
    cluster.restart(1).unwrap();
    cluster.wait_for_inbox(1, "anna", &["one"]).unwrap();
    let node = cluster.node(1);
    assert!(run_failing(node, &["backup", "run"]).contains("standby"));
    node.json(["backup", "take-over", "--yes"]).unwrap();
    assert_eq!(node.json(["backup", "run"]).unwrap()["damaged"].to_string(), "[]");
}
