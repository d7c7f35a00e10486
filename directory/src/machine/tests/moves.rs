//! Tests of mailbox moves.

use super::cluster::{cluster, node, store};
use crate::{
    AccountId, Actor, Change, ChangeRefusedError, DirectoryUpdate, MailboxMove, MoveState, StoreId,
    cluster::store_of,
    testing::{TestDirectory, group, id, user},
};
use posthouse_cluster::Timestamp;

fn request_move(number: u128, account: AccountId, to: u64) -> Change {
    Change::PutMove(MailboxMove {
        id: number,
        account,
        from: StoreId(99),
        to: StoreId(to),
        state: MoveState::Done,
        created: Timestamp(0),
        changed: Timestamp(0),
        by: Actor::System("somebody else".into()),
    })
}

fn set_state(number: u128, state: MoveState) -> Change {
    Change::MoveState { id: number, state }
}

fn stored_move(fixture: &TestDirectory, number: u128) -> MailboxMove {
    fixture.shared.index.read().moves.get(&number).unwrap().clone()
}

fn store_of_user(fixture: &TestDirectory, number: u128) -> u64 {
    store_of(fixture.account(id(number)).user().unwrap().store).0
}

/// Creates two stores, with Anna's mailbox in the first.
fn fixture() -> TestDirectory {
    let mut fixture = cluster();
    fixture.put(user(10, "anna", &[]));
    fixture.ok(Change::PutNode(node(2, "two.example.test", "a")));
    fixture.ok(Change::PutStore(store(2, 2, &[2])));
    fixture
}

#[test]
fn move_is_requested_once_and_ends_in_target_store() {
    let mut fixture = fixture();
    fixture.put(group(20, "team", &[], &[]));
    for (change, refusal) in [
        (request_move(1, id(99), 2), ChangeRefusedError::NotFound("account".into())),
        (request_move(1, id(10), 7), ChangeRefusedError::NotFound("store 7".into())),
    ] {
        assert_eq!(fixture.run(change).unwrap_err(), refusal);
    }
    assert!(fixture.run(request_move(1, id(20), 2)).is_err(), "a group has no mailbox");
    assert!(fixture.run(request_move(1, id(10), 1)).is_err(), "it is there already");

    let mut updates = fixture.shared.updates.subscribe();
    fixture.ok(request_move(1, id(10), 2));
    assert_eq!(updates.try_recv(), Ok(DirectoryUpdate::Moves));
    let open = stored_move(&fixture, 1);
    assert_eq!((open.from, open.to, &open.state), (StoreId(1), StoreId(2), &MoveState::Queued));
    assert_eq!(open.by, Actor::System("test".into()), "whoever proposes asks for it");
    assert_eq!(fixture.run(request_move(1, id(10), 2)).unwrap_err(), ChangeRefusedError::Exists);
    assert!(matches!(
        fixture.run(request_move(2, id(10), 2)),
        Err(ChangeRefusedError::MoveInProgress(_))
    ));

    fixture.ok(set_state(1, MoveState::Running));
    fixture.ok(set_state(1, MoveState::Running));
    fixture.ok(set_state(1, MoveState::Switching));
    assert_eq!(store_of_user(&fixture, 10), 1);
    fixture.ok(set_state(1, MoveState::Done));
    assert_eq!(store_of_user(&fixture, 10), 2);
    // The mailbox can be moved back.
    fixture.ok(request_move(2, id(10), 1));
    assert_eq!(stored_move(&fixture, 2).from, StoreId(2));
}

#[test]
fn move_allows_only_valid_transitions() {
    use MoveState::{Cancelled, Cancelling, Done, Queued, Running, Switching};
    let failed = || MoveState::Failed("the disk is full".into());
    for (path, valid) in [
        (vec![Done], false),
        (vec![Switching], false),
        (vec![Running, Done], false),
        (vec![Running, Queued, Running, Switching, Running, Switching, Done], true),
        (vec![Cancelled], true),
        (vec![Running, Cancelling, Cancelled], true),
        (vec![Running, Cancelling, Running], false),
        (vec![Running, Switching, Cancelling, Cancelled], true),
        (vec![Running, failed()], true),
        (vec![Running, failed(), Running], false),
        (vec![Running, Switching, Done, Cancelling], false),
        (vec![Cancelled, Done], false),
    ] {
        let mut fixture = fixture();
        fixture.ok(request_move(1, id(10), 2));
        let text = format!("{path:?}");
        let done = path.last() == Some(&Done);
        let outcomes: Vec<bool> =
            path.into_iter().map(|step| fixture.run(set_state(1, step)).is_ok()).collect();
        let (last, before) = outcomes.split_last().unwrap();
        assert!(before.iter().all(|ok| *ok), "{text}");
        assert_eq!(*last, valid, "{text}");
        let moved = outcomes.iter().all(|ok| *ok) && done || text.contains("Done, Cancelling");
        assert_eq!(store_of_user(&fixture, 10), if moved { 2 } else { 1 }, "{text}");
    }
}

