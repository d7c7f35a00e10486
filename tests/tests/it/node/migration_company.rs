//! Moves a company with every kind of data from one node to another by IMAP and EWS. The new node
//! dies twice on the way, and afterwards the two must be equal.

mod contents;
mod source;

use std::{
    io::Write,
    os::unix::process::ExitStatusExt,
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use posthouse_tests::{
    clients::output_to_string,
    node::{PASSWORD, TestNode, server_binary},
};
use serde_json::Value;

const USERS: [&str; 3] = ["anna", "bob", "chen"];

/// Runs a command whose arguments contain no spaces.
fn cli(node: &TestNode, line: &str) -> Result<Value> {
    node.json(line.split(' '))
}

fn cli_with_input(node: &TestNode, line: &str, input: &str) -> Result<()> {
    let mut command = Command::new(server_binary());
    command.args(line.split(' ')).arg("--data").arg(node.data());
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    child.stdin.take().context("no standard input")?.write_all(input.as_bytes())?;
    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "{line}: {}", output_to_string(&output));
    Ok(())
}

/// Creates the accounts that an administrator imports or synchronises before a migration.
fn add_accounts(node: &TestNode) -> Result<()> {
    cli(node, "shared-mailbox add support chen")?;
    cli(node, "resource add room12 chen --address room12")?;
    // The first public folder creates the account that owns them.
    cli(node, "public-folder add First")?;
    cli(node, "public-folder remove First").map(drop)
}

/// Returns the fingerprint that a connection test shows for the old node's certificate.
fn fingerprint(old: &TestNode, new: &TestNode) -> Result<String> {
    let add = format!("migration add probe --imap {} --administrator admin", old.port("imaps"));
    cli_with_input(new, &format!("{add} --password-stdin"), PASSWORD)?;
    cli(new, "migration users probe anna")?;
    let output = output_to_string(&new.command(["migration", "survey", "probe"])?);
    cli(new, "migration remove probe")?;
    let mut words = output.split(|c: char| !c.is_ascii_hexdigit() && c != ':');
    Ok(words.find(|word| word.len() == 95).context(output.clone())?.to_owned())
}

/// Posthouse's own EWS has no impersonation. The users therefore sign in to it themselves, and the
/// mailboxes without a password are opened by a user with full access.
fn add_migrations(old: &TestNode, new: &TestNode) -> Result<()> {
    cli(old, "auth proxy grant admin --service imap")?;
    let sources = format!(
        "--imap {} --administrator admin --ews https://{}/ --fingerprint {} --password-stdin",
        old.port("imaps"),
        old.port("https"),
        fingerprint(old, new)?
    );
    cli_with_input(new, &format!("migration add users {sources}"), PASSWORD)?;
    let table = USERS.map(|name| format!("{name};;{PASSWORD}\n")).concat();
    cli_with_input(new, "migration users users --file -", &table)?;
    let add = format!("migration add others {sources} --ews-administrator chen@example.test");
    cli_with_input(new, &add, &format!("{PASSWORD}\n{PASSWORD}\n"))?;
    let others = "support room12@example.test public-folders=chen@example.test";
    cli(new, &format!("migration users others {others}")).map(drop)
}

fn spawn(node: &mut TestNode, fail_point: Option<&str>) -> Result<()> {
    let variable = |point: &str| ("POSTHOUSE_FAIL_POINT".to_owned(), point.to_owned());
    node.options_mut().environment = fail_point.map(variable).into_iter().collect();
    node.spawn()
}

/// Returns the counts of all users as `kind arrived/found`, and the items that are missing.
fn report(node: &TestNode, migration: &str) -> Result<(String, Vec<String>)> {
    let report = cli(node, &format!("migration report {migration}"))?;
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let count = |it: &Value| format!("{} {}/{}", it["kind"], it["arrived"], it["found"]);
    let counts: Vec<_> = list(&report["counts"]).iter().map(count).collect();
    let remarks = list(&report["users"]).into_iter().flat_map(|it| list(&it["report"]["remarks"]));
    let missing = remarks.filter(|it| it["is_missing"] == true).map(|it| it.to_string());
    Ok((counts.join(", ").replace('"', ""), missing.collect()))
}

#[test]
fn company_arrives_equal_although_the_new_node_dies_twice() -> Result<()> {
    let old = TestNode::start()?;
    let mut new = TestNode::start()?;
    add_accounts(&old)?;
    add_accounts(&new)?;
    source::fill(&old)?;
    add_migrations(&old, &new)?;
    let empty = contents::of(&new)?;
    cli(&new, "migration dry-run users")?;
    assert_eq!(contents::of(&new)?, empty);

    // Both fail points lie between storing items and recording them in the ledger.
    new.stop()?;
    for point in ["migration-messages-stored:2", "migration-objects-stored:2"] {
        spawn(&mut new, Some(point))?;
        let output = new.command(["migration", "run", "users"])?;
        ensure!(!output.status.success(), "{point}: {}", output_to_string(&output));
        assert_eq!(new.kill()?.signal(), Some(Signal::SIGABRT as i32), "{point}");
    }
    spawn(&mut new, None)?;
    cli(&new, "migration run users")?;
    cli(&new, "migration run others")?;
    source::change(&old)?;
    cli(&new, "migration cutover users --all")?;
    cli(&new, "migration cutover others --all")?;

    let (expected, arrived) = (contents::of(&old)?, contents::of(&new)?);
    let lost: Vec<_> = expected.iter().filter(|line| !arrived.contains(line)).collect();
    let added: Vec<_> = arrived.iter().filter(|line| !expected.contains(line)).collect();
    ensure!(arrived == expected, "lost: {lost:#?}\nadded: {added:#?}");
    ensure!(expected.len() > empty.len() + source::MESSAGES, "{expected:#?}");

    let (counts, missing) = report(&new, "users")?;
    assert_eq!(missing, [""; 0]);
    assert_eq!(counts, source::COUNTS_OF_USERS);
    let (counts, missing) = report(&new, "others")?;
    ensure!(missing.iter().all(|it| it.contains("ApplicationImpersonation")), "{missing:#?}");
    assert_eq!(counts, source::COUNTS_OF_OTHERS);
    // An invitation for the external guest would wait in the queue.
    let tracked = cli(&new, "message guest@example.org")?.to_string();
    ensure!(!tracked.contains("guest@"), "{tracked}");
    ensure!(!new.log().contains(PASSWORD));
    Ok(())
}
