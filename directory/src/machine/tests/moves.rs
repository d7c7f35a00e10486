//! Tests of mailbox moves.

use super::cluster::{cluster, node, store};
use crate::{
    AccountId, Actor, Change, ChangeRefusal, MailboxMove, MoveState, StoreId, Update,
    machine::store_of,
    testing::{Lab, group, id, user},
};
use posthouse_cluster::Timestamp;

fn wish(number: u128, account: AccountId, to: u64) -> Change {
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

fn state(number: u128, state: MoveState) -> Change {
    Change::MoveState { id: number, state }
}

fn of(lab: &Lab, number: u128) -> MailboxMove {
    lab.live.index.read().moves.get(&number).unwrap().clone()
}

fn whereabouts(lab: &Lab, number: u128) -> u64 {
    store_of(lab.account(id(number)).user().unwrap().store).0
}

/// Creates two stores, with Anna's mailbox in the first.
fn lab() -> Lab {
    let mut lab = cluster();
    lab.put(user(10, "anna", &[]));
    lab.ok(Change::PutNode(node(2, "two.example.test", "a")));
    lab.ok(Change::PutStore(store(2, 2, &[2])));
    lab
}

#[test]
fn a_move_is_asked_for_once_and_ends_with_the_mailbox_in_the_new_store() {
    let mut lab = lab();
    lab.put(group(20, "team", &[], &[]));
    for (change, refusal) in [
        (wish(1, id(99), 2), ChangeRefusal::NotFound("account".into())),
        (wish(1, id(10), 7), ChangeRefusal::NotFound("store 7".into())),
    ] {
        assert_eq!(lab.run(change).unwrap_err(), refusal);
    }
    assert!(lab.run(wish(1, id(20), 2)).is_err(), "a group has no mailbox");
    assert!(lab.run(wish(1, id(10), 1)).is_err(), "it is there already");

    let mut updates = lab.live.updates.subscribe();
    lab.ok(wish(1, id(10), 2));
    assert_eq!(updates.try_recv(), Ok(Update::Moves));
    let open = of(&lab, 1);
    assert_eq!((open.from, open.to, &open.state), (StoreId(1), StoreId(2), &MoveState::Queued));
    assert_eq!(open.by, Actor::System("test".into()), "whoever proposes asks for it");
    assert_eq!(lab.run(wish(1, id(10), 2)).unwrap_err(), ChangeRefusal::Exists);
    assert!(matches!(lab.run(wish(2, id(10), 2)), Err(ChangeRefusal::MoveOpen(_))));

    lab.ok(state(1, MoveState::Running));
    lab.ok(state(1, MoveState::Running));
    lab.ok(state(1, MoveState::Switching));
    assert_eq!(whereabouts(&lab, 10), 1);
    lab.ok(state(1, MoveState::Done));
    assert_eq!(whereabouts(&lab, 10), 2);
    // The mailbox can be moved back.
    lab.ok(wish(2, id(10), 1));
    assert_eq!(of(&lab, 2).from, StoreId(2));
}

#[test]
fn a_move_goes_only_through_its_states() {
    use MoveState::{Cancelled, Cancelling, Done, Queued, Running, Switching};
    let failed = || MoveState::Failed("the disk is full".into());
    for (path, good) in [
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
        let mut lab = lab();
        lab.ok(wish(1, id(10), 2));
        let text = format!("{path:?}");
        let done = path.last() == Some(&Done);
        let outcomes: Vec<bool> =
            path.into_iter().map(|step| lab.run(state(1, step)).is_ok()).collect();
        let (last, before) = outcomes.split_last().unwrap();
        assert!(before.iter().all(|ok| *ok), "{text}");
        assert_eq!(*last, good, "{text}");
        let moved = outcomes.iter().all(|ok| *ok) && done || text.contains("Done, Cancelling");
        assert_eq!(whereabouts(&lab, 10), if moved { 2 } else { 1 }, "{text}");
    }
}

#[test]
fn a_move_into_a_store_that_went_out_of_use_does_not_end_there() {
    let mut lab = lab();
    lab.ok(wish(1, id(10), 2));
    lab.ok(state(1, MoveState::Running));
    lab.ok(state(1, MoveState::Switching));
    lab.ok(Change::RetireStore(StoreId(2)));
    assert!(matches!(lab.run(state(1, MoveState::Done)), Err(ChangeRefusal::StoreInUse(_))));
    assert_eq!(whereabouts(&lab, 10), 1);
}

#[test]
fn a_removed_account_is_not_moved_any_more() {
    let mut lab = lab();
    lab.ok(wish(1, id(10), 2));
    lab.ok(Change::RemoveAccount(id(10)));
    assert_eq!(of(&lab, 1).state, MoveState::Failed("the account was removed".into()));
}

#[test]
fn finished_moves_are_bounded_and_open_ones_stay() {
    let mut lab = lab();
    lab.put(user(11, "bob", &[]));
    lab.ok(Change::SetStore { account: id(11), store: StoreId(1) });
    lab.ok(wish(1, id(11), 2));
    for number in 0..1_005u128 {
        let mut changes = vec![wish(10 + number, id(10), 2)];
        changes.push(state(10 + number, MoveState::Failed("x".repeat(5_000))));
        lab.ok(Change::All(changes));
    }
    assert_eq!(lab.live.index.read().moves.len(), 1_001);
    assert_eq!(of(&lab, 1).state, MoveState::Queued);
    assert_eq!(of(&lab, 1_014).state, MoveState::Failed("x".repeat(1_024)));
}

#[test]
fn a_lost_store_leaves_its_mailboxes_to_where_they_were_moving_or_came_from() {
    let ended = || MoveState::Failed("no room".into());
    // Columns: cluster level, Anna's moves with their state sequences, the lost store, and Anna's
    // expected store.
    for (level, moves, lost, then) in [
        (6, vec![], 2, 1),
        (6, vec![(3, vec![])], 2, 3),
        (6, vec![(3, vec![MoveState::Running])], 2, 3),
        (6, vec![(3, vec![MoveState::Running, MoveState::Cancelling])], 2, 3),
        (6, vec![(3, vec![MoveState::Running, ended()])], 2, 1),
        // Losing the target store of an unfinished move does not affect the mailbox.
        (6, vec![(3, vec![MoveState::Running, MoveState::Switching])], 3, 2),
        (6, vec![(3, vec![MoveState::Running, MoveState::Switching, MoveState::Done])], 3, 2),
        (5, vec![(3, vec![MoveState::Running])], 2, 1),
    ] {
        let mut lab = lab();
        for change in [
            Change::PutNode(node(3, "three.example.test", "a")),
            Change::PutStore(store(3, 3, &[3])),
            Change::SetStore { account: id(10), store: StoreId(2) },
        ] {
            lab.ok(change);
        }
        for number in 1..=3 {
            let host = ["one", "two", "three"][number as usize - 1];
            let known = node(number, &format!("{host}.example.test"), "a");
            lab.ok(Change::PutNode(crate::NodeInfo { level, ..known }));
        }
        lab.ok(Change::SetLevel(level));
        // These users make store 1 the least loaded.
        for number in 20..24 {
            lab.put(user(number, &format!("u{number}"), &[]));
            lab.ok(Change::SetStore { account: id(number), store: StoreId(3) });
        }
        for (number, (to, states)) in moves.iter().enumerate() {
            lab.ok(wish(number as u128, id(10), *to));
            for to in states {
                lab.ok(state(number as u128, to.clone()));
            }
        }
        lab.ok(Change::RemoveNode { id: lost, force: true });
        assert_eq!(whereabouts(&lab, 10), then, "level {level}, {moves:?}, {lost} is lost");
    }
}

#[test]
fn a_store_is_lost_when_its_last_replica_is_removed_and_stays_lost() {
    let mut lab = lab();
    let lost = |lab: &Lab| [1, 2, 3].map(|store| lab.live.index.read().is_lost(StoreId(store)));
    assert_eq!(lost(&lab), [false; 3], "a third one may be too new");
    lab.ok(wish(1, id(10), 2));
    lab.ok(Change::RemoveNode { id: 2, force: true });
    assert_eq!(lost(&lab), [false, true, false]);
    lab.ok(Change::RemoveStore(StoreId(2)));
    assert_eq!(lost(&lab), [false, true, false]);
}

#[test]
fn a_finished_move_can_be_cancelled_when_its_mailbox_has_begun_anew_in_a_third_store() {
    for (level, is_lost, home, then) in [
        (6, true, 3, MoveState::Cancelled),
        (6, true, 1, MoveState::Done),
        (6, false, 3, MoveState::Done),
        (5, true, 3, MoveState::Done),
    ] {
        let mut lab = lab();
        lab.ok(Change::PutNode(node(3, "three.example.test", "a")));
        lab.ok(Change::PutStore(store(3, 3, &[3])));
        for (number, host) in [(1, "one"), (2, "two"), (3, "three")] {
            let known = node(number, &format!("{host}.example.test"), "a");
            lab.ok(Change::PutNode(crate::NodeInfo { level, ..known }));
        }
        lab.ok(Change::SetLevel(level));
        lab.ok(wish(1, id(10), 2));
        for to in [MoveState::Running, MoveState::Switching, MoveState::Done] {
            lab.ok(state(1, to));
        }
        if is_lost {
            lab.ok(Change::RemoveNode { id: 2, force: true });
        }
        lab.ok(Change::SetStore { account: id(10), store: StoreId(home) });
        let _ = lab.run(state(1, MoveState::Cancelling));
        assert_eq!(of(&lab, 1).state, then, "level {level}, {is_lost}, {home}");
    }
}

#[test]
fn a_kept_mailbox_moves_holds_its_store_and_goes_back_to_its_user() {
    use crate::{KeptMailbox, Space, kept::store_key};
    let mut lab = lab();
    let kept_in = |lab: &Lab| {
        let noted = lab.live.index.read().document(Space::KeptMailbox, &store_key(id(10)));
        noted.map(|store| store.to_string())
    };
    lab.ok(KeptMailbox::default().remove_user(id(10)));
    assert_eq!(kept_in(&lab).as_deref(), Some("1"));

    lab.ok(wish(1, id(10), 2));
    for step in [MoveState::Running, MoveState::Switching, MoveState::Done] {
        lab.ok(state(1, step));
    }
    assert_eq!(kept_in(&lab).as_deref(), Some("2"));
    let removal = lab.run(Change::RemoveNode { id: 2, force: false });
    assert!(matches!(removal, Err(ChangeRefusal::WouldLose(_))), "{removal:?}");
    lab.ok(Change::RetireStore(StoreId(2)));
    assert!(matches!(lab.run(Change::RemoveStore(StoreId(2))), Err(ChangeRefusal::StoreInUse(_))));

    let again = Change::PutAccount(Box::new(user(10, "anna", &[])));
    lab.ok(Change::All(vec![again, KeptMailbox::forget(id(10))]));
    assert_eq!((whereabouts(&lab, 10), kept_in(&lab)), (2, None));

    lab.ok(KeptMailbox::default().remove_user(id(10)));
    lab.ok(Change::RemoveNode { id: 2, force: true });
    assert!(lab.live.index.read().documents(Space::KeptMailbox, &[]).is_empty());
}
