//! Tests that mail files are imported completely and in order of arrival, and that the report names
//! what was skipped or guessed.

use posthouse_import::files::FileSource;
use posthouse_remote_storage::StorageLocation;

use super::*;

const FROM: &str = "From ben@y.test Mon Nov  2 10:00:00 2026\n";

/// Imports the files, whose names are relative to Anna's directory. Returns the remarks.
pub(super) async fn import_files(site: &TestNode, files: &[(&str, &str)]) -> String {
    let directory = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let file = directory.path().join("anna").join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, content).unwrap();
    }
    let storage = StorageLocation::folder(directory.path()).open("").unwrap();
    let source = FileSource::new(storage, "anna", directory.path().join("unused"));
    import(site, site.run(MigrationJob::Copy, true), source).await.unwrap()
}

/// Executes a run, and returns its remarks with one per line.
pub(super) async fn import(
    site: &TestNode,
    run: MigrationRun,
    source: impl ImportSource + 'static,
) -> Result<String, crate::target::RunError> {
    let (id, address) = (Uuid::from_u128(1), "old".into());
    let source = OpenedSource { id, address, is_server: true, source: Ok(Box::new(source)) };
    run.execute(vec![source]).await?;
    let remarks = site.ledger_store().report().await.unwrap().remarks;
    Ok(remarks.iter().map(|it| format!("{}: {}: {}\n", it.folder, it.what, it.why)).collect())
}

