//! Tests mail collection on real nodes, with Dovecot as the provider.

mod gmail;
pub(crate) mod provider;
mod standby;

use std::{fs, net::TcpListener, os::unix::fs::PermissionsExt};

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    node::{NodeOptions, PASSWORD, TestNode},
    nxdomain_server::start_nxdomain_server,
    wire::Imap,
};
use serde_json::Value;

use self::provider::Provider;
use crate::node::clock::SkewedNode;

fn cli(node: &TestNode, line: &str) -> Result<Value> {
    node.json(line.split_whitespace())
}

/// Adds a disabled account for `user`, which runs only on request. `port` indexes the provider's ports.
fn add(
    node: &TestNode,
    provider: &Provider,
    port: usize,
    user: &str,
    options: &str,
) -> Result<Value> {
    let (port, pin, file) =
        (provider.ports[port], &provider.fingerprint, provider.path("password"));
    let login =
        format!("127.0.0.1:{port} {user} --fingerprint {pin} --password-file {}", file.display());
    cli(node, &format!("collection add {login} --enabled false {options}"))
}

/// Runs an account and returns the numbers of collected, deleted, skipped and remaining messages.
fn run(node: &TestNode, user: &str) -> Result<[u64; 4]> {
    let result = cli(node, &format!("collection run {user}"))?["result"].take();
    Ok(["collected", "deleted", "skipped", "remaining"].map(|name| result[name].as_u64().unwrap()))
}

fn message(top: &str, id: &str) -> String {
    format!(
        "Return-Path: <eve@remote.example>\r\n{top}From: eve@remote.example\r\n\
         To: anna@example.test\r\nSubject: {id}\r\nMessage-ID: <{id}>\r\n\
         Date: Thu, 24 Dec 2026 10:00:00 +0000\r\n\r\n.\r\n..Grüße\r\n"
    )
}

fn fetch(node: &TestNode, user: &str, folder: &str) -> Result<Vec<String>> {
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), user, PASSWORD)?;
    imap.ok(&format!("EXAMINE {folder}"))?;
    let mut lines = imap.ok("UID FETCH 1:* BODY.PEEK[]")?;
    lines.retain(|line| line.contains(" FETCH ("));
    Ok(lines)
}

fn inbox(node: &TestNode, user: &str) -> Result<Vec<String>> {
    Imap::login(node.port("imaps"), &node.ca(), user, PASSWORD)?.message_ids("INBOX")
}

fn start() -> Result<(TestNode, Provider)> {
    let node_toml = Some(format!("dns = '{}'\n", start_nxdomain_server()?));
    Ok((TestNode::with(NodeOptions { node_toml, ..NodeOptions::default() })?, Provider::start()?))
}

fn wait_for_finding(node: &TestNode, text: &str) -> Result<()> {
    wait(TIMEOUT, || {
        let problems = node.json(["status"])?["problems"].to_string();
        ensure!(problems.contains(text), "{problems}");
        Ok(())
    })
}

#[test]
fn catch_all_mail_is_sorted_by_the_envelope_field_and_never_relayed_by_accident() -> Result<()> {
    let (node, provider) = start()?;
    let copy = |to: &str, id| {
        let fields = format!("Delivered-To: all@provider.test\r\nDelivered-To: p-{to}\r\n");
        provider.store("all", &message(&fields, id))
    };
    // Bob is a Bcc recipient of the message that Anna gets, and the provider has stored hers twice.
    for to in ["anna@example.test", "bob@example.test", "anna@example.test"] {
        copy(to, "bcc")?;
    }
    copy("sales@old.test", "rule")?;
    copy("nobody@example.test", "unknown")?;
    copy("victim@remote.example", "foreign")?;
    let options =
        "--tls starttls --apop true --deliver-to chen@example.test --drop-duplicates true";
    add(&node, &provider, 0, "all", options)?;
    let test = cli(&node, "collection test all")?;
    assert_eq!(test["messages"], 6);
    assert_eq!(test["envelope_fields"][1]["address"], "p-victim@remote.example", "{test}");
    let sorting =
        "--sort-by Delivered-To --position 2 --prefix p- --rule sales@old.test=bob@example.test";
    cli(&node, &format!("collection set all {sorting} --max-messages 4"))?;

    assert_eq!((run(&node, "all")?, run(&node, "all")?), ([4, 4, 0, 2], [2, 2, 0, 0]));
    assert_eq!(inbox(&node, "anna")?, ["bcc"]);
    assert_eq!(inbox(&node, "bob")?, ["bcc", "rule"]);
    assert_eq!(inbox(&node, "chen")?, ["unknown", "foreign"]);
    assert_eq!(provider.count("all"), 0);
    Ok(())
}

