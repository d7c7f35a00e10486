mod exports;
mod kerio_store;
mod parsers;
mod pst_files;

use std::{fs, io::Write};

use posthouse_remote_storage::StorageLocation;
use tempfile::TempDir;

use super::*;
use crate::FolderRole;

const FROM: &str = "From ben@y.test Mon Nov  2 10:00:00 2026\n";

struct Disk(TempDir);

/// Each folder as `name Role`, with each of its items as `flags keywords | text`.
type FolderDump = Vec<(String, Vec<String>)>;

impl Disk {
    /// Creates the files. A name that ends with `/` is an empty directory.
    fn with_files(files: &[(&str, &str)]) -> Self {
        let disk = Self(tempfile::tempdir().unwrap());
        files.iter().for_each(|(name, content)| disk.put(name, content.as_bytes()));
        disk
    }

    fn put(&self, name: &str, content: &[u8]) {
        let path = self.0.path().join("place").join(name);
        fs::create_dir_all(if name.ends_with('/') { &path } else { path.parent().unwrap() })
            .unwrap();
        if !name.ends_with('/') {
            fs::write(path, content).unwrap();
        }
    }

    fn storage(&self) -> Arc<dyn RemoteStorage> {
        StorageLocation::folder(self.0.path().join("place")).open("").unwrap()
    }

    fn source_for(&self, user: &str) -> FileSource {
        FileSource::new(self.storage(), user, self.0.path().join("scratch"))
    }

    async fn owners(&self) -> Vec<String> {
        discover_owners(&*self.storage())
            .await
            .unwrap()
            .items
            .into_iter()
            .map(|owner| owner.name)
            .collect()
    }
}

/// Returns the content of all folders, their items and the reported problems.
async fn read_all(mut files: FileSource) -> (FolderDump, Vec<SourceItem>, String) {
    let Listing { items, mut problems } = files.folders().await.unwrap();
    let (mut all, mut entries) = (Vec::new(), Vec::new());
    for folder in items {
        let listing = files.list(&folder).await.unwrap();
        problems.extend(listing.problems);
        let mut texts = Vec::new();
        for (entry, fetched) in
            listing.items.iter().zip(files.fetch(&folder, &listing.items, &[]).await.unwrap())
        {
            match fetched {
                FetchResult::Bytes(bytes) => {
                    let text = String::from_utf8_lossy(&bytes);
                    assert_eq!(text.matches('\n').count(), text.matches("\r\n").count());
                    let (flags, words) = (entry.flags.system, entry.flags.keywords.join(","));
                    texts.push(format!("{flags}{words}|{}", text.replace("\r\n", "\n")));
                }
                FetchResult::Unreadable(reason) => {
                    problems.push(ImportProblem { subject: String::new(), reason })
                }
                FetchResult::Gone => panic!("{entry:?}"),
            }
        }
        entries.extend(listing.items);
        all.push((format!("{} {:?}", folder.path.join(">"), folder.role), texts));
    }
    files.close().await;
    all.sort();
    (
        all,
        entries,
        problems.iter().map(|one| format!("{}: {}\n", one.subject, one.reason)).collect(),
    )
}

fn dump(folders: &[(&str, &[&str])]) -> FolderDump {
    folders
        .iter()
        .map(|(name, texts)| ((*name).into(), texts.iter().map(|text| (*text).into()).collect()))
        .collect()
}

#[tokio::test]
async fn users_are_found_in_common_directory_layouts() {
    let message = format!("{FROM}Subject: x\n\n");
    let disk = Disk::with_files(&[
        ("store/mail/x.test/#public/Contacts/#msgs/", ""),
        ("store/mail/x.test/anna/INBOX/#msgs/", ""),
        ("store/logs/mail.log", ""),
        ("y.test/Anna/Maildir/cur/1:2,S", "A: 1\n"),
        ("y.test/mail/cur/", ""),
        ("carl.berg/Work/1.eml", ""),
        ("dora", &message),
        ("dora.vcf", ""),
        ("eve@x.test.pst", ""),
        ("README", "nobody's"),
    ]);
    let all = [
        "#public@x.test",
        "anna@x.test",
        "anna@y.test",
        "carl.berg",
        "dora",
        "eve@x.test",
        "mail@y.test",
    ];
    assert_eq!(disk.owners().await, all);
    assert_eq!(
        read_all(disk.source_for("Anna@y.test")).await.0,
        dump(&[("INBOX Inbox", &["1|A: 1\n"])])
    );
    assert_eq!(read_all(disk.source_for("dora@x.test")).await.0.len(), 2);
    let (nothing, _, problems) = read_all(disk.source_for("anna@z.test")).await;
    assert!(nothing.is_empty() && problems.contains("No folder or file"), "{problems}");
    assert!(
        disk.source_for("anna")
            .folders()
            .await
            .unwrap_err()
            .to_string()
            .contains("anna@x.test and anna@y.test")
    );
    // The location is a single mailbox, which every user would otherwise receive.
    let one = Disk::with_files(&[("cur/1", "A: 1\n")]).source_for("anna").folders().await;
    assert!(one.is_err());
}

