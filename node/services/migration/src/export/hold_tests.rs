//! Makes content disappear in every way that a hold must survive, and looks for it in the export.

use std::{path::Path, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, AccountKind, AccountState, AliasInfo, Change, Delegate, Forwarding, LeaverMail, User,
};
use posthouse_filter::rules::StoredScript;
use posthouse_mailbox::{MailboxView, team::TeamInbox};
use posthouse_store::{
    Actor, DeliveryId, EnvelopeAddress, Flags, FolderId, FolderScope, FolderUse, HoldReason,
    HoldRecord, HoldTarget, MailboxClient, MailboxId, Message, NewDelivery, NewEmail, NewItem,
    ObjectKind, ObjectMetadata, ObjectPut, OutgoingMessage, Precondition, QuarantineHold,
    RecoverableChange, RecoverableFilter, Submission, SubmissionChange, SubmissionOptions,
    SubmissionRequest, SubmissionService, UidSet,
};
use posthouse_testkit::{STORE, Services, TestNode, account};

use super::{ExportFormat, ExportPacking, MailboxExport, Unpacker};

/// The ways of deleting, after which the owner can recover the content.
const DELETED: &[&str] = &[
    "expunged",
    "moved-to-another-mailbox",
    "folder-deleted",
    "draft-replaced",
    "object-deleted",
    "collection-deleted",
];
/// The ways after which only the export has the content.
const PRESERVED: &[&str] = &[
    "overwritten-Calendar",
    "overwritten-Tasks",
    "overwritten-Notes",
    "overwritten-Contacts",
    "invitation-sent",
    "script-discarded",
    "script-redirected",
    "sent-without-copy",
    "schedule-cancelled",
    "alias-forwarded",
    "administrator-forwarded",
    "leaver-forwarded",
    "forwarded-by-the-queue",
    "quarantined",
    "note-written",
    "note-deleted",
];
/// Ben, who sends and receives for the others, is not exported.
const CUSTODIANS: [&str; 4] = ["anna", "carla", "dora", "info"];
const SCRIPT: &str = r#"
if header :contains "subject" "script-discarded" { discard; }
if header :contains "subject" "script-redirected" { redirect "ben@example.test"; }"#;

fn marker(way: &str) -> String {
    format!("[{way}]")
}

fn address(name: &str) -> String {
    format!("{name}@example.test")
}

fn text(from: &str, way: &str) -> String {
    format!("From: {}\r\nSubject: {}\r\n\r\ntext\r\n", address(from), marker(way))
}

fn item(way: &str) -> NewItem {
    let message = Message(text("anna", way).into());
    NewItem { message, flags: Flags::default(), received: Timestamp(1_700_000_000_000) }
}

/// Sends a message as a client does that files no copy.
async fn submit(
    (node, services): (&TestNode, &Services),
    (from, to): (&str, &str),
    way: &str,
    hold_until: Option<Timestamp>,
) -> Submission {
    let envelope = |name: &str| EnvelopeAddress { address: address(name), parameters: Vec::new() };
    let (owner, key) = (node.mailbox(from), node.env.random.u128());
    let request = SubmissionRequest {
        options: SubmissionOptions {
            owner,
            key,
            known: Vec::new(),
            hold_until,
            note: String::new(),
        },
        delegate: None,
        client: [127, 0, 0, 1].into(),
        from: envelope(from),
        to: vec![envelope(to)],
        message: text(from, way).into(),
        sent_copy_mailbox: None,
    };
    services.mta.submit(request).await.unwrap()
}

async fn put(client: MailboxClient<'_>, folder: FolderId, way: &str, mail: Vec<OutgoingMessage>) {
    let object = format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:{0}\r\nSUMMARY:{1}\r\n\
         END:VEVENT\r\nEND:VCALENDAR\r\n",
        folder.0,
        marker(way)
    );
    let (ident, kind) = (folder.0.to_string(), ObjectKind::Event);
    let put = ObjectPut {
        folder,
        name: "one".into(),
        object: Message(object.into()),
        facts: ObjectMetadata { ident, kind, first: 0, last: 9, flags: 0 },
        keep_schedule_tag: false,
        by: None,
        precondition: Precondition::None,
        mail,
    };
    client.put_object(put).await.unwrap();
}

