//! Tests calendars and address books: preconditions, change tracking, and mailbox moves and
//! transfers.

mod versions;

use super::{long::mailbox_move::MockCluster, *};
use crate::{
    BodyHash, DeliveryId, DeviceId, Envelope, FolderUse, MoveOutcome, Object, ObjectChange,
    ObjectFolder, ObjectKind, ObjectMetadata, ObjectSelector, OutgoingMessage, Precondition,
    Property, Refusal, machine::fuzz,
};

fn facts(ident: &str) -> ObjectMetadata {
    let (kind, first, last) = (ObjectKind::Event, 1_000, 2_000);
    ObjectMetadata { ident: ident.into(), kind, first, last, flags: 0 }
}

fn change(change: ObjectChange) -> Request {
    Request::ChangeObjects { mailbox: ADA, change }
}

fn put(folder: FolderId, name: &str, ident: &str, text: &str, only: Precondition) -> Request {
    put_by(Some(PHONE), folder, (name, ident), text, only)
}

const PHONE: DeviceId = DeviceId(u64::MAX);

fn put_by(
    by: Option<DeviceId>,
    folder: FolderId,
    (name, ident): (&str, &str),
    text: &str,
    precondition: Precondition,
) -> Request {
    change(ObjectChange::Put {
        folder,
        name: name.into(),
        object: Message(Bytes::copy_from_slice(text.as_bytes())),
        facts: facts(ident),
        keep_schedule_tag: false,
        by,
        precondition,
        mail: Vec::new(),
    })
}

fn name_property(name: &str) -> Vec<Property> {
    let (name, value) = (Property::NAME.into(), Some(name.into()));
    vec![Property { viewer: None, name, value }]
}

fn create_folder(bench: &mut TestBench, purpose: FolderUse, slug: &str) -> FolderId {
    let make =
        ObjectChange::CreateFolder { purpose, slug: slug.into(), properties: name_property(slug) };
    match bench.request(change(make)) {
        Response::ObjectFolders(folders) => folders[0].id,
        other => panic!("{other:?}"),
    }
}

fn folders(bench: &mut TestBench, mailbox: MailboxId) -> Vec<ObjectFolder> {
    match bench.request(Request::ObjectFolders { mailbox, viewer: None }) {
        Response::ObjectFolders(folders) => folders,
        other => panic!("{other:?}"),
    }
}

fn objects(
    bench: &mut TestBench,
    mailbox: MailboxId,
    folder: FolderId,
    selector: ObjectSelector,
) -> Vec<Object> {
    let (after, content) = (String::new(), true);
    match bench.request(Request::Objects { mailbox, folder, selector, after, content }) {
        Response::Objects { objects, more: false } => objects,
        other => panic!("{other:?}"),
    }
}

/// Returns the names of the changed and of the removed objects, and the current modseq.
fn changes(bench: &mut TestBench, folder: FolderId, since: u64) -> (Vec<String>, Vec<String>, u64) {
    let request = Request::ObjectChanges { mailbox: ADA, folder, since, limit: 1000 };
    match bench.request(request) {
        Response::ObjectChanges { changed, removed, modseq, more: false } => {
            (changed.into_iter().map(|one| one.row.name).collect(), removed, modseq)
        }
        other => panic!("{other:?}"),
    }
}

fn hash(text: &str) -> BodyHash {
    BodyHash(*blake3::hash(text.as_bytes()).as_bytes())
}

/// The name and content of an object.
type NamedContent = (String, Option<Bytes>);

