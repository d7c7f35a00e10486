//! Tests recoverable items: which deletions are retained, who can see them, and how they are
//! recovered.

mod audit_log;
mod expiry;
mod live_store;
mod move_and_transfer;
mod objects;
mod scopes;

use super::*;
use crate::{
    Actor, DeletedItemRetention, EmailChange, EmailEdit, EmailRights, FlagChange, FolderChange,
    FolderScope, FolderUse, RecoverableChange, RecoverableFilter, RecoverableItem,
    RecoverableItemId, RecoverableQuery, RecoverableResponse, RecoveryResult, Refusal, Usage,
    api::DAY_MILLIS,
    machine::{BATCH_SIZE, fuzz},
};

const RETAIN_30_DAYS: DeletedItemRetention = DeletedItemRetention { days: 30, on_hold: false };
const ON_HOLD: DeletedItemRetention = DeletedItemRetention { days: 0, on_hold: true };

fn ada() -> Actor {
    let actor = Actor::client(ADA, "ada@example.test".into(), "IMAP", [192, 0, 2, 7].into());
    Actor { user_agent: "Mailer 3".into(), ..actor }
}

/// Wraps a request with Ada as its actor and with a retention policy, as `Stores` does.
fn with_actor(retention: DeletedItemRetention, request: Request) -> Request {
    Request::Audited { by: Box::new(ada()), retention, request: Box::new(request) }
}

fn message(subject: &str) -> String {
    format!(
        "From: Bob <bob@example.test>\r\nSubject: {subject}\r\nMessage-ID: <{subject}@x>\r\n\r\n"
    )
}

fn messages(count: usize) -> Vec<String> {
    (0..count).map(|number| message(&format!("n{number}"))).collect()
}

fn discard(name: &str) -> Request {
    Request::ChangeFolder { mailbox: ADA, change: FolderChange::Discard { name: name.into() } }
}

fn rename(from: &str, to: &str) -> Request {
    let change = FolderChange::Rename { from: from.into(), to: to.into() };
    Request::ChangeFolder { mailbox: ADA, change }
}

fn pick_folder(folder: &str) -> RecoverableFilter {
    RecoverableFilter { folder: Some(folder.into()), ..RecoverableFilter::default() }
}

fn subjects(items: &[RecoverableItem]) -> Vec<&str> {
    items.iter().map(|item| item.summary.subject.as_str()).collect()
}

/// These helpers use Ada's mailbox unless they take a mailbox as an argument.
impl TestBench {
    fn request_as_ada(&mut self, request: Request) {
        self.request_ok(with_actor(RETAIN_30_DAYS, request));
    }

    /// Appends messages to a folder, creating the folder if necessary.
    fn fill(&mut self, folder: &str, texts: &[String]) -> Vec<Uid> {
        let (name, purpose) = (folder.to_owned(), FolderUse::None);
        self.request(Request::CreateFolder { mailbox: ADA, name, purpose });
        let texts: Vec<_> = texts.iter().map(String::as_str).collect();
        texts.chunks(1000).flat_map(|some| self.append(ADA, folder, some)).collect()
    }

    fn remove_request(&mut self, folder: &str, uids: &[Uid]) -> Request {
        Request::Remove { mailbox: ADA, folder: self.folder(ADA, folder).id, uids: uid_set(uids) }
    }

    fn append_and_delete(&mut self, folder: &str, subject: &str) {
        let uids = self.fill(folder, &[message(subject)]);
        let request = self.remove_request(folder, &uids);
        self.request_as_ada(request);
    }

    fn query_recoverable(
        &mut self,
        mailbox: MailboxId,
        query: RecoverableQuery,
    ) -> RecoverableResponse {
        match self.request(Request::Recoverable { mailbox, query }) {
            Response::Recoverable(response) => response,
            other => panic!("{other:?}"),
        }
    }

    fn search_recoverable(
        &mut self,
        mailbox: MailboxId,
        pick: &RecoverableFilter,
        text: &str,
        limit: u32,
    ) -> Vec<RecoverableItem> {
        let (mut all, mut after) = (Vec::new(), None);
        loop {
            let question =
                RecoverableQuery::Items { filter: pick.clone(), text: text.into(), after, limit };
            let RecoverableResponse::Items(page) = self.query_recoverable(mailbox, question) else {
                panic!()
            };
            all.extend(page.items);
            after = page.next;
            if after.is_none() {
                return all;
            }
        }
    }

