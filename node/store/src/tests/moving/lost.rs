//! Loses a store permanently before each request of the move driver. The mailbox must continue with
//! the data that the other store has.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;

use super::{
    crashes::{is_read, questions},
    world::Inner,
    *,
};
use crate::{BodyHash, FolderState, FolderUse, MoveEnd, MoveStep, Portion, Wish};

/// The folders by name, each with its body hashes by UID.
type Seen = BTreeMap<String, (Folder, BTreeMap<Uid, BodyHash>)>;

fn seen(inner: &mut Inner, store: u64) -> Seen {
    let bench = inner.bench(store);
    let Response::Folders(folders) = bench.request(Request::Folders { mailbox: ADA }) else {
        return Seen::new();
    };
    let contents = |folder: Folder| {
        let items = bench.items(ADA, folder.id).into_iter().map(|item| (item.uid, item.body));
        (folder.name.clone(), (folder, items.collect()))
    };
    folders.into_iter().map(contents).collect()
}

/// Runs a move and loses `store` before request `number`. Returns the state of the mailbox at that
/// moment and at the end.
async fn lose(store: u64, number: usize) -> (World, Seen, Seen) {
    let world = World::new(3);
    let client = Arc::new(Mutex::new(Client::new(&world, 1, ADA)));
    client.lock().left = 25;
    let before = Arc::new(Mutex::new(Seen::new()));
    let (noted, mut asked) = (before.clone(), 0);
    world.meanwhile(move |inner| {
        asked += 1;
        if (number.saturating_sub(3)..=number).contains(&asked) {
            let place = inner.place[&ADA];
            let seen = seen(inner, place);
            // For the duration of one command, no store serves the mailbox.
            if !seen.is_empty() {
                *noted.lock() = seen;
            }
        }
        if asked == number {
            inner.lose(store);
        }
        if inner.lost.is_empty() {
            client.lock().step(inner);
        }
    });
    let wish = world.wish(1, ADA, 2);
    world.drive_to_the_end(wish).await;
    world.nothing_meanwhile();
    let before = before.lock().clone();
    for mailbox in [ADA, BOB] {
        assert!(world.keep(mailbox).await);
    }
    let after = world.with(|inner| {
        let place = inner.place[&ADA];
        seen(inner, place)
    });
    (world, before, after)
}

/// Checks that a client that caches items by folder, UIDVALIDITY and UID cannot mistake one message
/// for another.
fn nothing_is_mistaken(before: &Seen, after: &Seen, what: &str) {
    for (name, (folder, items)) in after {
        let Some((known, known_items)) = before.get(name) else { continue };
        if known.uid_validity == folder.uid_validity {
            assert!(folder.uid_next >= known.uid_next, "{what}: {name}");
            assert_eq!(items, known_items, "{what}: {name}");
        }
    }
}

fn messages(seen: &Seen) -> Vec<BodyHash> {
    let mut all: Vec<_> = seen.values().flat_map(|(_, items)| items.values().copied()).collect();
    all.sort_unstable();
    all
}

#[tokio::test]
async fn a_store_that_is_lost_at_any_question_leaves_one_mailbox_with_what_there_is() {
    let names = questions(1, 25).await;
    let at = |name: &str| names.iter().position(|known| *known == name).unwrap() + 1;
    let frozen = at("freeze");
    let (switched, parted, activated) = (at("mark moved"), at("part"), at("activate"));
    for number in 1..=names.len() {
        // Only a sample of the read-only requests is tested.
        if is_read(names[number - 1]) && number % 9 > 0 {
            continue;
        }
        for store in [1, 2] {
            let what = format!("store {store} before {number}, {}", names[number - 1]);
            let (world, before, after) = lose(store, number).await;
            nothing_is_mistaken(&before, &after, &what);
            assert!(after.contains_key("INBOX"), "{what}");
            let (had, has) = (messages(&before), messages(&after));
            let whole = match store {
                // Losing the source loses no mail once the directory points to the target.
                1 => number > switched,
                // Losing the target loses no mail until the mailbox becomes writable in the target.
                _ => number <= activated,
            };
            assert!(!whole || had == has, "{what}: {} of {}", has.len(), had.len());
            assert!(store == 2 || number <= frozen || !has.is_empty(), "{what}");
            let told = world.with(|inner| std::mem::take(&mut inner.told));
            match told.as_slice() {
                // Without a notification, even a client that caches UIDs must see no difference.
                [] => assert_eq!(before, after, "{what}"),
                [_] => assert!(!whole || (store == 2 && number >= parted), "{what}: {told:?}"),
                _ => panic!("{what}: {told:?}"),
            }
            world.check();
            // No leftover state may block another move.
            let again = world.wish(2, ADA, 3);
            assert_eq!(world.drive_to_the_end(again).await, MoveEnd::Moved, "{what}");
            world.check();
        }
    }
}

