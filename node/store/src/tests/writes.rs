//! Tests each kind of write request.

use posthouse_cluster::Timestamp;

use super::*;
use crate::{DsnMessage, FlagChange, FolderUse, Refusal, SpoolEntry, SpoolId, SpoolOutcome, Usage};

fn folder_names(bench: &mut TestBench) -> Vec<String> {
    match bench.request(Request::Folders { mailbox: ADA }) {
        Response::Folders(folders) => folders.into_iter().map(|folder| folder.name).collect(),
        other => panic!("{other:?}"),
    }
}

fn usage(bench: &mut TestBench, mailbox: MailboxId) -> Usage {
    match bench.request(Request::Quota { mailbox }) {
        Response::Quota { usage, .. } => usage,
        other => panic!("{other:?}"),
    }
}

fn spool_entries(bench: &mut TestBench) -> Vec<SpoolEntry> {
    match bench.request(Request::Spool { after: SpoolId(0), limit: 100, due: None }) {
        Response::Spool(entries) => entries,
        other => panic!("{other:?}"),
    }
}

fn create(name: &str) -> Request {
    Request::CreateFolder { mailbox: ADA, name: name.into(), purpose: FolderUse::None }
}

fn rename(from: &str, to: &str) -> Request {
    Request::RenameFolder { mailbox: ADA, from: from.into(), to: to.into() }
}

fn remove(name: &str) -> Request {
    Request::RemoveFolder { mailbox: ADA, name: name.into() }
}

#[test]
fn new_mailbox_has_standard_folders() {
    let mut bench = TestBench::with_ada();
    assert_eq!(folder_names(&mut bench), ["Archive", "Drafts", "INBOX", "Junk", "Sent", "Trash"]);
    let inbox = bench.folder(ADA, "inbox");
    assert_eq!((inbox.purpose, inbox.exists, inbox.uid_next), (FolderUse::Inbox, 0, 1));
    let again =
        Request::CreateMailbox { mailbox: ADA, quota: Quota { bytes: Some(5), items: None } };
    assert_eq!(bench.request(again), Response::Done);
    let response = bench.request(Request::Quota { mailbox: ADA });
    let quota = Quota { bytes: Some(5), items: None };
    assert_eq!(response, Response::Quota { usage: Usage::default(), quota });
}

#[test]
fn invalid_folder_requests_are_rejected() {
    let mut bench = TestBench::with_ada();
    use Refusal::*;
    for (request, refusal) in [
        (create("a/b/c"), None),
        (create("a/b"), Some(FolderExists)),
        (create("inbox"), Some(FolderExists)),
        (create("x//y"), Some(BadName)),
        (rename("a", "z/a"), None),
        (rename("a", "q"), Some(NoSuchFolder)),
        (rename("z/a", "Trash"), Some(FolderExists)),
        (rename("z", "z/a/y"), Some(BadName)),
        (remove("z/a"), Some(FolderInUse)),
        (remove("z/a/b/c"), None),
        (remove("INBOX"), Some(FolderInUse)),
        (remove("nowhere"), Some(NoSuchFolder)),
        (Request::RemoveMailbox { mailbox: BOB }, Some(NoSuchMailbox(BOB))),
        (Request::SpoolRemove { id: SpoolId(7) }, Some(NotFound)),
    ] {
        let response = bench.request(request.clone());
        let refused = match response {
            Response::Refused(refusal) => Some(refusal),
            _ => None,
        };
        assert_eq!(refused, refusal, "{request:?}");
    }
    let own: Vec<_> =
        folder_names(&mut bench).into_iter().filter(|name| name.starts_with('z')).collect();
    assert_eq!(own, ["z", "z/a", "z/a/b"]);
}

#[test]
fn uid_validity_is_never_used_twice() {
    let mut bench = TestBench::with_ada();
    bench.request_ok(create("x"));
    let first = bench.folder(ADA, "x").uid_validity;
    bench.request_ok(remove("x"));
    bench.request_ok(create("x"));
    let second = bench.folder(ADA, "x").uid_validity;
    assert!(second > first);
    bench.request_ok(Request::RemoveMailbox { mailbox: ADA });
    bench.request_ok(Request::CreateMailbox { mailbox: ADA, quota: Quota::default() });
    assert!(bench.folder(ADA, "INBOX").uid_validity > second);
}