#[test]
fn move_cannot_complete_into_retired_store() {
    let mut fixture = fixture();
    fixture.ok(request_move(1, id(10), 2));
    fixture.ok(set_state(1, MoveState::Running));
    fixture.ok(set_state(1, MoveState::Switching));
    fixture.ok(Change::RetireStore(StoreId(2)));
    assert!(matches!(
        fixture.run(set_state(1, MoveState::Done)),
        Err(ChangeRefusedError::StoreInUse(_))
    ));
    assert_eq!(store_of_user(&fixture, 10), 1);
}

#[test]
fn removing_account_fails_its_move() {
    let mut fixture = fixture();
    fixture.ok(request_move(1, id(10), 2));
    fixture.ok(Change::RemoveAccount(id(10)));
    assert_eq!(stored_move(&fixture, 1).state, MoveState::Failed("the account was removed".into()));
}

#[test]
fn finished_moves_are_pruned_and_open_moves_are_kept() {
    let mut fixture = fixture();
    fixture.put(user(11, "bob", &[]));
    fixture.ok(Change::SetStore { account: id(11), store: StoreId(1) });
    fixture.ok(request_move(1, id(11), 2));
    for number in 0..1_005u128 {
        let mut changes = vec![request_move(10 + number, id(10), 2)];
        changes.push(set_state(10 + number, MoveState::Failed("x".repeat(5_000))));
        fixture.ok(Change::All(changes));
    }
    assert_eq!(fixture.shared.index.read().moves.len(), 1_001);
    assert_eq!(stored_move(&fixture, 1).state, MoveState::Queued);
    assert_eq!(stored_move(&fixture, 1_014).state, MoveState::Failed("x".repeat(1_024)));
}

#[test]
fn mailboxes_of_lost_store_fall_back_to_move_source_or_target() {
    let failed = || MoveState::Failed("no room".into());
    // Columns: cluster level, Anna's moves with their state sequences, the lost store, and Anna's
    // expected store.
    for (level, moves, lost, expected) in [
        (6, vec![], 2, 1),
        (6, vec![(3, vec![])], 2, 3),
        (6, vec![(3, vec![MoveState::Running])], 2, 3),
        (6, vec![(3, vec![MoveState::Running, MoveState::Cancelling])], 2, 3),
        (6, vec![(3, vec![MoveState::Running, failed()])], 2, 1),
        // Losing the target store of an unfinished move does not affect the mailbox.
        (6, vec![(3, vec![MoveState::Running, MoveState::Switching])], 3, 2),
        (6, vec![(3, vec![MoveState::Running, MoveState::Switching, MoveState::Done])], 3, 2),
        (5, vec![(3, vec![MoveState::Running])], 2, 1),
    ] {
        let mut fixture = fixture();
        for change in [
            Change::PutNode(node(3, "three.example.test", "a")),
            Change::PutStore(store(3, 3, &[3])),
            Change::SetStore { account: id(10), store: StoreId(2) },
        ] {
            fixture.ok(change);
        }
        for number in 1..=3 {
            let host = ["one", "two", "three"][number as usize - 1];
            let known = node(number, &format!("{host}.example.test"), "a");
            fixture.ok(Change::PutNode(crate::NodeInfo { level, ..known }));
        }
        fixture.ok(Change::SetLevel(level));
        // These users make store 1 the least loaded.
        for number in 20..24 {
            fixture.put(user(number, &format!("u{number}"), &[]));
            fixture.ok(Change::SetStore { account: id(number), store: StoreId(3) });
        }
        for (number, (to, states)) in moves.iter().enumerate() {
            fixture.ok(request_move(number as u128, id(10), *to));
            for to in states {
                fixture.ok(set_state(number as u128, to.clone()));
            }
        }
        fixture.ok(Change::RemoveNode { id: lost, force: true });
        assert_eq!(
            store_of_user(&fixture, 10),
            expected,
            "level {level}, {moves:?}, {lost} is lost"
        );
    }
}