#[test]
fn mail_left_at_the_provider_is_deleted_only_by_a_confirmed_clock() -> Result<()> {
    let server = SkewedNode::install(0)?;
    let provider = Provider::start()?;
    provider.store("bob", &message("", "left"))?;
    let options = "--leave-on-server true --remove-after-days 7 --deliver-to bob@example.test";
    add(&server.node, &provider, 1, "bob", options)?;
    for (days, collected) in [(-20, 1), (0, 0), (20, 0)] {
        server.jump(days)?;
        assert_eq!(run(&server.node, "bob")?, [collected, 0, 0, 0], "{days}");
    }
    // This ends the uncertain period of the first jump, even if the node has not stored its end yet.
    server.jump(0)?;
    server.cli("clock confirm --yes")?;
    server.jump(20)?;
    server.cli("clock confirm --yes")?;
    assert_eq!(run(&server.node, "bob")?, [0, 1, 0, 0]);
    Ok(())
}

#[test]
fn imap_collects_the_spam_folder_and_renumbered_mail_is_not_collected_again() -> Result<()> {
    let (node, provider) = start()?;
    for (folder, id) in
        [("anna", "one"), ("anna/.Spam", "spam"), ("anna/.Sent", "sent"), ("bob", "pop")]
    {
        provider.store(folder, &message("", id))?;
    }
    let leave = "--leave-on-server true --deliver-to";
    let imap = format!("--protocol imap --folder INBOX --folder Spam {leave} anna@example.test");
    add(&node, &provider, 2, "anna", &imap)?;
    add(&node, &provider, 1, "bob", &format!("{leave} bob@example.test"))?;
    for (user, count) in [("anna", 2), ("bob", 1)] {
        assert_eq!((run(&node, user)?, run(&node, user)?), ([count, 0, 0, 0], [0; 4]));
        provider.renumber(user)?;
        provider.store(user, &message("", "later"))?;
        assert_eq!(run(&node, user)?, [1, 0, 0, 0]);
        cli(&node, &format!("collection set {user} --leave-on-server false"))?;
        assert_eq!(run(&node, user)?, [0, count + 1, 0, 0]);
    }
    assert_eq!(inbox(&node, "anna")?, ["one", "spam", "later"]);
    assert_eq!(inbox(&node, "bob")?, ["pop", "later"]);
    let counts = ["anna", "anna/.Spam", "anna/.Sent", "bob"].map(|folder| provider.count(folder));
    assert_eq!(counts, [0, 0, 1, 0]);
    cli(&node, "collection set anna --folder Junk")?;
    let error = cli(&node, "collection run anna").unwrap_err().to_string();
    assert!(error.contains("the server has no folder Junk"), "{error}");
    Ok(())
}