#[test]
fn what_arrived_in_a_first_round_goes_on_with_higher_modseqs() {
    let mut bench = Bench::of_store(2);
    let (id, mailbox, from) = (MoveId(7), ADA, GroupId(1));
    let highest = 5 << 20;
    let folder = Folder {
        id: FolderId(1),
        name: "INBOX".into(),
        purpose: FolderUse::Inbox,
        subscribed: true,
        uid_validity: 1,
        uid_next: 9,
        highest_modseq: highest,
        exists: 0,
        unseen: 0,
        deleted: 0,
        size: 0,
    };
    let parts = vec![Portion::Folders(vec![FolderState { folder, horizon: 0, tombstones: 0 }])];
    bench.done(Request::Moving(MoveStep::Arrive { mailbox, id, from }));
    bench.done(Request::Moving(MoveStep::Import { id, step: 1, parts }));
    bench.done(Request::Moving(MoveStep::Inherit { mailbox, lost: from }));
    assert!(bench.folder(ADA, "INBOX").highest_modseq > highest);
}

/// Moves Ada's mailbox from store 1 to store 2 and then to store 3. If `keep_old_copy` is set, the
/// first move stops before it erases the copy in store 1.
async fn moved_twice(rest: bool) -> (World, Wish) {
    let world = World::new(4);
    world.with(|inner| inner.bench(1).append(ADA, "INBOX", &["Subject: 1\r\n\r\n"]));
    let first = world.wish(1, ADA, 2);
    match rest {
        true => world.drive_until(first, "erase").await,
        false => assert_eq!(world.drive(first).await, Ok(MoveEnd::Moved)),
    }
    let second = world.wish(2, ADA, 3);
    assert_eq!(world.drive_to_the_end(second).await, MoveEnd::Moved);
    (world, first)
}

#[tokio::test]
async fn a_mailbox_that_was_lost_after_two_moves_comes_back_to_where_it_was_at_first() {
    for rest in [false, true] {
        let (world, first) = moved_twice(rest).await;
        world.with(|inner| inner.place.insert(ADA, 1));
        assert!(!world.keep(ADA).await, "another store has it");
        world.with(|inner| {
            inner.lose(3);
            inner.place.insert(ADA, 1);
        });
        assert!(world.drive(first).await.is_err(), "it may be the last copy");
        assert!(world.keep(ADA).await);
        assert_eq!(world.with(|inner| inner.told.len()), 1);
        let inbox = world.with(|inner| inner.bench(1).folder(ADA, "INBOX"));
        assert_eq!(inbox.exists, u32::from(rest));
        world.check();
    }
}

#[tokio::test]
async fn what_a_move_has_left_is_not_used_before_somebody_was_told_what_is_missing() {
    let world = World::new(2);
    let wish = world.wish(1, ADA, 2);
    world.drive_until(wish, "erase").await;
    world.with(|inner| inner.lose(2));
    assert!(!world.keep(ADA).await);
    assert_eq!(world.drive(wish).await, Ok(MoveEnd::Stayed));
    assert_eq!(world.with(|inner| inner.told.len()), 1);
    assert!(world.keep(ADA).await);
    world.check();
}

#[tokio::test]
async fn an_old_copy_goes_when_the_mailbox_has_moved_on_or_the_move_is_cancelled() {
    for moved_on in [true, false] {
        let (world, first) = moved_twice(true).await;
        world.with(|inner| {
            inner.lose(2);
            if !moved_on {
                // At an older cluster level, the mailbox was recreated empty after store 3 was
                // lost.
                inner.lose(3);
                inner.place.insert(ADA, 4);
            }
        });
        if !moved_on {
            assert!(world.keep(ADA).await);
            let waits = world.drive(first).await.unwrap_err().to_string();
            assert!(waits.contains("until the move is cancelled"), "{waits}");
            world.with(|inner| inner.moves.insert(first.id, (first, Standing::Ended, false)));
        }
        assert_eq!(world.drive(first).await, Ok(MoveEnd::Stayed));
        world.check();
    }
}

#[tokio::test]
async fn nothing_of_a_removed_user_comes_back_when_a_store_is_lost() {
    for (before, lost) in [("freeze", 1), ("freeze", 2), ("erase", 1), ("erase", 2)] {
        let world = World::new(2);
        let wish = world.wish(1, ADA, 2);
        world.drive_until(wish, before).await;
        world.with(|inner| {
            let place = inner.place.remove(&ADA).unwrap();
            inner.bench(place).done(Request::RemoveMailbox { mailbox: ADA });
            inner.mark(wish.id, &Mark::Failed("the account was removed".into()));
            inner.lose(lost);
        });
        assert_eq!(world.drive(wish).await, Ok(MoveEnd::Stayed), "{before}, {lost}");
        assert!(world.keep(BOB).await);
        world.check();
    }
}

#[tokio::test]
async fn a_copy_that_was_being_removed_gives_way_to_a_mailbox_that_has_begun_anew() {
    let world = World::new(2);
    world.with(|inner| inner.bench(1).append_many(ADA, "INBOX", 2500));
    let wish = world.wish(1, ADA, 2);
    world.meanwhile(move |inner| match inner.names.last() {
        Some(&"freeze") => drop(inner.mark(wish.id, &Mark::Ending)),
        Some(&"drop") => drop(inner.away.insert(2)),
        _ => {}
    });
    assert!(world.drive(wish).await.is_err());
    world.nothing_meanwhile();
    world.with(|inner| {
        inner.away.clear();
        inner.lose(1);
        // A release that supports only older levels recreates the mailbox in this way.
        inner.bench(2).done(Request::CreateMailbox { mailbox: ADA, quota: Quota::default() });
    });
    assert_eq!(world.drive(wish).await, Ok(MoveEnd::Stayed));
    assert!(world.keep(BOB).await);
    world.check();
}
