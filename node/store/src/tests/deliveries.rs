//! Tests that a repeated delivery is deduplicated, even under a different request id.

use bytes::Bytes;
use posthouse_cluster::GroupId;

use super::{ADA, BOB, Bench, envelope, local, relay};
use crate::{
    DeliveryId, Flags, FolderId, FolderUse, LocalRecipient, Message, Parts, Place, Placed, Quota,
    RelayRecipient, Request, Response, SpoolId, UidSet,
};

const DAY: u64 = 24 * 3600 * 1000;

fn once(delivery: u128, local: Vec<LocalRecipient>, relay: Vec<RelayRecipient>) -> Request {
    Request::DeliverOnce {
        delivery: DeliveryId(delivery),
        envelope: envelope("from@example.test"),
        local,
        relay,
        message: Message(Bytes::from_static(b"Subject: once\r\n\r\ntext\r\n")),
    }
}

fn items(bench: &mut Bench, mailbox: crate::MailboxId) -> u64 {
    match bench.request(Request::Quota { mailbox }) {
        Response::Quota { usage, .. } => usage.items,
        other => panic!("{other:?}"),
    }
}

fn spooled(bench: &mut Bench) -> Vec<crate::SpoolEntry> {
    match bench.request(Request::Spool { after: SpoolId(0), limit: 100, due: None }) {
        Response::Spool(entries) => entries,
        other => panic!("{other:?}"),
    }
}

fn with_both() -> Bench {
    let mut bench = Bench::with_ada();
    bench.done(Request::CreateMailbox { mailbox: BOB, quota: Quota::default() });
    bench
}

#[test]
fn a_delivery_takes_effect_once_for_each_mailbox_and_once_for_the_spool() {
    let mut bench = with_both();
    let out = || vec![relay("out@elsewhere.test")];
    for (request, ada, bob, entries) in [
        (once(1, vec![local(ADA)], vec![]), 1, 0, 0),
        (once(1, vec![local(ADA)], vec![]), 1, 0, 0),
        (once(1, vec![local(ADA), local(BOB)], vec![]), 1, 1, 0),
        (once(1, vec![local(BOB)], out()), 1, 1, 1),
        (once(1, vec![local(BOB)], out()), 1, 1, 1),
        (once(2, vec![local(BOB)], out()), 1, 2, 2),
    ] {
        let answer = bench.request(request.clone());
        assert!(matches!(answer, Response::Accepted { .. }), "{answer:?}");
        let is = (items(&mut bench, ADA), items(&mut bench, BOB), spooled(&mut bench).len());
        assert_eq!(is, (ada, bob, entries), "{request:?}");
    }
    let entry = spooled(&mut bench).remove(0);
    assert_eq!((entry.delivery, entry.id.store()), (Some(DeliveryId(1)), GroupId(1)));
    let mut bench = bench.restart();
    bench.request(once(2, vec![local(ADA), local(BOB)], vec![]));
    assert_eq!((items(&mut bench, ADA), items(&mut bench, BOB)), (2, 2));
}

#[test]
fn a_full_mailbox_that_has_the_message_already_does_not_refuse_it() {
    let mut bench = with_both();
    bench.request(once(1, vec![local(ADA)], vec![]));
    let quota = Quota { bytes: None, items: Some(1) };
    bench.done(Request::CreateMailbox { mailbox: ADA, quota });
    let answer = bench.request(once(1, vec![local(ADA), local(BOB)], vec![]));
    assert!(matches!(answer, Response::Accepted { .. }), "{answer:?}");
    assert_eq!((items(&mut bench, ADA), items(&mut bench, BOB)), (1, 1));
}

#[test]
fn deliveries_are_remembered_for_thirty_days_of_commands_whatever_the_clock_does() {
    let mut bench = with_both();
    let begin = bench.now.0;
    let mut next = 16;
    let mut at = |bench: &mut Bench, day: u64| {
        bench.now.0 = begin + day * DAY;
        next += 16;
        bench.request(once(next, vec![local(BOB)], vec![]));
    };
    bench.request(once(1, vec![local(ADA)], vec![]));
    // A clock that jumps a year ahead and back does not count as an elapsed year.
    for day in [400, 0, 1] {
        at(&mut bench, day);
    }
    bench.request(once(1, vec![local(ADA)], vec![]));
    assert_eq!(items(&mut bench, ADA), 1);
    for day in 401..430 {
        at(&mut bench, day);
    }
    bench.request(once(1, vec![local(ADA)], vec![]));
    assert_eq!(items(&mut bench, ADA), 1, "thirty days are not over");
    for day in 430..433 {
        at(&mut bench, day);
    }
    bench.request(once(1, vec![local(ADA)], vec![]));
    assert_eq!(items(&mut bench, ADA), 2, "they are");
}

#[test]
fn spools_of_stores_number_from_different_beginnings() {
    for store in [1, 2, 3, 1000] {
        let beginning = SpoolId::beginning(GroupId(store));
        assert_eq!(SpoolId(beginning.0 + 1).store(), GroupId(store));
    }
    assert_eq!(SpoolId::beginning(GroupId(1)), SpoolId(0));
}

#[test]
fn each_folder_that_is_named_gets_a_copy_with_its_flags() {
    let mut bench = with_both();
    let Response::Folder(own) = bench.request(Request::CreateFolder {
        mailbox: ADA,
        name: "Invoices".into(),
        purpose: FolderUse::None,
    }) else {
        panic!()
    };
    let flags = Flags { system: Flags::SEEN, keywords: vec!["$Paid".into()] };
    let place = |place, flags| Placed { recipient: local(ADA), place, flags };
    let request = Request::DeliverTo {
        delivery: DeliveryId(9),
        envelope: envelope("from@example.test"),
        local: vec![
            place(Place::Folder(own.id), flags.clone()),
            place(Place::Use(FolderUse::Inbox), Flags::default()),
            // This folder does not exist, and the fallback, INBOX, already gets a copy.
            place(Place::Folder(FolderId(4_000)), Flags::default()),
        ],
        relay: vec![],
        message: Message(Bytes::from_static(b"Subject: once\r\n\r\ntext\r\n")),
    };
    for _ in 0..2 {
        assert!(matches!(bench.request(request.clone()), Response::Accepted { .. }));
        assert_eq!(items(&mut bench, ADA), 2);
    }
    let found = bench.request(Request::Items {
        mailbox: ADA,
        folder: own.id,
        uids: UidSet::from_ranges([(1, u32::MAX)]),
        parts: Parts::default(),
        changed_since: 0,
    });
    let Response::Items { items, .. } = found else { panic!("{found:?}") };
    assert_eq!(items.iter().map(|item| &item.flags).collect::<Vec<_>>(), [&flags]);
}