#[test]
fn renaming_inbox_moves_its_items_and_leaves_it_empty() {
    let mut bench = TestBench::with_ada();
    bench.append(ADA, "INBOX", &["one", "two"]);
    let before = bench.folder(ADA, "INBOX");
    assert_eq!(bench.uids(ADA, before.id), [1, 2]);
    bench.request_ok(rename("INBOX", "old/2026"));
    let inbox = bench.folder(ADA, "INBOX");
    assert_eq!((inbox.id, inbox.exists, inbox.size, inbox.unseen), (before.id, 0, 0, 0));
    assert_eq!(inbox.uid_next, before.uid_next);
    let old = bench.folder(ADA, "old/2026");
    assert_eq!((old.exists, old.size, old.unseen), (2, 6, 2));
    assert_eq!(bench.uids(ADA, old.id), [1, 2]);
    assert_eq!(bench.uids(ADA, inbox.id), [0; 0]);
    let since = before.highest_modseq;
    let response = bench.request(Request::Changes { mailbox: ADA, folder: inbox.id, since });
    let Response::Changes { changed, vanished, .. } = response else { panic!("{response:?}") };
    assert_eq!((changed, vanished), (vec![], uid_set(&[1, 2])));
}

#[test]
fn append_flags_copy_move_and_expunge_update_counters() {
    let mut bench = TestBench::with_ada();
    assert_eq!(bench.append(ADA, "INBOX", &["one", "three", "seventeen"]), [1, 2, 3]);
    let inbox = bench.folder(ADA, "INBOX");
    assert_eq!((inbox.exists, inbox.unseen, inbox.size, inbox.uid_next), (3, 3, 17, 4));
    let change = Request::SetFlags {
        mailbox: ADA,
        folder: inbox.id,
        uids: uid_set(&[2, 3, 9]),
        change: FlagChange::Add,
        flags: flags(Flags::SEEN | Flags::DELETED, &["$Work"]),
        unchanged_since: None,
    };
    let response = bench.request(change.clone());
    let Response::Flagged { changed, conflicting } = response else { panic!("{response:?}") };
    assert_eq!(changed.iter().map(|item| item.uid).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(changed[0].flags, flags(9, &["$Work"]));
    assert!(conflicting.is_empty());
    // Repeating the request changes nothing.
    let response = bench.request(change);
    assert_eq!(response, Response::Flagged { changed: vec![], conflicting: UidSet::default() });
    let copy = Request::Copy {
        mailbox: ADA,
        folder: inbox.id,
        uids: uid_set(&[1, 2]),
        to: "Archive".into(),
    };
    let response = bench.request(copy);
    let Response::Copied { uids, .. } = response else { panic!("{response:?}") };
    assert_eq!(uids, [(1, 1), (2, 2)]);
    let moved =
        Request::Move { mailbox: ADA, folder: inbox.id, uids: uid_set(&[2]), to: "Archive".into() };
    let response = bench.request(moved);
    let Response::Copied { uids, .. } = response else { panic!("{response:?}") };
    assert_eq!(uids, [(2, 3)]);
    let response = bench.request(Request::Expunge { mailbox: ADA, folder: inbox.id, uids: None });
    let Response::Expunged { uids, modseq } = response else { panic!("{response:?}") };
    assert_eq!(uids, uid_set(&[3]));
    let inbox = bench.folder(ADA, "INBOX");
    assert_eq!(inbox.highest_modseq, modseq);
    assert_eq!((inbox.exists, inbox.unseen, inbox.deleted, inbox.size), (1, 1, 0, 3));
    let archive = bench.folder(ADA, "Archive");
    assert_eq!((archive.exists, archive.unseen, archive.deleted, archive.size), (3, 1, 2, 13));
    assert_eq!(usage(&mut bench, ADA), Usage { bytes: 16, items: 4 });
    // The body "seventeen" was deleted with the last item that referred to it.
    assert_eq!(bench.row_count("bodies"), 2);
}

#[test]
fn unchanged_since_leaves_changed_items_alone() {
    let mut bench = TestBench::with_ada();
    bench.append(ADA, "INBOX", &["one"]);
    let inbox = bench.folder(ADA, "INBOX");
    bench.append(ADA, "INBOX", &["two"]);
    let change = Request::SetFlags {
        mailbox: ADA,
        folder: inbox.id,
        uids: UidSet(vec![ALL]),
        change: FlagChange::Add,
        flags: flags(Flags::FLAGGED, &[]),
        unchanged_since: Some(inbox.highest_modseq),
    };
    let response = bench.request(change);
    let Response::Flagged { changed, conflicting } = response else { panic!("{response:?}") };
    assert_eq!(changed.iter().map(|item| item.uid).collect::<Vec<_>>(), [1]);
    assert_eq!(conflicting, uid_set(&[2]));
}

#[test]
fn retried_request_is_applied_once_and_gets_cached_response() {
    let mut bench = TestBench::with_ada();
    let call = Call {
        id: RequestId(u128::MAX),
        at: bench.now,
        request: Request::Append {
            mailbox: ADA,
            folder: "INBOX".into(),
            messages: vec![new_item(b"once", 0, &[])],
        },
    };
    let first = bench.call(call.clone());
    bench.append(ADA, "INBOX", &["between"]);
    assert_eq!(bench.call(call.clone()), first);
    let mut bench = bench.restart();
    assert_eq!(bench.call(call), first);
    assert_eq!(bench.folder(ADA, "INBOX").exists, 2);
}

#[test]
fn uids_are_not_used_again_after_a_restart() {
    let mut bench = TestBench::with_ada();
    bench.append(ADA, "INBOX", &["one", "two"]);
    let inbox = bench.folder(ADA, "INBOX").id;
    let all = UidSet(vec![ALL]);
    bench.request_ok(Request::Move { mailbox: ADA, folder: inbox, uids: all, to: "Trash".into() });
    let mut bench = bench.restart();
    assert_eq!(bench.append(ADA, "INBOX", &["three"]), [3]);
}

#[test]
fn delivery_to_several_recipients_is_atomic() {
    let mut bench = TestBench::with_ada();
    let both = || vec![local(ADA), local(BOB), local(ADA)];
    let response = bench.request(deliver(both(), vec![relay("x@y")], "hello"));
    assert_eq!(response, Response::Refused(Refusal::NoSuchMailbox(BOB)));
    let quota = Quota { bytes: Some(4), items: None };
    bench.request_ok(Request::CreateMailbox { mailbox: BOB, quota });
    let response = bench.request(deliver(both(), vec![relay("x@y")], "hello"));
    assert_eq!(response, Response::Refused(Refusal::OverQuota(vec![BOB])));
    assert_eq!((usage(&mut bench, ADA).items, spool_entries(&mut bench).len()), (0, 0));
    bench.request_ok(Request::CreateMailbox {
        mailbox: BOB,
        quota: Quota { bytes: None, items: Some(1) },
    });
    let response = bench.request(deliver(both(), vec![relay("x@y")], "hello"));
    assert_eq!(response, Response::Accepted { spool: Some(SpoolId(1)) });
    assert_eq!((usage(&mut bench, ADA).items, usage(&mut bench, BOB).items), (1, 1));
    assert_eq!(bench.row_count("bodies"), 1);
    let response = bench.request(deliver(both(), vec![], "hello"));
    assert_eq!(response, Response::Refused(Refusal::OverQuota(vec![BOB])));
    let response = bench.request(deliver(vec![], vec![], "hello"));
    assert!(matches!(response, Response::Refused(Refusal::Limit(_))), "{response:?}");
}

#[test]
fn spool_keeps_only_pending_recipients() {
    let mut bench = TestBench::with_ada();
    bench.request_ok(deliver(vec![], vec![relay("a@x"), relay("b@x")], "hello"));
    let entry = spool_entries(&mut bench).remove(0);
    assert_eq!((entry.id, entry.due, entry.size), (SpoolId(1), bench.now, 5));
    assert_eq!(bench.request(Request::SpoolBody { id: entry.id }), Response::Body("hello".into()));
    let due = Some(Timestamp(bench.now.0 - 3_600_000));
    let response = bench.request(Request::Spool { after: SpoolId(0), limit: 9, due });
    assert_eq!(
        response,
        Response::Spool(vec![entry.clone()]),
        "a clock that is behind is no reason to wait"
    );
    let later = Timestamp(bench.now.0 + 60_000);
    let deferred = SpoolOutcome::Deferred { error: "421 busy".into(), delay_reported: true };
    let report = DsnMessage {
        local: vec![local(ADA), local(BOB)],
        relay: vec![],
        message: Message("dsn".into()),
    };
    bench.request_ok(Request::SpoolUpdate {
        id: entry.id,
        outcomes: vec![("a@x".into(), SpoolOutcome::Done), ("b@x".into(), deferred)],
        due: later,
        dsn: Some(Box::new(report)),
    });
    let entry = spool_entries(&mut bench).remove(0);
    assert_eq!((entry.due, entry.recipients.len()), (later, 1));
    assert_eq!((entry.recipients[0].attempts, entry.recipients[0].delay_reported), (1, true));
    assert_eq!(usage(&mut bench, ADA).items, 1);
    let due = Some(bench.now);
    let response = bench.request(Request::Spool { after: SpoolId(0), limit: 9, due });
    assert_eq!(response, Response::Spool(vec![]));
    // An entry that is due in a year is listed immediately, because either the clock that scheduled
    // it or the local clock must be wrong.
    for (due, listed) in [(bench.now.0 + 31_536_000_000, 1), (later.0, 0)] {
        let due = Timestamp(due);
        let id = entry.id;
        bench.request_ok(Request::SpoolUpdate { id, outcomes: vec![], due, dsn: None });
        let due = Some(bench.now);
        match bench.request(Request::Spool { after: SpoolId(0), limit: 9, due }) {
            Response::Spool(entries) => assert_eq!(entries.len(), listed, "{due:?}"),
            other => panic!("{other:?}"),
        }
    }
    bench.request_ok(Request::SpoolRetry { id: None });
    assert_eq!(spool_entries(&mut bench)[0].due, bench.now);
    bench.request_ok(Request::SpoolUpdate {
        id: entry.id,
        outcomes: vec![("b@x".into(), SpoolOutcome::Done)],
        due: later,
        dsn: None,
    });
    assert_eq!(spool_entries(&mut bench), []);
    assert_eq!(bench.row_count("bodies"), 1); // Only the body of the DSN remains.
    bench.request_ok(deliver(vec![], vec![relay("c@x")], "bye"));
    assert_eq!(spool_entries(&mut bench)[0].id, SpoolId(2));
    bench.request_ok(Request::SpoolRemove { id: SpoolId(2) });
    assert_eq!(spool_entries(&mut bench), []);
}

#[test]
fn changes_emit_events() {
    let mut bench = TestBench::with_ada();
    bench.append(ADA, "INBOX", &["one"]);
    let inbox = bench.folder(ADA, "INBOX");
    bench.request_ok(deliver(vec![], vec![relay("c@x")], "bye"));
    let events: Vec<_> = std::iter::from_fn(|| bench.events.try_recv().ok()).collect();
    let (mailbox, folder, modseq) = (ADA, inbox.id, inbox.highest_modseq);
    let expected =
        [Event::Folders { mailbox }, Event::Folder { mailbox, folder, modseq }, Event::Spool];
    assert_eq!(events, expected);
}

#[test]
fn undecodable_command_is_rejected_and_next_is_applied() {
    let mut bench = TestBench::with_ada();
    let responses = bench.apply(vec![
        Bytes::new(),
        Bytes::from_static(&[99, 1, 2]),
        Bytes::from_static(&[1, 255, 255]),
    ]);
    assert!(
        responses.iter().all(|response| matches!(response, Response::Refused(Refusal::Limit(_))))
    );
    bench.append(ADA, "INBOX", &["one"]);
}

#[test]
fn removing_a_mailbox_leaves_nothing_behind() {
    let mut bench = TestBench::with_ada();
    let large = "x".repeat(crate::Store::INLINE_BODY + 1);
    bench.append(ADA, "INBOX", &["one", "two", &large]);
    bench.request_ok(Request::RemoveMailbox { mailbox: ADA });
    for table in
        ["items", "bodies", "small_bodies", "structures", "mailbox_bodies", "folders", "tombstones"]
    {
        assert_eq!(bench.row_count(table), 0, "{table}");
    }
}
