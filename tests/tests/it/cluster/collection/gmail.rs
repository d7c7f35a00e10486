//! Tests collection from a mock POP3 server that, like Gmail, removes downloaded messages at QUIT.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{BufRead, BufReader, Write},
    net::{TcpListener, TcpStream},
};

use anyhow::Result;
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    node::TestNode,
};

use super::{cli, inbox, message, run};

fn serve(mut stream: &TcpStream, messages: &mut BTreeMap<u32, String>) -> Result<()> {
    let mut downloaded = BTreeSet::new();
    stream.write_all(b"+OK\r\n")?;
    for line in BufReader::new(stream).lines() {
        let line = line?;
        let mut response = vec!["+OK".to_owned()];
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["LIST" | "UIDL"] => {
                response.extend(messages.keys().map(|number| format!("{number} {number}")));
                response.push(".".into());
            }
            ["RETR" | "TOP", number, ..] => {
                let number: u32 = number.parse()?;
                downloaded.insert(number);
                response.push(messages[&number].replace("\r\n.", "\r\n..") + ".");
            }
            ["QUIT"] => messages.retain(|number, _| !downloaded.contains(number)),
            _ => {}
        }
        write!(stream, "{}\r\n", response.join("\r\n"))?;
    }
    Ok(())
}

/// Adds a provider mailbox with a message for each of `users`.
fn add_provider(node: &TestNode, users: &[&str]) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let copy = |user: &&str| message(&format!("Delivered-To: {user}@example.test\r\n"), user);
    let mut messages = (1..).zip(users.iter().map(copy)).collect();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let _ = serve(&stream, &mut messages);
        }
    });
    let password = node.scratch().join("provider-password");
    std::fs::write(&password, "secret")?;
    let login = format!("{address} all --tls none --password-file {}", password.display());
    let options = "--enabled false --sort-by Delivered-To --deliver-to chen@example.test";
    cli(node, &format!("collection add {login} {options}")).map(drop)
}

#[test]
fn skipped_message_stays_at_the_provider_until_it_is_stored() -> Result<()> {
    for (leaves_on_server, deleted) in [(false, 1), (true, 0)] {
        let node = TestNode::start()?;
        add_provider(&node, &["anna", "bob", "chen"])?;
        cli(&node, &format!("collection set all --leave-on-server {leaves_on_server}"))?;
        cli(&node, "user set bob quota_bytes=10")?;
        wait(TIMEOUT, || inbox(&node, "bob"))?;
        assert_eq!(run(&node, "all")?, [2, 2 * deleted, 1, 0]);
        // The connection test reads the header of the newest message.
        cli(&node, "collection test all")?;

        cli(&node, "user set bob quota_bytes=1000000")?;
        assert_eq!(run(&node, "all")?, [1, deleted, 0, 0]);
        for user in ["anna", "bob", "chen"] {
            assert_eq!(inbox(&node, user)?, [user]);
        }
    }
    Ok(())
}
