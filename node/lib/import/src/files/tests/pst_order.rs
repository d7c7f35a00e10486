//! The order and the senders of the messages in a PST file.

use super::*;

/// A stand-in for readpst, which numbers the messages in the order of the file's internal index.
const READPST: &str = r#"#!/bin/sh
[ "$1" = -V ] && exit
cd "$7" && mkdir -p Top/Inbox && cd Top/Inbox
printf 'From: "Bob" <MAILER-DAEMON>\nTo: Anna Berg\nDate: 9 Sep 2001 01:46:43 +0000\n\n' >1.eml
printf 'From: <MAILER-DAEMON@y.test>\nTo: a@x.test\nDate: 9 Sep 2001 01:46:41 +0000\n\n' >2.eml
printf 'Received: by x; 9 Sep 2001 01:46:42 +0000\nDate: 1 Jan 1999 00:00:00 +0000\n\n' >3.eml
"#;

#[tokio::test]
async fn pst_messages_are_ordered_by_arrival_and_missing_addresses_are_counted() {
    let disk = Disk::with_files(&[("anna.pst", "x"), ("../readpst", READPST)]);
    let readpst = disk.0.path().join("readpst");
    fs::set_permissions(&readpst, fs::Permissions::from_mode(0o700)).unwrap();
    let mut files = FileSource { readpst, ..disk.source_for("anna") };
    let inbox = files.folders().await.unwrap().items.remove(0);
    let listing = files.list(&inbox).await.unwrap();
    let dates: Vec<_> = listing.items.iter().filter_map(|item| item.received).collect();
    assert_eq!(dates, [1_000_000_001, 1_000_000_002, 1_000_000_003]);
    let notes = files.notes();
    assert_eq!((notes.len(), &*notes[0].subject), (1, "1 messages"));
    assert!(notes[0].reason.contains("MAILER-DAEMON") && listing.problems.is_empty());
}