    fn recoverable_items(&mut self) -> Vec<RecoverableItem> {
        self.search_recoverable(ADA, &RecoverableFilter::default(), "", 1000)
    }

    fn change_recoverable(
        &mut self,
        mailbox: MailboxId,
        retention: DeletedItemRetention,
        change: RecoverableChange,
    ) -> RecoveryResult {
        match self.request(with_actor(retention, Request::ChangeRecoverable { mailbox, change })) {
            Response::Recoverable(RecoverableResponse::Processed(taken)) => taken,
            other => panic!("{other:?}"),
        }
    }

    /// Recovers one batch of items.
    fn recover(&mut self, filter: RecoverableFilter, to: Option<&str>) -> RecoveryResult {
        self.change_recoverable(
            ADA,
            RETAIN_30_DAYS,
            RecoverableChange::Recover { filter, to: to.map(Into::into) },
        )
    }

    fn usage(&mut self, mailbox: MailboxId) -> Usage {
        let Response::Quota { usage, .. } = self.request(Request::Quota { mailbox }) else {
            panic!()
        };
        usage
    }

    fn folder_names(&mut self) -> Vec<String> {
        let Response::Folders(all) = self.request(Request::Folders { mailbox: ADA }) else {
            panic!()
        };
        all.into_iter().filter(Folder::is_present).map(|folder| folder.name).collect()
    }

    fn sweep_all(&mut self) {
        while self.request(Request::Sweep) == Response::More(true) {}
        fuzz::check(self.reader(), "swept");
    }
}

#[test]
fn expunged_item_frees_quota_and_is_recovered_once_with_metadata() {
    let mut bench = TestBench::with_ada();
    let mut new =
        new_item(message("offer").as_bytes(), Flags::FLAGGED | Flags::DELETED, &["$Work"]);
    new.received = Timestamp(12_345);
    bench.request_ok(Request::Append { mailbox: ADA, folder: "Trash".into(), messages: vec![new] });
    let (folder, names) = (bench.folder(ADA, "Trash").id, bench.folder_names());
    bench.request_as_ada(Request::Expunge { mailbox: ADA, folder, uids: None });
    assert_eq!((bench.usage(ADA), bench.uids(ADA, folder)), (Usage::default(), vec![]));
    assert_eq!(bench.folder_names(), names);
    let others = bench.request(Request::ObjectFolders { mailbox: ADA, viewer: None });
    assert_eq!(others, Response::ObjectFolders(Vec::new()));
    let mut bench = bench.restart();
    let [one] = &bench.recoverable_items()[..] else { panic!() };
    assert_eq!((one.from.name.as_str(), one.by.as_str()), ("Trash", "ada@example.test"));
    assert_eq!((one.deleted, one.summary.sender.as_str()), (bench.now, "Bob <bob@example.test>"));
    assert_eq!(one.id.to_string().parse::<RecoverableItemId>(), Ok(one.id));

    let pick = RecoverableFilter { items: Some(vec![one.id]), ..RecoverableFilter::default() };
    let taken = bench.recover(pick.clone(), None);
    assert_eq!((taken.items, taken.folders), (1, vec!["Trash".to_owned()]));
    assert_eq!(bench.recover(pick, None), RecoveryResult::default());
    let [recovered] = &bench.items(ADA, folder)[..] else { panic!() };
    assert_eq!(
        (&recovered.flags, recovered.received),
        (&flags(Flags::FLAGGED, &["$Work"]), Timestamp(12_345))
    );
    assert_eq!((recovered.uid, recovered.body, bench.usage(ADA).items), (2, one.body, 1));
    assert!(bench.recoverable_items().is_empty());
    bench.sweep_all();
    assert_eq!((bench.row_count("folders"), bench.row_count("properties")), (6, 0));
}

