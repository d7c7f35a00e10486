//! The size of the directory with users who each have a phone, rules and a signature.

use std::{fmt::Write, fs, thread, time::Duration};

use anyhow::{Context, Result, anyhow};
use posthouse_tests::node::{PASSWORD, TestNode};

use crate::{query_directory, user::User};

const CLIENTS: usize = 4;
/// The number of users in one imported file.
const IMPORT_BATCH: usize = 500;
/// The time for the jobs that run after a start.
const START_UP: Duration = Duration::from_secs(10);

pub(crate) fn measure(users: usize) -> Result<()> {
    let mut node = TestNode::start()?;
    println!("| State | Database (MiB) | Anonymous memory of the node (MiB) |");
    println!("| --- | ---: | ---: |");
    report(&mut node, "new")?;
    let names: Vec<String> = (1..=users).map(|number| format!("user{number}")).collect();
    names.chunks(IMPORT_BATCH).try_for_each(|names| import(&node, names))?;
    report(&mut node, &format!("{users} users"))?;
    thread::scope(|scope| {
        let set_up = |names: &[String]| {
            names.iter().try_for_each(|name| User::set_up(&node, name).map(drop))
        };
        let parts = names.chunks(users.div_ceil(CLIENTS).max(1));
        let clients: Vec<_> = parts.map(|names| scope.spawn(move || set_up(names))).collect();
        clients
            .into_iter()
            .try_for_each(|one| one.join().map_err(|_| anyhow!("a client failed"))?)
    })?;
    report(&mut node, "with phones, rules, signatures and web sessions")
}

fn import(node: &TestNode, names: &[String]) -> Result<()> {
    let mut table = "Name,Password,FullName\n".to_owned();
    names.iter().try_for_each(|name| writeln!(table, "{name},{PASSWORD},{name} Example"))?;
    let file = node.scratch().join("users.csv");
    fs::write(&file, table)?;
    node.json(["user".as_ref(), "import".as_ref(), file.as_os_str()]).map(drop)
}

/// Prints the sizes after a restart, which releases the memory that requests have used.
fn report(node: &mut TestNode, state: &str) -> Result<()> {
    node.stop()?;
    node.spawn()?;
    thread::sleep(START_UP);
    let query = "SELECT page_count * page_size FROM pragma_page_count(), pragma_page_size()";
    let database = query_directory(node, query)? as f64 / f64::from(1 << 20);
    let status = fs::read_to_string(format!("/proc/{}/status", node.pid()))?;
    let line = status.lines().find(|line| line.starts_with("RssAnon:")).context("no RssAnon")?;
    let kib: f64 = line.split_whitespace().nth(1).context("no number")?.parse()?;
    println!("| {state} | {database:.1} | {:.1} |", kib / 1024.0);
    Ok(())
}