/// Returns the subjects and internal dates of a folder's messages, in UID order.
pub(super) async fn in_uid_order(site: &TestNode, name: &str) -> (String, Vec<u64>) {
    let mut all = site.messages_with_uids().await;
    all.retain(|(line, ..)| line.starts_with(&format!("{name}: ")));
    all.sort_by_key(|(.., uid)| *uid);
    let items = site.target.items(all[0].1, &UidSet(vec![(1, u32::MAX)])).await.unwrap();
    let subjects = all.iter().filter_map(|(line, ..)| line.split(' ').nth(1));
    (subjects.collect(), items.iter().map(|item| item.received.0 / 1000).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn folders_whose_names_begin_with_a_dot_are_imported_or_named() {
    let mbox = |subject: &str| format!("{FROM}Subject: {subject}\n\ntext\n");
    let site = TestNode::new().await;
    let files = [
        (".NET", &*mbox("indexed")),
        (".NET.msf", "// index"),
        (".NET.sbd/Core", &mbox("child")),
        (".plan", &mbox("unindexed")),
        (".Old.mbox/mbox", &mbox("apple")),
        (".subscriptions", "INBOX\n"),
        (".Saved/1.eml", &message("hidden")),
    ];
    let remarks = import_files(&site, &files).await;
    let expected = [".NET/Core: child", ".NET: indexed", ".Old: apple", ".plan: unindexed"];
    assert_eq!(site.mail().await, expected);
    assert!(remarks.contains("anna/.Saved") && remarks.lines().count() == 1, "{remarks}");
}

#[tokio::test(flavor = "multi_thread")]
async fn takeout_labels_are_read_in_the_language_of_the_account() {
    let translated = ["Archive: 3 5", "INBOX: 1", "Sent: 2 1"];
    for (labels, expected, remark) in [
        (
            [
                "Boîte de réception,Non lus,Catégorie\u{a0}: Mises à jour",
                "Envoyé,Ouvert",
                "Messages archivés,Favoris",
            ],
            &translated[..],
            "French",
        ),
        (
            ["Recibidos,No leídos,Categoría: Social", "Enviados", "Archivado,Destacados"],
            &translated,
            "Spanish",
        ),
        (["Doručené,Nepřečtené", "Odesláno", "Archivováno,S hvězdičkou"], &translated, "Czech"),
        // In an English account, a French word is the user's own label.
        (
            ["Inbox,Unread", "Sent,Opened", "Opened,Favoris"],
            &["Favoris: 3 1", "INBOX: 1", "Sent: 2 1"],
            "",
        ),
        (
            ["Saapuneet", "Saapuneet", "Spam"],
            &["Junk: 3 1", "Saapuneet: 1 1", "Saapuneet: 2 1"],
            "not recognised",
        ),
    ] {
        let entry = |(n, labels): (u8, &str)| {
            format!(
                "From 1{n}@xxx Mon Nov 02 11:00:00 +0100 2026\nX-Gmail-Labels: {labels}\n\
                 Subject: {n}\n\ntext\n\n"
            )
        };
        let file: String = (1..).zip(labels).map(entry).collect();
        let site = TestNode::new().await;
        let remarks = import_files(&site, &[("Takeout/Mail/All.mbox", &file)]).await;
        assert_eq!(site.mail().await, expected);
        assert!(remarks.contains(remark) && remarks.is_empty() == remark.is_empty(), "{remarks}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_before_the_header_are_skipped() {
    const BANNER: &str = "Microsoft Mail Internet Headers Version 2.0\r\n";
    let file = |preamble: &str, subject: &str| {
        format!(
            "{preamble}From: ben@y.test\r\nDate: Sun, 9 Sep 2001 01:46:40 +0000\r\n\
             Subject: {subject}\r\n\r\ntext\r\n"
        )
    };
    let site = TestNode::new().await;
    let files = [
        ("Saved/1.eml", &*file(BANNER, "a")),
        ("Saved/2.eml", &file(&format!("\u{feff}{BANNER}\r\n"), "b")),
        ("Saved/3.eml", &file("\r\n\r\n", "c")),
        ("Saved/4.eml", &file(" Mar 14 09:26:53 2015\r\n", "d")),
        ("Old.mbox", &file(&format!("From - Mon Nov  2 10:00:00 2026\r\n{BANNER}"), "e")),
    ];
    assert_eq!(import_files(&site, &files).await, "");
    assert_eq!(in_uid_order(&site, "Saved").await, ("abcd".into(), vec![1_000_000_000; 4]));
    assert_eq!(in_uid_order(&site, "Old").await, ("e".into(), vec![1_000_000_000]));
}

#[tokio::test(flavor = "multi_thread")]
async fn maildir_messages_keep_their_order_of_arrival() {
    let [a, b, c, d] = ["a", "b", "c", "d"].map(message);
    let site = TestNode::new().await;
    let files = [
        ("Maildir/.Timed/cur/1000000000.M9P7.host:2,", &*a),
        ("Maildir/.Timed/cur/1000000000.M10P5.host:2,", &b),
        ("Maildir/.Timed/new/1000000000.V801I2M200.host", &c),
        ("Maildir/.Timed/cur/1000000001.M1P1.host:2,", &d),
        (
            "Maildir/.Dovecot/dovecot-uidlist",
            "3 V1 N11\n2 W9 :1000000009.a,S=1\n9 :1000000005.b:2,S\n10 :1000000007.c\n",
        ),
        ("Maildir/.Dovecot/cur/1000000009.a,S=1:2,", &a),
        ("Maildir/.Dovecot/cur/1000000005.b:2,", &b),
        ("Maildir/.Dovecot/cur/1000000007.c:2,", &c),
        ("Maildir/.Dovecot/new/1000000001.d", &d),
        ("Maildir/.Courier/courierimapuiddb", "1 7 3\n1 1000000009.a\n2 1000000005.b\n"),
        ("Maildir/.Courier/cur/1000000009.a:2,", &a),
        ("Maildir/.Courier/cur/1000000005.b:2,", &b),
    ];
    assert_eq!(import_files(&site, &files).await, "");
    assert_eq!(in_uid_order(&site, "Timed").await.0, "abcd");
    assert_eq!(in_uid_order(&site, "Courier").await.0, "ab");
    let dates = [9, 5, 7, 1].map(|second| 1_000_000_000 + second).to_vec();
    assert_eq!(in_uid_order(&site, "Dovecot").await, ("abcd".into(), dates));
}

#[tokio::test(flavor = "multi_thread")]
async fn eml_files_are_ordered_by_arrival_and_a_guessed_date_is_reported() {
    let site = TestNode::new().await;
    let files = [
        ("Saved/1.eml", &*message("d")),
        ("Saved/2.eml", "Date: Sun, 9 Sep 2001 01:46:43 +0000\nSubject: c\n\n"),
        // The sender's clock is wrong, and the last hop has the arrival time.
        (
            "Saved/3.eml",
            "Received: by b.test (x; y);\n Sun, 9 Sep 2001 01:46:42 +0000\n\
             Received: by a.test; Sun, 9 Sep 2001 01:00:00 +0000\n\
             Date: Thu, 1 Jan 2037 00:00:00 +0000\nSubject: b\n\n",
        ),
        ("Saved/4.eml", "Date: Sun, 9 Sep 2001 03:46:41 +0200\nSubject: a\n\n"),
    ];
    let remarks = import_files(&site, &files).await;
    let (subjects, dates) = in_uid_order(&site, "Saved").await;
    assert_eq!(subjects, "abcd");
    assert_eq!(dates[..3], [1_000_000_001, 1_000_000_002, 1_000_000_003]);
    assert!(remarks.contains("1.eml") && remarks.lines().count() == 1, "{remarks}");
}

#[tokio::test(flavor = "multi_thread")]
async fn mbox_messages_keep_the_order_of_the_file() {
    let file = "From a@y.test Sun Sep  9 01:46:45 2001\nSubject: a\n\ntext\n\n\
        From b@y.test Sun Sep  9 01:46:41 2001\nReturn-Path:\n <b@y.test>\nSubject: b\n\ntext\n";
    let site = TestNode::new().await;
    assert_eq!(import_files(&site, &[("Old.mbox", file)]).await, "");
    assert_eq!(in_uid_order(&site, "Old").await, ("ab".into(), vec![1_000_000_005, 1_000_000_001]));
}

#[test]
fn a_folder_with_many_problems_does_not_hide_those_of_other_folders() {
    let tracker = ProgressTracker::default();
    (0..6000).for_each(|n| tracker.report_missing("Calendar", &n.to_string(), "not a message"));
    tracker.report_missing("INBOX", "message 7", "damaged");
    let report = tracker.report.into_inner();
    assert_eq!((report.remarks.len(), report.more), (5000, 1001));
    assert!(report.remarks.iter().any(|remark| remark.folder == "INBOX"));
}
