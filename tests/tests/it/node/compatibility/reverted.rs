//! Checks that no protocol reuses an identifier or a state after a node was reverted to a snapshot.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    dav::event,
    node::{NodeOptions, PASSWORD},
};

use super::{
    fixture::Artefact,
    server::{Machine, READING_TIME, REMOTE_SENDER, Server, message},
    sync_states::{SyncState, synchronise},
};

fn start() -> Result<Server> {
    let server = Machine::at(READING_TIME)?.start(&NodeOptions::default())?;
    for command in [
        "public-folder add News",
        "folder share public-folders News anna --access write",
        "setting set nntp.enabled true",
    ] {
        wait(TIMEOUT, || server.node.json(command.split(' ')))?;
    }
    // The calendar is created on first use, and must be part of the snapshot.
    wait(TIMEOUT, || server.anna()?.records("Calendar"))?;
    Ok(server)
}

fn spawn(server: &mut Server) -> Result<()> {
    server.node.spawn()?;
    wait(TIMEOUT, || {
        server.node.reload_ports()?;
        server.node.ports.get("nntps").map(drop).context("NNTP is not listening")
    })
}

fn revert(server: &mut Server, snapshot: &Path) -> Result<()> {
    server.node.stop()?;
    server.node.revert_to(snapshot)?;
    spawn(server)
}

/// Returns the one-line response to the last command, which must start with `status`.
fn dialogue(server: &Server, service: &str, commands: &[&str], status: &str) -> Result<String> {
    let mut lines = server.anna()?.connect(service)?;
    let mut response = lines.line()?;
    for command in commands {
        lines.send(format!("{command}\r\n").as_bytes())?;
        response = lines.line()?;
    }
    ensure!(response.starts_with(status), "{service}: {response}");
    Ok(response)
}

/// Adds a message, an event and an article, and returns their identifiers.
fn add_items(server: &Server, name: &str) -> Result<Vec<String>> {
    let anna = server.anna()?;
    let address = anna.address("anna");
    server.deliver(&address, &message(REMOTE_SENDER, &address, name))?;
    server.dav("anna")?.put(name, &event(name, "DTSTART:20270401T090000Z\r\nSUMMARY:New"))?;
    let article = format!(
        "From: {address}\r\nSubject: {name}\r\nNewsgroups: example.test.news\r\n\r\nText\r\n."
    );
    let password = format!("AUTHINFO PASS {PASSWORD}");
    let nntp = ["AUTHINFO USER anna", &password, "POST", &article, "GROUP example.test.news"];
    let pop3 = ["USER anna", &format!("PASS {PASSWORD}"), "UIDL 1"];
    let mut ids =
        vec![dialogue(server, "nntps", &nntp, "211 1 ")?, dialogue(server, "pop3s", &pop3, "+OK")?];
    for kind in ["Email", "CalendarEvent"] {
        ids.push(format!("{kind} {}", anna.records(kind)?.first().context(kind)?["id"]));
    }
    Ok(ids)
}

/// Checks that every state is rejected in the same way as after the restore of a backup.
fn check_rejected(server: &Server, states: &[SyncState]) -> Result<()> {
    for state in states.iter().filter(|state| !state.is_hierarchy()) {
        state.check(server, Artefact::Backup, 0).with_context(|| format!("{state:?}"))?;
    }
    Ok(())
}

#[test]
fn declaring_a_restore_renews_every_protocol() -> Result<()> {
    let mut server = start()?;
    server.node.stop()?;
    let snapshot = server.node.take_snapshot()?;
    spawn(&mut server)?;
    let lost_ids = BTreeSet::from_iter(add_items(&server, "lost")?);
    let states = synchronise(&server)?;
    revert(&mut server, &snapshot)?;
    let mut idling = server.anna()?.login("anna", PASSWORD)?;
    idling.ok("SELECT INBOX")?;
    idling.0.send(b"t IDLE\r\n")?;
    assert!(idling.0.line()?.starts_with('+'));

    server.node.json(["cluster", "restored", "--yes"])?;
    server.node.wait_for_log(&["renewed the synchronisation states"])?;
    assert!(idling.0.line()?.starts_with("* BYE"));
    for id in add_items(&server, "new")? {
        assert!(!lost_ids.contains(&id), "{id} was reused");
    }
    check_rejected(&server, &states)
}

#[test]
fn revert_that_nobody_declares_reuses_no_identifier() -> Result<()> {
    let mut server = start()?;
    server.node.stop()?;
    let snapshot = server.node.take_snapshot()?;
    spawn(&mut server)?;
    let lost_ids = BTreeSet::from_iter(add_items(&server, "lost")?);
    // A revert takes time, and the first JMAP id of a mailbox depends on the second.
    server.machine.shift_clock(5)?;
    revert(&mut server, &snapshot)?;
    for id in add_items(&server, "new")? {
        assert!(!lost_ids.contains(&id), "{id} was reused");
    }
    Ok(())
}

#[test]
fn only_a_changed_vm_generation_id_renews_the_states() -> Result<()> {
    let mut server = start()?;
    let file = server.machine.path().join("vmgenid_guid");
    let set_id = |byte| fs::write(&file, [&[0; 40][..], &[byte; 16], &[0; 4040]].concat());
    let variable = ("POSTHOUSE_VM_GENERATION_FILE".into(), file.display().to_string());
    server.node.options_mut().environment.push(variable);
    set_id(1)?;
    server.node.stop()?;
    spawn(&mut server)?;
    server.node.stop()?;
    let snapshot = server.node.take_snapshot()?;
    spawn(&mut server)?;
    assert!(!server.node.log().contains("renewed the synchronisation states"));
    add_items(&server, "lost")?;
    let states = synchronise(&server)?;

    set_id(2)?;
    revert(&mut server, &snapshot)?;
    add_items(&server, "new")?;
    check_rejected(&server, &states)
}