#[test]
fn collected_mail_is_external_and_held_instead_of_refused() -> Result<()> {
    let (node, provider) = start()?;
    // The provider's address is that of a device, which would be exempt from the spam filter.
    cli(&node, "setting set smtp.relay_networks 127.0.0.1")?;
    cli(&node, "setting set attachments.executables refuse")?;
    let hops = "Received: from mx.provider.test ([198.51.100.1]) by store.provider.test with LMTP\r\n\
        Received: from mx.remote.example ([192.0.2.1]) by mx.provider.test with ESMTP\r\n";
    let genuine = message(hops, "genuine");
    provider.store("anna", &genuine)?;
    let forged = message("X-Posthouse-Sender: device\r\n", "forged");
    provider.store("anna", &forged.replace("eve@remote.example", "bob@example.test"))?;
    let program = message("Content-Type: application/octet-stream; name=setup.exe\r\n", "program");
    provider.store("anna", &program.replace("eve@remote.example>", "bob@example.test>"))?;
    crate::cluster::quarantine::start_scanner(&node)?;
    provider.store("anna", &message("", "known-virus"))?;
    add(&node, &provider, 1, "anna", "--deliver-to anna@example.test")?;
    assert_eq!(run(&node, "anna")?, [4, 4, 0, 0]);

    let [delivered] = &fetch(&node, "anna", "INBOX")?[..] else { panic!("not one message") };
    assert!(delivered.contains("X-Posthouse-Client: 192.0.2.1\r\n"), "{delivered}");
    assert!(delivered.contains(genuine.split_once("\r\n").unwrap().1), "{delivered}");
    assert_eq!(delivered.matches("Return-Path: <eve@remote.example>").count(), 1);
    let [junk] = &fetch(&node, "anna", "Junk")?[..] else { panic!("not one junk message") };
    assert!(junk.contains("forged-colleague") && !junk.contains("X-Posthouse-Sender"), "{junk}");
    for subject in ["program", "known-virus"] {
        assert_eq!(cli(&node, &format!("quarantine list {subject}"))?["total"], 1, "{subject}");
    }
    assert!(inbox(&node, "bob")?.is_empty(), "the envelope sender received a bounce");
    wait(TIMEOUT, || {
        let events = cli(&node, "message anna@example.test")?.to_string();
        ensure!(
            events.matches("collected by POP3 from anna at 127.0.0.1").count() >= 4,
            "{events}"
        );
        Ok(())
    })
}

#[test]
fn failing_messages_and_rate_limits_do_not_stall_collection() -> Result<()> {
    let (node, provider) = start()?;
    cli(&node, "setting set smtp.max_message_bytes 65536")?;
    cli(&node, "setting set smtp.client_messages_hourly 1")?;
    provider.store("anna", &message("", "first"))?;
    let unreadable = provider.store("anna", &message("", "unreadable"))?;
    fs::set_permissions(unreadable, fs::Permissions::from_mode(0o000))?;
    provider.store("anna", &(message("", "oversized") + &"padding\r\n".repeat(8000)))?;
    provider
        .store("anna", &message(&"Received: by mx.provider.test\r\n".repeat(200), "looping"))?;
    provider.store("anna", &message("", "last"))?;
    add(&node, &provider, 1, "anna", "--deliver-to anna@example.test")?;
    let (first, second) = (run(&node, "anna")?, run(&node, "anna")?);
    assert_eq!((first[0], first[2], second[0], second[2]), (2, 3, 0, 3));
    assert_eq!(
        (inbox(&node, "anna")?, provider.count("anna")),
        (vec!["first".into(), "last".into()], 3)
    );
    cli(&node, "collection set anna --enabled true")?;
    wait_for_finding(&node, "messages of anna at 127.0.0.1 cannot be collected (3)")
}

