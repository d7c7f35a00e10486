//! Tests recreated folders, Unicode normalisation of folder names, copies within a full mailbox,
//! and keywords.

use super::*;
use crate::{FlagChange, FolderChange, FolderUse, Refusal, rows::MailboxRow, unicode_names};

/// The same name in composed (NFC) and in decomposed (NFD) form.
const COMPOSED: &str = "caf\u{e9}";
const DECOMPOSED: &str = "cafe\u{301}";

fn change(change: FolderChange) -> Request {
    Request::ChangeFolder { mailbox: ADA, change }
}

fn create(name: &str, purpose: FolderUse) -> Request {
    change(FolderChange::Create { name: name.into(), purpose })
}

fn discard(name: &str) -> Request {
    change(FolderChange::Discard { name: name.into() })
}

fn rename(from: &str, to: &str) -> Request {
    change(FolderChange::Rename { from: from.into(), to: to.into() })
}

fn subscribe(name: &str, subscribed: bool) -> Request {
    Request::Subscribe { mailbox: ADA, name: name.into(), subscribed }
}

/// Lists Ada's folders, including the placeholders of deleted ones.
fn all_folders(bench: &mut TestBench) -> Vec<Folder> {
    match bench.request(Request::Folders { mailbox: ADA }) {
        Response::Folders(folders) => folders,
        other => panic!("{other:?}"),
    }
}

fn folder_state(bench: &mut TestBench, name: &str) -> Option<(bool, bool, FolderUse)> {
    let all = all_folders(bench).into_iter();
    let mut found = all.filter(|folder| folder.name == name);
    found.next().map(|folder| (folder.is_present(), folder.subscribed, folder.purpose))
}

impl TestBench {
    /// Normalises the folder names in a request and then sends it, as the leader of the store does.
    fn request_normalised(&mut self, mut request: Request) -> Response {
        if unicode_names::needs_normalising(&request) {
            let db = Connection::open(self.machine.path()).unwrap();
            let mailbox = MailboxRow::load(&db, ADA).unwrap().unwrap();
            unicode_names::normalise_request(&db, &mailbox, &mut request).unwrap();
        }
        self.request(request)
    }
}

#[test]
fn recreated_folder_keeps_subscription_and_special_use() {
    use FolderUse::*;
    let mut bench = TestBench::with_ada();
    bench.append(ADA, "Sent", &["one"]);
    let before = bench.folder(ADA, "Sent").uid_validity;
    bench.request_ok(discard("Sent"));
    assert_eq!(folder_state(&mut bench, "Sent"), Some((false, true, Sent)));
    let gone = Request::Folder { mailbox: ADA, name: "Sent".into() };
    assert_eq!(bench.request(gone), Response::Refused(Refusal::NoSuchFolder));
    assert_eq!(bench.request(discard("Sent")), Response::Refused(Refusal::NoSuchFolder));
    bench.request(create("Sent", None));
    assert_eq!(folder_state(&mut bench, "Sent"), Some((true, true, Sent)));
    let after = bench.folder(ADA, "Sent");
    assert!(after.uid_validity > before && after.exists == 0, "{after:?}");

    // Another folder has taken over the special use in the meantime.
    bench.request_ok(discard("Trash"));
    bench.request(create("Deleted", Trash));
    bench.request(create("Trash", None));
    assert_eq!(folder_state(&mut bench, "Trash"), Some((true, true, None)));

    // A folder that is renamed to the deleted name also inherits the subscription and the special
    // use.
    bench.request_ok(discard("Junk"));
    bench.request(create("x/y", None));
    bench.request_ok(rename("x", "Junk"));
    assert_eq!(folder_state(&mut bench, "Junk"), Some((true, true, Junk)));

    // The special use is remembered even without a subscription.
    bench.request_ok(discard("Drafts"));
    bench.request_ok(subscribe("Drafts", false));
    assert_eq!(folder_state(&mut bench, "Drafts"), Some((false, false, Drafts)));

    // Unsubscribing from a deleted folder without a special use removes its placeholder.
    bench.request(create("Work", None));
    bench.request_ok(subscribe("Work", true));
    bench.request_ok(discard("Work"));
    bench.request_ok(subscribe("Work", false));
    assert_eq!(folder_state(&mut bench, "Work"), Option::None);
    bench.request(create("Work", None));
    assert_eq!(folder_state(&mut bench, "Work"), Some((true, false, None)));
    assert_eq!(bench.request(subscribe("never", true)), Response::Refused(Refusal::NoSuchFolder));
}