#[test]
fn object_is_stored_only_if_precondition_holds() {
    let mut bench = TestBench::with_ada();
    let work = create_folder(&mut bench, FolderUse::Calendar, "work");
    let assert_outcome = |response: &Response, expected: &str| {
        let got = match response {
            Response::Stored { is_new: true, .. } => "new",
            Response::Stored { is_new: false, .. } => "stored",
            Response::Done => "done",
            Response::Refused(Refusal::PreconditionFailed) => "changed",
            Response::Refused(Refusal::UidConflict(name)) if name == "a.ics" => "same uid",
            Response::Refused(Refusal::NotFound) => "not found",
            other => panic!("{other:?}"),
        };
        assert_eq!(got, expected);
    };
    let modseq = |bench: &mut TestBench| folders(bench, ADA)[0].modseq;
    let before = modseq(&mut bench);
    for (request, expected) in [
        (put(work, "a.ics", "1", "one", Precondition::NotExists), "new"),
        (put(work, "a.ics", "1", "two", Precondition::NotExists), "changed"),
        (put(work, "a.ics", "1", "two", Precondition::Body(hash("other"))), "changed"),
        (put(work, "a.ics", "1", "two", Precondition::Body(hash("one"))), "stored"),
        (put(work, "b.ics", "1", "three", Precondition::None), "same uid"),
        (put(work, "b.ics", "2", "three", Precondition::Folder(before)), "changed"),
    ] {
        assert_outcome(&bench.request(request), expected);
    }
    let now = modseq(&mut bench);
    assert_outcome(
        &bench.request(put(work, "b.ics", "2", "three", Precondition::Folder(now))),
        "new",
    );
    let remove = |name: &str, precondition| {
        let (name, mail) = (name.into(), Vec::new());
        change(ObjectChange::Remove { folder: work, name, precondition, mail })
    };
    assert_outcome(&bench.request(remove("a.ics", Precondition::Body(hash("one")))), "changed");
    assert_outcome(&bench.request(remove("a.ics", Precondition::Body(hash("two")))), "done");
    assert_outcome(&bench.request(remove("a.ics", Precondition::None)), "not found");
    // The UID of the removed object can be used again.
    assert_outcome(&bench.request(put(work, "c.ics", "1", "four", Precondition::NotExists)), "new");
    let all = objects(&mut bench, ADA, work, ObjectSelector::All);
    let texts: Vec<_> = all.iter().map(|one| one.content.as_deref().unwrap()).collect();
    assert_eq!(texts, [b"three", &b"four"[..]]);
    fuzz::check(bench.reader(), "objects");
    // Mail clients cannot see or change the calendar.
    let Response::Folders(mail) = bench.request(Request::Folders { mailbox: ADA }) else {
        panic!("no folders")
    };
    assert_eq!(mail.len(), 6, "{mail:?}");
    let (uids, parts) = (UidSet(vec![ALL]), ItemParts::default());
    let remove = Request::Remove { mailbox: ADA, folder: work, uids: uids.clone() };
    assert_eq!(bench.request(remove), Response::Refused(Refusal::NoSuchFolder));
    let _ = (parts, uids);
}

#[test]
fn object_changes_are_reported_until_pruned() {
    let mut bench = TestBench::with_ada();
    let work = create_folder(&mut bench, FolderUse::Calendar, "work");
    let home = create_folder(&mut bench, FolderUse::Calendar, "home");
    for name in ["a", "b", "c"] {
        bench.request(put(work, name, name, name, Precondition::NotExists));
    }
    let (changed, removed, first) = changes(&mut bench, work, 0);
    assert_eq!((changed.len(), removed.len()), (3, 0));
    let move_it = ObjectChange::Move {
        folder: work,
        name: "a".into(),
        to: home,
        new_name: "moved".into(),
        replace: false,
        precondition: Precondition::None,
    };
    let id = objects(&mut bench, ADA, work, ObjectSelector::Uid("a".into()))[0].row.id;
    assert!(matches!(bench.request(change(move_it)), Response::Stored { is_new: true, .. }));
    assert_eq!(
        objects(&mut bench, ADA, home, ObjectSelector::All)[0].row.id,
        id,
        "it keeps its id"
    );
    let gone = ObjectChange::Remove {
        folder: work,
        name: "b".into(),
        precondition: Precondition::None,
        mail: Vec::new(),
    };
    bench.request_ok(change(gone));
    bench.request(put(work, "c", "c", "other", Precondition::None));
    let (changed, removed, second) = changes(&mut bench, work, first);
    assert_eq!((changed, removed), (vec!["c".to_owned()], vec!["a".into(), "b".into()]));
    assert_eq!(changes(&mut bench, work, second), (Vec::new(), Vec::new(), second));
    // A recreated object is reported once, as changed.
    bench.request(put(work, "b", "b", "again", Precondition::NotExists));
    assert_eq!(changes(&mut bench, work, first).0, ["c", "b"]);
    for number in 0..20_010 {
        bench.request(put(work, "c", "c", &number.to_string(), Precondition::None));
    }
    let request = Request::ObjectChanges { mailbox: ADA, folder: work, since: first, limit: 9 };
    assert_eq!(bench.request(request), Response::Refused(Refusal::StateTooOld));
    assert_eq!(changes(&mut bench, work, 0).0.len(), 2);
    fuzz::check(bench.reader(), "after many changes");
}

