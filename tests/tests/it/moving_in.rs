//! Tests a migration from real Dovecot and Radicale servers.

use std::process::Command;

use anyhow::{Result, ensure};
use posthouse_tests::{
    clients::text,
    node::{NodeOptions, PASSWORD, TestNode},
};

#[test]
fn twenty_people_move_in_two_runs_and_everything_is_as_it_was() -> Result<()> {
    let names: Vec<_> = (1..=20).map(|number| format!("person{number}")).collect();
    let user = |name| format!("[[users]]\nname = '{name}'\npassword = '{PASSWORD}'\n");
    let more_answers = names.iter().map(user).collect();
    let node = TestNode::with(NodeOptions { more_answers, ..NodeOptions::default() })?;
    let scenario = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/moving_scenario.py");
    let output = Command::new("python3")
        .arg(scenario)
        .arg(node.data())
        .arg(PASSWORD)
        .args(names)
        .output()?;
    ensure!(output.status.success(), "{}", text(&output));
    let log = node.log();
    ensure!(!log.contains("Master-Pass") && !log.contains("-password"), "{log}");
    Ok(())
}
