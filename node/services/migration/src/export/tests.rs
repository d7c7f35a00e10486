use std::{collections::BTreeMap, io::Cursor, path::Path, process::Command};

use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions, Timestamp};
use posthouse_import::{FetchResult, FolderRole, ImportSource, files::FileSource};
use posthouse_remote_storage::StorageLocation;
use posthouse_store::{
    DeletedItemRetention, Flags, FolderChange, FolderUse, Message, NewItem, ObjectChange,
    Precondition, Quota, Request, Response, Store, StoreOptions, UidSet,
};

use super::*;

const ANNA: MailboxId = MailboxId(uuid::Uuid::from_u128(7));
const EVENT: &str = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART:20260601T120000Z\r\nSUMMARY:Frühstück\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
const CARD: &str = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:2\r\nFN:Jörg\r\nEND:VCARD\r\n";

/// The text, flags, keywords and arrival time of each message, by folder.
type MailByFolder = BTreeMap<String, Vec<(String, u8, Vec<String>, i64)>>;

async fn populated_store(folder: &Path) -> (Node, Stores, MailByFolder) {
    let node =
        Node::open(Environment::real(), NodeOptions::standalone(NodeId(1), folder.join("log")))
            .await
            .unwrap();
    let options = StoreOptions {
        group: GroupId(1),
        folder: folder.join("store"),
        bootstrap: true,
        readers: 2,
    };
    let stores = Stores::single(Store::open(&node, options).await.unwrap());
    let send = async |request| {
        let response = stores.request(request).await.unwrap();
        assert!(!matches!(response, Response::Refused(_)), "{response:?}");
    };
    send(Request::BeginMailbox { mailbox: ANNA, quota: Quota::default() }).await;
    let mut mail = MailByFolder::new();
    for (name, count) in [
        ("INBOX", 40),
        ("../../up", 1),
        ("Entwürfe & v1.2/cur", 2),
        ("a.mbox/C:\\con", 1),
        ("a", 1),
        ("Mail", 1),
    ] {
        if name != "INBOX" {
            send(Request::ChangeFolder {
                mailbox: ANNA,
                change: FolderChange::Create { name: name.into(), purpose: FolderUse::None },
            })
            .await;
        }
        let one = |n: u8| {
            let text = format!(
                "Subject: {n}\r\nStatus: RO\r\nX-Mozilla-Status: 0008\r\n\r\nFrom ben@y.test Mon Nov  2 10:00:00 2026\r\nA: ä\r\n>From\r\n{}\r\n",
                "text\r\n".repeat(usize::from(n) * 100)
            );
            let keywords = ["$Forwarded", "work"]
                .iter()
                .take(usize::from(n % 3))
                .map(|word| (*word).to_owned())
                .collect();
            (text, n % 32, keywords, 1_700_000_001 + i64::from(n))
        };
        mail.insert(name.into(), (0..count).map(one).collect());
        let new = |(text, system, keywords, time): (String, _, _, i64)| NewItem {
            message: Message(text.into()),
            flags: Flags { system, keywords },
            received: Timestamp(time as u64 * 1000),
        };
        send(Request::Append {
            mailbox: ANNA,
            folder: name.into(),
            messages: (0..count).map(one).map(new).collect(),
        })
        .await;
    }
    for folder in stores.mailbox(ANNA).object_folders_with_defaults(None).await.unwrap() {
        let (text, facts) = match folder.purpose {
            FolderUse::Calendar => {
                (EVENT, crate::entries::parse_single_object(EVENT.into()).ok().unwrap().metadata)
            }
            FolderUse::Contacts => (
                CARD,
                posthouse_groupware::Card::parse(CARD.as_bytes()).unwrap().metadata().unwrap(),
            ),
            _ => continue,
        };
        let (name, object) = ("one".to_owned(), Message(text.into()));
        let change = ObjectChange::Put {
            folder: folder.id,
            name,
            object,
            facts,
            keep_schedule_tag: true,
            by: None,
            precondition: Precondition::NotExists,
            mail: Vec::new(),
        };
        send(Request::ChangeObjects { mailbox: ANNA, change }).await;
    }
    (node, stores, mail)
}