#[test]
fn deleted_folder_is_hidden_at_once_and_recovered_with_subfolders() {
    let mut bench = TestBench::with_ada();
    bench.fill("Work/2026", &messages(BATCH_SIZE + 20));
    bench.fill("Work/2025", &[message("old")]);
    bench.append_and_delete("Workshop", "other");
    bench.assign_email_ids();
    let folder = bench.folder(ADA, "Work/2026").id;
    let before = bench.items(ADA, folder);
    let rows = |bench: &TestBench| -> String {
        let sql = "SELECT group_concat(folder || ' ' || uid || ' ' || modseq) FROM items";
        bench.reader().query_row(sql, [], |row| row.get(0)).unwrap()
    };
    let untouched = rows(&bench);
    ["Work/2026", "Work/2025", "Work"]
        .into_iter()
        .for_each(|name| bench.request_as_ada(discard(name)));
    bench.sweep_all();
    assert_eq!(rows(&bench), untouched, "no item is written");
    assert_eq!(bench.usage(ADA), Usage::default());
    assert!(bench.emails(&FolderScope::All).is_empty());
    let (mailbox, uids, parts) = (ADA, UidSet(vec![ALL]), ItemParts::default());
    let (change, flags) = (FlagChange::Add, flags(1, &[]));
    for request in [
        Request::Items { mailbox, folder, uids: uids.clone(), parts, changed_since: 0 },
        Request::Changes { mailbox, folder, since: 0 },
        Request::Search { mailbox, folder, query: Query::All },
        Request::FetchFlags { mailbox, folder, uids: uids.clone() },
        Request::ObjectChanges { mailbox, folder, since: 0, limit: 9 },
        Request::Copy { mailbox, folder, uids: uids.clone(), to: "INBOX".into() },
        Request::Remove { mailbox, folder, uids: uids.clone() },
        Request::SetFlags { mailbox, folder, uids, change, flags, unchanged_since: None },
        Request::ChangeObjects { mailbox, change: crate::ObjectChange::DiscardFolder { folder } },
        Request::Folder { mailbox, name: format!("/bin/{}", folder.0) },
    ] {
        let response = bench.request(request.clone());
        assert_eq!(response, Response::Refused(Refusal::NoSuchFolder), "{request:?}");
    }
    let RecoverableResponse::Folders(gone) =
        bench.query_recoverable(ADA, RecoverableQuery::Folders)
    else {
        panic!()
    };
    let gone: Vec<_> =
        gone.iter().map(|one| (&*one.from.name, one.items, one.from.is_deleted)).collect();
    assert_eq!(gone, [("Work/2025", 1, true), ("Work/2026", 520, true), ("Workshop", 1, false)]);

    assert!(bench.recover(pick_folder("Work"), None).more);
    let mut bench = bench.restart();
    assert!(!bench.recover(pick_folder("Work"), None).more);
    assert_eq!(subjects(&bench.recoverable_items()), ["other"]);
    let recreated = bench.folder(ADA, "Work/2026");
    let bodies = |items: &[Item]| items.iter().map(|item| item.body).collect::<Vec<_>>();
    assert_eq!(bodies(&bench.items(ADA, recreated.id)), bodies(&before));
    assert!(recreated.subscribed && bench.folder(ADA, "Work/2025").exists == 1);
    bench.assign_email_ids();
    assert_eq!(bench.emails(&FolderScope::All).len(), 521);
    bench.sweep_all();
}

#[test]
fn items_are_recovered_by_time_into_renamed_or_chosen_folder() {
    let mut bench = TestBench::with_ada();
    for (folder, subject) in [("a", "one"), ("INBOX", "two"), ("a", "three"), ("a", "four")] {
        bench.now.0 += 1000;
        bench.append_and_delete(folder, subject);
    }
    assert_eq!(
        subjects(&bench.search_recoverable(ADA, &RecoverableFilter::default(), "", 1)),
        ["four", "three", "two", "one"]
    );
    assert_eq!(subjects(&bench.search_recoverable(ADA, &pick_folder("a"), "O@X", 1)), [""; 0]);
    assert_eq!(
        subjects(&bench.search_recoverable(ADA, &pick_folder("a"), "E@X", 1)),
        ["three", "one"]
    );
    bench.request_as_ada(rename("a", "b"));
    let since = |age: u64, bench: &TestBench| RecoverableFilter {
        since: Some(Timestamp(bench.now.0 - age)),
        ..RecoverableFilter::default()
    };
    assert_eq!(bench.recover(since(0, &bench), None).folders, ["b"]);
    let change = RecoverableChange::Recover {
        filter: RecoverableFilter::default(),
        to: Some("x//y".into()),
    };
    let refused = bench
        .request(with_actor(RETAIN_30_DAYS, Request::ChangeRecoverable { mailbox: ADA, change }));
    assert_eq!(refused, Response::Refused(Refusal::BadName));
    assert_eq!(bench.recover(since(2000, &bench), Some("Found/again")).items, 2);
    assert_eq!(bench.folder(ADA, "Found/again").exists, 2);
    assert_eq!(subjects(&bench.recoverable_items()), ["one"]);
    bench.sweep_all();
}