async fn delete_messages(anna: MailboxClient<'_>) {
    let messages = vec![item("expunged"), item("moved-to-another-mailbox")];
    let inbox = anna.append("INBOX", messages).await.unwrap().folder;
    anna.remove_items(inbox, UidSet::from_uids([1])).await.unwrap();
    let mover = Actor { copied_to: Some("Other Users/ben".into()), ..Actor::server("anna") };
    mover.scope(anna.remove_items(inbox, UidSet::from_uids([2]))).await.unwrap();
    anna.create_folder("Project", FolderUse::None).await.unwrap();
    anna.append("Project", vec![item("folder-deleted")]).await.unwrap();
    anna.remove_folder("Project").await.unwrap();
    let drafts = anna.append("Drafts", vec![item("draft-replaced")]).await.unwrap().folder;
    anna.replace_draft_version(drafts, 1, item("current")).await.unwrap();
}

async fn change_objects(anna: MailboxClient<'_>) {
    anna.create_object_folder(FolderUse::Notes, "notes", Vec::new()).await.unwrap();
    for folder in anna.object_folders_with_defaults(None).await.unwrap() {
        put(anna, folder.id, &format!("overwritten-{:?}", folder.purpose), Vec::new()).await;
        put(anna, folder.id, "current", Vec::new()).await;
    }
    let folder = anna.create_object_folder(FolderUse::Calendar, "a", Vec::new()).await.unwrap().id;
    let invitation = text("anna", "invitation-sent").into_bytes();
    let mail = OutgoingMessage::new(1, &address("anna"), &[address("ben")], invitation);
    put(anna, folder, "object-deleted", vec![mail]).await;
    anna.remove_object(folder, "one", Precondition::None, Vec::new()).await.unwrap();
    put(anna, folder, "collection-deleted", Vec::new()).await;
    anna.remove_object_folder(folder).await.unwrap();
}

async fn send_and_receive(node: &TestNode, services: &Services) {
    let site = (node, services);
    let script = StoredScript { name: "test".into(), text: SCRIPT.into(), active: true };
    node.change(script.put(node.mailbox("anna").0)).await;
    for way in ["script-discarded", "script-redirected"] {
        submit(site, ("ben", "anna"), way, None).await;
    }
    submit(site, ("anna", "ben"), "sent-without-copy", None).await;
    let tomorrow = node.env.clock.now().after(Duration::from_hours(24));
    let scheduled = submit(site, ("anna", "ben"), "schedule-cancelled", Some(tomorrow)).await;
    let store = node.stores.in_store(STORE);
    store.change_submission(SubmissionChange::Cancel(scheduled.id)).await.unwrap();

    submit(site, ("ben", "carla"), "alias-forwarded", None).await;
    let dora = node.mailbox("dora");
    let forwarding = Forwarding { to: vec![address("ben")], copy: false };
    node.change(Change::put(AccountId(dora.0), &forwarding)).await;
    submit(site, ("ben", "dora"), "administrator-forwarded", None).await;
    node.settle().await;
    node.change(Change::remove::<Forwarding>(AccountId(dora.0))).await;
    node.disable(dora).await;
    let forward = LeaverMail::Forward { to: "ben".into(), copy: false };
    node.change(Change::put(AccountId(dora.0), &forward)).await;
    submit(site, ("ben", "dora"), "leaver-forwarded", None).await;
    let generated = text("ben", "forwarded-by-the-queue").into_bytes();
    let OutgoingMessage { delivery, envelope, recipients: relay, message } =
        OutgoingMessage::new(2, &address("ben"), &[address("dora")], generated);
    let new =
        NewDelivery { delivery, envelope: envelope.clone(), local: Vec::new(), relay, message };
    store.deliver_once(new).await.unwrap();

    let target = HoldTarget::Mailbox { delivered_to: None, notify: 0 };
    let record =
        HoldRecord { release: DeliveryId(4), reason: HoldReason::SpamScore(99), envelope, target };
    let (copies, message) = (vec![(node.mailbox("anna"), record)], item("quarantined").message);
    store.hold(QuarantineHold { delivery: DeliveryId(3), copies, message }).await.unwrap();
    node.settle().await;
}

