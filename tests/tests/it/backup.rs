//! Tests that a domain is restored on a blank node after all its nodes are lost.

use std::{fs, path::Path, time::Duration};

use anyhow::ensure;
use posthouse_tests::{
    cluster::{TestCluster, wait},
    node::TestNode,
};

const PATIENCE: Duration = Duration::from_secs(60);

/// Runs a backup command on `file` with the test passphrase, and returns whether it succeeded and
/// its output.
fn run(node: &TestNode, words: &[&str], file: &Path) -> (bool, String) {
    let passphrase = node.scratch().join("passphrase");
    fs::write(&passphrase, "a passphrase of the test\n").unwrap();
    let (file, passphrase) = (file.to_str().unwrap(), passphrase.to_str().unwrap());
    let words = [words, &[file, "--passphrase-file", passphrase]].concat();
    let output = node.command(words).unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

fn done(node: &TestNode, words: &[&str], file: &Path) -> String {
    let (done, text) = run(node, words, file);
    assert!(done, "{words:?}: {text}\n{}", node.log());
    text
}

#[test]
fn a_domain_whose_nodes_are_all_gone_comes_back_on_one_and_grows_again() {
    let mut cluster = TestCluster::start(2).unwrap();
    cluster.move_mailbox("bob", 2).unwrap();
    for (user, id) in [("anna", "one"), ("bob", "two")] {
        assert!(cluster.deliver(1, user, id).unwrap().starts_with("250"));
        cluster.wait_for_inbox(1, user, &[id]).unwrap();
    }
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("all.posthouse");
    // The backup contains the mailboxes of both stores, whichever node creates it.
    done(cluster.node(2), &["backup", "create"], &file);
    assert!(cluster.deliver(1, "anna", "later").unwrap().starts_with("250"));
    let shown = cluster.node(2).json(["audit", "took a backup"]).unwrap();
    assert_eq!(shown.as_array().unwrap().len(), 1, "{shown}");
    let text = done(cluster.node(2), &["backup", "check"], &file);
    assert!(text.contains("4 mailboxes with 2 messages"), "{text}");

    cluster.kill(1).unwrap();
    cluster.kill(2).unwrap();
    let (made, text) = run(cluster.node(1), &["backup", "restore"], &file);
    assert!(!made && text.contains("set up already; nothing was changed"), "{text}");
    cluster.node(1).empty().unwrap();
    let text = done(cluster.node(1), &["backup", "restore"], &file);
    assert!(text.contains("This is") && text.contains("2 messages are back"), "{text}");
    cluster.restart(1).unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    cluster.wait_for_inbox(1, "anna", &["one"]).unwrap();
    cluster.wait_for_inbox(1, "bob", &["two"]).unwrap();

    // The restored data is not in any Raft log, but a joining node still receives it.
    let new = cluster.add("main").unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    cluster.wait_for_inbox(new, "bob", &["two"]).unwrap();
    assert_eq!(cluster.node(new).json(["user", "list"]).unwrap()["total"], 4);
    // The other node of the old cluster is not a member of the restored one.
    cluster.restart(2).unwrap();
    wait(PATIENCE, || {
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
fn a_restore_that_breaks_off_leaves_a_blank_node() {
    let mut node = TestNode::start().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let [whole, cut] = ["whole", "cut"].map(|name| folder.path().join(name));
    done(&node, &["backup", "create"], &whole);
    let bytes = fs::read(&whole).unwrap();
    fs::write(&cut, &bytes[..bytes.len() - 1]).unwrap();
    node.stop().unwrap();
    node.empty().unwrap();
    let (made, text) = run(&node, &["backup", "restore"], &cut);
    assert!(!made && text.contains("not copied, to its end"), "{text}");
    assert!(!node.data().join("restoring").exists());
    done(&node, &["backup", "restore"], &whole);

    // These states simulate a power failure at the end of a restore, and in the middle of one.
    fs::write(node.data().join("restoring"), "").unwrap();
    done(&node, &["backup", "restore"], &whole);
    fs::write(node.data().join("restoring"), "").unwrap();
    fs::remove_file(node.data().join("node.toml")).unwrap();
    node.options_mut().no_answers = true;
    node.spawn().unwrap();
    assert!(node.log().contains("this node is blank again"), "{}", node.log());
    // The node starts listening shortly before it logs this line.
    node.wait_for_log(&["not set up yet"]).unwrap();
}