#[test]
fn recovery_stops_at_quota_and_keeps_remaining_items() {
    let mut bench = TestBench::with_ada();
    let uids = bench.fill("INBOX", &messages(5));
    let request = bench.remove_request("INBOX", &uids);
    bench.request_as_ada(request);
    let limit =
        |items| Request::CreateMailbox { mailbox: ADA, quota: Quota { bytes: None, items } };
    bench.request_ok(limit(Some(2)));
    let taken = bench.recover(RecoverableFilter::default(), None);
    assert_eq!(
        (taken.items, taken.is_over_quota, taken.more, bench.recoverable_items().len()),
        (2, true, false, 3)
    );
    bench.request_ok(limit(None));
    assert_eq!(bench.recover(RecoverableFilter::default(), None).items, 3);
}

#[test]
fn item_becomes_recoverable_only_when_its_last_copy_is_deleted() {
    let mut bench = TestBench::with_ada();
    let uids = bench.fill("INBOX", &[message("moved"), message("deleted")]);
    let folder = bench.folder(ADA, "INBOX").id;
    bench.request_ok(Request::CopyWithin {
        mailbox: ADA,
        folder,
        uids: uid_set(&[1]),
        to: "Trash".into(),
    });
    // An upload does not count as a copy, because it expires after a day.
    let change = EmailChange::Upload(Message(message("deleted").into()));
    bench.request_ok(Request::ChangeEmails { mailbox: ADA, change });
    let request = bench.remove_request("INBOX", &uids);
    bench.request_as_ada(request);
    assert_eq!(subjects(&bench.recoverable_items()), ["deleted"]);
    bench.assign_email_ids();
    let edits = vec![(bench.emails(&FolderScope::All)[0].id, EmailEdit::Destroy)];
    let change = EmailChange::Edit { edits, if_in_state: None, rights: EmailRights::default() };
    bench.request_as_ada(Request::ChangeEmails { mailbox: ADA, change });
    assert_eq!(subjects(&bench.search_recoverable(ADA, &pick_folder("Trash"), "", 9)), ["moved"]);
    // An existing recoverable item does not count as a copy either, because it expires sooner.
    bench.append_and_delete("INBOX", "moved");
    assert_eq!(bench.recoverable_items().len(), 3);
    bench.sweep_all();
}

#[test]
fn replaced_or_sent_drafts_are_retained_but_hidden() {
    let mut bench = TestBench::with_ada();
    let version =
        |id: &str, text: &str| format!("Subject: plan\r\nMessage-ID: <{id}>\r\n\r\n{text}");
    bench.fill("Drafts", &[version("1", "a"), version("2", "ab"), message("given up")]);
    let request = bench.remove_request("Drafts", &[1, 3]);
    bench.request_as_ada(request);
    bench.fill("Sent", &[version("2", "abc").replace("plan", "the plan")]);
    let request = bench.remove_request("Drafts", &[2]);
    bench.request_as_ada(request);
    assert_eq!(subjects(&bench.recoverable_items()), ["given up"]);
    assert_eq!(bench.recover(RecoverableFilter::default(), None).items, 1);
    let replaced = bench.search_recoverable(
        ADA,
        &RecoverableFilter { include_replaced: true, ..RecoverableFilter::default() },
        "",
        9,
    );
    assert_eq!(subjects(&replaced), ["plan", "plan"]);
    let pick =
        RecoverableFilter { items: Some(vec![replaced[0].id]), ..RecoverableFilter::default() };
    assert_eq!(bench.recover(pick, None).folders, ["Drafts"]);
}

#[test]
fn level_11_requests_and_disabled_retention_retain_nothing() {
    for retention in [None, Some(DeletedItemRetention::default())] {
        let mut bench = TestBench::with_ada();
        bench.fill("a", &messages(3));
        for request in [bench.remove_request("a", &[1]), discard("a")] {
            bench.request_ok(
                retention.map_or(request.clone(), |retention| with_actor(retention, request)),
            );
        }
        bench.sweep_all();
        let left =
            ["items", "bodies", "properties", "folders", "trail"].map(|name| bench.row_count(name));
        assert_eq!(left, [0, 0, 0, 6, if retention.is_some() { 2 } else { 0 }]);
    }
}
