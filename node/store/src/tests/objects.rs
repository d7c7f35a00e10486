//! Tests calendars and address books: preconditions, change tracking, and mailbox moves and
//! transfers.

use super::{moving::World, *};
use crate::{
    BodyHash, DeliveryId, DeviceId, Envelope, Facts, FolderUse, MoveEnd, Object, ObjectChange,
    ObjectFolder, ObjectKind, Only, Outgoing, Property, Refusal, Which, machine::fuzz,
};

fn facts(ident: &str) -> Facts {
    let (kind, first, last) = (ObjectKind::Event, 1_000, 2_000);
    Facts { ident: ident.into(), kind, first, last, flags: 0 }
}

fn change(change: ObjectChange) -> Request {
    Request::ChangeObjects { mailbox: ADA, change }
}

fn put(folder: FolderId, name: &str, ident: &str, text: &str, only: Only) -> Request {
    put_by(Some(PHONE), folder, (name, ident), text, only)
}

const PHONE: DeviceId = DeviceId(u64::MAX);

fn put_by(
    by: Option<DeviceId>,
    folder: FolderId,
    (name, ident): (&str, &str),
    text: &str,
    only: Only,
) -> Request {
    change(ObjectChange::Put {
        folder,
        name: name.into(),
        object: Message(Bytes::copy_from_slice(text.as_bytes())),
        facts: facts(ident),
        quiet: false,
        by,
        only,
        mail: Vec::new(),
    })
}

fn named(name: &str) -> Vec<Property> {
    let (name, value) = (Property::NAME.into(), Some(name.into()));
    vec![Property { viewer: None, name, value }]
}

fn make(bench: &mut Bench, purpose: FolderUse, slug: &str) -> FolderId {
    let make = ObjectChange::Make { purpose, slug: slug.into(), properties: named(slug) };
    match bench.request(change(make)) {
        Response::ObjectFolders(folders) => folders[0].id,
        other => panic!("{other:?}"),
    }
}

fn folders(bench: &mut Bench, mailbox: MailboxId) -> Vec<ObjectFolder> {
    match bench.request(Request::ObjectFolders { mailbox, viewer: None }) {
        Response::ObjectFolders(folders) => folders,
        other => panic!("{other:?}"),
    }
}

fn objects(bench: &mut Bench, mailbox: MailboxId, folder: FolderId, which: Which) -> Vec<Object> {
    let (after, content) = (String::new(), true);
    match bench.request(Request::Objects { mailbox, folder, which, after, content }) {
        Response::Objects { objects, more: false } => objects,
        other => panic!("{other:?}"),
    }
}