#[tokio::test]
async fn reads_thunderbird_and_apple_mail_trees() {
    let inbox = "From - Mon Nov 02 10:00:00 2026\r\nX-Mozilla-Status: 1005\r\nX-Mozilla-Keys: $label1    \r\nA: 1\r\n\r\n>From me\r\n\r\n\
        From \r\nX-Mozilla-Status: 0009\r\nA: moved\r\n\r\n\r\nFrom \r\nA: 2\r\nX-Mozilla-Status2: 00200000\r\n\r\nend";
    let plain = format!("{FROM}Status: RO\nX-Status: A\nA: 3\nX-Keywords: a b\n\nFrom here on\n\n");
    let disk = Disk::with_files(&[
        ("anna/Inbox", inbox),
        ("anna/Inbox.msf", "// index"),
        ("anna/Inbox.sbd/v1.2", &plain),
        ("anna/Empty", ""),
        ("anna/Empty.msf", ""),
        ("anna/Apple.mbox/mbox", &plain),
        ("anna/Apple.mbox/table_of_contents", "\0"),
        ("anna/Broken.mbox", "nothing of the kind"),
        ("anna/Old/a.msg", ""),
        ("anna/Mac", &plain.replace('\n', "\r")),
    ]);
    let (all, entries, problems) = read_all(disk.source_for("anna")).await;
    let third: &[&str] = &["3a,b|A: 3\n\nFrom here on\n"];
    let inbox: &[&str] = &["5$Forwarded,$label1|A: 1\n\nFrom me\n", "8|A: 2\n\nend"];
    assert_eq!(
        all,
        dump(&[
            ("Apple Mail", third),
            ("Empty Mail", &[]),
            ("Inbox Inbox", inbox),
            ("Inbox>v1.2 Mail", third)
        ])
    );
    assert!(
        problems.contains("anna/Broken.mbox: The file is not in mbox format")
            && problems.contains("Old/*.msg"),
        "{problems}"
    );
    assert!(problems.contains("anna/Mac: The file has CR line endings"), "{problems}");
    assert_eq!(entries.iter().filter(|entry| entry.received == Some(1_793_613_600)).count(), 2);
}

#[tokio::test]
async fn mbox_keys_survive_compaction_and_concurrent_changes_are_detected() {
    let one = |status: &str, text: &str| format!("{FROM}{status}A: {text}\n\n\n");
    let disk = Disk::with_files(&[("anna", &[one("", "1"), one("", "2"), one("", "2")].concat())]);
    let before = read_all(disk.source_for("anna")).await.1;
    let mut files = disk.source_for("anna");
    let folder = files.folders().await.unwrap().items.remove(0);
    files.list(&folder).await.unwrap();
    disk.put("anna", [one("Status: RO\nX-UID: 7\n", "2"), one("", "2")].concat().as_bytes());
    let after = read_all(disk.source_for("anna")).await.1;
    assert_eq!([&after[0].key, &after[1].key], [&before[1].key, &before[2].key]);
    assert_ne!(after[0].key, after[1].key);
    assert!(
        matches!(&files.fetch(&folder, &before[..1], &[]).await.unwrap()[0], FetchResult::Unreadable(reason) if reason.contains("changed"))
    );
}

#[tokio::test]
async fn gmail_labels_become_folders_and_flags() {
    let one = |n: u8, labels: &str| {
        format!(
            "From 17{n}@xxx Mon Nov 02 11:00:00 +0100 2026\r\nX-Gmail-Labels: {labels}\r\nA: {n}\r\n\r\n\r\n"
        )
    };
    let file = [
        one(1, "Inbox,Unread,Category Updates,\"Work/a,b\""),
        one(2, "Archived,Opened,Starred"),
        one(3, "=?UTF-8?Q?Papierkorb,Ge=C3=B6ffnet,Work?="),
    ];
    let disk = Disk::with_files(&[("anna/Takeout/Mail/All mail.mbox", &file.concat())]);
    let (all, entries, _) = read_all(disk.source_for("anna")).await;
    let first: &[&str] = &["0|A: 1\n\n"];
    let expected = [
        ("Archive Archive", &["5|A: 2\n\n"][..]),
        ("INBOX Inbox", first),
        ("Trash Trash", &["1|A: 3\n\n"]),
        ("Work>a,b Mail", first),
    ];
    assert_eq!(all, dump(&expected));
    assert_eq!(entries[0].received, Some(1_793_613_600));
}

