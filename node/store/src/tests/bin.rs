//! Tests recoverable items: which deletions are retained, who can see them, and how they are
//! recovered.

mod along;
mod going;
mod objects;
mod running;
mod trail;

use super::*;
use crate::{
    Actor, Among, BinAnswer, BinChange, BinId, BinQuestion, Binned, Edit, EmailChange, FlagChange,
    FolderChange, FolderUse, Keep, May, Pick, Refusal, Taken, Usage,
    bin::DAY,
    machine::{PORTION, fuzz},
};

const MONTH: Keep = Keep { days: 30, held: false };
const HELD: Keep = Keep { days: 0, held: true };

fn ada() -> Actor {
    let actor = Actor::client(ADA, "ada@example.test".into(), "IMAP", [192, 0, 2, 7].into());
    Actor { program: "Mailer 3".into(), ..actor }
}

/// Wraps a request with Ada as its actor and with a retention policy, as `Stores` does.
fn acted(keep: Keep, request: Request) -> Request {
    Request::Act { by: Box::new(ada()), keep, request: Box::new(request) }
}

fn letter(subject: &str) -> String {
    format!(
        "From: Bob <bob@example.test>\r\nSubject: {subject}\r\nMessage-ID: <{subject}@x>\r\n\r\n"
    )
}

fn letters(count: usize) -> Vec<String> {
    (0..count).map(|number| letter(&format!("n{number}"))).collect()
}

fn discard(name: &str) -> Request {
    Request::ChangeFolder { mailbox: ADA, change: FolderChange::Discard { name: name.into() } }
}

fn rename(from: &str, to: &str) -> Request {
    let change = FolderChange::Rename { from: from.into(), to: to.into() };
    Request::ChangeFolder { mailbox: ADA, change }
}

fn from(folder: &str) -> Pick {
    Pick { folder: Some(folder.into()), ..Pick::default() }
}

fn subjects(items: &[Binned]) -> Vec<&str> {
    items.iter().map(|item| item.summary.subject.as_str()).collect()
}

/// These helpers use Ada's mailbox unless they take a mailbox as an argument.
impl Bench {
    fn act(&mut self, request: Request) {
        self.done(acted(MONTH, request));
    }

    /// Appends messages to a folder, creating the folder if necessary.
    fn fill(&mut self, folder: &str, texts: &[String]) -> Vec<Uid> {
        let (name, purpose) = (folder.to_owned(), FolderUse::None);
        self.request(Request::CreateFolder { mailbox: ADA, name, purpose });
        let texts: Vec<_> = texts.iter().map(String::as_str).collect();
        texts.chunks(1000).flat_map(|some| self.append(ADA, folder, some)).collect()
    }

    fn removal(&mut self, folder: &str, uids: &[Uid]) -> Request {
        Request::Remove { mailbox: ADA, folder: self.folder(ADA, folder).id, uids: set(uids) }
    }

    fn delete(&mut self, folder: &str, subject: &str) {
        let uids = self.fill(folder, &[letter(subject)]);
        let request = self.removal(folder, &uids);
        self.act(request);
    }

    fn about(&mut self, mailbox: MailboxId, question: BinQuestion) -> BinAnswer {
        match self.request(Request::Bin { mailbox, question }) {
            Response::Bin(answer) => answer,
            other => panic!("{other:?}"),
        }
    }

    fn found(&mut self, mailbox: MailboxId, pick: &Pick, text: &str, limit: u32) -> Vec<Binned> {
        let (mut all, mut after) = (Vec::new(), None);
        loop {
            let question =
                BinQuestion::Items { pick: pick.clone(), text: text.into(), after, limit };
            let BinAnswer::Items(page) = self.about(mailbox, question) else { panic!() };
            all.extend(page.items);
            after = page.next;
            if after.is_none() {
                return all;
            }
        }
    }

    fn bin(&mut self) -> Vec<Binned> {
        self.found(ADA, &Pick::default(), "", 1000)
    }