#[test]
fn invitations_are_queued_once_and_atomically_with_event() {
    let mut bench = TestBench::with_ada();
    let work = create_folder(&mut bench, FolderUse::Calendar, "work");
    let invite = |precondition| {
        let envelope = Envelope {
            sender: "ada@example.test".into(),
            envelope_id: None,
            return_full: false,
            eight_bit: false,
            utf8: false,
        };
        let mail = vec![OutgoingMessage {
            delivery: DeliveryId(7),
            envelope,
            recipients: vec![relay("guest@far.test")],
            message: Message(Bytes::from_static(b"Subject: come\r\n\r\nplease")),
        }];
        change(ObjectChange::Put {
            folder: work,
            name: "party".into(),
            object: Message(Bytes::from_static(b"party")),
            facts: facts("party"),
            keep_schedule_tag: false,
            by: None,
            precondition,
            mail,
        })
    };
    let waiting = |bench: &mut TestBench| {
        let request = Request::Spool { after: crate::SpoolId(0), limit: 10, due: None };
        let Response::Spool(entries) = bench.request(request) else { panic!("no spool") };
        entries.len()
    };
    let refused = bench.request(invite(Precondition::Body(hash("x"))));
    assert_eq!((refused, waiting(&mut bench)), (Response::Refused(Refusal::PreconditionFailed), 0));
    for _ in 0..2 {
        assert!(matches!(bench.request(invite(Precondition::None)), Response::Stored { .. }));
        assert_eq!(waiting(&mut bench), 1);
    }
}

#[test]
fn object_records_devices_that_created_and_changed_it() {
    let mut bench = TestBench::with_ada();
    let work = create_folder(&mut bench, FolderUse::Calendar, "work");
    let home = create_folder(&mut bench, FolderUse::Calendar, "home");
    let (phone, tablet) = (Some(PHONE), Some(DeviceId(0)));
    let devices = |bench: &mut TestBench, folder| {
        let row = objects(bench, ADA, folder, ObjectSelector::All).remove(0).row;
        (row.created_by, row.changed_by)
    };
    for (by, text) in [(phone, "one"), (tablet, "two"), (None, "three"), (phone, "four")] {
        bench.request(put_by(by, work, ("a", "a"), text, Precondition::None));
        assert_eq!(devices(&mut bench, work), (phone, by), "{text}");
    }
    let (name, new_name, precondition) = ("a".into(), "a".into(), Precondition::None);
    bench.request(change(ObjectChange::Move {
        folder: work,
        name,
        to: home,
        new_name,
        replace: false,
        precondition,
    }));
    assert_eq!(devices(&mut bench, home), (None, None));
    bench.request(put_by(tablet, work, ("a", "a"), "redo", Precondition::NotExists));
    assert_eq!(devices(&mut bench, work), (tablet, tablet));
}

#[test]
fn objects_count_towards_quota_and_can_shrink_in_full_mailbox() {
    let mut bench = TestBench::with_ada();
    let work = create_folder(&mut bench, FolderUse::Calendar, "work");
    bench.request_ok(Request::CreateMailbox {
        mailbox: ADA,
        quota: Quota { bytes: Some(100), items: Some(2) },
    });
    let fits = |bench: &mut TestBench, name: &str, size: usize| match bench.request(put(
        work,
        name,
        name,
        &name.repeat(size),
        Precondition::None,
    )) {
        Response::Stored { .. } => true,
        Response::Refused(Refusal::OverQuota(full)) if full == [ADA] => false,
        other => panic!("{other:?}"),
    };
    for (name, size, expected, reason) in [
        ("a", 60, true, "there is room"),
        ("b", 41, false, "a byte too many"),
        ("b", 30, true, "there is room"),
        ("c", 1, false, "an item too many"),
        ("a", 70, true, "the version before does not count"),
        ("a", 71, false, "it grows beyond"),
        ("a", 10, true, "it shrinks"),
    ] {
        assert_eq!(fits(&mut bench, name, size), expected, "{name} with {size} bytes: {reason}");
    }
    let (name, precondition, mail) = ("b".into(), Precondition::None, Vec::new());
    bench.request_ok(change(ObjectChange::Remove { folder: work, name, precondition, mail }));
    assert!(fits(&mut bench, "c", 90), "what is removed makes room");
    assert_eq!(folders(&mut bench, ADA)[0].size, 100);
    fuzz::check(bench.reader(), "full");
}