async fn export_bytes(stores: &Stores, format: ExportFormat, packing: ExportPacking) -> Vec<u8> {
    let mailboxes = vec![
        (ANNA, "anna@x.test".to_owned()),
        (MailboxId(uuid::Uuid::from_u128(8)), "../new".to_owned()),
    ];
    let export = MailboxExport {
        stores: stores.clone(),
        mailboxes,
        format,
        packing,
        includes_held_items: false,
        now: 1_800_000_000,
    };
    assert!(!export.is_too_large().await.unwrap());
    let (mut stream, mut bytes) = (export.start(), Vec::new());
    while let Some(chunk) = stream.recv().await {
        bytes.extend(chunk.unwrap());
    }
    bytes
}

/// Reads an export with the import code. Returns the mail, and the content of the other folders.
async fn reimport(folder: &Path) -> (MailByFolder, BTreeMap<String, (FolderRole, String)>) {
    let mut files = FileSource::new(
        StorageLocation::folder(folder).open("").unwrap(),
        "anna@x.test",
        folder.join("unused"),
    );
    let (folders, mut mail, mut objects) =
        (files.folders().await.unwrap(), MailByFolder::new(), BTreeMap::new());
    assert_eq!(folders.problems, []);
    for folder in folders.items {
        let entries = files.list(&folder).await.unwrap().items;
        for (fetched, entry) in
            files.fetch(&folder, &entries, &[]).await.unwrap().into_iter().zip(entries)
        {
            let FetchResult::Bytes(bytes) = fetched else { panic!("{fetched:?}") };
            let (name, text) = (folder.path.join("/"), String::from_utf8(bytes.into()).unwrap());
            match entry.received {
                Some(time) => mail.entry(name).or_default().push((
                    text,
                    entry.flags.system,
                    entry.flags.keywords,
                    time,
                )),
                None => drop(objects.insert(name, (folder.role, text))),
            }
        }
    }
    (mail, objects)
}

/// A script that prints the subject, flags and date of each inbox message, as Python's `mailbox`
/// module reads them.
const PYTHON: &str = "
import mailbox, os, sys
os.chdir(sys.argv[1])
box = mailbox.Maildir('Maildir', create=False) if os.path.isdir('Maildir') else mailbox.mbox('Mail/INBOX.mbox')
for one in sorted(map(mailbox.MaildirMessage, box), key=lambda one: int(one['Subject'])):
    print(one['Subject'], ''.join(filter(str.isupper, one.get_flags())).replace('D', ''), int(one.get_date()))
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_round_trips_and_python_can_read_it() {
    let home = tempfile::tempdir().unwrap();
    let (_node, stores, mail) = populated_store(home.path()).await;
    for (format, packing) in [ExportFormat::Mbox, ExportFormat::Maildir]
        .into_iter()
        .flat_map(|one| [(one, ExportPacking::Zip), (one, ExportPacking::Pieces)])
    {
        let (bytes, folder) = (
            export_bytes(&stores, format, packing).await,
            tempfile::tempdir_in(home.path()).unwrap(),
        );
        if packing == ExportPacking::Zip {
            zip::ZipArchive::new(Cursor::new(bytes)).unwrap().extract(folder.path()).unwrap();
        } else {
            let mut unpacker = Unpacker::new(folder.path());
            bytes.chunks(1000).for_each(|chunk| unpacker.feed(chunk).unwrap());
            assert_eq!(
                unpacker.finish().unwrap(),
                ExportSummary { mailboxes: 2, messages: 46, objects: 2, missing: 0 }
            );
            let read = Command::new("python3")
                .args(["-c", PYTHON])
                .arg(folder.path().join("anna@x.test"))
                .output()
                .unwrap();
            let stdout = String::from_utf8_lossy(&read.stdout);
            let lines: Vec<_> = stdout.lines().collect();
            assert_eq!(lines.len(), 40, "{read:?}");
            assert_eq!(
                [lines[0], lines[15]],
                ["0  1700000001", "15 FRST 1700000016"],
                "{format:?}"
            );
        }
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 2);
        let (again, objects) = reimport(folder.path()).await;
        assert_eq!(again.keys().collect::<Vec<_>>(), mail.keys().collect::<Vec<_>>(), "{format:?}");
        assert!(again == mail, "{format:?} {packing:?}");
        assert_eq!(objects["Contacts"], (FolderRole::Contacts, CARD.to_owned()));
        let (role, text) = &objects["Calendar"];
        assert!(
            *role == FolderRole::Calendar
                && text.contains(&EVENT[EVENT.find("BEGIN:VEVENT").unwrap()..]),
            "{text}"
        );
    }
}

