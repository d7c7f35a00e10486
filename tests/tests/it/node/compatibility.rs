//! Opens the data directories, backups and restore points that earlier versions wrote.
//! `tests/data/compatibility/README.md` describes the fixtures.

mod api;
mod comparison;
mod fixture;
pub(crate) mod identity_provider;
pub(super) mod mock_servers;
mod queries;
mod reverted;
mod rollback;
mod server;
mod steps;
mod sync_states;
mod writer;

use anyhow::{Context, Result, ensure};
use comparison::differences;
use fixture::{Artefact, Fixture};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    dav::event,
    wire::Smtp,
};
use server::{REMOTE_SENDER, Server, message, send};
use steps::run_steps;

use crate::cluster::user_data::kinds::KINDS;

/// The cluster level of the oldest fixture with DAV, JMAP, shared mailboxes and restore points.
const GROUPWARE_LEVEL: u32 = 12;
/// The cluster level of ActiveSync.
const ACTIVESYNC_LEVEL: u32 = 17;
/// The cluster level of the oldest fixture with EWS.
const EXCHANGE_LEVEL: u32 = 29;
/// The cluster level from which backups contain the schedule of messages that are sent later.
const SCHEDULE_BACKUP_LEVEL: u32 = 15;

fn check(version: &str, artefact: Artefact) -> Result<()> {
    let fixture = Fixture::read(version)?;
    let server = fixture.open(artefact)?;
    let found = differences(&fixture, artefact, &server)?;
    ensure!(found.is_empty(), "{}", found.join("\n"));
    check_kinds(&fixture, artefact, &server)?;
    check_sync_states(&fixture, artefact, &server)?;
    if fixture.record.level >= GROUPWARE_LEVEL {
        check_delivery(&server, "support", "Shared/support/INBOX")?;
        check_delivery(&server, "linked", "Shared/linked/INBOX")?;
        check_reply_record(artefact, &server)?;
    }
    run_steps(&server, fixture.lines_for(artefact, "follow-ups.txt")?).map(drop)
}

fn check_kinds(fixture: &Fixture, artefact: Artefact, server: &Server) -> Result<()> {
    let anna = server.anna()?;
    anna.file("app-password", &fixture.record.app_password)?;
    let lacks_schedule =
        artefact != Artefact::DataDirectory && fixture.record.level < SCHEDULE_BACKUP_LEVEL;
    for kind in KINDS.iter().filter(|kind| kind.since_level <= fixture.record.level) {
        let is_expected = !(lacks_schedule && kind.name == "Scheduled messages");
        let exists = (kind.exists)(&anna).context(kind.name)?;
        ensure!(exists == is_expected, "{}: exists = {exists}", kind.name);
    }
    Ok(())
}

/// Adds one message and one event, which is all that a client with an old state may receive.
fn check_sync_states(fixture: &Fixture, artefact: Artefact, server: &Server) -> Result<()> {
    let states = &fixture.record.sync_states;
    // These come first, because EWS reports a folder whose item count has changed.
    for state in states.iter().filter(|state| state.is_hierarchy()) {
        state.check(server, artefact, 0).with_context(|| format!("{state:?}"))?;
    }
    check_delivery(server, "anna", "INBOX")?;
    server.dav("anna")?.put("new", &event("new", "DTSTART:20270401T090000Z\r\nSUMMARY:New"))?;
    for state in states.iter().filter(|state| !state.is_hierarchy()) {
        state.check(server, artefact, 1).with_context(|| format!("{state:?}"))?;
    }
    Ok(())
}

/// Checks that a new message for `recipient` arrives in a folder that Anna can read.
fn check_delivery(server: &Server, recipient: &str, folder: &str) -> Result<()> {
    let anna = server.anna()?;
    let address = anna.address(recipient);
    server.deliver(&address, &message(REMOTE_SENDER, &address, "New"))?;
    wait(TIMEOUT, || {
        let last = anna.imap(&[&format!("EXAMINE \"{folder}\""), "FETCH * BODY.PEEK[]"])?;
        ensure!(last.contains("Subject: New"), "{folder}: {last}");
        Ok(())
    })
}

/// Checks that the new message from [`REMOTE_SENDER`] has caused no second out-of-office reply.
fn check_reply_record(artefact: Artefact, server: &Server) -> Result<()> {
    let anna = server.anna()?;
    // The reply to a later message from another sender shows that replies are sent at all.
    let new_sender = "new-sender@remote.example";
    send(
        &mut Smtp::connect(server.node.port("smtp"))?,
        new_sender,
        &anna.address("anna"),
        "First",
    )?;
    let queue = wait(TIMEOUT, || {
        let queue = anna.cli("queue list")?.to_string();
        ensure!(queue.contains(new_sender), "{queue}");
        Ok(queue)
    })?;
    // The original reply is still queued, unless a restore has dropped the queue.
    let expected = usize::from(artefact == Artefact::DataDirectory);
    let replies = queue.matches(&format!(r#""address":"{REMOTE_SENDER}""#)).count();
    ensure!(replies == expected, "{replies} replies instead of {expected}: {queue}");
    Ok(())
}

#[test]
fn opens_data_directory_of_c0741ec() -> Result<()> {
    check("c0741ec", Artefact::DataDirectory)
}

#[test]
fn opens_backup_of_c0741ec() -> Result<()> {
    check("c0741ec", Artefact::Backup)
}

#[test]
fn opens_data_directory_of_9ef5d25() -> Result<()> {
    check("9ef5d25", Artefact::DataDirectory)
}

#[test]
fn opens_backup_of_9ef5d25() -> Result<()> {
    check("9ef5d25", Artefact::Backup)
}

#[test]
fn opens_restore_point_of_9ef5d25() -> Result<()> {
    check("9ef5d25", Artefact::RestorePoint)
}

#[test]
fn opens_data_directory_of_997cef9() -> Result<()> {
    check("997cef9", Artefact::DataDirectory)
}

#[test]
fn opens_backup_of_997cef9() -> Result<()> {
    check("997cef9", Artefact::Backup)
}

#[test]
fn opens_restore_point_of_997cef9() -> Result<()> {
    check("997cef9", Artefact::RestorePoint)
}

#[test]
fn opens_data_directory_of_88d6052() -> Result<()> {
    check("88d6052", Artefact::DataDirectory)
}

#[test]
fn opens_backup_of_88d6052() -> Result<()> {
    check("88d6052", Artefact::Backup)
}

#[test]
fn opens_restore_point_of_88d6052() -> Result<()> {
    check("88d6052", Artefact::RestorePoint)
}

#[test]
fn opens_killed_cluster_of_88d6052_at_its_lagging_member() -> Result<()> {
    check("88d6052-cluster", Artefact::DataDirectory)
}

#[test]
fn opens_killed_node_of_level_7() -> Result<()> {
    check("level-7", Artefact::DataDirectory)
}

#[test]
fn opens_killed_node_of_level_18() -> Result<()> {
    check("level-18", Artefact::DataDirectory)
}

#[test]
fn comparison_reports_a_lost_flag_and_a_changed_quota() -> Result<()> {
    let fixture = Fixture::read("c0741ec")?;
    let server = fixture.open(Artefact::DataDirectory)?;
    let anna = server.anna()?;
    anna.imap(&["SELECT Work/Projects", "STORE 1 -FLAGS (Blue)"])?;
    anna.cli("user set USER quota_bytes=987654321")?;
    let found = differences(&fixture, Artefact::DataDirectory, &server)?.join("\n");
    ensure!(found.contains("Work/Projects/messages") && found.contains("987654321"), "{found}");
    Ok(())
}
