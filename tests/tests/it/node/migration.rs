//! Tests a migration from real Dovecot and Radicale servers.

use std::process::Command;

use anyhow::{Result, ensure};
use posthouse_tests::{
    clients::output_to_string,
    node::{NodeOptions, PASSWORD, TestNode},
};

/// Runs a script from `tests/clients` against the node.
fn run_scenario(node: &TestNode, script: &str, args: &[String]) -> Result<()> {
    let scenario = format!("{}/clients/{script}", env!("CARGO_MANIFEST_DIR"));
    let mut command = Command::new("python3");
    let output = command.arg(scenario).arg(node.data()).arg(PASSWORD).args(args).output()?;
    ensure!(output.status.success(), "{}", output_to_string(&output));
    Ok(())
}

#[test]
fn dovecot_permissions_public_folders_and_exclusions_migrate_through_the_cli() -> Result<()> {
    run_scenario(&TestNode::start()?, "migration_acl_scenario.py", &[])
}

#[test]
fn twenty_users_migrate_in_two_runs_with_all_data_intact() -> Result<()> {
    let names: Vec<_> = (1..=20).map(|number| format!("person{number}")).collect();
    let user = |name| format!("[[users]]\nname = '{name}'\npassword = '{PASSWORD}'\n");
    let extra_answers = names.iter().map(user).collect();
    let node = TestNode::with(NodeOptions { extra_answers, ..NodeOptions::default() })?;
    run_scenario(&node, "moving_scenario.py", &names)?;
    let log = node.log();
    ensure!(!log.contains("Master-Pass") && !log.contains("-password"), "{log}");
    Ok(())
}