    fn take(&mut self, mailbox: MailboxId, keep: Keep, change: BinChange) -> Taken {
        match self.request(acted(keep, Request::ChangeBin { mailbox, change })) {
            Response::Bin(BinAnswer::Taken(taken)) => taken,
            other => panic!("{other:?}"),
        }
    }

    /// Recovers one batch of items.
    fn recover(&mut self, pick: Pick, to: Option<&str>) -> Taken {
        self.take(ADA, MONTH, BinChange::Recover { pick, to: to.map(Into::into) })
    }

    fn usage(&mut self, mailbox: MailboxId) -> Usage {
        let Response::Quota { usage, .. } = self.request(Request::Quota { mailbox }) else {
            panic!()
        };
        usage
    }

    fn names(&mut self) -> Vec<String> {
        let Response::Folders(all) = self.request(Request::Folders { mailbox: ADA }) else {
            panic!()
        };
        all.into_iter().filter(Folder::is_there).map(|folder| folder.name).collect()
    }

    fn sweep_all(&mut self) {
        while self.request(Request::Sweep) == Response::More(true) {}
        fuzz::check(self.reader(), "swept");
    }
}

#[test]
fn what_is_expunged_counts_for_no_quota_and_comes_back_once_with_flags_and_date() {
    let mut bench = Bench::with_ada();
    let mut new = new_item(letter("offer").as_bytes(), Flags::FLAGGED | Flags::DELETED, &["$Work"]);
    new.received = Timestamp(12_345);
    bench.done(Request::Append { mailbox: ADA, folder: "Trash".into(), messages: vec![new] });
    let (folder, names) = (bench.folder(ADA, "Trash").id, bench.names());
    bench.act(Request::Expunge { mailbox: ADA, folder, uids: None });
    assert_eq!((bench.usage(ADA), bench.uids(ADA, folder)), (Usage::default(), vec![]));
    assert_eq!(bench.names(), names);
    let others = bench.request(Request::ObjectFolders { mailbox: ADA, viewer: None });
    assert_eq!(others, Response::ObjectFolders(Vec::new()));
    let mut bench = bench.restart();
    let [one] = &bench.bin()[..] else { panic!() };
    assert_eq!((one.from.name.as_str(), one.by.as_str()), ("Trash", "ada@example.test"));
    assert_eq!((one.deleted, one.summary.sender.as_str()), (bench.now, "Bob <bob@example.test>"));
    assert_eq!(one.id.to_string().parse::<BinId>(), Ok(one.id));

    let pick = Pick { items: Some(vec![one.id]), ..Pick::default() };
    let taken = bench.recover(pick.clone(), None);
    assert_eq!((taken.items, taken.folders), (1, vec!["Trash".to_owned()]));
    assert_eq!(bench.recover(pick, None), Taken::default());
    let [back] = &bench.items(ADA, folder)[..] else { panic!() };
    assert_eq!(
        (&back.flags, back.received),
        (&flags(Flags::FLAGGED, &["$Work"]), Timestamp(12_345))
    );
    assert_eq!((back.uid, back.body, bench.usage(ADA).items), (2, one.body, 1));
    assert!(bench.bin().is_empty());
    bench.sweep_all();
    assert_eq!((bench.rows("folders"), bench.rows("properties")), (6, 0));
}