#[tokio::test]
async fn reads_both_maildir_layouts_and_reports_damaged_files() {
    let disk = Disk::with_files(&[
        ("anna/Maildir/new/1000000000.a", "A: 1\n"),
        ("anna/Maildir/cur/1000000001.b,S=5:2,PRSb", "A: 2\r\n"),
        ("anna/Maildir/cur/1000000002.c:2,", "\0\0\0\0"),
        ("anna/Maildir/tmp/1000000003.d", "A: half"),
        ("anna/Maildir/dovecot-keywords", "0 a\n1 $Junk\nnonsense\n99 far\n"),
        ("anna/Maildir/.Entw&APw-rfe.v1\\2e2/cur/1.e;2,DF", "A: 3\n"),
        ("anna/Maildir/Work/2026/cur/1.f!2,T", "A: 4\n"),
    ]);
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(b"A: 5\n").unwrap();
    disk.put("anna/Maildir/cur/1000000004.g:2,S", &packed.finish().unwrap());
    let (all, entries, problems) = read_all(disk.source_for("anna")).await;
    let inbox: &[&str] = &["0|A: 1\n", "3$Junk,$Forwarded|A: 2\n", "1|A: 5\n"];
    assert_eq!(
        all,
        dump(&[
            ("Entwürfe>v1.2 Mail", &["20|A: 3\n"]),
            ("INBOX Inbox", inbox),
            ("Work>2026 Mail", &["8|A: 4\n"])
        ])
    );
    assert_eq!((&*entries[1].key, entries[1].received), ("1000000001.b,S=5", Some(1_000_000_001)));
    assert!(problems.contains("1000000002.c:2,: the file is not a mail message"), "{problems}");
}

#[tokio::test]
async fn files_of_a_same_named_user_are_not_imported() {
    let disk = Disk::with_files(&[("anna/1.eml", "A: 1\n"), ("anna@y.test/1.eml", "A: 2\n")]);
    let of = |user, other: &str| {
        read_all(disk.source_for(user).with_other_users(vec![other.to_owned()]))
    };
    let (all, _, problems) = of("anna@y.test", "Anna").await;
    assert_eq!((all, &*problems), (dump(&[("INBOX Inbox", &["1|A: 2\n"])]), ""));
    assert_eq!(of("anna", "anna@y.test").await.0, dump(&[("INBOX Inbox", &["1|A: 1\n"])]));
    assert_eq!(of("anna@y.test", "ben").await.0.len(), 2);
    let (all, _, problems) = of("anna@x.test", "anna@z.test").await;
    assert!(all.is_empty() && problems.contains("could also belong to anna@z.test"), "{problems}");
    fs::remove_dir_all(disk.0.path().join("place/anna")).unwrap();
    assert_eq!(of("anna", "anna@y.test").await.0, []);
}

#[tokio::test]
async fn no_mail_is_skipped_silently() {
    let forged = "Received: by x\nX-Mozilla-Status: 0008\nA: 7\n";
    let joined = format!(
        "From 17@xxx Mon Nov 02 11:00:00 +0100 2026\nX-Gmail-Labels: Sent\nA: 8\n\n{FROM}A: 9\n"
    );
    let disk = Disk::with_files(&[
        // This Maildir lacks its empty directories.
        ("anna/Maildir/.Read/cur/1:2,S", "A: 1\n"),
        ("anna/Maildir/.Unread/new/1", "A: 2\n"),
        ("anna/.cache/1.eml", "A: none\n"),
        ("anna/dovecot/cur/1", "A: 3\n"),
        ("anna/dovecot/Beside.mbox", &format!("{FROM}A: 4\n")),
        ("anna/Kerio/#msgs/", ""),
        ("anna/Kerio/#1/#msgs/00000001.eml", "A: 5\n"),
        ("anna/Saved/...and more.eml", "A: 6\n"),
        ("anna/Saved/._a.eml", "\0"),
        ("anna/Sent to.mbox", &format!("{FROM}{forged}")),
        ("anna/joined.mbox", &joined),
        ("anna/MH/1", "Return-Path: <>\n\ntext\n"),
        ("anna/MH/notes.txt", "text\n\nFrom: me\n"),
    ]);
    let (all, _, problems) = read_all(disk.source_for("anna")).await;
    let expected = [
        ("Archive Archive", &["0|A: 9\n"][..]),
        ("Kerio Mail", &[]),
        ("Kerio>#1 Mail", &["0|A: 5\n"]),
        ("Read Mail", &["1|A: 1\n"]),
        ("Saved Mail", &["1|A: 6\n"]),
        ("Sent Sent", &["1|A: 8\n"]),
        ("Sent to Mail", &["0|Received: by x\nA: 7\n"]),
        ("Unread Mail", &["0|A: 2\n"]),
        ("dovecot Mail", &["0|A: 3\n"]),
        ("dovecot>Beside Mail", &["0|A: 4\n"]),
    ];
    assert_eq!(all, dump(&expected));
    assert!(problems.contains("anna/MH: 1 files contain mail"), "{problems}");
}

