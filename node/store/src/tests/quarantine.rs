//! Tests the quarantine in the state machine.

use super::{long::mailbox_move::MockCluster, *};
use crate::{
    DeliveryId, HeldMessage, HoldReason, HoldRecord, HoldTarget, MoveOutcome, QuarantineChange,
    QuarantineQuery, Refusal,
};

fn hold(delivery: u128, mailboxes: &[MailboxId]) -> Request {
    let record = HoldRecord {
        release: DeliveryId(delivery + 1000),
        reason: HoldReason::Attachment(format!("{delivery}.exe")),
        envelope: envelope("eve@far.test"),
        target: HoldTarget::Mailbox { delivered_to: None, notify: 0 },
    };
    Request::ChangeQuarantine(QuarantineChange::Hold {
        delivery: DeliveryId(delivery),
        copies: mailboxes.iter().map(|mailbox| (*mailbox, record.clone())).collect(),
        message: Message(format!("Subject: held {delivery}\r\n\r\ntext\r\n").into()),
    })
}

fn held(bench: &mut TestBench, mailbox: MailboxId) -> Vec<HeldMessage> {
    match bench.request(Request::Quarantine(QuarantineQuery::Messages { mailbox, uid: None })) {
        Response::HeldMessages(messages) => messages,
        other => panic!("{other:?}"),
    }
}

#[test]
fn held_mail_is_stored_once_and_hidden_from_clients_and_the_quota() {
    let mut bench = TestBench::with_ada();
    let visible = |bench: &mut TestBench| {
        [
            Request::Folders { mailbox: ADA },
            Request::ObjectFolders { mailbox: ADA, viewer: None },
            Request::Quota { mailbox: ADA },
        ]
        .map(|request| bench.request(request))
    };
    let before = visible(&mut bench);
    bench.request_ok(hold(1, &[ADA]));
    bench.request_ok(hold(1, &[ADA]));
    assert_eq!(visible(&mut bench), before);
    let subjects: Vec<_> = held(&mut bench, ADA).into_iter().map(|m| m.summary.subject).collect();
    assert_eq!(subjects, ["held 1"]);

    let sql = "SELECT id FROM folders WHERE name = '/quarantine'";
    let folder: u32 = bench.reader().query_row(sql, [], |row| row.get(0)).unwrap();
    let (mailbox, folder, uids) = (ADA, FolderId(folder.into()), UidSet(vec![ALL]));
    let parts = ItemParts::default();
    for request in [
        Request::Folder { mailbox, name: "/quarantine".into() },
        Request::Items { mailbox, folder, uids: uids.clone(), parts, changed_since: 0 },
        Request::Move { mailbox, folder, uids, to: "INBOX".into() },
    ] {
        assert_eq!(bench.request(request), Response::Refused(Refusal::NoSuchFolder));
    }

    let remove = Request::ChangeQuarantine(QuarantineChange::Remove { mailbox, uids: vec![1] });
    for expected in [&[1][..], &[]] {
        let Response::Expunged { uids, .. } = bench.request(remove.clone()) else { panic!() };
        assert_eq!(uids, uid_set(expected));
    }
    assert_eq!((bench.row_count("bodies"), bench.row_count("properties")), (0, 0));
}

#[test]
fn full_quarantine_refuses_the_message_for_all_mailboxes() {
    let mut bench = TestBench::with_ada();
    bench.request_ok(Request::CreateMailbox { mailbox: BOB, quota: Quota::default() });
    bench.request_ok(hold(1, &[BOB; HeldMessage::MAX_PER_MAILBOX as usize]));
    let refused = Response::Refused(Refusal::OverQuota(vec![BOB]));
    assert_eq!(bench.request(hold(2, &[ADA, BOB])), refused);
    let mailboxes = bench.request(Request::Quarantine(QuarantineQuery::Mailboxes));
    assert_eq!(mailboxes, Response::QuarantineMailboxes(vec![BOB]));
}

#[test]
fn held_mail_stays_held_when_its_mailbox_is_transferred() {
    let mut bench = TestBench::with_ada();
    bench.request_ok(Request::CreateMailbox { mailbox: BOB, quota: Quota::default() });
    bench.request_ok(hold(1, &[BOB]));
    bench.request_ok(hold(2, &[ADA]));
    let all = [held(&mut bench, BOB), held(&mut bench, ADA)].concat();
    let transfer = Request::TransferMailbox { mailbox: ADA, to: BOB, under: "ada".into() };
    assert_eq!(bench.request(transfer), Response::More(false));
    let contents =
        |all: Vec<HeldMessage>| Vec::from_iter(all.into_iter().map(|m| (m.body, m.record)));
    assert_eq!(contents(held(&mut bench, BOB)), contents(all));
}

#[tokio::test]
async fn held_mail_moves_with_its_mailbox() {
    let world = MockCluster::new(2);
    let before = world.with(|inner| {
        let bench = inner.bench(1);
        (1..=3).for_each(|delivery| bench.request_ok(hold(delivery, &[ADA])));
        for change in [
            QuarantineChange::Remove { mailbox: ADA, uids: vec![1] },
            QuarantineChange::MarkAnnounced { mailbox: ADA, uids: vec![2] },
        ] {
            bench.request(Request::ChangeQuarantine(change));
        }
        held(bench, ADA)
    });
    assert_eq!(Vec::from_iter(before.iter().map(|m| m.is_announced)), [true, false]);
    let request = world.request_move(1, ADA, 2);
    assert_eq!(world.drive_to_completion(request).await, MoveOutcome::Moved);
    assert_eq!(world.with(|inner| held(inner.bench(2), ADA)), before);
}