/// Returns all the state that a move or a transfer must preserve.
fn content(bench: &mut TestBench, mailbox: MailboxId) -> Vec<(ObjectFolder, Vec<Object>)> {
    let all = folders(bench, mailbox);
    all.into_iter()
        .map(|folder| {
            let objects = objects(bench, mailbox, folder.id, ObjectSelector::All);
            (folder, objects)
        })
        .collect()
}

fn fill(bench: &mut TestBench) -> (FolderId, FolderId) {
    let work = create_folder(bench, FolderUse::Calendar, "work");
    let people = create_folder(bench, FolderUse::Contacts, "people");
    for number in 0..700 {
        let name = format!("{number}.ics");
        bench.request(put(work, &name, &name, &name, Precondition::NotExists));
    }
    bench.request(put(people, "a.vcf", "a", &"x".repeat(40_000), Precondition::NotExists));
    (work, people)
}

#[tokio::test]
async fn calendars_move_with_their_mailbox_while_in_use() {
    let world = MockCluster::new(2);
    let (work, people) = world.with(|inner| fill(inner.bench(1)));
    let move_request = world.request_move(1, ADA, 2);
    let mut round = 0;
    world.before_request(move |inner| {
        round += 1;
        let bench = inner.bench(1);
        // Some of these requests are rejected once the mailbox is frozen or has moved.
        match round % 4 {
            0 => bench.request(put(work, "0.ics", "0.ics", &round.to_string(), Precondition::None)),
            1 => bench.request(put(
                people,
                &round.to_string(),
                &round.to_string(),
                "x",
                Precondition::NotExists,
            )),
            2 => bench.request(change(ObjectChange::Remove {
                folder: work,
                name: format!("{round}.ics"),
                precondition: Precondition::None,
                mail: Vec::new(),
            })),
            _ => bench.request(change(ObjectChange::Move {
                folder: work,
                name: format!("{}.ics", round + 200),
                to: work,
                new_name: format!("{round}.moved"),
                replace: true,
                precondition: Precondition::None,
            })),
        };
    });
    world.drive_until(move_request, "part").await;
    world.clear_hook();
    let before = world.with(|inner| content(inner.bench(1), ADA));
    assert!(before[0].1.iter().any(|one| one.row.name.ends_with(".moved")), "it was used");
    assert_eq!(world.drive_to_completion(move_request).await, MoveOutcome::Moved);
    assert_eq!(world.with(|inner| content(inner.bench(2), ADA)), before);
    world.check_invariants();
}

#[test]
fn transfer_preserves_calendars_and_address_books() {
    let mut bench = TestBench::with_ada();
    bench.request_ok(Request::CreateMailbox { mailbox: BOB, quota: Quota::default() });
    fill(&mut bench);
    let texts = |bench: &mut TestBench, mailbox| -> Vec<(FolderUse, Vec<NamedContent>)> {
        let all = content(bench, mailbox).into_iter();
        let same = |one: Object| (one.row.name, one.content);
        all.map(|(folder, all)| (folder.purpose, all.into_iter().map(same).collect())).collect()
    };
    let before = texts(&mut bench, ADA);
    let transfer = || Request::TransferMailbox { mailbox: ADA, to: BOB, under: "Ada".into() };
    while bench.request(transfer()) == Response::More(true) {
        fuzz::check(bench.reader(), "on the way");
    }
    assert_eq!(texts(&mut bench, BOB), before);
    let names: Vec<_> = folders(&mut bench, BOB)
        .iter()
        .map(|folder| folder.property(Property::NAME).unwrap().to_owned())
        .collect();
    assert_eq!(names, ["work (Ada)", "people (Ada)"]);
    fuzz::check(bench.reader(), "in the end");
}