#[test]
fn truncated_stream_and_path_traversal_are_rejected() {
    let home = tempfile::tempdir().unwrap();
    let root = home.path().join("inner");
    let unpack_error = |text: &str| {
        let mut unpacker = Unpacker::new(&root);
        unpacker.feed(text.as_bytes()).and_then(|()| unpacker.finish()).unwrap_err().to_string()
    };
    let file = "{\"file\":{\"path\":\"a\",\"time\":1,\"is_large\":false}}\n{\"bytes\":1}\nx";
    assert!(unpack_error(file).contains("is incomplete"));
    assert!(unpack_error(file).contains("exists"));
    assert!(unpack_error("{\"folder\":\"a/../../out\"}\n").contains("points outside"));
    assert!(!home.path().join("out").exists());
}

#[test]
fn colliding_file_names_are_numbered() {
    let (mut names, long) = (PathAllocator::default(), "ü".repeat(200));
    assert_eq!([names.allocate("", "Work"), names.allocate("", "work")], ["Work", "work (2)"]);
    let (one, other) = (names.allocate("", &long), names.allocate("", &format!("{long}x")));
    assert!(one != other && other.len() < 250);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_items_are_exported_only_under_a_hold_and_on_request() {
    let home = tempfile::tempdir().unwrap();
    let (_node, stores, _) = populated_store(home.path()).await;
    let retaining = |on_hold| {
        let store = stores.local().into_iter().next().unwrap();
        Stores::single_with_retention(store, DeletedItemRetention { days: 30, on_hold })
    };
    let held = retaining(true);
    let folders = held.mailbox(ANNA).folders().await.unwrap();
    let inbox = folders.iter().find(|folder| folder.name == "INBOX").unwrap();
    held.mailbox(ANNA).remove_items(inbox.id, UidSet(vec![(1, 2)])).await.unwrap();
    for (on_hold, includes_held_items, deleted) in
        [(true, true, 2), (true, false, 0), (false, true, 0)]
    {
        let export = MailboxExport {
            stores: retaining(on_hold),
            mailboxes: vec![(ANNA, "anna".to_owned())],
            format: ExportFormat::Maildir,
            packing: ExportPacking::Pieces,
            includes_held_items,
            now: 1_800_000_000,
        };
        let folder = tempfile::tempdir_in(home.path()).unwrap();
        let mut unpacker = Unpacker::new(folder.path());
        let mut stream = export.start();
        while let Some(chunk) = stream.recv().await {
            unpacker.feed(&chunk.unwrap()).unwrap();
        }
        assert_eq!(unpacker.finish().unwrap().messages, 44 + deleted);
        let mbox =
            std::fs::read_to_string(folder.path().join("anna/Recoverable items/Messages.mbox"));
        assert_eq!(mbox.unwrap_or_default().matches("Subject: ").count() as u64, deleted);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn draft_that_is_saved_again_during_an_export_is_included() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, stores, _) = populated_store(folder.path()).await;
    let mailbox = stores.mailbox(ANNA);
    let append = async |folder, text: String| {
        let (message, flags) = (Message(text.into()), Flags::default());
        let item = NewItem { message, flags, received: Timestamp(1) };
        mailbox.append(folder, vec![item]).await.unwrap();
    };
    // The export waits for its reader in this folder, which comes first.
    for number in 0..16 {
        append("../../up", format!("Subject: {number}\r\n\r\n{}", "text\r\n".repeat(100_000)))
            .await;
    }
    // The draft is replaced before its folder is listed, or while that folder is written.
    let drafts = [("Drafts", 1), ("../../up", 18)];
    for (name, _) in drafts {
        append(name, format!("Subject: First version in {name}\r\n\r\n")).await;
    }
    let export = MailboxExport {
        stores: stores.clone(),
        mailboxes: vec![(ANNA, "anna@x.test".to_owned())],
        format: ExportFormat::Mbox,
        packing: ExportPacking::Pieces,
        includes_held_items: false,
        now: 1_800_000_000,
    };
    let (mut stream, mut bytes) = (export.start(), Vec::new());
    stream.recv().await.unwrap().unwrap();
    for (name, uid) in drafts {
        let id = mailbox.folder(name).await.unwrap().id;
        append(name, format!("Subject: Second version in {name}\r\n\r\n")).await;
        mailbox.remove_items(id, UidSet(vec![(uid, uid)])).await.unwrap();
    }
    while let Some(chunk) = stream.recv().await {
        bytes.extend(chunk.unwrap());
    }
    let text = String::from_utf8_lossy(&bytes);
    for (name, _) in drafts {
        assert!(text.contains(&format!("Subject: Second version in {name}")), "{name}");
    }
}
