//! Tests the restore of a deleted group against a real node.

use std::fs;

use anyhow::Result;
use posthouse_tests::node::TestNode;
use serde_json::json;

#[test]
fn deleted_group_is_previewed_and_restored_unless_its_address_is_in_use() -> Result<()> {
    let node = TestNode::start()?;
    let [destination, passphrase] =
        ["destination", "passphrase"].map(|name| node.scratch().join(name).display().to_string());
    fs::create_dir(&destination)?;
    fs::write(&passphrase, "a long enough passphrase\n")?;
    let run = |line: &str| node.json(line.split(' '));
    run(&format!("backup plan add nightly --to {destination} --passphrase-file {passphrase}"))?;
    run("group add sales anna --address orders")?;
    run("backup run")?;
    run("group remove sales")?;
    let preview = &run("backup deleted-groups")?["items"][0];
    assert_eq!(preview["members"], json!(["anna@example.test"]));
    assert!(run("backup restore-group sales").is_err(), "it needs a confirmation");

    run("group add other --address orders")?;
    assert!(run("backup restore-group sales --yes").is_err());
    run("group remove other")?;
    run("backup restore-group sales --yes")?;
    assert_eq!(run("group show sales")?["members"][0]["name"], "anna");
    assert_eq!(run("backup deleted-groups")?["items"], json!([]));
    Ok(())
}