#[test]
fn a_deleted_folder_takes_no_time_is_closed_to_all_and_comes_back_with_those_below_it() {
    let mut bench = Bench::with_ada();
    bench.fill("Work/2026", &letters(PORTION + 20));
    bench.fill("Work/2025", &[letter("old")]);
    bench.delete("Workshop", "other");
    bench.number();
    let folder = bench.folder(ADA, "Work/2026").id;
    let before = bench.items(ADA, folder);
    let rows = |bench: &Bench| -> String {
        let sql = "SELECT group_concat(folder || ' ' || uid || ' ' || modseq) FROM items";
        bench.reader().query_row(sql, [], |row| row.get(0)).unwrap()
    };
    let untouched = rows(&bench);
    ["Work/2026", "Work/2025", "Work"].into_iter().for_each(|name| bench.act(discard(name)));
    bench.sweep_all();
    assert_eq!(rows(&bench), untouched, "no item is written");
    assert_eq!(bench.usage(ADA), Usage::default());
    assert!(bench.emails(&Among::All).is_empty());
    let (mailbox, uids, parts) = (ADA, UidSet(vec![ALL]), Parts::default());
    let (change, flags) = (FlagChange::Add, flags(1, &[]));
    for request in [
        Request::Items { mailbox, folder, uids: uids.clone(), parts, changed_since: 0 },
        Request::Changes { mailbox, folder, since: 0 },
        Request::Search { mailbox, folder, query: Query::All },
        Request::Marks { mailbox, folder, uids: uids.clone() },
        Request::ObjectChanges { mailbox, folder, since: 0, limit: 9 },
        Request::Copy { mailbox, folder, uids: uids.clone(), to: "INBOX".into() },
        Request::Remove { mailbox, folder, uids: uids.clone() },
        Request::SetFlags { mailbox, folder, uids, change, flags, unchanged_since: None },
        Request::ChangeObjects { mailbox, change: crate::ObjectChange::Discard { folder } },
        Request::Folder { mailbox, name: format!("/bin/{}", folder.0) },
    ] {
        let answer = bench.request(request.clone());
        assert_eq!(answer, Response::Refused(Refusal::NoSuchFolder), "{request:?}");
    }
    let BinAnswer::Folders(gone) = bench.about(ADA, BinQuestion::Folders) else { panic!() };
    let gone: Vec<_> =
        gone.iter().map(|one| (&*one.from.name, one.items, one.from.is_gone)).collect();
    assert_eq!(gone, [("Work/2025", 1, true), ("Work/2026", 520, true), ("Workshop", 1, false)]);

    assert!(bench.recover(from("Work"), None).more);
    let mut bench = bench.restart();
    assert!(!bench.recover(from("Work"), None).more);
    assert_eq!(subjects(&bench.bin()), ["other"]);
    let anew = bench.folder(ADA, "Work/2026");
    let bodies = |items: &[Item]| items.iter().map(|item| item.body).collect::<Vec<_>>();
    assert_eq!(bodies(&bench.items(ADA, anew.id)), bodies(&before));
    assert!(anew.subscribed && bench.folder(ADA, "Work/2025").exists == 1);
    bench.number();
    assert_eq!(bench.emails(&Among::All).len(), 521);
    bench.sweep_all();
}

#[test]
fn things_come_back_by_time_into_a_renamed_folder_or_a_named_one() {
    let mut bench = Bench::with_ada();
    for (folder, subject) in [("a", "one"), ("INBOX", "two"), ("a", "three"), ("a", "four")] {
        bench.now.0 += 1000;
        bench.delete(folder, subject);
    }
    assert_eq!(
        subjects(&bench.found(ADA, &Pick::default(), "", 1)),
        ["four", "three", "two", "one"]
    );
    assert_eq!(subjects(&bench.found(ADA, &from("a"), "O@X", 1)), [""; 0]);
    assert_eq!(subjects(&bench.found(ADA, &from("a"), "E@X", 1)), ["three", "one"]);
    bench.act(rename("a", "b"));
    let since = |back: u64, bench: &Bench| Pick {
        since: Some(Timestamp(bench.now.0 - back)),
        ..Pick::default()
    };
    assert_eq!(bench.recover(since(0, &bench), None).folders, ["b"]);
    let change = BinChange::Recover { pick: Pick::default(), to: Some("x//y".into()) };
    let refused = bench.request(acted(MONTH, Request::ChangeBin { mailbox: ADA, change }));
    assert_eq!(refused, Response::Refused(Refusal::BadName));
    assert_eq!(bench.recover(since(2000, &bench), Some("Found/again")).items, 2);
    assert_eq!(bench.folder(ADA, "Found/again").exists, 2);
    assert_eq!(subjects(&bench.bin()), ["one"]);
    bench.sweep_all();
}

