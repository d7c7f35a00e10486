//! Tests which kinds of a user's data survive moves, renames, restores, exports and transfers.

pub(crate) mod client;
pub(crate) mod kinds;

use anyhow::{Context, Result, ensure};
use client::Client;
use kinds::KINDS;
use posthouse_tests::{
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    dav::{DavClient, event},
    nemesis::faketime_wrapper,
    node::{PASSWORD, TestNode, server_binary},
};

/// The columns of the table, in the order of the manual.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Move,
    UserRename,
    DomainRename,
    DisasterRecovery,
    RestoreToRecreatedUser,
    MailboxRestore,
    Export,
    Transfer,
}

use Operation::*;

const OLD: &str = "example.test";
const NEW: &str = "new.test";

/// Returns the cells of a column that differ from the table.
fn wrong_cells(operation: Operation, user: &Client<'_>) -> Vec<String> {
    let wrong = KINDS.iter().filter_map(|kind| {
        let (found, expected) = ((kind.exists)(user), !kind.lost_by.contains(&operation));
        let is_right = found.as_ref().is_ok_and(|found| *found == expected);
        (!is_right).then(|| format!("{operation:?}: {}: kept = {found:?}", kind.name))
    });
    wrong.inspect(|cell| println!("{cell}")).collect()
}

/// Adds a backup job and creates its first restore point. Returns the options with which a blank
/// node restores from that job.
fn back_up(user: &Client<'_>) -> Result<String> {
    let passphrase = user.file("passphrase", "a passphrase of the test\n")?;
    let folder = user.node.scratch().join("backups");
    std::fs::create_dir(&folder)?;
    let options = format!("{} --passphrase-file {passphrase}", folder.display());
    user.cli(&format!("backup plan add nightly --to {options}"))?;
    user.cli("backup run")?;
    Ok(format!("--from {options}"))
}

/// Replaces the data of a stopped node with a backup.
fn restore(node: &TestNode, source: &str) -> Result<()> {
    node.wipe_data()?;
    node.json(format!("backup restore {source}").split(' ')).map(drop)
}

#[test]
fn operations_keep_the_kinds_of_data_that_the_table_lists() -> Result<()> {
    let user = |name| format!("[[users]]\nname = '{name}'\npassword = '{PASSWORD}'\n");
    let extra_answers = user("restored") + &user("imported");
    let mut cluster =
        TestCluster::with(ClusterOptions { extra_answers, ..ClusterOptions::nodes(2) })?;
    let node = cluster.node(1);
    let anna = Client::new(node, "anna", OLD)?;
    for kind in KINDS {
        (kind.create)(&anna).context(kind.name)?;
        ensure!((kind.exists)(&anna).context(kind.name)?, "{} were not created", kind.name);
    }
    back_up(&anna)?;
    let point = anna.cli("backup points")?["items"][0]["id"].take();

    cluster.move_mailbox("anna", if anna.cli("user show USER")?["store"] == 1 { 2 } else { 1 })?;
    let mut wrong = wrong_cells(Move, &anna);
    let moved = anna.cli("store moves")?[0].take();
    if moved["messages"] == 0 {
        wrong.push(format!("the finished move has no totals: {moved}"));
    }

    anna.cli("user set USER name=annika")?;
    wrong.extend(wrong_cells(UserRename, &Client::new(node, "annika", OLD)?));

    anna.cli(&format!("domain rename {OLD} {NEW}"))?;
    let annika = Client::new(node, "annika", NEW)?;
    wrong.extend(wrong_cells(DomainRename, &annika));

    // The restore point is older than both renames.
    for selection in
        ["annika --to restored --yes", "annika@new.test --preview", "--domain new.test --preview"]
    {
        let result = annika.cli(&format!("backup restore-items {selection} --way missing"));
        wrong.extend(result.err().map(|error| error.to_string()));
    }
    wrong.extend(wrong_cells(MailboxRestore, &Client::new(node, "restored", NEW)?));

    let scratch = node.scratch().display().to_string();
    let file = format!("{scratch}/backup --passphrase-file {scratch}/passphrase");
    annika.cli(&format!("backup create {file}"))?;
    cluster.kill(1)?;
    cluster.kill(2)?;
    restore(cluster.node(1), &file)?;
    cluster.restart(1)?;
    let node = cluster.node(1);
    let annika = wait(TIMEOUT, || Client::new(node, "annika", NEW))?;
    // The relay in front of the killed node still accepts connections.
    annika.cli("backup take-over --yes --force")?;
    wrong.extend(wrong_cells(DisasterRecovery, &annika));

    // The migration must be assigned to the restored node, which has the host name of a removed one.
    annika.cli(&format!("export mailbox USER {scratch}/export"))?;
    let folder = |name: &str| format!("{scratch}/export/{name}@{NEW}");
    std::fs::rename(folder("annika"), folder("imported"))?;
    let add = format!("migration add files --files {scratch}/export");
    let steps = [add.as_str(), "migration users files --found", "migration run files"];
    let result = steps.into_iter().try_for_each(|step| annika.cli(step).map(drop));
    wrong.extend(result.err().map(|error| error.to_string()));
    wrong.extend(wrong_cells(Export, &Client::new(node, "imported", NEW)?));

    annika.cli("user remove USER --mail-to chen")?;
    wait(TIMEOUT, || {
        let users = annika.cli("user list")?;
        ensure!(!users.to_string().contains("annika"), "the transfer has not ended: {users}");
        Ok(())
    })?;
    wrong.extend(wrong_cells(Transfer, &Client::new(node, "chen", NEW)?));

    // The new account has the address in the restore point, except for the renamed domain.
    let password = std::fs::File::open(annika.file("password", PASSWORD)?)?;
    let mut add = std::process::Command::new(server_binary());
    add.args(["user", "add", "anna", "--password-stdin", "--data"]).arg(node.data());
    let added = add.stdin(password).output()?;
    ensure!(added.status.success(), "{added:?}");
    let anna = wait(TIMEOUT, || Client::new(node, "anna", NEW))?;
    anna.cli(&format!("backup restore-items anna --point {point} --to anna --way missing --yes"))?;
    wrong.extend(wrong_cells(RestoreToRecreatedUser, &anna));
    ensure!(wrong.is_empty(), "{wrong:#?}");
    Ok(())
}