#[test]
fn a_store_is_lost_when_its_last_replica_is_removed_and_stays_lost() {
    let mut fixture = fixture();
    let lost = |fixture: &TestDirectory| {
        [1, 2, 3].map(|store| fixture.shared.index.read().is_lost(StoreId(store)))
    };
    assert_eq!(lost(&fixture), [false; 3], "a third one may be too new");
    fixture.ok(request_move(1, id(10), 2));
    fixture.ok(Change::RemoveNode { id: 2, force: true });
    assert_eq!(lost(&fixture), [false, true, false]);
    fixture.ok(Change::RemoveStore(StoreId(2)));
    assert_eq!(lost(&fixture), [false, true, false]);
}

#[test]
fn finished_move_can_be_cancelled_after_recreation_in_third_store() {
    for (level, is_lost, home, expected) in [
        (6, true, 3, MoveState::Cancelled),
        (6, true, 1, MoveState::Done),
        (6, false, 3, MoveState::Done),
        (5, true, 3, MoveState::Done),
    ] {
        let mut fixture = fixture();
        fixture.ok(Change::PutNode(node(3, "three.example.test", "a")));
        fixture.ok(Change::PutStore(store(3, 3, &[3])));
        for (number, host) in [(1, "one"), (2, "two"), (3, "three")] {
            let known = node(number, &format!("{host}.example.test"), "a");
            fixture.ok(Change::PutNode(crate::NodeInfo { level, ..known }));
        }
        fixture.ok(Change::SetLevel(level));
        fixture.ok(request_move(1, id(10), 2));
        for to in [MoveState::Running, MoveState::Switching, MoveState::Done] {
            fixture.ok(set_state(1, to));
        }
        if is_lost {
            fixture.ok(Change::RemoveNode { id: 2, force: true });
        }
        fixture.ok(Change::SetStore { account: id(10), store: StoreId(home) });
        let _ = fixture.run(set_state(1, MoveState::Cancelling));
        assert_eq!(stored_move(&fixture, 1).state, expected, "level {level}, {is_lost}, {home}");
    }
}

#[test]
fn retained_mailbox_moves_pins_its_store_and_can_be_reassigned() {
    use crate::{DocumentSpace, RetainedMailbox, retained_mailbox::store_key};
    let mut fixture = fixture();
    let retained_in = |fixture: &TestDirectory| {
        let recorded = fixture
            .shared
            .index
            .read()
            .document(DocumentSpace::RetainedMailbox, &store_key(id(10)));
        recorded.map(|store| store.to_string())
    };
    fixture.ok(RetainedMailbox::default().remove_user(id(10)));
    assert_eq!(retained_in(&fixture).as_deref(), Some("1"));

    fixture.ok(request_move(1, id(10), 2));
    for step in [MoveState::Running, MoveState::Switching, MoveState::Done] {
        fixture.ok(set_state(1, step));
    }
    assert_eq!(retained_in(&fixture).as_deref(), Some("2"));
    let removal = fixture.run(Change::RemoveNode { id: 2, force: false });
    assert!(matches!(removal, Err(ChangeRefusedError::WouldLoseMailboxes(_))), "{removal:?}");
    fixture.ok(Change::RetireStore(StoreId(2)));
    assert!(matches!(
        fixture.run(Change::RemoveStore(StoreId(2))),
        Err(ChangeRefusedError::StoreInUse(_))
    ));

    let again = Change::PutAccount(Box::new(user(10, "anna", &[])));
    fixture.ok(Change::All(vec![again, RetainedMailbox::release(id(10))]));
    assert_eq!((store_of_user(&fixture, 10), retained_in(&fixture)), (2, None));

    fixture.ok(RetainedMailbox::default().remove_user(id(10)));
    fixture.ok(Change::RemoveNode { id: 2, force: true });
    assert!(fixture.shared.index.read().documents(DocumentSpace::RetainedMailbox, &[]).is_empty());
}