#[test]
fn a_full_mailbox_gets_what_fits_and_the_rest_stays() {
    let mut bench = Bench::with_ada();
    let uids = bench.fill("INBOX", &letters(5));
    let request = bench.removal("INBOX", &uids);
    bench.act(request);
    let limit =
        |items| Request::CreateMailbox { mailbox: ADA, quota: Quota { bytes: None, items } };
    bench.done(limit(Some(2)));
    let taken = bench.recover(Pick::default(), None);
    assert_eq!((taken.items, taken.is_full, taken.more, bench.bin().len()), (2, true, false, 3));
    bench.done(limit(None));
    assert_eq!(bench.recover(Pick::default(), None).items, 3);
}

#[test]
fn what_was_moved_by_a_copy_is_not_in_the_bin_until_its_last_copy_goes() {
    let mut bench = Bench::with_ada();
    let uids = bench.fill("INBOX", &[letter("moved"), letter("deleted")]);
    let folder = bench.folder(ADA, "INBOX").id;
    bench.done(Request::CopyWithin { mailbox: ADA, folder, uids: set(&[1]), to: "Trash".into() });
    // An upload does not count as a copy, because it expires after a day.
    let change = EmailChange::Upload(Message(letter("deleted").into()));
    bench.done(Request::ChangeEmails { mailbox: ADA, change });
    let request = bench.removal("INBOX", &uids);
    bench.act(request);
    assert_eq!(subjects(&bench.bin()), ["deleted"]);
    bench.number();
    let edits = vec![(bench.emails(&Among::All)[0].id, Edit::Destroy)];
    let change = EmailChange::Edit { edits, only_in: None, may: May::default() };
    bench.act(Request::ChangeEmails { mailbox: ADA, change });
    assert_eq!(subjects(&bench.found(ADA, &from("Trash"), "", 9)), ["moved"]);
    // An existing recoverable item does not count as a copy either, because it expires sooner.
    bench.delete("INBOX", "moved");
    assert_eq!(bench.bin().len(), 3);
    bench.sweep_all();
}

#[test]
fn drafts_that_were_replaced_or_sent_are_kept_out_of_sight() {
    let mut bench = Bench::with_ada();
    let version =
        |id: &str, text: &str| format!("Subject: plan\r\nMessage-ID: <{id}>\r\n\r\n{text}");
    bench.fill("Drafts", &[version("1", "a"), version("2", "ab"), letter("given up")]);
    let request = bench.removal("Drafts", &[1, 3]);
    bench.act(request);
    bench.fill("Sent", &[version("2", "abc").replace("plan", "the plan")]);
    let request = bench.removal("Drafts", &[2]);
    bench.act(request);
    assert_eq!(subjects(&bench.bin()), ["given up"]);
    assert_eq!(bench.recover(Pick::default(), None).items, 1);
    let replaced = bench.found(ADA, &Pick { replaced: true, ..Pick::default() }, "", 9);
    assert_eq!(subjects(&replaced), ["plan", "plan"]);
    let pick = Pick { items: Some(vec![replaced[0].id]), ..Pick::default() };
    assert_eq!(bench.recover(pick, None).folders, ["Drafts"]);
}

#[test]
fn requests_of_level_11_and_a_bin_that_is_off_keep_nothing() {
    for keep in [None, Some(Keep::default())] {
        let mut bench = Bench::with_ada();
        bench.fill("a", &letters(3));
        for request in [bench.removal("a", &[1]), discard("a")] {
            bench.done(keep.map_or(request.clone(), |keep| acted(keep, request)));
        }
        bench.sweep_all();
        let left =
            ["items", "bodies", "properties", "folders", "trail"].map(|name| bench.rows(name));
        assert_eq!(left, [0, 0, 0, 6, if keep.is_some() { 2 } else { 0 }]);
    }
}