#[test]
fn placeholders_of_deleted_folders_are_harmless_and_bounded() {
    let mut bench = TestBench::with_ada();
    bench.request(create("a/b", FolderUse::None));
    bench.request_ok(subscribe("a/b", true));
    bench.request_ok(discard("a/b"));
    // A placeholder prevents neither the removal of its parent nor a new folder with the same name.
    bench.request_ok(rename("a", "c"));
    assert_eq!(folder_state(&mut bench, "a/b"), Some((false, true, FolderUse::None)));
    bench.request_ok(discard("c"));
    bench.request(create("d", FolderUse::None));
    bench.request_ok(rename("d", "a"));
    bench.request(create("a/b", FolderUse::None));
    assert_eq!(folder_state(&mut bench, "a/b"), Some((true, true, FolderUse::None)));
    let placeholders = |bench: &mut TestBench| {
        all_folders(bench).iter().filter(|folder| !folder.is_present()).count()
    };
    assert_eq!(placeholders(&mut bench), 0);
    // The number of placeholders is bounded.
    for number in 0..1_010 {
        let name = format!("n{number}");
        bench.request(create(&name, FolderUse::None));
        bench.request_ok(subscribe(&name, true));
        bench.request_ok(discard(&name));
    }
    assert_eq!(placeholders(&mut bench), 1_000);
    assert_eq!(folder_state(&mut bench, "n9"), None);
    assert_eq!(folder_state(&mut bench, "n1009"), Some((false, true, FolderUse::None)));
}

#[test]
fn composed_and_decomposed_names_refer_to_same_folder() {
    let mut bench = TestBench::with_ada();
    let below = |name: &str| format!("{name}/{name}");
    bench.request_normalised(create(&below(DECOMPOSED), FolderUse::None));
    assert_eq!(folder_state(&mut bench, &below(COMPOSED)), Some((true, false, FolderUse::None)));
    for name in [COMPOSED, DECOMPOSED] {
        let again = bench.request_normalised(create(&below(name), FolderUse::None));
        assert_eq!(again, Response::Refused(Refusal::FolderExists));
        assert_eq!(bench.folder(ADA, &below(name)).name, below(COMPOSED));
    }
    bench.request_normalised(subscribe(&below(DECOMPOSED), true));
    bench.request_normalised(discard(&below(DECOMPOSED)));
    assert_eq!(folder_state(&mut bench, &below(COMPOSED)), Some((false, true, FolderUse::None)));
    bench.request_normalised(subscribe(&below(DECOMPOSED), false));
    assert_eq!(folder_state(&mut bench, &below(COMPOSED)), None);
}

#[test]
fn existing_folders_in_both_normal_forms_stay_distinct() {
    let mut bench = TestBench::with_ada();
    for name in [COMPOSED, DECOMPOSED] {
        bench.request(create(name, FolderUse::None));
        bench.append(ADA, name, &[name]);
    }
    let ids = [COMPOSED, DECOMPOSED].map(|name| bench.folder(ADA, name).id);
    assert_ne!(ids[0], ids[1]);
    // A subfolder is created under the parent whose spelling matches exactly.
    let name = format!("{DECOMPOSED}/{DECOMPOSED}");
    bench.request_normalised(create(&name, FolderUse::None));
    assert!(folder_state(&mut bench, &format!("{DECOMPOSED}/{COMPOSED}")).is_some());
    bench.request_normalised(discard(&name));
    assert_eq!(bench.request_normalised(discard(COMPOSED)), Response::Done);
    assert_eq!(bench.folder(ADA, DECOMPOSED).id, ids[1]);
    // The decomposed folder can be renamed to the composed form that new folders use.
    assert_eq!(bench.request_normalised(rename(DECOMPOSED, COMPOSED)), Response::Done);
    let now = bench.folder(ADA, DECOMPOSED);
    assert_eq!((now.name.as_str(), now.id, now.exists), (COMPOSED, ids[1], 1));
}

