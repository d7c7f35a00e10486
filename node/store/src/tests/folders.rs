//! Tests recreated folders, Unicode normalisation of folder names, copies within a full mailbox,
//! and keywords.

use super::*;
use crate::{FlagChange, FolderChange, FolderUse, Refusal, rows::MailboxRow, spelling};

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
fn all(bench: &mut Bench) -> Vec<Folder> {
    match bench.request(Request::Folders { mailbox: ADA }) {
        Response::Folders(folders) => folders,
        other => panic!("{other:?}"),
    }
}

fn of(bench: &mut Bench, name: &str) -> Option<(bool, bool, FolderUse)> {
    let all = all(bench).into_iter();
    let mut found = all.filter(|folder| folder.name == name);
    found.next().map(|folder| (folder.is_there(), folder.subscribed, folder.purpose))
}

impl Bench {
    /// Normalises the folder names in a request and then sends it, as the leader of the store does.
    fn spelled(&mut self, mut request: Request) -> Response {
        if spelling::matters(&request) {
            let db = Connection::open(self.machine.path()).unwrap();
            let mailbox = MailboxRow::load(&db, ADA).unwrap().unwrap();
            spelling::settle(&db, &mailbox, &mut request).unwrap();
        }
        self.request(request)
    }
}

#[test]
fn a_folder_that_comes_again_is_subscribed_and_used_as_before() {
    use FolderUse::*;
    let mut bench = Bench::with_ada();
    bench.append(ADA, "Sent", &["one"]);
    let before = bench.folder(ADA, "Sent").uid_validity;
    bench.done(discard("Sent"));
    assert_eq!(of(&mut bench, "Sent"), Some((false, true, Sent)));
    let gone = Request::Folder { mailbox: ADA, name: "Sent".into() };
    assert_eq!(bench.request(gone), Response::Refused(Refusal::NoSuchFolder));
    assert_eq!(bench.request(discard("Sent")), Response::Refused(Refusal::NoSuchFolder));
    bench.request(create("Sent", None));
    assert_eq!(of(&mut bench, "Sent"), Some((true, true, Sent)));
    let after = bench.folder(ADA, "Sent");
    assert!(after.uid_validity > before && after.exists == 0, "{after:?}");

    // Another folder has taken over the special use in the meantime.
    bench.done(discard("Trash"));
    bench.request(create("Deleted", Trash));
    bench.request(create("Trash", None));
    assert_eq!(of(&mut bench, "Trash"), Some((true, true, None)));

    // A folder that is renamed to the deleted name also inherits the subscription and the special
    // use.
    bench.done(discard("Junk"));
    bench.request(create("x/y", None));
    bench.done(rename("x", "Junk"));
    assert_eq!(of(&mut bench, "Junk"), Some((true, true, Junk)));

    // The special use is remembered even without a subscription.
    bench.done(discard("Drafts"));
    bench.done(subscribe("Drafts", false));
    assert_eq!(of(&mut bench, "Drafts"), Some((false, false, Drafts)));

    // Unsubscribing from a deleted folder without a special use removes its placeholder.
    bench.request(create("Work", None));
    bench.done(subscribe("Work", true));
    bench.done(discard("Work"));
    bench.done(subscribe("Work", false));
    assert_eq!(of(&mut bench, "Work"), Option::None);
    bench.request(create("Work", None));
    assert_eq!(of(&mut bench, "Work"), Some((true, false, None)));
    assert_eq!(bench.request(subscribe("never", true)), Response::Refused(Refusal::NoSuchFolder));
}

#[test]
fn what_is_left_of_folders_hinders_nothing() {
    let mut bench = Bench::with_ada();
    bench.request(create("a/b", FolderUse::None));
    bench.done(subscribe("a/b", true));
    bench.done(discard("a/b"));
    // A placeholder prevents neither the removal of its parent nor a new folder with the same name.
    bench.done(rename("a", "c"));
    assert_eq!(of(&mut bench, "a/b"), Some((false, true, FolderUse::None)));
    bench.done(discard("c"));
    bench.request(create("d", FolderUse::None));
    bench.done(rename("d", "a"));
    bench.request(create("a/b", FolderUse::None));
    assert_eq!(of(&mut bench, "a/b"), Some((true, true, FolderUse::None)));
    let left = |bench: &mut Bench| all(bench).iter().filter(|folder| !folder.is_there()).count();
    assert_eq!(left(&mut bench), 0);
    // The number of placeholders is bounded.
    for number in 0..1_010 {
        let name = format!("n{number}");
        bench.request(create(&name, FolderUse::None));
        bench.done(subscribe(&name, true));
        bench.done(discard(&name));
    }
    assert_eq!(left(&mut bench), 1_000);
    assert_eq!(of(&mut bench, "n9"), None);
    assert_eq!(of(&mut bench, "n1009"), Some((false, true, FolderUse::None)));
}

