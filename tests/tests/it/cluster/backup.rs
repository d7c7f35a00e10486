//! Tests that a domain is restored on a blank node after all its nodes are lost.

use std::{fs, path::Path, time::Duration};

use anyhow::ensure;
use posthouse_tests::{
    cluster::{TestCluster, wait},
    node::TestNode,
};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a backup command on `file` with the test passphrase, and returns whether it succeeded and
/// its output.
fn run(node: &TestNode, args: &[&str], file: &Path) -> (bool, String) {
    let passphrase = node.scratch().join("passphrase");
    fs::write(&passphrase, "a passphrase of the test\n").unwrap();
    let (file, passphrase) = (file.to_str().unwrap(), passphrase.to_str().unwrap());
    let args = [args, &[file, "--passphrase-file", passphrase]].concat();
    let output = node.command(args).unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

pub(crate) fn run_ok(node: &TestNode, args: &[&str], file: &Path) -> String {
    let (succeeded, text) = run(node, args, file);
    assert!(succeeded, "{args:?}: {text}\n{}", node.log());
    text
}

#[test]
fn lost_cluster_is_restored_on_one_node_and_accepts_new_nodes() {
    let mut cluster = TestCluster::start(2).unwrap();
    cluster.move_mailbox("bob", 2).unwrap();
    for (user, id) in [("anna", "one"), ("bob", "two")] {
        assert!(cluster.deliver(1, user, id).unwrap().starts_with("250"));
        cluster.wait_for_inbox(1, user, &[id]).unwrap();
    }
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("all.posthouse");
    // The backup contains the mailboxes of both stores, whichever node creates it.
    run_ok(cluster.node(2), &["backup", "create"], &file);
    assert!(cluster.deliver(1, "anna", "later").unwrap().starts_with("250"));
    let shown = cluster.node(2).json(["audit", "backed up"]).unwrap();
    assert_eq!(shown.as_array().unwrap().len(), 1, "{shown}");
    let text = run_ok(cluster.node(2), &["backup", "check"], &file);
    assert!(text.contains("4 mailboxes with 2 messages"), "{text}");

    cluster.kill(1).unwrap();
    cluster.kill(2).unwrap();
    let (restored, text) = run(cluster.node(1), &["backup", "restore"], &file);
    assert!(!restored && text.contains("already set up; nothing was changed"), "{text}");
    cluster.node(1).wipe_data().unwrap();
    let text = run_ok(cluster.node(1), &["backup", "restore"], &file);
    assert!(text.contains("restored as") && text.contains("2 messages were restored"), "{text}");
    cluster.restart(1).unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    cluster.wait_for_inbox(1, "anna", &["one"]).unwrap();
    cluster.wait_for_inbox(1, "bob", &["two"]).unwrap();

    // The restored data is not in any Raft log, but a joining node still receives it.
    let new = cluster.add("main").unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    cluster.wait_for_inbox(new, "bob", &["two"]).unwrap();
    assert_eq!(cluster.node(new).json(["user", "list"]).unwrap()["total"], 4);
    // The other node of the old cluster is not a member of the restored one.
    cluster.restart(2).unwrap();
    wait(TIMEOUT, || {
        let nodes = cluster.node(1).json(["cluster", "status"])?;
        let states: Vec<_> = nodes["nodes"].as_array().into_iter().flatten().collect();
        let states: Vec<_> = states.iter().map(|node| node["state"].to_string()).collect();
        ensure!(states.iter().filter(|state| state.contains("removed")).count() == 2, "{nodes:#}");
        Ok(())
    })
    .unwrap();
    assert!(cluster.deliver(new, "anna", "again").unwrap().starts_with("250"));
    cluster.wait_for_inbox(1, "anna", &["one", "again"]).unwrap();
}

#[test]
fn interrupted_restore_leaves_a_blank_node() {
    let mut node = TestNode::start().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let [complete, truncated] = ["whole", "cut"].map(|name| folder.path().join(name));
    run_ok(&node, &["backup", "create"], &complete);
    let bytes = fs::read(&complete).unwrap();
    fs::write(&truncated, &bytes[..bytes.len() - 1]).unwrap();
    node.stop().unwrap();
    node.wipe_data().unwrap();
    let (restored, text) = run(&node, &["backup", "restore"], &truncated);
    assert!(!restored && text.contains("not written or copied completely"), "{text}");
    assert!(!node.data().join("restoring").exists());
    run_ok(&node, &["backup", "restore"], &complete);

    // These states simulate a power failure at the end of a restore, and in the middle of one.
    fs::write(node.data().join("restoring"), "").unwrap();
    run_ok(&node, &["backup", "restore"], &complete);
    fs::write(node.data().join("restoring"), "").unwrap();
    fs::remove_file(node.data().join("node.toml")).unwrap();
    node.options_mut().no_answers = true;
    node.spawn().unwrap();
    assert!(node.log().contains("reset to its unconfigured state"), "{}", node.log());
    // The node starts listening shortly before it logs this line.
    node.wait_for_log(&["not set up yet"]).unwrap();
}