#[test]
fn connection_errors_name_a_remedy_and_never_the_password() -> Result<()> {
    let (node, provider) = start()?;
    provider.store("anna", &message("", "one"))?;
    let added = add(&node, &provider, 1, "anna", "--deliver-to anna@example.test")?;
    let mut seen = added.to_string();
    let (right, wrong) = (provider.path("password"), provider.path("wrong"));
    fs::write(&wrong, format!("{}!", provider::PASSWORD))?;
    let (right, wrong, pin) = (right.display(), wrong.display(), &provider.fingerprint);
    let imap = format!("--server 127.0.0.1:{}", provider.ports[2]);
    for (change, expected) in [
        (format!("--password-file {wrong}"), "check the user name and the password"),
        (format!("--password-file {right} --fingerprint="), "is not trusted"),
        (
            format!("--password-file {right} --fingerprint {pin} {imap}"),
            "did not send a POP3 greeting",
        ),
        (format!("--password-file {wrong} --protocol imap"), "rejected the login of anna"),
    ] {
        cli(&node, &format!("collection set anna {change}"))?;
        let error = cli(&node, "collection test anna").unwrap_err().to_string();
        assert!(error.contains(expected), "{change}: {error}");
        seen += &error;
    }
    for (change, expected) in [
        ("--deliver-to nobody@example.test", "no user, group or alias"),
        ("--at 25:00", "time of day"),
        ("--during never", "no schedule named never"),
        ("--sort-by To --rule *@old.test=*@remote.example", "not a local domain"),
    ] {
        let error = cli(&node, &format!("collection set anna {change}")).unwrap_err().to_string();
        assert!(error.contains(expected), "{change}: {error}");
    }
    cli(&node, "collection set anna --enabled true")?;
    wait_for_finding(&node, "mail collection from anna at 127.0.0.1 failed")?;
    seen += &format!("{}{}", cli(&node, "collection list")?, node.log());
    assert!(!seen.contains(provider::PASSWORD));
    cli(&node, "collection remove anna")?;
    assert_eq!(
        (cli(&node, "collection list")?.to_string(), provider.count("anna")),
        ("[]".into(), 1)
    );
    Ok(())
}

#[test]
fn mail_is_delivered_once_when_the_collecting_node_dies_or_runs_overlap() -> Result<()> {
    let fail_at = |point: &str| vec![("POSTHOUSE_FAIL_POINT".to_owned(), point.to_owned())];
    let (mut cluster, provider) = (TestCluster::start(2)?, Provider::start()?);
    cluster.options_mut().environment = fail_at("collection-accepted:3");
    cluster.add("main")?;
    cluster.wait_until_healthy()?;
    // This smart host never responds, so forwarded mail stays in the queue, where it is counted.
    let smart_host = TcpListener::bind("127.0.0.1:0")?;
    cli(cluster.node(1), &format!("relay set {} --tls none", smart_host.local_addr()?))?;
    let ids: Vec<String> = (0..8).map(|number| format!("m{number}")).collect();
    let store =
        |id: &String| provider.store("all", &message("Delivered-To: anna@example.test\r\n", id));
    provider.store("all", &message("", "forwarded"))?;
    ids[..4].iter().try_for_each(|id| store(id).map(drop))?;
    let options = "--sort-by Delivered-To --deliver-to owner@remote.example";
    wait(TIMEOUT, || add(cluster.node(3), &provider, 1, "all", options))?;

    // The node dies after a commit, before the ledger records it.
    run(cluster.node(3), "all").unwrap_err();
    cluster.kill(3)?;
    cluster.wait_for_inbox(1, "anna", &["m0", "m1"])?;
    // It dies again after the ledger has recorded all messages, before DELE.
    cluster.node_mut(3).options_mut().environment = fail_at("collection-recorded");
    cluster.restart(3)?;
    cluster.wait_until_healthy()?;
    run(cluster.node(3), "all").unwrap_err();
    cluster.kill(3)?;
    cluster.wait_for_inbox(1, "anna", &["m0", "m1", "m2", "m3"])?;
    assert_eq!(provider.count("all"), 5);

    // Both survivors collect at once. Either may lose a message to the other and report that.
    ids[4..].iter().try_for_each(|id| store(id).map(drop))?;
    let nodes = [cluster.node(1), cluster.node(2)];
    std::thread::scope(|scope| drop(nodes.map(|node| scope.spawn(move || run(node, "all")))));
    wait(TIMEOUT, || {
        run(nodes[0], "all")?;
        ensure!(provider.count("all") == 0, "messages remain at the provider");
        Ok(())
    })?;
    cluster.wait_for_inbox(2, "anna", &ids.iter().map(String::as_str).collect::<Vec<_>>())?;
    let queue = cli(nodes[0], "queue list")?;
    assert_eq!(queue.as_array().map(Vec::len), Some(1), "{queue}");
    Ok(())
}
