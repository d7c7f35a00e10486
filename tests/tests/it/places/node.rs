//! Tests a node that uses remote storage through CLI commands.

use std::fs;

use posthouse_remote_storage::Place;
use posthouse_tests::{
    node::{PASSWORD, TestNode},
    wire::{Imap, Smtp},
};

use super::server::{SECRET, Server};

/// Imports a mailbox from files on the storage, backs up to it and runs a restore test.
/// `location_template` is the location in CLI syntax, with `{}` in place of a directory.
pub(crate) async fn uses(server: &Server, place: &dyn Place, written: &str) {
    let node = TestNode::start().unwrap();
    let (secret, passphrase) = (node.scratch().join("secret"), node.scratch().join("passphrase"));
    fs::write(&secret, SECRET).unwrap();
    fs::write(&passphrase, "a passphrase for these backups").unwrap();
    let ask = |line: &str| node.json(line.split(' ')).unwrap();
    let at = |folder: &str| {
        format!("{} --secret-file {}", written.replace("{}", folder), secret.display())
    };

    let mbox = "From a@old.test Mon Jan  5 10:00:00 2015\nMessage-ID: <moved@old.test>\n\ntext\n";
    place.put("export/anna.mbox", mbox.into()).await.unwrap();
    ask(&format!("migration add old --files {}", at("export")));
    ask("migration people old --found");
    assert_eq!(ask("migration run old")["items"][0]["progress"]["brought"]["messages"], 1);
    let mut anna = Imap::sign_on(node.port("imaps"), &node.ca(), "anna", PASSWORD).unwrap();
    assert_eq!(anna.message_ids("INBOX").unwrap(), ["moved@old.test"]);

    if server.kind == "folder" {
        fs::create_dir(server.lab.join("disk/mail/points")).unwrap();
    }
    ask(&format!(
        "backup plan add nightly --paused true --to {} --passphrase-file {}",
        at("points"),
        passphrase.display()
    ));
    assert_eq!(ask("backup now")["point"]["messages"], 1);
    let mut smtp = Smtp::connect(node.port("smtp")).unwrap();
    let reply = smtp.deliver("bob@example.test", "Subject: later\r\n\r\ntext").unwrap();
    assert!(reply.starts_with("250"), "{reply}");
    assert_eq!(ask("backup now")["point"]["messages"], 2);
    let rehearsal = ask("backup rehearse");
    assert!(rehearsal["passed"] == true && rehearsal["messages"] == 2, "{rehearsal}");
    assert!(!place.list("points").await.unwrap().is_empty());
    assert!(!node.log().contains(SECRET));
}
