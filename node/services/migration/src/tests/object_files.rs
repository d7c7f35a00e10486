//! Tests that migrate calendar and contact files from a directory.

use std::path::Path;

use posthouse_import::files::FileSource;
use posthouse_remote_storage::StorageLocation;
use posthouse_store::{FolderUse, ObjectChange, ObjectFolder, ObjectSelector, Property};

use super::*;
use crate::{
    entries,
    export::{ExportFormat, ExportPacking, MailboxExport},
};

const COLOUR: &str = "{http://apple.com/ns/ical/}calendar-color";
const DESCRIPTION: &str = "{urn:ietf:params:xml:ns:caldav}calendar-description";

async fn migrate(site: &TestNode, directory: &Path) -> (u64, MigrationReport) {
    let storage = StorageLocation::folder(directory).open("").unwrap();
    let files = FileSource::new(storage, "anna", directory.join("unused"));
    let (id, address) = (Uuid::from_u128(1), "files".into());
    let source = OpenedSource { id, address, is_server: false, source: Ok(Box::new(files)) };
    let run = site.run(MigrationJob::Copy, true);
    run.execute(vec![source]).await.unwrap();
    let imported = run.tracker.progress.into_inner().imported.objects;
    (imported, site.ledger_store().report().await.unwrap())
}

async fn migrate_file(site: &TestNode, name: &str, content: &[u8]) -> (u64, MigrationReport) {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join(name);
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    std::fs::write(file, content).unwrap();
    migrate(site, directory.path()).await
}

async fn folder(site: &TestNode, purpose: FolderUse) -> ObjectFolder {
    let all = site
        .target
        .stores
        .mailbox(site.target.mailbox)
        .object_folders_with_defaults(None)
        .await
        .unwrap();
    all.into_iter().find(|folder| folder.purpose == purpose).unwrap()
}

pub(super) async fn contents(site: &TestNode, purpose: FolderUse) -> Vec<String> {
    let (folder, selector) = (folder(site, purpose).await.id, ObjectSelector::All);
    let after = String::new();
    let request = |mailbox| Request::Objects { mailbox, folder, selector, after, content: true };
    let Response::Objects { objects, .. } = site.request(request).await else { panic!() };
    let text = |content: Bytes| String::from_utf8(content.into()).unwrap().replace("\r\n ", "");
    objects.into_iter().filter_map(|object| object.content).map(text).collect()
}

fn timetable(stamp: &str, subjects: &[&str]) -> String {
    let event = |subject: &&str| {
        let uid = if subject.ends_with('!') { "" } else { "UID:none\n" };
        format!(
            "BEGIN:VEVENT\n{uid}DTSTAMP:{stamp}T000000Z\nDTSTART:20270105T080000Z\n\
             SUMMARY:{subject}\nEND:VEVENT\n"
        )
    };
    format!("BEGIN:VCALENDAR\n{}END:VCALENDAR\n", subjects.iter().map(event).collect::<String>())
}

#[test]
fn derived_uids_do_not_depend_on_the_rest_of_the_file() {
    let uids = |file: String| -> HashSet<String> {
        let objects = entries::parse_calendar(file.as_bytes(), 10).unwrap().objects.into_iter();
        objects.map(|object| object.ok().unwrap().metadata.ident).collect()
    };
    let first = uids(timetable("20270101", &["Maths", "French", "Trip!"]));
    let second = uids(timetable("20270102", &["Fair!", "Trip!", "Art", "French", "Maths"]));
    assert_eq!((first.len(), second.len(), first.is_subset(&second)), (3, 5, true));
}

#[test]
fn content_hash_ignores_timestamps_and_folding() {
    let hash = |file: String| entries::content_hash(file.as_bytes());
    let first = hash(timetable("20270101", &["Maths"]));
    assert_eq!(first, hash(timetable("20270102", &["Ma\n ths"])));
    assert_ne!(first, hash(timetable("20270101", &["Art"])));
}

