//! Tests a migration from real Dovecot and Radicale servers.

use std::process::Command;

use anyhow::{Result, ensure};
use posthouse_tests::{
    clients::output_to_string,
    node::{NodeOptions, PASSWORD, TestNode},
};

#[test]
fn twenty_users_migrate_in_two_runs_with_all_data_intact() -> Result<()> {
    let names: Vec<_> = (1..=20).map(|number| format!("person{number}")).collect();
    let user = |name| format!("[[users]]\nname = '{name}'\npassword = '{PASSWORD}'\n");
    let extra_answers = names.iter().map(user).collect();
    let node = TestNode::with(NodeOptions { extra_answers, ..NodeOptions::default() })?;
    let scenario = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/moving_scenario.py");
    let output = Command::new("python3")
        .arg(scenario)
        .arg(node.data())
        .arg(PASSWORD)
        .args(names)
        .output()?;
    ensure!(output.status.success(), "{}", output_to_string(&output));
    let log = node.log();
    ensure!(!log.contains("Master-Pass") && !log.contains("-password"), "{log}");
    Ok(())
}