#[test]
fn new_folder_gets_unassigned_special_use_from_its_name() {
    let mut bench = TestBench::with_ada();
    bench.request_normalised(create("Sent Items", FolderUse::None));
    assert_eq!(folder_state(&mut bench, "Sent Items"), Some((true, false, FolderUse::None)));
    bench.request_ok(discard("Sent"));
    bench.request_normalised(create("Gesendete Elemente", FolderUse::None));
    assert_eq!(
        folder_state(&mut bench, "Gesendete Elemente"),
        Some((true, false, FolderUse::Sent))
    );
    bench.request_normalised(create("Sent", FolderUse::None));
    assert_eq!(folder_state(&mut bench, "Sent"), Some((true, true, FolderUse::None)));
}

#[test]
fn full_mailbox_allows_limited_internal_copies() {
    let mut bench = TestBench::with_ada();
    bench.append(ADA, "INBOX", &["first", "other"]);
    let quota = Quota { bytes: Some(10), items: Some(2) };
    bench.request_ok(Request::CreateMailbox { mailbox: ADA, quota });
    let inbox = bench.folder(ADA, "INBOX").id;
    let full = Response::Refused(Refusal::OverQuota(vec![ADA]));
    let copy = |uids: &[Uid], to: &str| Request::CopyWithin {
        mailbox: ADA,
        folder: inbox,
        uids: uid_set(uids),
        to: to.into(),
    };
    let old =
        Request::Copy { mailbox: ADA, folder: inbox, uids: uid_set(&[1]), to: "Trash".into() };
    assert_eq!(bench.request(old), full);
    for to in ["Trash", "Junk", "INBOX"] {
        let copied = bench.request(copy(&[1, 2], to));
        assert!(matches!(copied, Response::Copied { .. }), "{copied:?}");
    }
    assert_eq!(bench.request(copy(&[1], "Trash")), full);
    // The quota still applies to new messages.
    let new =
        NewItem { message: Message("x".into()), flags: Flags::default(), received: Timestamp(0) };
    let append = Request::Append { mailbox: ADA, folder: "Trash".into(), messages: vec![new] };
    assert_eq!(bench.request(append), full);
    // Expunging one copy from INBOX makes room for exactly one more copy.
    let flags = Flags { system: Flags::DELETED, keywords: Vec::new() };
    bench.request(Request::SetFlags {
        mailbox: ADA,
        folder: inbox,
        uids: uid_set(&[4]),
        change: FlagChange::Add,
        flags,
        unchanged_since: None,
    });
    bench.request(Request::Expunge { mailbox: ADA, folder: inbox, uids: None });
    assert!(matches!(bench.request(copy(&[2], "Trash")), Response::Copied { .. }));
    assert_eq!(bench.request(copy(&[2], "Trash")), full);
}

#[test]
fn keywords_in_use_are_listed_without_scanning_items() {
    let mut bench = TestBench::with_ada();
    bench.append(ADA, "INBOX", &["a", "b", "c"]);
    let folder = bench.folder(ADA, "INBOX").id;
    let keywords =
        |bench: &mut TestBench| match bench.request(Request::Keywords { mailbox: ADA, folder }) {
            Response::Keywords(words) => words.join(" "),
            other => panic!("{other:?}"),
        };
    assert_eq!(keywords(&mut bench), "");
    for (uid, change, words) in [
        (1, FlagChange::Add, &["$Forwarded", "Work"][..]),
        (2, FlagChange::Add, &["work", "Later"]),
    ] {
        let words = words.iter().map(|word| (*word).to_owned()).collect();
        bench.request(Request::SetFlags {
            mailbox: ADA,
            folder,
            uids: uid_set(&[uid]),
            change,
            flags: Flags { system: 0, keywords: words },
            unchanged_since: None,
        });
    }
    assert_eq!(keywords(&mut bench), "$Forwarded Later Work");
    bench.request(Request::SetFlags {
        mailbox: ADA,
        folder,
        uids: uid_set(&[1]),
        change: FlagChange::Replace,
        flags: Flags::default(),
        unchanged_since: None,
    });
    assert_eq!(keywords(&mut bench), "Later work");
}
