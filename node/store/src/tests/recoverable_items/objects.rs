//! Tests calendar events and contacts as recoverable items.

use super::*;
use crate::{
    ObjectChange, ObjectFolder, ObjectKind, ObjectMetadata, ObjectSelector, Precondition, Property,
};

pub(super) fn change(change: ObjectChange) -> Request {
    Request::ChangeObjects { mailbox: ADA, change }
}

pub(super) fn put(folder: FolderId, name: &str, ident: &str, text: &str) -> Request {
    let facts = ObjectMetadata {
        ident: ident.into(),
        kind: ObjectKind::Event,
        first: 5,
        last: 9,
        flags: 8,
    };
    let (name, object) = (name.into(), Message(text.to_owned().into()));
    let (keep_schedule_tag, by, precondition, mail) = (false, None, Precondition::None, Vec::new());
    change(ObjectChange::Put {
        folder,
        name,
        object,
        facts,
        keep_schedule_tag,
        by,
        precondition,
        mail,
    })
}

pub(super) fn remove(folder: FolderId, name: &str) -> Request {
    change(ObjectChange::Remove {
        folder,
        name: name.into(),
        precondition: Precondition::None,
        mail: Vec::new(),
    })
}

impl TestBench {
    pub(super) fn create_calendar(&mut self, slug: &str, title: &str) -> FolderId {
        let property = |(name, value): (&str, &str)| Property {
            viewer: None,
            name: name.into(),
            value: Some(value.into()),
        };
        let properties = [(Property::NAME, title), ("colour", "red")].map(property).into();
        let make = ObjectChange::CreateFolder {
            purpose: FolderUse::Calendar,
            slug: slug.into(),
            properties,
        };
        let Response::ObjectFolders(made) = self.request(change(make)) else { panic!() };
        made[0].id
    }

    pub(super) fn calendars(&mut self, mailbox: MailboxId) -> Vec<ObjectFolder> {
        let response = self.request(Request::ObjectFolders { mailbox, viewer: None });
        let Response::ObjectFolders(all) = response else { panic!() };
        all
    }

    /// Returns the name, UID and content of each event.
    pub(super) fn calendar_events(&mut self, mailbox: MailboxId, folder: FolderId) -> Vec<String> {
        let (selector, after) = (ObjectSelector::TimeRange { from: 6, to: 7 }, String::new());
        let response =
            self.request(Request::Objects { mailbox, folder, selector, after, content: true });
        let Response::Objects { objects, .. } = response else { panic!("{response:?}") };
        let describe = |one: crate::Object| {
            let text = String::from_utf8(one.content.unwrap().to_vec()).unwrap();
            format!("{}|{}|{text}", one.row.name, one.row.facts.ident)
        };
        objects.into_iter().map(describe).collect()
    }
}

#[test]
fn recovered_event_syncs_to_clients_without_mail_to_attendees() {
    let mut bench = TestBench::with_ada();
    let folder = bench.create_calendar("work", "Work");
    bench.request_ok(put(folder, "a b.ics", "u 1", "first"));
    bench.request_ok(put(folder, "a b.ics", "u 1", "Second"));
    bench.request_as_ada(remove(folder, "a b.ics"));
    let [one] = &bench.search_recoverable(ADA, &pick_folder("Work"), "second", 9)[..] else {
        panic!()
    };
    assert_eq!((one.from.purpose, bench.recoverable_items().len()), (FolderUse::Calendar, 1));
    assert_eq!((bench.usage(ADA), bench.calendars(ADA).len()), (Usage::default(), 1));
    let since = bench.calendars(ADA)[0].modseq;
    assert_eq!(bench.recover(RecoverableFilter::default(), None).folders, ["Work"]);
    assert_eq!(bench.calendar_events(ADA, folder), ["a b.ics|u 1|Second"]);
    let changes = bench.request(Request::ObjectChanges { mailbox: ADA, folder, since, limit: 9 });
    assert!(matches!(&changes, Response::ObjectChanges { changed, .. } if changed.len() == 1));
    assert_eq!(bench.row_count("spool"), 0);
    bench.sweep_all();
}

#[test]
fn recovery_never_overwrites_object_with_same_name_or_uid() {
    let mut bench = TestBench::with_ada();
    let (folder, other) =
        (bench.create_calendar("work", "Work"), bench.create_calendar("other", "Other"));
    for (name, ident, text) in
        [("a", "1", "a"), ("b", "2", "b"), ("c", "3", "c"), ("d", "4", "older"), ("d", "4", "d")]
    {
        bench.request_ok(put(folder, name, ident, text));
        bench.request_as_ada(remove(folder, name));
    }
    for (name, ident, text) in [("a", "9", "new"), ("x", "2", "changed"), ("c", "3", "c")] {
        bench.request_ok(put(folder, name, ident, text));
    }
    let taken = bench.recover(RecoverableFilter::default(), None);
    assert_eq!((taken.items, taken.conflicts, taken.more), (3, 2, false));
    let mut events = bench.calendar_events(ADA, folder);
    let renamed = events.remove(3);
    assert!(renamed.starts_with("recovered-") && renamed.ends_with(".ics|1|a"), "{renamed}");
    assert_eq!(events, ["a|9|new", "c|3|c", "d|4|d", "x|2|changed"]);
    assert_eq!(bench.recover(RecoverableFilter::default(), Some("Other")).items, 2);
    assert_eq!(bench.calendar_events(ADA, other), ["b|2|b", "d|4|older"]);
    // The event still exists in the other calendar, as when a client moves an event by storing a
    // copy and deleting the original.
    bench.request_as_ada(remove(folder, "d"));
    assert!(bench.recoverable_items().is_empty());
    bench.sweep_all();
}

#[test]
fn deleted_calendar_is_recovered_with_its_name_and_colour() {
    let mut bench = TestBench::with_ada();
    let folder = bench.create_calendar("work", "Work");
    for name in ["a", "b c", "d"] {
        bench.request_ok(put(folder, name, name, name));
    }
    let before = bench.calendar_events(ADA, folder);
    let properties = bench.calendars(ADA).remove(0).properties;
    let (name, new_name, precondition) = ("a".into(), "d".into(), Precondition::None);
    bench.request_as_ada(change(ObjectChange::Move {
        folder,
        name,
        to: folder,
        new_name,
        replace: true,
        precondition,
    }));
    bench.request_as_ada(change(ObjectChange::DiscardFolder { folder }));
    assert!(bench.calendars(ADA).is_empty());
    assert_eq!(bench.recover(pick_folder("Work"), None).items, 3);
    let [recreated] = &bench.calendars(ADA)[..] else { panic!() };
    assert_eq!((recreated.slug.as_str(), &recreated.properties), ("work", &properties));
    let without_names = |all: Vec<String>| -> std::collections::BTreeSet<String> {
        all.iter().map(|one| one.split_once('|').unwrap().1.to_owned()).collect()
    };
    assert_eq!(without_names(bench.calendar_events(ADA, recreated.id)), without_names(before));
    bench.sweep_all();
}
