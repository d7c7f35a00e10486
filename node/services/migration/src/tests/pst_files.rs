//! Tests that PST files are imported once, whatever the directory answers.

use std::fs;

use posthouse_import::{AddressResolver, ResolverLoader, files::FileSource};
use posthouse_pst::testing::{ItemField as F, PropertyName, TestFile, TestItem, Value};
use posthouse_remote_storage::StorageLocation;
use posthouse_store::FolderUse;

use super::{company::remarks, object_files::contents, *};
use crate::target::RunError;

const BEN: &str = "/O=EXAMPLE/CN=RECIPIENTS/CN=BEN";
/// 2 March 2026, 09:00 UTC.
const TIME: i64 = 1_772_442_000;
const MAIL: [&str; 3] = ["Work: received", "Work: sent", "Work: unsent"];

/// Returns a file with three messages, a meeting and a contact.
fn export() -> TestFile {
    let from_ben = |class, subject| {
        TestItem::new(class, subject).with(F::AuthorName, "Ben").with(F::AuthorAddress, BEN)
    };
    let mut file = TestFile::default();
    let work = file.folder(TestFile::TOP, "Work");
    for item in [
        from_ben("IPM.Note", "received").with(F::MessageId, "<1@example.test>"),
        from_ben("IPM.Note", "sent").with(F::Sent, Value::Time(TIME)),
        from_ben("IPM.Note", "unsent"),
    ] {
        file.add(work, &item.with(F::Created, Value::Time(TIME)));
    }
    let calendar = file.folder(TestFile::TOP, "Calendar");
    let attendee = TestItem::default().with(PropertyName::Tag(0x3003), "anna@example.test");
    let meeting = from_ben("IPM.Appointment", "Review").with(F::AppointmentState, 3);
    file.add(calendar, &meeting.with(F::Start, Value::Time(TIME)).with_recipient(attendee));
    let contacts = file.folder(TestFile::TOP, "Contacts");
    file.add(contacts, &TestItem::new("IPM.Contact", "Chen"));
    file
}

struct Fixture {
    node: TestNode,
    folder: tempfile::TempDir,
}

impl Fixture {
    async fn new(content: &[u8]) -> Self {
        let fixture = Self { node: TestNode::new().await, folder: tempfile::tempdir().unwrap() };
        fs::create_dir(fixture.folder.path().join("files")).unwrap();
        fixture.put(content);
        fixture
    }

    /// Returns a mailbox whose ledger has the folder `Work` as readpst has left it.
    async fn after_readpst() -> Self {
        let fixture = Self::new(&export().into_bytes()).await;
        let (source, key) = (MockSource::default(), "pst:anna.pst:Work:eml");
        source.0.lock().names.insert(key, "Work");
        source.add(key, ["received"]);
        fixture.node.copy(&source).await;
        assert_eq!(fixture.node.mail().await, ["Work: received"]);
        fixture
    }

    fn put(&self, content: &[u8]) {
        fs::write(self.folder.path().join("files/anna.pst"), content).unwrap();
    }

    fn run(&self) -> MigrationRun {
        self.node.run(MigrationJob::Copy, true)
    }

    /// Returns the numbers of imported messages and objects, and the remarks.
    async fn import(&self, run: MigrationRun) -> Result<((u64, u64), String), RunError> {
        let path = |name| self.folder.path().join(name);
        let storage = StorageLocation::folder(path("files")).open("").unwrap();
        let files = FileSource::new(storage, "anna", path("scratch"));
        let source = OpenedSource {
            id: Uuid::from_u128(1),
            address: "files".into(),
            is_server: false,
            source: Ok(Box::new(files)),
        };
        run.execute(vec![source]).await?;
        let report = remarks(&run.ledger_store.report().await.unwrap()).join("\n");
        let imported = run.tracker.progress.into_inner().imported;
        Ok(((imported.messages, imported.objects), report))
    }

    /// Returns the numbers of events and contacts in the default folders.
    async fn objects(&self) -> (usize, usize) {
        let events = contents(&self.node, FolderUse::Calendar).await;
        (events.len(), contents(&self.node, FolderUse::Contacts).await.len())
    }

    async fn message(&self, line: &str) -> String {
        let (folder, uids) = self.node.locate(line).await;
        let body = self.node.target.items(folder, &uids).await.unwrap()[0].body;
        String::from_utf8(self.node.target.client().body(body).await.unwrap().into()).unwrap()
    }
}