/// Returns the names of the changed and of the removed objects, and the current modseq.
fn changes(bench: &mut Bench, folder: FolderId, since: u64) -> (Vec<String>, Vec<String>, u64) {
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
type Named = (String, Option<Bytes>);

#[test]
fn an_object_is_stored_only_where_the_condition_holds() {
    let mut bench = Bench::with_ada();
    let work = make(&mut bench, FolderUse::Calendar, "work");
    let is = |answer: &Response, wanted: &str| {
        let got = match answer {
            Response::Stored { is_new: true, .. } => "new",
            Response::Stored { is_new: false, .. } => "stored",
            Response::Done => "done",
            Response::Refused(Refusal::Changed) => "changed",
            Response::Refused(Refusal::SameIdent(name)) if name == "a.ics" => "same uid",
            Response::Refused(Refusal::NotFound) => "not found",
            other => panic!("{other:?}"),
        };
        assert_eq!(got, wanted);
    };
    let modseq = |bench: &mut Bench| folders(bench, ADA)[0].modseq;
    let before = modseq(&mut bench);
    for (request, wanted) in [
        (put(work, "a.ics", "1", "one", Only::New), "new"),
        (put(work, "a.ics", "1", "two", Only::New), "changed"),
        (put(work, "a.ics", "1", "two", Only::Body(hash("other"))), "changed"),
        (put(work, "a.ics", "1", "two", Only::Body(hash("one"))), "stored"),
        (put(work, "b.ics", "1", "three", Only::Always), "same uid"),
        (put(work, "b.ics", "2", "three", Only::Folder(before)), "changed"),
    ] {
        is(&bench.request(request), wanted);
    }
    let now = modseq(&mut bench);
    is(&bench.request(put(work, "b.ics", "2", "three", Only::Folder(now))), "new");
    let remove = |name: &str, only| {
        let (name, mail) = (name.into(), Vec::new());
        change(ObjectChange::Remove { folder: work, name, only, mail })
    };
    is(&bench.request(remove("a.ics", Only::Body(hash("one")))), "changed");
    is(&bench.request(remove("a.ics", Only::Body(hash("two")))), "done");
    is(&bench.request(remove("a.ics", Only::Always)), "not found");
    // The UID of the removed object can be used again.
    is(&bench.request(put(work, "c.ics", "1", "four", Only::New)), "new");
    let all = objects(&mut bench, ADA, work, Which::All);
    let texts: Vec<_> = all.iter().map(|one| one.content.as_deref().unwrap()).collect();
    assert_eq!(texts, [b"three", &b"four"[..]]);
    fuzz::check(bench.reader(), "objects");
    // Mail clients cannot see or change the calendar.
    let Response::Folders(mail) = bench.request(Request::Folders { mailbox: ADA }) else {
        panic!("no folders")
    };
    assert_eq!(mail.len(), 6, "{mail:?}");
    let (uids, parts) = (UidSet(vec![ALL]), Parts::default());
    let remove = Request::Remove { mailbox: ADA, folder: work, uids: uids.clone() };
    assert_eq!(bench.request(remove), Response::Refused(Refusal::NoSuchFolder));
    let _ = (parts, uids);
}

#[test]
fn what_changed_since_is_told_until_it_is_forgotten() {
    let mut bench = Bench::with_ada();
    let work = make(&mut bench, FolderUse::Calendar, "work");
    let home = make(&mut bench, FolderUse::Calendar, "home");
    for name in ["a", "b", "c"] {
        bench.request(put(work, name, name, name, Only::New));
    }
    let (changed, removed, first) = changes(&mut bench, work, 0);
    assert_eq!((changed.len(), removed.len()), (3, 0));
    let move_it = ObjectChange::Move {
        folder: work,
        name: "a".into(),
        to: home,
        new_name: "moved".into(),
        replace: false,
        only: Only::Always,
    };
    let id = objects(&mut bench, ADA, work, Which::Ident("a".into()))[0].row.id;
    assert!(matches!(bench.request(change(move_it)), Response::Stored { is_new: true, .. }));
    assert_eq!(objects(&mut bench, ADA, home, Which::All)[0].row.id, id, "it keeps its id");
    let gone = ObjectChange::Remove {
        folder: work,
        name: "b".into(),
        only: Only::Always,
        mail: Vec::new(),
    };
    bench.done(change(gone));
    bench.request(put(work, "c", "c", "other", Only::Always));
    let (changed, removed, second) = changes(&mut bench, work, first);
    assert_eq!((changed, removed), (vec!["c".to_owned()], vec!["a".into(), "b".into()]));
    assert_eq!(changes(&mut bench, work, second), (Vec::new(), Vec::new(), second));
    // A recreated object is reported once, as changed.
    bench.request(put(work, "b", "b", "again", Only::New));
    assert_eq!(changes(&mut bench, work, first).0, ["c", "b"]);
    for number in 0..20_010 {
        bench.request(put(work, "c", "c", &number.to_string(), Only::Always));
    }
    let request = Request::ObjectChanges { mailbox: ADA, folder: work, since: first, limit: 9 };
    assert_eq!(bench.request(request), Response::Refused(Refusal::Forgotten));
    assert_eq!(changes(&mut bench, work, 0).0.len(), 2);
    fuzz::check(bench.reader(), "after many changes");
}

#[test]
fn invitations_go_out_with_the_event_once_or_not_at_all() {
    let mut bench = Bench::with_ada();
    let work = make(&mut bench, FolderUse::Calendar, "work");
    let invite = |only| {
        let envelope = Envelope {
            sender: "ada@example.test".into(),
            envelope_id: None,
            return_full: false,
            eight_bit: false,
            utf8: false,
        };
        let mail = vec![Outgoing {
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
            quiet: false,
            by: None,
            only,
            mail,
        })
    };
    let waiting = |bench: &mut Bench| {
        let request = Request::Spool { after: crate::SpoolId(0), limit: 10, due: None };
        let Response::Spool(entries) = bench.request(request) else { panic!("no spool") };
        entries.len()
    };
    let refused = bench.request(invite(Only::Body(hash("x"))));
    assert_eq!((refused, waiting(&mut bench)), (Response::Refused(Refusal::Changed), 0));
    for _ in 0..2 {
        assert!(matches!(bench.request(invite(Only::Always)), Response::Stored { .. }));
        assert_eq!(waiting(&mut bench), 1);
    }
}

#[test]
fn an_object_knows_which_device_has_it_already() {
    let mut bench = Bench::with_ada();
    let work = make(&mut bench, FolderUse::Calendar, "work");
    let home = make(&mut bench, FolderUse::Calendar, "home");
    let (phone, tablet) = (Some(PHONE), Some(DeviceId(0)));
    let devices = |bench: &mut Bench, folder| {
        let row = objects(bench, ADA, folder, Which::All).remove(0).row;
        (row.made_by, row.changed_by)
    };
    for (by, text) in [(phone, "one"), (tablet, "two"), (None, "three"), (phone, "four")] {
        bench.request(put_by(by, work, ("a", "a"), text, Only::Always));
        assert_eq!(devices(&mut bench, work), (phone, by), "{text}");
    }
    let (name, new_name, only) = ("a".into(), "a".into(), Only::Always);
    bench.request(change(ObjectChange::Move {
        folder: work,
        name,
        to: home,
        new_name,
        replace: false,
        only,
    }));
    assert_eq!(devices(&mut bench, home), (None, None));
    bench.request(put_by(tablet, work, ("a", "a"), "anew", Only::New));
    assert_eq!(devices(&mut bench, work), (tablet, tablet));
}

#[test]
fn objects_count_towards_the_quota_and_a_full_mailbox_can_make_room() {
    let mut bench = Bench::with_ada();
    let work = make(&mut bench, FolderUse::Calendar, "work");
    bench.done(Request::CreateMailbox {
        mailbox: ADA,
        quota: Quota { bytes: Some(100), items: Some(2) },
    });
    let fits = |bench: &mut Bench, name: &str, size: usize| match bench.request(put(
        work,
        name,
        name,
        &name.repeat(size),
        Only::Always,
    )) {
        Response::Stored { .. } => true,
        Response::Refused(Refusal::OverQuota(full)) if full == [ADA] => false,
        other => panic!("{other:?}"),
    };
    for (name, size, wanted, why) in [
        ("a", 60, true, "there is room"),
        ("b", 41, false, "a byte too many"),
        ("b", 30, true, "there is room"),
        ("c", 1, false, "an item too many"),
        ("a", 70, true, "the version before does not count"),
        ("a", 71, false, "it grows beyond"),
        ("a", 10, true, "it shrinks"),
    ] {
        assert_eq!(fits(&mut bench, name, size), wanted, "{name} with {size} bytes: {why}");
    }
    let (name, only, mail) = ("b".into(), Only::Always, Vec::new());
    bench.done(change(ObjectChange::Remove { folder: work, name, only, mail }));
    assert!(fits(&mut bench, "c", 90), "what is removed makes room");
    assert_eq!(folders(&mut bench, ADA)[0].size, 100);
    fuzz::check(bench.reader(), "full");
}

/// Returns all the state that a move or a transfer must preserve.
fn content(bench: &mut Bench, mailbox: MailboxId) -> Vec<(ObjectFolder, Vec<Object>)> {
    let all = folders(bench, mailbox);
    all.into_iter()
        .map(|folder| {
            let objects = objects(bench, mailbox, folder.id, Which::All);
            (folder, objects)
        })
        .collect()
}

fn fill(bench: &mut Bench) -> (FolderId, FolderId) {
    let work = make(bench, FolderUse::Calendar, "work");
    let people = make(bench, FolderUse::Contacts, "people");
    for number in 0..700 {
        let name = format!("{number}.ics");
        bench.request(put(work, &name, &name, &name, Only::New));
    }
    bench.request(put(people, "a.vcf", "a", &"x".repeat(40_000), Only::New));
    (work, people)
}

#[tokio::test]
async fn calendars_move_with_their_mailbox_while_they_are_used() {
    let world = World::new(2);
    let (work, people) = world.with(|inner| fill(inner.bench(1)));
    let wish = world.wish(1, ADA, 2);
    let mut turn = 0;
    world.meanwhile(move |inner| {
        turn += 1;
        let bench = inner.bench(1);
        // Some of these requests are rejected once the mailbox is frozen or has moved.
        match turn % 4 {
            0 => bench.request(put(work, "0.ics", "0.ics", &turn.to_string(), Only::Always)),
            1 => bench.request(put(people, &turn.to_string(), &turn.to_string(), "x", Only::New)),
            2 => bench.request(change(ObjectChange::Remove {
                folder: work,
                name: format!("{turn}.ics"),
                only: Only::Always,
                mail: Vec::new(),
            })),
            _ => bench.request(change(ObjectChange::Move {
                folder: work,
                name: format!("{}.ics", turn + 200),
                to: work,
                new_name: format!("{turn}.moved"),
                replace: true,
                only: Only::Always,
            })),
        };
    });
    world.drive_until(wish, "part").await;
    world.nothing_meanwhile();
    let before = world.with(|inner| content(inner.bench(1), ADA));
    assert!(before[0].1.iter().any(|one| one.row.name.ends_with(".moved")), "it was used");
    assert_eq!(world.drive_to_the_end(wish).await, MoveEnd::Moved);
    assert_eq!(world.with(|inner| content(inner.bench(2), ADA)), before);
    world.check();
}

#[test]
fn an_heir_gets_calendars_as_calendars() {
    let mut bench = Bench::with_ada();
    bench.done(Request::CreateMailbox { mailbox: BOB, quota: Quota::default() });
    fill(&mut bench);
    let texts = |bench: &mut Bench, mailbox| -> Vec<(FolderUse, Vec<Named>)> {
        let all = content(bench, mailbox).into_iter();
        let same = |one: Object| (one.row.name, one.content);
        all.map(|(folder, all)| (folder.purpose, all.into_iter().map(same).collect())).collect()
    };
    let before = texts(&mut bench, ADA);
    let hand_over = || Request::HandOver { mailbox: ADA, to: BOB, under: "Ada".into() };
    while bench.request(hand_over()) == Response::More(true) {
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