const EVENT: &str = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nSUMMARY:Frühstück\nEND:VEVENT\nEND:VCALENDAR\n";
const CARD: &str = "BEGIN:VCARD\nFN:Jörg Müller\nEND:VCARD\n";

#[tokio::test]
async fn single_files_are_read_in_any_code_page() {
    let named = EVENT.replace(
        "BEGIN:VEVENT",
        "X-WR-CALNAME:Team\\, all\nX-APPLE-CALENDAR-COLOR:#00FF00\nBEGIN:VEVENT",
    );
    let disk = Disk::with_files(&[
        ("anna/a.EML", "\u{feff}A: 1\r"),
        ("anna/Work/b.eml", &format!("{FROM}A: 2\n")),
        ("anna/Trips/1.ics", EVENT),
        ("anna/Trips/2.ics", ""),
        ("anna/Trips/team.ics", &named),
    ]);
    disk.put("anna/all.vcf", &encoding_rs::WINDOWS_1252.encode(CARD).0);
    let (all, _, problems) = read_all(disk.source_for("anna")).await;
    let card = format!("0|{CARD}");
    let expected = [
        ("Contacts Contacts", &[&*card][..]),
        ("INBOX Inbox", &["1|A: 1\n"]),
        ("Team, all Calendar", &[&format!("0|{named}")]),
        ("Trips Calendar", &[&format!("0|{EVENT}")]),
        ("Work Mail", &["1|A: 2\n"]),
    ];
    assert_eq!((all, &*problems), (dump(&expected), ": anna/Trips/2.ics: the file is empty\n"));
    let folders = disk.source_for("anna").folders().await.unwrap().items;
    assert_eq!(
        folders
            .iter()
            .filter_map(|one| Some((one.role, one.colour.as_deref()?)))
            .collect::<Vec<_>>(),
        [(FolderRole::Calendar, "#00ff00")]
    );
}

#[tokio::test]
async fn reads_kerio_store_even_without_an_index() {
    let event = format!("Content-Type: text/calendar; charset=utf-8\n\n{EVENT}");
    let invitation = event.replace("BEGIN:VEVENT", "METHOD:REQUEST\nBEGIN:VEVENT");
    let disk = Disk::with_files(&[
        ("x.test/anna/INBOX/#msgs/0000000a.eml", "A: 1\n"),
        ("x.test/anna/INBOX/#msgs/0000000b.eml", "A: 2\n"),
        ("x.test/anna/INBOX/#assoc/00000001.eml", "A: a rule\n"),
        (
            "x.test/anna/INBOX/index.fld",
            "U0000000a F8000000d S5 D5f000000 M5f000001 I0001 CIPM.Note\r\nU0000000b F\0\0\nU0000000c F1\n",
        ),
        ("x.test/anna/INBOX/status.fld", "T0\n"),
        ("x.test/anna/INBOX/Invited/#msgs/00000001.eml", &invitation),
        ("x.test/anna/Trips/#msgs/00000001.eml", &event),
        ("x.test/anna/Clients/#msgs/00000001.eml", &format!("Content-Type: text/vcard\n\n{CARD}")),
        ("x.test/anna/Clients/index.fld", "U00000001 F1 CIPM.Contact\n"),
        ("x.test/anna/Sent Items/#msgs/", ""),
    ]);
    let (all, entries, problems) = read_all(disk.source_for("anna@x.test")).await;
    let card = format!("0|{CARD}");
    let expected = [
        ("Clients Contacts", &[&*card][..]),
        ("INBOX Inbox", &["5|A: 1\n", "0|A: 2\n"]),
        ("INBOX>Invited Mail", &[&format!("0|{invitation}")]),
        ("Sent Items Sent", &[]),
        ("Trips Calendar", &[&format!("0|{EVENT}")]),
    ];
    assert_eq!(all, dump(&expected));
    assert_eq!(entries[1].received, Some(0x5f00_0000));
    assert_eq!(
        problems.matches("1 messages are imported without their flags").count(),
        2,
        "{problems}"
    );
}