/// Returns a directory in which every X.500 address stands for `address`.
fn directory(answer: Result<&'static str, SourceError>) -> ResolverLoader {
    let resolver = answer.map(|address| -> Option<AddressResolver> {
        Some(Arc::new(move |_| Some(address.to_owned())))
    });
    Arc::new(move || Box::pin(std::future::ready(resolver.clone())))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn later_runs_copy_only_what_a_new_export_adds() {
    let fixture = Fixture::new(&export().into_bytes()).await;
    assert_eq!(fixture.import(fixture.run()).await.unwrap().0, (3, 2));
    let before = fixture.node.messages_with_uids().await;
    assert_eq!(fixture.import(fixture.run()).await.unwrap().0, (0, 0));
    assert_eq!(fixture.node.messages_with_uids().await, before);
    let mut file = export();
    let work = file.folder(TestFile::TOP, "Work");
    file.add(work, &TestItem::new("IPM.Note", "added"));
    fixture.put(&file.into_bytes());
    assert_eq!(fixture.import(fixture.run()).await.unwrap().0, (1, 0));
    assert_eq!(fixture.node.messages_with_uids().await[1..], before);
    assert_eq!(fixture.objects().await, (1, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn migration_that_began_with_readpst_stops_the_file_and_keeps_its_mail() {
    let fixture = Fixture::after_readpst().await;
    let before = fixture.node.messages_with_uids().await;
    let (imported, report) = fixture.import(fixture.run()).await.unwrap();
    assert_eq!(imported, (0, 0));
    assert!(report.contains("began to import the file with readpst"), "{report}");
    assert_eq!(fixture.node.messages_with_uids().await, before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_lookup_stores_nothing_and_a_changed_answer_duplicates_nothing() {
    let fixture = Fixture::new(&export().into_bytes()).await;
    let import =
        |answer| fixture.import(MigrationRun { load_resolver: directory(answer), ..fixture.run() });
    let outage = || Err(SourceError::Transient("no controller".into()));
    assert!(import(outage()).await.unwrap_err().to_string().contains("no controller"));
    assert_eq!((fixture.node.mail().await.len(), fixture.objects().await), (0, (0, 0)));
    assert_eq!(import(Ok("ben@example.test")).await.unwrap(), ((3, 2), String::new()));
    import(outage()).await.unwrap_err();
    assert_eq!(import(Ok("berg@example.test")).await.unwrap().0, (0, 1));
    assert_eq!(fixture.node.mail().await, MAIL);
    assert!(fixture.message("Work: sent").await.contains("From: Ben <ben@example.test>"));
    let events = contents(&fixture.node, FolderUse::Calendar).await;
    assert!(matches!(&events[..], [one] if one.contains("mailto:berg@example.test")), "{events:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_that_another_conversion_has_stored_is_not_imported_again() {
    let fixture = Fixture::new(&export().into_bytes()).await;
    let client = fixture.node.target.client();
    client.create_folder("Work", FolderUse::None).await.unwrap();
    let text = "Message-ID: <1@example.test>\r\nDate: 2 Mar 2026 10:00:00 +0100\r\nSubject: received\r\n\r\nother bytes\r\n";
    let message = posthouse_store::Message(text.into());
    let (flags, received) = Default::default();
    client
        .append("Work", vec![posthouse_store::NewItem { message, flags, received }])
        .await
        .unwrap();
    assert_eq!(fixture.import(fixture.run()).await.unwrap().0, (2, 2));
    assert_eq!(fixture.node.mail().await, MAIL);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_without_its_attachment_does_not_stand_for_the_message() {
    let mut file = TestFile::default();
    let work = file.folder(TestFile::TOP, "Work");
    let attachment = "--b\r\nContent-Disposition: attachment; filename=a.txt\r\n\r\nfigures\r\n";
    let mut copies = Vec::new();
    for (name, part) in [("complete", attachment), ("stripped", "")] {
        let id = format!("<{name}@example.test>");
        let item = TestItem::new("IPM.Note", name).with(F::MessageId, id.as_str());
        let item = item.with(F::Sent, Value::Time(TIME)).with(F::Body, "Hello");
        file.add(work, &item.with_attachment(TestItem::file("a.txt", b"figures")));
        let text = format!(
            "Message-ID: {id}\r\nDate: 2 Mar 2026 09:00:00 +0000\r\nSubject: {name}\r\n\
             Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nHello\r\n{part}--b--\r\n"
        );
        let (message, (flags, received)) =
            (posthouse_store::Message(text.into()), Default::default());
        copies.push(posthouse_store::NewItem { message, flags, received });
    }
    let fixture = Fixture::new(&file.into_bytes()).await;
    let client = fixture.node.target.client();
    client.create_folder("Work", FolderUse::None).await.unwrap();
    client.append("Work", copies).await.unwrap();
    for imported in [1, 0] {
        assert_eq!(fixture.import(fixture.run()).await.unwrap().0, (imported, 0));
        assert_eq!(
            fixture.node.mail().await,
            ["Work: complete", "Work: stripped", "Work: stripped"]
        );
    }
}
