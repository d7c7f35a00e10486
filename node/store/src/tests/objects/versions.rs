//! Tests the earlier versions of objects.

use super::*;
use crate::machine::MAX_VERSIONS;

fn put_version(folder: FolderId, text: &str) -> Request {
    change(ObjectChange::PutVersion {
        folder,
        name: "a.ics".into(),
        object: Message(Bytes::copy_from_slice(text.as_bytes())),
        facts: facts("1"),
        keep_schedule_tag: false,
        by: Some(PHONE),
        precondition: Precondition::None,
        mail: Vec::new(),
    })
}

fn versions(bench: &mut TestBench, folder: FolderId) -> Vec<Bytes> {
    let id = objects(bench, ADA, folder, ObjectSelector::All)[0].row.id;
    let all = objects(bench, ADA, folder, ObjectSelector::Versions { id, modseq: None });
    all.into_iter().map(|version| version.content.unwrap()).collect()
}

#[test]
fn versions_have_no_gaps_and_are_limited() {
    let mut bench = TestBench::with_ada();
    let work = create_folder(&mut bench, FolderUse::Calendar, "work");
    let home = create_folder(&mut bench, FolderUse::Calendar, "home");
    bench.request(put(work, "a.ics", "1", "one", Precondition::None));
    bench.request(put(work, "a.ics", "1", "two", Precondition::None));
    assert_eq!(bench.row_count("object_versions"), 0);
    bench.request(put_version(work, "three"));
    bench.request(put(work, "a.ics", "1", "four", Precondition::None));
    bench.request(change(ObjectChange::Move {
        folder: work,
        name: "a.ics".into(),
        to: home,
        new_name: "a.ics".into(),
        replace: false,
        precondition: Precondition::None,
    }));
    assert_eq!(versions(&mut bench, home), ["two", "three", "four"]);
    for number in 0..=MAX_VERSIONS {
        bench.request(put_version(home, &number.to_string()));
    }
    let newest: Vec<String> = (0..MAX_VERSIONS).map(|number| number.to_string()).collect();
    assert_eq!(versions(&mut bench, home), newest);
    fuzz::check(bench.reader(), "versions");
}

#[test]
fn versions_are_erased_with_their_object() {
    for removed in ["object", "folder", "mailbox"] {
        let mut bench = TestBench::with_ada();
        let folder = create_folder(&mut bench, FolderUse::Calendar, "work");
        bench.request(put_version(folder, "one"));
        bench.request(put_version(folder, "two"));
        assert_eq!(bench.row_count("bodies"), 2);
        bench.request(match removed {
            "object" => change(ObjectChange::Remove {
                folder,
                name: "a.ics".into(),
                precondition: Precondition::None,
                mail: Vec::new(),
            }),
            "folder" => change(ObjectChange::DiscardFolder { folder }),
            _ => Request::RemoveMailbox { mailbox: ADA },
        });
        bench.request(Request::Sweep);
        assert_eq!(bench.row_count("object_versions"), 0, "{removed}");
        assert_eq!(bench.row_count("bodies"), 0, "{removed}");
    }
}

#[test]
fn versions_expire_after_30_days() {
    let mut bench = TestBench::with_ada();
    let folder = create_folder(&mut bench, FolderUse::Calendar, "work");
    for text in ["one", "two", "three"] {
        bench.request(put_version(folder, text));
        bench.now.0 += 20 * 24 * 3600 * 1000;
    }
    bench.request(Request::Sweep);
    assert_eq!(versions(&mut bench, folder), ["two"]);
}
