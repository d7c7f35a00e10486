//! Tests mailbox transfer, in which the mailbox of a removed user becomes a folder of another user.

use super::{moving::World, *};
use crate::{BodyHash, FolderUse, MoveEnd, Refusal, machine::HANDED_OVER, machine::fuzz};

const UNDER: &str = "Deleted mailbox - ada@example.test";

fn hand_over() -> Request {
    Request::HandOver { mailbox: ADA, to: BOB, under: UNDER.into() }
}

fn messages(bench: &mut Bench, mailbox: MailboxId) -> u64 {
    match bench.request(Request::Quota { mailbox }) {
        Response::Quota { usage, .. } => usage.items,
        Response::Refused(Refusal::NoSuchMailbox(_)) => 0,
        other => panic!("{other:?}"),
    }
}

/// The attributes of each message that a transfer must preserve, by folder and in UID order.
type Content = Vec<(String, Vec<(BodyHash, Flags, Timestamp, u32)>)>;

fn content(bench: &mut Bench, mailbox: MailboxId) -> Content {
    let Response::Folders(folders) = bench.request(Request::Folders { mailbox }) else {
        panic!("no folders")
    };
    let mut all = Vec::new();
    for folder in folders {
        let mut found = Vec::new();
        // The items are read in pages because a response holds at most 1,000.
        for first in (1..folder.uid_next).step_by(1000) {
            let uids = UidSet(vec![(first, first + 999)]);
            let (folder, parts) = (folder.id, Parts::default());
            match bench.request(Request::Items { mailbox, folder, uids, parts, changed_since: 0 }) {
                Response::Items { items, .. } => found.extend(items),
                other => panic!("{other:?}"),
            }
        }
        let same = |item: Item| (item.body, item.flags, item.received, item.size);
        all.push((folder.name, found.into_iter().map(same).collect()));
    }
    all
}

/// Fills many of Ada's folders with messages of various kinds.
fn fill(bench: &mut Bench) {
    let deep = ["level"; 16].join("/");
    for name in ["work/old", "work/\u{e4}rger", &deep] {
        let purpose = FolderUse::None;
        bench.done(Request::CreateFolder { mailbox: ADA, name: name.into(), purpose });
    }
    let large = format!("Subject: large\r\n\r\n{}", "x".repeat(40_000));
    for (number, folder) in ["INBOX", "Sent", "work", "work/old", &deep].into_iter().enumerate() {
        let mut one =
            new_item(b"Date: Mon, 1 Jan 2024 10:00:00 +0000\r\n\r\n1", 1, &["$Forwarded"]);
        one.received = Timestamp(1_600_000_000_000 + number as u64);
        let messages = vec![one, new_item(large.as_bytes(), 4, &[])];
        bench.done(Request::Append { mailbox: ADA, folder: folder.into(), messages });
    }
    bench.append_many(ADA, "work", HANDED_OVER + 10);
    bench.append_many(ADA, "INBOX", HANDED_OVER * 2);
}

/// Runs the transfer to completion and calls `before` ahead of each batch.
fn to_the_end(bench: &mut Bench, mut before: impl FnMut(&mut Bench)) {
    for _ in 0..100 {
        before(bench);
        match bench.request(hand_over()) {
            Response::More(true) => fuzz::check(bench.reader(), "on the way"),
            Response::More(false) => return fuzz::check(bench.reader(), "in the end"),
            other => panic!("{other:?}"),
        }
    }
    panic!("it does not end");
}

