//! Tests a node that uses remote storage through CLI commands.

use std::fs;

use posthouse_remote_storage::RemoteStorage;
use posthouse_tests::{
    node::{PASSWORD, TestNode},
    wire::{Imap, Smtp},
};

use super::server::{SECRET, StorageServer};

/// Imports a mailbox from files on the storage, backs up to it and runs a restore test.
/// `location_template` is the location in CLI syntax, with `{}` in place of a directory.
pub(crate) async fn check_migration_and_backup(
    server: &StorageServer,
    storage: &dyn RemoteStorage,
    location_template: &str,
) {
    let node = TestNode::start().unwrap();
    let (secret, passphrase) = (node.scratch().join("secret"), node.scratch().join("passphrase"));
    fs::write(&secret, SECRET).unwrap();
    fs::write(&passphrase, "a passphrase for these backups").unwrap();
    let run_json = |line: &str| node.json(line.split(' ')).unwrap();
    let location_args = |folder: &str| {
        format!("{} --secret-file {}", location_template.replace("{}", folder), secret.display())
    };

    let mbox = "From a@old.test Mon Jan  5 10:00:00 2015\nMessage-ID: <moved@old.test>\n\ntext\n";
    storage.put("export/anna.mbox", mbox.into()).await.unwrap();
    run_json(&format!("migration add old --files {}", location_args("export")));
    run_json("migration users old --found");
    assert_eq!(run_json("migration run old")["items"][0]["progress"]["brought"]["messages"], 1);
    let mut anna = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD).unwrap();
    assert_eq!(anna.message_ids("INBOX").unwrap(), ["moved@old.test"]);

    if server.kind == "folder" {
        fs::create_dir(server.lab.join("disk/mail/points")).unwrap();
    }
    run_json(&format!(
        "backup plan add nightly --paused true --to {} --passphrase-file {}",
        location_args("points"),
        passphrase.display()
    ));
    assert_eq!(run_json("backup run")["point"]["messages"], 1);
    let mut smtp = Smtp::connect(node.port("smtp")).unwrap();
    let reply = smtp.deliver("bob@example.test", "Subject: later\r\n\r\ntext").unwrap();
    assert!(reply.starts_with("250"), "{reply}");
    assert_eq!(run_json("backup run")["point"]["messages"], 2);
    let restore_test = run_json("backup test-restore");
    assert!(restore_test["passed"] == true && restore_test["messages"] == 2, "{restore_test}");
    assert!(!storage.list("points").await.unwrap().is_empty());
    assert!(!node.log().contains(SECRET));
}