#[tokio::test(flavor = "multi_thread")]
async fn server_resource_with_several_series_is_split() {
    let (site, source) = (TestNode::new().await, MockSource::default());
    source.folder("Calendar", FolderRole::Calendar);
    source.put("Calendar", &timetable("20270101", &["Maths", "French"]));
    site.copy(&source).await;
    assert_eq!(contents(&site, FolderUse::Calendar).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn skipped_and_unreadable_parts_of_a_calendar_are_reported() {
    let file = "BEGIN:VCALENDAR\nBEGIN:VFREEBUSY\nEND:VFREEBUSY\n\
        BEGIN:VEVENT\nUID:1\nSUMMARY:Old\nDTSTART:20270105T080000Z\nEND:VEVENT\n\
        BEGIN:VEVENT\nUID:1\nSUMMARY:New\nSEQUENCE:1\nDTSTART:20270105T080000Z\nEND:VEVENT\n\
        BEGIN:VEVENT\nUID:2\nSUMMARY:Zone\nDTSTART;TZID=Atlantis:20270105T080000\nEND:VEVENT\n\
        BEGIN:VEVENT\nUID:3\nSUMMARY:When\nDTSTART:soon\nEND:VEVENT\n\
        BEGIN:VEVENT\nUID:4\nSUMMARY:Rule\nDTSTART:20270105\nRRULE:W1 TU #5\nEND:VEVENT\n\
        BEGIN:VEVENT\nUID:5\nSUMMARY:Text\nsecond line\nDTSTART:20270105\nEND:VEVENT\n\
        END:VCALENDAR\n";
    let (imported, report) =
        migrate_file(&TestNode::new().await, "anna.ics", file.as_bytes()).await;
    let mut named: Vec<_> = report.remarks.iter().map(|remark| &*remark.what).collect();
    named.sort_unstable();
    assert_eq!((imported, named), (5, vec!["Old", "Rule", "Text", "VFREEBUSY", "When", "Zone"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn contacts_that_share_a_uid_or_repeat_are_each_stored_once() {
    let card = |lines: &&str| format!("BEGIN:VCARD\nVERSION:3.0\n{lines}\nEND:VCARD\n");
    let cards = [
        "UID:1\nFN:Ida",
        "UID:1\nFN:Ole",
        "UID:1\nFN:Ida",
        "FN:Pia",
        "FN:Pia",
        "UID:2\nFN:Tom\nTEL:old\nREV:2026-01-01T00:00:00Z",
        "UID:2\nFN:Tom\nTEL:new\nREV:2026-02-01T00:00:00Z",
    ];
    let (site, file) = (TestNode::new().await, cards.iter().map(card).collect::<String>());
    let (imported, report) = migrate_file(&site, "anna.vcf", file.as_bytes()).await;
    let named: Vec<_> = report.remarks.iter().map(|remark| &*remark.what).collect();
    assert_eq!((imported, named), (4, vec!["Tom"]));
    let stored = contents(&site, FolderUse::Contacts).await.concat();
    assert!(["FN:Ida", "FN:Ole", "FN:Pia", "TEL:new"].iter().all(|line| stored.contains(line)));
}

#[tokio::test(flavor = "multi_thread")]
async fn vcard_21_is_stored_as_vcard_3() {
    let file = b"BEGIN:VCARD\nVERSION:2.1\n\
        FN;CHARSET=UTF-8;ENCODING=QUOTED-PRINTABLE:=4A=C3=B6=72=67\nEND:VCARD\n";
    let site = TestNode::new().await;
    migrate_file(&site, "anna.vcf", file).await;
    let stored = contents(&site, FolderUse::Contacts).await.concat();
    assert!(stored.contains("VERSION:3.0\r\nFN:Jörg\r\n"), "{stored}");
}

#[tokio::test(flavor = "multi_thread")]
async fn outlook_csv_is_imported_once_and_unread_columns_are_reported() {
    let file = b"Vorname;Nachname;Firma;Stra\xdfe privat;E-Mail-Adresse;Hobby;Kinder\r\n\
        J\xf6rg;M\xfcller;\"Holm; S\xf6hne\";\"Weg 1\r\nHof\";jm@y.test;Golf;\r\n";
    for name in ["anna.csv", "anna/Kontakte.CSV"] {
        let site = TestNode::new().await;
        let (imported, report) = migrate_file(&site, name, file).await;
        let named: Vec<_> = report.remarks.iter().map(|remark| &*remark.what).collect();
        // The remark about the file names its guessed charset.
        assert_eq!((imported, named), (1, vec![name, "Hobby"]), "{name}");
        let stored = contents(&site, FolderUse::Contacts).await;
        for line in [
            "FN:Jörg Müller",
            "N:Müller;Jörg;;;",
            "ORG:Holm\\; Söhne",
            "ADR;TYPE=HOME:;;Weg 1\\nHof;;;;",
            "EMAIL:jm@y.test",
        ] {
            assert!(stored[0].contains(&format!("\n{line}\r\n")), "{line}: {stored:?}");
        }
        let longer = [&file[..], b"Ida;Holm\r\n"].concat();
        assert_eq!(migrate_file(&site, name, &longer).await.0, 1, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn colour_and_description_survive_export_and_import() {
    let description = format!("Plans, &lt;all&gt; C:\\new\n{}", "long ".repeat(1000).trim());
    for (colour, expected) in [("#FF2968FF", "#ff2968"), ("#0af", "#00aaff"), ("teal", "teal")] {
        let (old, new) = (TestNode::new().await, TestNode::new().await);
        migrate_file(&old, "anna.ics", timetable("20270101", &["Maths"]).as_bytes()).await;
        let property = |(key, text): (&str, &str)| {
            let (namespace, name) = key[1..].split_once('}').unwrap();
            let value = Some(format!("<{name} xmlns=\"{namespace}\">{text}</{name}>"));
            Property { viewer: None, name: key.into(), value }
        };
        let properties = [(COLOUR, colour), (DESCRIPTION, &description)].map(property).into();
        let id = folder(&old, FolderUse::Calendar).await.id;
        let change = ObjectChange::SetProperties { folder: id, properties };
        old.request(|mailbox| Request::ChangeObjects { mailbox, change }).await;

        let export = MailboxExport {
            stores: old.target.stores.clone(),
            mailboxes: vec![(old.target.mailbox, "anna".to_owned())],
            format: ExportFormat::Mbox,
            packing: ExportPacking::Zip,
            includes_held_items: false,
            now: 1_800_000_000,
        };
        let (mut stream, mut archive) = (export.start(), Vec::new());
        while let Some(chunk) = stream.recv().await {
            archive.extend(chunk.unwrap());
        }
        let directory = tempfile::tempdir().unwrap();
        let mut archive = zip::ZipArchive::new(std::io::Cursor::new(archive)).unwrap();
        archive.extract(directory.path()).unwrap();

        migrate(&new, directory.path()).await;
        let imported = folder(&new, FolderUse::Calendar).await;
        for (key, text) in [(COLOUR, expected), (DESCRIPTION, &description)] {
            assert_eq!(imported.property(key), property((key, text)).value.as_deref());
        }
    }
}