#[test]
fn an_heir_gets_every_message_once_with_flags_and_dates_wherever_it_stops() {
    let mut bench = Bench::with_ada();
    let full = Quota { bytes: Some(10), items: Some(1) };
    bench.done(Request::CreateMailbox { mailbox: BOB, quota: full });
    fill(&mut bench);
    let before = content(&mut bench, ADA);
    let mut all = messages(&mut bench, ADA);
    let mut late = 0;
    loop {
        bench = bench.restart();
        // Mail that was accepted before the user was removed arrives during the transfer.
        if late < 2 {
            bench.append(ADA, "INBOX", &["Subject: late\r\n\r\n"]);
            (late, all) = (late + 1, all + 1);
        }
        let held = messages(&mut bench, BOB);
        let more = bench.request(hand_over());
        fuzz::check(bench.reader(), "on the way");
        assert_eq!(messages(&mut bench, ADA) + messages(&mut bench, BOB), all);
        assert!(messages(&mut bench, BOB) - held <= HANDED_OVER as u64, "too many at once");
        match more {
            Response::More(true) => {}
            Response::More(false) => break,
            other => panic!("{other:?}"),
        }
    }
    let after = content(&mut bench, BOB);
    let deep = ["level"; 16].join("/");
    for (name, mut items) in before {
        let found = match name == deep {
            // This folder is already at the maximum depth, so it cannot be nested one level deeper.
            true => after.iter().find(|(found, _)| found.starts_with(&format!("{UNDER}/level ("))),
            false => after.iter().find(|(found, _)| *found == format!("{UNDER}/{name}")),
        };
        let mut found = found.unwrap_or_else(|| panic!("{name} is missing")).1.clone();
        if name == "INBOX" {
            found.truncate(items.len());
        }
        // The order of identical messages does not matter.
        items.dedup();
        found.dedup();
        assert_eq!(found, items, "{name}");
    }
    assert!(after.iter().any(|(name, _)| name == UNDER));
    let purposes = match bench.request(Request::Folders { mailbox: BOB }) {
        Response::Folders(folders) => {
            folders.into_iter().filter(|one| one.purpose == FolderUse::Sent)
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(purposes.count(), 1, "one folder for sent mail");

    // A late request must not recreate the mailbox, because no user could reach it.
    let gone = Response::Refused(Refusal::NoSuchMailbox(ADA));
    let quota = Quota::default();
    for late in [
        hand_over(),
        Request::BeginMailbox { mailbox: ADA, quota },
        Request::CreateMailbox { mailbox: ADA, quota },
    ] {
        assert_eq!(bench.request(late), gone);
    }
}

#[test]
fn nothing_is_handed_over_to_nobody_to_oneself_or_into_an_inbox() {
    let mut bench = Bench::with_ada();
    bench.append(ADA, "INBOX", &["Subject: 1\r\n\r\n"]);
    assert_eq!(bench.request(hand_over()), Response::Refused(Refusal::NoSuchMailbox(BOB)));
    bench.done(Request::CreateMailbox { mailbox: BOB, quota: Quota::default() });
    for (to, under) in [(ADA, UNDER), (BOB, "inbox"), (BOB, "a/b"), (BOB, "")] {
        let request = Request::HandOver { mailbox: ADA, to, under: under.into() };
        assert_eq!(bench.request(request), Response::Refused(Refusal::BadName), "{under}");
    }
    assert_eq!(messages(&mut bench, ADA), 1);
}

#[tokio::test]
async fn a_mailbox_follows_an_heir_who_moves_to_another_store_meanwhile() {
    let world = World::new(2);
    let all = world.with(|inner| {
        fill(inner.bench(1));
        messages(inner.bench(1), ADA)
    });
    // Transfer one batch before every fourth request of the move, until the target mailbox is
    // frozen.
    let mut questions = 0;
    world.meanwhile(move |inner| {
        questions += 1;
        if questions % 4 == 1 && questions < 12 {
            inner.bench(1).request(hand_over());
        }
    });
    let wish = world.wish(1, BOB, 2);
    assert_eq!(world.drive_to_the_end(wish).await, MoveEnd::Moved);
    world.nothing_meanwhile();
    let (left, there) =
        world.with(|inner| (messages(inner.bench(1), ADA), messages(inner.bench(2), BOB)));
    assert!(left > 0 && there > 0, "{left} and {there}: it was under way");
    assert_eq!(left + there, all);
    let elsewhere = world.with(|inner| inner.bench(1).request(hand_over()));
    assert!(matches!(elsewhere, Response::Refused(Refusal::Moved { mailbox: BOB, .. })));

    let wish = world.wish(2, ADA, 2);
    assert_eq!(world.drive_to_the_end(wish).await, MoveEnd::Moved);
    world.with(|inner| {
        to_the_end(inner.bench(2), |_| {});
        assert_eq!(messages(inner.bench(2), BOB), all);
        inner.place.remove(&ADA);
    });
    world.check();
}
