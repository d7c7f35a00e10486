//! Tests that a repeated delivery is deduplicated, even under a different request id.

use bytes::Bytes;
use posthouse_cluster::GroupId;

use super::{ADA, BOB, TestBench, envelope, local, relay};
use crate::{
    DeliveryFolder, DeliveryId, Flags, FolderDelivery, FolderId, FolderUse, ItemParts,
    LocalRecipient, Message, Quota, RelayRecipient, Request, Response, SpoolId, UidSet,
};

const DAY: u64 = 24 * 3600 * 1000;

fn deliver_once(delivery: u128, local: Vec<LocalRecipient>, relay: Vec<RelayRecipient>) -> Request {
    Request::DeliverOnce {
        delivery: DeliveryId(delivery),
        envelope: envelope("from@example.test"),
        local,
        relay,
        message: Message(Bytes::from_static(b"Subject: once\r\n\r\ntext\r\n")),
    }
}

fn item_count(bench: &mut TestBench, mailbox: crate::MailboxId) -> u64 {
    match bench.request(Request::Quota { mailbox }) {
        Response::Quota { usage, .. } => usage.items,
        other => panic!("{other:?}"),
    }
}

fn spool_entries(bench: &mut TestBench) -> Vec<crate::SpoolEntry> {
    match bench.request(Request::Spool { after: SpoolId(0), limit: 100, due: None }) {
        Response::Spool(entries) => entries,
        other => panic!("{other:?}"),
    }
}

fn with_ada_and_bob() -> TestBench {
    let mut bench = TestBench::with_ada();
    bench.request_ok(Request::CreateMailbox { mailbox: BOB, quota: Quota::default() });
    bench
}

#[test]
fn delivery_is_applied_once_per_mailbox_and_once_to_spool() {
    let mut bench = with_ada_and_bob();
    let external = || vec![relay("out@elsewhere.test")];
    for (request, ada, bob, entries) in [
        (deliver_once(1, vec![local(ADA)], vec![]), 1, 0, 0),
        (deliver_once(1, vec![local(ADA)], vec![]), 1, 0, 0),
        (deliver_once(1, vec![local(ADA), local(BOB)], vec![]), 1, 1, 0),
        (deliver_once(1, vec![local(BOB)], external()), 1, 1, 1),
        (deliver_once(1, vec![local(BOB)], external()), 1, 1, 1),
        (deliver_once(2, vec![local(BOB)], external()), 1, 2, 2),
    ] {
        let response = bench.request(request.clone());
        assert!(matches!(response, Response::Accepted { .. }), "{response:?}");
        let actual = (
            item_count(&mut bench, ADA),
            item_count(&mut bench, BOB),
            spool_entries(&mut bench).len(),
        );
        assert_eq!(actual, (ada, bob, entries), "{request:?}");
    }
    let entry = spool_entries(&mut bench).remove(0);
    assert_eq!((entry.delivery, entry.id.store()), (Some(DeliveryId(1)), GroupId(1)));
    let mut bench = bench.restart();
    bench.request(deliver_once(2, vec![local(ADA), local(BOB)], vec![]));
    assert_eq!((item_count(&mut bench, ADA), item_count(&mut bench, BOB)), (2, 2));
}

#[test]
fn full_mailbox_accepts_duplicate_delivery() {
    let mut bench = with_ada_and_bob();
    bench.request(deliver_once(1, vec![local(ADA)], vec![]));
    let quota = Quota { bytes: None, items: Some(1) };
    bench.request_ok(Request::CreateMailbox { mailbox: ADA, quota });
    let response = bench.request(deliver_once(1, vec![local(ADA), local(BOB)], vec![]));
    assert!(matches!(response, Response::Accepted { .. }), "{response:?}");
    assert_eq!((item_count(&mut bench, ADA), item_count(&mut bench, BOB)), (1, 1));
}

#[test]
fn delivery_ids_are_kept_for_thirty_days_despite_clock_jumps() {
    let mut bench = with_ada_and_bob();
    let begin = bench.now.0;
    let mut next = 16;
    let mut deliver_on_day = |bench: &mut TestBench, day: u64| {
        bench.now.0 = begin + day * DAY;
        next += 16;
        bench.request(deliver_once(next, vec![local(BOB)], vec![]));
    };
    bench.request(deliver_once(1, vec![local(ADA)], vec![]));
    // A clock that jumps a year ahead and back does not count as an elapsed year.
    for day in [400, 0, 1] {
        deliver_on_day(&mut bench, day);
    }
    bench.request(deliver_once(1, vec![local(ADA)], vec![]));
    assert_eq!(item_count(&mut bench, ADA), 1);
    for day in 401..430 {
        deliver_on_day(&mut bench, day);
    }
    bench.request(deliver_once(1, vec![local(ADA)], vec![]));
    assert_eq!(item_count(&mut bench, ADA), 1, "thirty days are not over");
    for day in 430..433 {
        deliver_on_day(&mut bench, day);
    }
    bench.request(deliver_once(1, vec![local(ADA)], vec![]));
    assert_eq!(item_count(&mut bench, ADA), 2, "they are");
}

#[test]
fn each_store_has_its_own_spool_id_range() {
    for store in [1, 2, 3, 1000] {
        let base = SpoolId::base(GroupId(store));
        assert_eq!(SpoolId(base.0 + 1).store(), GroupId(store));
    }
    assert_eq!(SpoolId::base(GroupId(1)), SpoolId(0));
}

#[test]
fn each_target_folder_gets_one_copy_with_its_flags() {
    let mut bench = with_ada_and_bob();
    let Response::Folder(own) = bench.request(Request::CreateFolder {
        mailbox: ADA,
        name: "Invoices".into(),
        purpose: FolderUse::None,
    }) else {
        panic!()
    };
    let flags = Flags { system: Flags::SEEN, keywords: vec!["$Paid".into()] };
    let destination =
        |destination, flags| FolderDelivery { recipient: local(ADA), destination, flags };
    let request = Request::DeliverTo {
        delivery: DeliveryId(9),
        envelope: envelope("from@example.test"),
        local: vec![
            destination(DeliveryFolder::Folder(own.id), flags.clone()),
            destination(DeliveryFolder::SpecialUse(FolderUse::Inbox), Flags::default()),
            // This folder does not exist, and the fallback, INBOX, already gets a copy.
            destination(DeliveryFolder::Folder(FolderId(4_000)), Flags::default()),
        ],
        relay: vec![],
        message: Message(Bytes::from_static(b"Subject: once\r\n\r\ntext\r\n")),
    };
    for _ in 0..2 {
        assert!(matches!(bench.request(request.clone()), Response::Accepted { .. }));
        assert_eq!(item_count(&mut bench, ADA), 2);
    }
    let found = bench.request(Request::Items {
        mailbox: ADA,
        folder: own.id,
        uids: UidSet::from_ranges([(1, u32::MAX)]),
        parts: ItemParts::default(),
        changed_since: 0,
    });
    let Response::Items { items, .. } = found else { panic!("{found:?}") };
    assert_eq!(items.iter().map(|item| &item.flags).collect::<Vec<_>>(), [&flags]);
}
