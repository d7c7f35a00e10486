//! Tests mailbox transfer, in which the mailbox of a removed user becomes a folder of another user.

use super::{long::mailbox_move::MockCluster, *};
use crate::{
    BodyHash, FolderUse, MoveOutcome, Refusal, machine::TRANSFER_BATCH_SIZE, machine::fuzz,
};

const PARENT_FOLDER: &str = "Deleted mailbox - ada@example.test";

fn transfer_request() -> Request {
    Request::TransferMailbox { mailbox: ADA, to: BOB, under: PARENT_FOLDER.into() }
}

fn message_count(bench: &mut TestBench, mailbox: MailboxId) -> u64 {
    match bench.request(Request::Quota { mailbox }) {
        Response::Quota { usage, .. } => usage.items,
        Response::Refused(Refusal::NoSuchMailbox(_)) => 0,
        other => panic!("{other:?}"),
    }
}

/// The attributes of each message that a transfer must preserve, by folder and in UID order.
type MailboxContent = Vec<(String, Vec<(BodyHash, Flags, Timestamp, u32)>)>;

fn content(bench: &mut TestBench, mailbox: MailboxId) -> MailboxContent {
    let Response::Folders(folders) = bench.request(Request::Folders { mailbox }) else {
        panic!("no folders")
    };
    let mut all = Vec::new();
    for folder in folders {
        let mut found = Vec::new();
        // The items are read in pages because a response holds at most 1,000.
        for first in (1..folder.uid_next).step_by(1000) {
            let uids = UidSet(vec![(first, first + 999)]);
            let (folder, parts) = (folder.id, ItemParts::default());
            match bench.request(Request::Items { mailbox, folder, uids, parts, changed_since: 0 }) {
                Response::Items { items, .. } => found.extend(items),
                other => panic!("{other:?}"),
            }
        }
        let identity = |item: Item| (item.body, item.flags, item.received, item.size);
        all.push((folder.name, found.into_iter().map(identity).collect()));
    }
    all
}

/// Fills many of Ada's folders with messages of various kinds.
fn fill(bench: &mut TestBench) {
    let deep = ["level"; 16].join("/");
    for name in ["work/old", "work/\u{e4}rger", &deep] {
        let purpose = FolderUse::None;
        bench.request_ok(Request::CreateFolder { mailbox: ADA, name: name.into(), purpose });
    }
    let large = format!("Subject: large\r\n\r\n{}", "x".repeat(40_000));
    for (number, folder) in ["INBOX", "Sent", "work", "work/old", &deep].into_iter().enumerate() {
        let mut one =
            new_item(b"Date: Mon, 1 Jan 2024 10:00:00 +0000\r\n\r\n1", 1, &["$Forwarded"]);
        one.received = Timestamp(1_600_000_000_000 + number as u64);
        let messages = vec![one, new_item(large.as_bytes(), 4, &[])];
        bench.request_ok(Request::Append { mailbox: ADA, folder: folder.into(), messages });
    }
    bench.append_many(ADA, "work", TRANSFER_BATCH_SIZE + 10);
    bench.append_many(ADA, "INBOX", TRANSFER_BATCH_SIZE * 2);
}

/// Runs the transfer to completion and calls `before` ahead of each batch.
fn finish_transfer(bench: &mut TestBench, mut before: impl FnMut(&mut TestBench)) {
    for _ in 0..100 {
        before(bench);
        match bench.request(transfer_request()) {
            Response::More(true) => fuzz::check(bench.reader(), "on the way"),
            Response::More(false) => return fuzz::check(bench.reader(), "in the end"),
            other => panic!("{other:?}"),
        }
    }
    panic!("it does not end");
}

#[test]
fn transfer_moves_each_message_once_with_metadata_across_restarts() {
    let mut bench = TestBench::with_ada();
    let full = Quota { bytes: Some(10), items: Some(1) };
    bench.request_ok(Request::CreateMailbox { mailbox: BOB, quota: full });
    fill(&mut bench);
    let before = content(&mut bench, ADA);
    let mut all = message_count(&mut bench, ADA);
    let mut late = 0;
    loop {
        bench = bench.restart();
        // Mail that was accepted before the user was removed arrives during the transfer.
        if late < 2 {
            bench.append(ADA, "INBOX", &["Subject: late\r\n\r\n"]);
            (late, all) = (late + 1, all + 1);
        }
        let count_before = message_count(&mut bench, BOB);
        let more = bench.request(transfer_request());
        fuzz::check(bench.reader(), "on the way");
        assert_eq!(message_count(&mut bench, ADA) + message_count(&mut bench, BOB), all);
        assert!(
            message_count(&mut bench, BOB) - count_before <= TRANSFER_BATCH_SIZE as u64,
            "too many at once"
        );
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
            true => after
                .iter()
                .find(|(found, _)| found.starts_with(&format!("{PARENT_FOLDER}/level ("))),
            false => after.iter().find(|(found, _)| *found == format!("{PARENT_FOLDER}/{name}")),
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
    assert!(after.iter().any(|(name, _)| name == PARENT_FOLDER));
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
        transfer_request(),
        Request::BeginMailbox { mailbox: ADA, quota },
        Request::CreateMailbox { mailbox: ADA, quota },
    ] {
        assert_eq!(bench.request(late), gone);
    }
}

#[test]
fn transfer_rejects_invalid_target_or_folder_name() {
    let mut bench = TestBench::with_ada();
    bench.append(ADA, "INBOX", &["Subject: 1\r\n\r\n"]);
    assert_eq!(bench.request(transfer_request()), Response::Refused(Refusal::NoSuchMailbox(BOB)));
    bench.request_ok(Request::CreateMailbox { mailbox: BOB, quota: Quota::default() });
    for (to, under) in [(ADA, PARENT_FOLDER), (BOB, "inbox"), (BOB, "a/b"), (BOB, "")] {
        let request = Request::TransferMailbox { mailbox: ADA, to, under: under.into() };
        assert_eq!(bench.request(request), Response::Refused(Refusal::BadName), "{under}");
    }
    assert_eq!(message_count(&mut bench, ADA), 1);
}

#[tokio::test]
async fn transfer_continues_after_target_moves_to_another_store() {
    let world = MockCluster::new(2);
    let all = world.with(|inner| {
        fill(inner.bench(1));
        message_count(inner.bench(1), ADA)
    });
    // Transfer one batch before every fourth request of the move, until the target mailbox is
    // frozen.
    let mut requests = 0;
    world.before_request(move |inner| {
        requests += 1;
        if requests % 4 == 1 && requests < 12 {
            inner.bench(1).request(transfer_request());
        }
    });
    let move_request = world.request_move(1, BOB, 2);
    assert_eq!(world.drive_to_completion(move_request).await, MoveOutcome::Moved);
    world.clear_hook();
    let (left, transferred) = world
        .with(|inner| (message_count(inner.bench(1), ADA), message_count(inner.bench(2), BOB)));
    assert!(left > 0 && transferred > 0, "{left} and {transferred}: it was under way");
    assert_eq!(left + transferred, all);
    let redirected = world.with(|inner| inner.bench(1).request(transfer_request()));
    assert!(matches!(redirected, Response::Refused(Refusal::Moved { mailbox: BOB, .. })));

    let move_request = world.request_move(2, ADA, 2);
    assert_eq!(world.drive_to_completion(move_request).await, MoveOutcome::Moved);
    world.with(|inner| {
        finish_transfer(inner.bench(2), |_| {});
        assert_eq!(message_count(inner.bench(2), BOB), all);
        inner.homes.remove(&ADA);
    });
    world.check_invariants();
}