async fn write_team_notes(node: &TestNode) {
    let user = AccountKind::User(User::default());
    let owner = node.add_account("info", user, AccountState::SharedMailbox).await;
    node.create_mailbox(owner, None).await;
    let anna = node.directory.user_by_login("anna").unwrap();
    node.change(Delegate { owner, delegate: anna.id }.set(true)).await;
    let folder = node.stores.mailbox(MailboxId(owner.0)).folder("INBOX").await.unwrap().id;
    let NewItem { message, flags, received } = item("current");
    let emails = node.stores.emails(MailboxId(owner.0), FolderScope::All);
    let created = emails.create(NewEmail { folder, message, flags, received }, None).await;
    let thread = created.unwrap().value.thread;
    let view = MailboxView::shared(&node.directory, anna.id, owner).unwrap();
    let team = TeamInbox::open(&node.directory, &node.stores, &view, &anna).unwrap();
    team.add_note(thread, &marker("note-written")).await.unwrap();
    let (deleted, _) = team.add_note(thread, &marker("note-deleted")).await.unwrap();
    team.delete_note(deleted).await.unwrap();
}

fn read_all_files(folder: &Path) -> String {
    let read = |entry: std::io::Result<std::fs::DirEntry>| match entry.unwrap().path() {
        path if path.is_dir() => read_all_files(&path),
        path => String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned(),
    };
    std::fs::read_dir(folder).unwrap().map(read).collect()
}

/// Returns the text of all files of an export.
async fn export(node: &TestNode, includes_held_items: bool) -> String {
    let export = MailboxExport {
        stores: node.stores.clone(),
        mailboxes: CUSTODIANS.map(|name| (node.mailbox(name), name.to_owned())).into(),
        format: ExportFormat::Mbox,
        packing: ExportPacking::Pieces,
        includes_held_items,
        now: 1_800_000_000,
    };
    let folder = tempfile::tempdir().unwrap();
    let mut unpacker = Unpacker::new(folder.path());
    let mut stream = export.start();
    while let Some(chunk) = stream.recv().await {
        unpacker.feed(&chunk.unwrap()).unwrap();
    }
    assert_eq!(unpacker.finish().unwrap().missing, 0);
    read_all_files(folder.path())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_has_everything_that_disappears_under_a_hold() {
    let builder = TestNode::builder().users(&["anna", "ben", "carla", "dora"]).on_hold();
    // Only earlier releases have accepted an alias with the address of a user.
    let node = builder.previous_data().start().await;
    let alias = AccountKind::Alias(AliasInfo { targets: vec!["ben".into()] });
    node.put_account(account(node.domain, "carla", alias)).await;
    node.raise_level().await;
    let services = node.start_services().await;
    delete_messages(node.stores.mailbox(node.mailbox("anna"))).await;
    change_objects(node.stores.mailbox(node.mailbox("anna"))).await;
    send_and_receive(&node, &services).await;
    write_team_notes(&node).await;
    let everything = RecoverableFilter { include_replaced: true, ..Default::default() };
    let mut recoverable = String::new();
    node.stores.maintain_recoverable_items(node.env.clock.now()).await;
    for mailbox in CUSTODIANS.map(|name| node.mailbox(name)) {
        let purge = RecoverableChange::Purge(everything.clone());
        node.stores.recover_or_purge(mailbox, purge, Duration::MAX).await.unwrap();
        let query = (everything.clone(), String::new());
        for item in node.stores.recoverable_items(mailbox, query, None, 100).await.unwrap().items {
            let body = node.stores.mailbox(mailbox).body(item.body).await.unwrap();
            recoverable += &String::from_utf8_lossy(&body);
        }
    }

    let (in_folders, exported) = (export(&node, false).await, export(&node, true).await);
    for way in DELETED.iter().chain(PRESERVED) {
        let found = [&in_folders, &recoverable, &exported].map(|all| all.contains(&marker(way)));
        assert_eq!(found, [*way == "note-written", DELETED.contains(way), true], "{way}");
    }
    assert!(exported.contains("X-Envelope-To: <ben@example.test>"));
}
