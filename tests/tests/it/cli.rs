//! Tests the input and output conventions of the command line against a running node.

use posthouse_tests::node::TestNode;

/// Runs a command that must exit with `code`, and returns its standard output and standard error.
#[track_caller]
fn run(node: &TestNode, line: &str, code: i32) -> (String, String) {
    let output = node.command(line.split(' ')).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

#[test]
fn sizes_and_durations_accept_units() {
    let node = TestNode::start().unwrap();
    run(&node, "user set anna quota_bytes=5GB", 0);
    assert_eq!(node.json(["user", "show", "anna"]).unwrap()["quota_bytes"], 5_u64 << 30);
    let (_, error) = run(&node, "user set anna quota_bytes=lots", 1);
    assert!(error.contains("quota_bytes") && error.contains("5GB"), "{error}");

    let (text, _) = run(&node, "setting set queue.give_up_hours 2d", 0);
    assert!(text.contains("was set to 48."), "{text}");
}
