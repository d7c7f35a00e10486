//! Measures what users cost the directory and the WAN link: `bench-sites actions` and
//! `bench-sites directory USERS`. The server is `POSTHOUSE_BINARY`.

mod actions;
mod directory;
mod user;

use std::path::PathBuf;

use anyhow::{Result, bail};
use posthouse_tests::node::TestNode;
use rusqlite::{Connection, OpenFlags};

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["actions"] => actions::measure(),
        ["directory", users] => directory::measure(users.parse()?),
        _ => bail!("usage: bench-sites actions | directory USERS"),
    }
}

/// Runs a query for one number in a node's replica of the directory.
fn query_directory(node: &TestNode, query: &str) -> Result<i64> {
    let path: PathBuf = node.data().join("domain/directory.sqlite");
    let database = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    Ok(database.query_row(query, [], |row| row.get(0))?)
}