#[test]
fn manual_contains_the_table() {
    let manual = include_str!("../../../../docs/reference/accounts.md");
    for kind in KINDS {
        // The manual has one column for the operations that keep everything.
        let columns = [
            &[Move, UserRename, DomainRename, DisasterRecovery][..],
            &[RestoreToRecreatedUser],
            &[MailboxRestore],
            &[Export],
            &[Transfer],
        ];
        let is_lost = |column: &[Operation]| column.iter().any(|one| kind.lost_by.contains(one));
        let cells = columns.map(|column| if is_lost(column) { "No" } else { "Yes" });
        let row = format!("| {} | {} |", kind.name, cells.join(" | "));
        assert!(manual.contains(&row), "{row}");
    }
}

/// Waits until the user's INBOX holds a message that contains `text`, and returns all its messages.
fn wait_for_mail(user: &Client<'_>, text: &str) -> Result<String> {
    wait(TIMEOUT, || {
        let inbox = user.imap(&["EXAMINE INBOX", "FETCH 1:* BODY.PEEK[]"])?;
        ensure!(inbox.contains(text), "{inbox}");
        Ok(inbox)
    })
}

#[test]
fn meetings_and_scheduled_messages_work_after_renames() -> Result<()> {
    let node = TestNode::start()?;
    let [mut organiser, mut attendee] =
        ["anna", "bob"].map(|name| DavClient::new(&node, Vec::new(), name).unwrap());
    let meeting = |title: &str| {
        let people = "ORGANIZER:mailto:anna@example.test\r\nATTENDEE:mailto:bob@example.test";
        event("review", &format!("DTSTART:20370301T090000Z\r\nSUMMARY:{title}\r\n{people}"))
    };
    organiser.put("review", &meeting("First"))?;
    attendee.wait_for("review", &["First"])?;
    let anna = Client::new(&node, "anna", OLD)?;
    anna.schedule("anna", "Soon", 4)?;
    anna.cli("user set USER name=annika")?;
    anna.cli(&format!("domain rename {OLD} {NEW}"))?;

    (organiser.user, attendee.user) = (format!("annika@{NEW}"), format!("bob@{NEW}"));
    organiser.wait_for("review", &["First"])?;
    organiser.put("review", &meeting("Second"))?;
    attendee.wait_for("review", &["Second"])?;
    wait_for_mail(&Client::new(&node, "bob", NEW)?, "Subject: Soon").map(drop)
}

#[test]
fn restore_reports_an_overdue_scheduled_message_and_keeps_the_others() -> Result<()> {
    let mut node = TestNode::start()?;
    let anna = Client::new(&node, "anna", OLD)?;
    anna.cli("delegate add chen USER")?;
    let source = back_up(&anna)?;
    anna.schedule("anna", "Tomorrow", 86_400)?;
    anna.schedule("chen", "Overdue", 3600)?;
    anna.cli("backup run")?;
    node.stop()?;
    let offset = node.scratch().join("clock-offset");
    std::fs::write(&offset, "+2h")?;
    node.options_mut().command_prefix = faketime_wrapper(&offset);
    restore(&node, &source)?;
    std::fs::write(&offset, "+2d")?;
    node.spawn()?;

    let bob = wait(TIMEOUT, || Client::new(&node, "bob", OLD))?;
    bob.cli("backup take-over --yes")?;
    let received = wait_for_mail(&bob, "Subject: Tomorrow")?;
    ensure!(!received.contains("Overdue"), "{received}");
    let notice = wait_for_mail(&Client::new(&node, "anna", OLD)?, "may not have been sent")?;
    for line in ["To: <anna@example.test>", "Subject: Overdue", "Recipient: bob@example.test"] {
        ensure!(notice.contains(line), "{notice}");
    }
    Ok(())
}

#[test]
fn deletion_counts_as_a_move_only_after_the_users_own_copy() -> Result<()> {
    let node = TestNode::start()?;
    let anna = Client::new(&node, "anna", OLD)?;
    let append =
        |subject: &str| format!("APPEND Old (\\Deleted) {{17+}}\r\nSubject: {subject}\r\n\r\n");
    anna.imap(&["CREATE Old", &append("Gone"), &append("Went")])?;
    back_up(&anna)?;
    anna.cli("backup restore-items USER --folder Old --yes")?;
    anna.imap(&["SELECT Old", "COPY 2 Archive", "EXPUNGE"])?;
    let items = anna.cli("recoverable-items list USER")?["items"].take();
    ensure!(items.as_array().unwrap().len() == 1 && items[0]["subject"] == "Gone", "{items}");
    let audit = anna.cli("recoverable-items audit USER")?.to_string();
    ensure!(audit.contains("Archive") && !audit.contains("Restored"), "{audit}");
    Ok(())
}