#[test]
fn a_name_is_one_however_its_letters_are_composed() {
    let mut bench = Bench::with_ada();
    let below = |name: &str| format!("{name}/{name}");
    bench.spelled(create(&below(DECOMPOSED), FolderUse::None));
    assert_eq!(of(&mut bench, &below(COMPOSED)), Some((true, false, FolderUse::None)));
    for name in [COMPOSED, DECOMPOSED] {
        let again = bench.spelled(create(&below(name), FolderUse::None));
        assert_eq!(again, Response::Refused(Refusal::FolderExists));
        assert_eq!(bench.folder(ADA, &below(name)).name, below(COMPOSED));
    }
    bench.spelled(subscribe(&below(DECOMPOSED), true));
    bench.spelled(discard(&below(DECOMPOSED)));
    assert_eq!(of(&mut bench, &below(COMPOSED)), Some((false, true, FolderUse::None)));
    bench.spelled(subscribe(&below(DECOMPOSED), false));
    assert_eq!(of(&mut bench, &below(COMPOSED)), None);
}

#[test]
fn folders_of_old_in_both_spellings_stay_two() {
    let mut bench = Bench::with_ada();
    for name in [COMPOSED, DECOMPOSED] {
        bench.request(create(name, FolderUse::None));
        bench.append(ADA, name, &[name]);
    }
    let ids = [COMPOSED, DECOMPOSED].map(|name| bench.folder(ADA, name).id);
    assert_ne!(ids[0], ids[1]);
    // A subfolder is created under the parent whose spelling matches exactly.
    let name = format!("{DECOMPOSED}/{DECOMPOSED}");
    bench.spelled(create(&name, FolderUse::None));
    assert!(of(&mut bench, &format!("{DECOMPOSED}/{COMPOSED}")).is_some());
    bench.spelled(discard(&name));
    assert_eq!(bench.spelled(discard(COMPOSED)), Response::Done);
    assert_eq!(bench.folder(ADA, DECOMPOSED).id, ids[1]);
    // The decomposed folder can be renamed to the composed form that new folders use.
    assert_eq!(bench.spelled(rename(DECOMPOSED, COMPOSED)), Response::Done);
    let now = bench.folder(ADA, DECOMPOSED);
    assert_eq!((now.name.as_str(), now.id, now.exists), (COMPOSED, ids[1], 1));
}

#[test]
fn a_new_folder_has_the_use_that_its_name_tells_if_no_other_has_it() {
    let mut bench = Bench::with_ada();
    bench.spelled(create("Sent Items", FolderUse::None));
    assert_eq!(of(&mut bench, "Sent Items"), Some((true, false, FolderUse::None)));
    bench.done(discard("Sent"));
    bench.spelled(create("Gesendete Elemente", FolderUse::None));
    assert_eq!(of(&mut bench, "Gesendete Elemente"), Some((true, false, FolderUse::Sent)));
    bench.spelled(create("Sent", FolderUse::None));
    assert_eq!(of(&mut bench, "Sent"), Some((true, true, FolderUse::None)));
}

#[test]
fn a_full_mailbox_can_copy_within_itself_but_not_without_end() {
    let mut bench = Bench::with_ada();
    bench.append(ADA, "INBOX", &["first", "other"]);
    let quota = Quota { bytes: Some(10), items: Some(2) };
    bench.done(Request::CreateMailbox { mailbox: ADA, quota });
    let inbox = bench.folder(ADA, "INBOX").id;
    let full = Response::Refused(Refusal::OverQuota(vec![ADA]));
    let copy = |uids: &[Uid], to: &str| Request::CopyWithin {
        mailbox: ADA,
        folder: inbox,
        uids: set(uids),
        to: to.into(),
    };
    let old = Request::Copy { mailbox: ADA, folder: inbox, uids: set(&[1]), to: "Trash".into() };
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
        uids: set(&[4]),
        change: FlagChange::Add,
        flags,
        unchanged_since: None,
    });
    bench.request(Request::Expunge { mailbox: ADA, folder: inbox, uids: None });
    assert!(matches!(bench.request(copy(&[2], "Trash")), Response::Copied { .. }));
    assert_eq!(bench.request(copy(&[2], "Trash")), full);
}

#[test]
fn keywords_in_use_are_known_without_a_look_at_all_items() {
    let mut bench = Bench::with_ada();
    bench.append(ADA, "INBOX", &["a", "b", "c"]);
    let folder = bench.folder(ADA, "INBOX").id;
    let keywords =
        |bench: &mut Bench| match bench.request(Request::Keywords { mailbox: ADA, folder }) {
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
            uids: set(&[uid]),
            change,
            flags: Flags { system: 0, keywords: words },
            unchanged_since: None,
        });
    }
    assert_eq!(keywords(&mut bench), "$Forwarded Later Work");
    bench.request(Request::SetFlags {
        mailbox: ADA,
        folder,
        uids: set(&[1]),
        change: FlagChange::Replace,
        flags: Flags::default(),
        unchanged_since: None,
    });
    assert_eq!(keywords(&mut bench), "Later work");
}
