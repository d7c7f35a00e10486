//! Tests calendar events and contacts as recoverable items.

use super::*;
use crate::{Facts, ObjectChange, ObjectFolder, ObjectKind, Only, Property, Which};

pub(super) fn change(change: ObjectChange) -> Request {
    Request::ChangeObjects { mailbox: ADA, change }
}

pub(super) fn put(folder: FolderId, name: &str, ident: &str, text: &str) -> Request {
    let facts = Facts { ident: ident.into(), kind: ObjectKind::Event, first: 5, last: 9, flags: 8 };
    let (name, object) = (name.into(), Message(text.to_owned().into()));
    let (quiet, by, only, mail) = (false, None, Only::Always, Vec::new());
    change(ObjectChange::Put { folder, name, object, facts, quiet, by, only, mail })
}

pub(super) fn remove(folder: FolderId, name: &str) -> Request {
    change(ObjectChange::Remove { folder, name: name.into(), only: Only::Always, mail: Vec::new() })
}

impl Bench {
    pub(super) fn calendar(&mut self, slug: &str, title: &str) -> FolderId {
        let said = |(name, value): (&str, &str)| Property {
            viewer: None,
            name: name.into(),
            value: Some(value.into()),
        };
        let properties = [(Property::NAME, title), ("colour", "red")].map(said).into();
        let make =
            ObjectChange::Make { purpose: FolderUse::Calendar, slug: slug.into(), properties };
        let Response::ObjectFolders(made) = self.request(change(make)) else { panic!() };
        made[0].id
    }

    pub(super) fn calendars(&mut self, mailbox: MailboxId) -> Vec<ObjectFolder> {
        let answer = self.request(Request::ObjectFolders { mailbox, viewer: None });
        let Response::ObjectFolders(all) = answer else { panic!() };
        all
    }

    /// Returns the name, UID and content of each event.
    pub(super) fn events_of(&mut self, mailbox: MailboxId, folder: FolderId) -> Vec<String> {
        let (which, after) = (Which::Span { from: 6, to: 7 }, String::new());
        let answer =
            self.request(Request::Objects { mailbox, folder, which, after, content: true });
        let Response::Objects { objects, .. } = answer else { panic!("{answer:?}") };
        let words = |one: crate::Object| {
            let text = String::from_utf8(one.content.unwrap().to_vec()).unwrap();
            format!("{}|{}|{text}", one.row.name, one.row.facts.ident)
        };
        objects.into_iter().map(words).collect()
    }
}

#[test]
fn the_last_version_comes_back_as_an_object_that_programs_hear_of_and_no_guest() {
    let mut bench = Bench::with_ada();
    let folder = bench.calendar("work", "Work");
    bench.done(put(folder, "a b.ics", "u 1", "first"));
    bench.done(put(folder, "a b.ics", "u 1", "Second"));
    bench.act(remove(folder, "a b.ics"));
    let [one] = &bench.found(ADA, &from("Work"), "second", 9)[..] else { panic!() };
    assert_eq!((one.from.purpose, bench.bin().len()), (FolderUse::Calendar, 1));
    assert_eq!((bench.usage(ADA), bench.calendars(ADA).len()), (Usage::default(), 1));
    let since = bench.calendars(ADA)[0].modseq;
    assert_eq!(bench.recover(Pick::default(), None).folders, ["Work"]);
    assert_eq!(bench.events_of(ADA, folder), ["a b.ics|u 1|Second"]);
    let news = bench.request(Request::ObjectChanges { mailbox: ADA, folder, since, limit: 9 });
    assert!(matches!(&news, Response::ObjectChanges { changed, .. } if changed.len() == 1));
    assert_eq!(bench.rows("spool"), 0);
    bench.sweep_all();
}

#[test]
fn a_name_or_a_uid_that_was_taken_meanwhile_overwrites_nothing() {
    let mut bench = Bench::with_ada();
    let (folder, other) = (bench.calendar("work", "Work"), bench.calendar("other", "Other"));
    for (name, ident, text) in
        [("a", "1", "a"), ("b", "2", "b"), ("c", "3", "c"), ("d", "4", "older"), ("d", "4", "d")]
    {
        bench.done(put(folder, name, ident, text));
        bench.act(remove(folder, name));
    }
    for (name, ident, text) in [("a", "9", "new"), ("x", "2", "changed"), ("c", "3", "c")] {
        bench.done(put(folder, name, ident, text));
    }
    let taken = bench.recover(Pick::default(), None);
    assert_eq!((taken.items, taken.in_the_way, taken.more), (3, 2, false));
    let mut there = bench.events_of(ADA, folder);
    let renamed = there.remove(3);
    assert!(renamed.starts_with("recovered-") && renamed.ends_with(".ics|1|a"), "{renamed}");
    assert_eq!(there, ["a|9|new", "c|3|c", "d|4|d", "x|2|changed"]);
    assert_eq!(bench.recover(Pick::default(), Some("Other")).items, 2);
    assert_eq!(bench.events_of(ADA, other), ["b|2|b", "d|4|older"]);
    // The event still exists in the other calendar, as when a client moves an event by storing a
    // copy and deleting the original.
    bench.act(remove(folder, "d"));
    assert!(bench.bin().is_empty());
    bench.sweep_all();
}

#[test]
fn a_deleted_calendar_comes_back_with_its_name_and_colour() {
    let mut bench = Bench::with_ada();
    let folder = bench.calendar("work", "Work");
    for name in ["a", "b c", "d"] {
        bench.done(put(folder, name, name, name));
    }
    let before = bench.events_of(ADA, folder);
    let properties = bench.calendars(ADA).remove(0).properties;
    let (name, new_name, only) = ("a".into(), "d".into(), Only::Always);
    bench.act(change(ObjectChange::Move {
        folder,
        name,
        to: folder,
        new_name,
        replace: true,
        only,
    }));
    bench.act(change(ObjectChange::Discard { folder }));
    assert!(bench.calendars(ADA).is_empty());
    assert_eq!(bench.recover(from("Work"), None).items, 3);
    let [anew] = &bench.calendars(ADA)[..] else { panic!() };
    assert_eq!((anew.slug.as_str(), &anew.properties), ("work", &properties));
    let without_names = |all: Vec<String>| -> std::collections::BTreeSet<String> {
        all.iter().map(|one| one.split_once('|').unwrap().1.to_owned()).collect()
    };
    assert_eq!(without_names(bench.events_of(ADA, anew.id)), without_names(before));
    bench.sweep_all();
}
