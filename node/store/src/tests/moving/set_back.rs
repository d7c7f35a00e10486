//! Tests the case in which an administrator recovers a store, or the directory, from a replica that
//! lacks the last steps of a move. No data may be lost, and the move must finish.

use std::{collections::VecDeque, sync::Arc};

use parking_lot::Mutex;

use super::{
    crashes::{is_read, questions},
    *,
};
use crate::{MoveEnd, Standing};

#[tokio::test]
async fn a_store_that_goes_on_without_the_last_steps_of_a_move_loses_no_mailbox() {
    let names = questions(3, 0).await;
    for (number, steps) in (1..=names.len()).flat_map(|number| [(number, 1), (number, 4)]) {
        // Only a sample of the read-only requests is tested.
        if is_read(names[number - 1]) && number % 9 > 0 {
            continue;
        }
        for store in [1, 2] {
            let what =
                format!("store {store}, {steps} steps before {number}, {}", names[number - 1]);
            let world = World::new(2);
            let client = Arc::new(Mutex::new(Client::new(&world, 3, ADA)));
            let (mut copies, mut asked) = (VecDeque::new(), 0);
            world.meanwhile(move |inner| {
                asked += 1;
                if asked + steps >= number && asked <= number {
                    copies.push_back(inner.bench(store).copy());
                }
                if asked == number {
                    let bench = inner.benches.remove(&store).unwrap();
                    inner.benches.insert(store, bench.go_back(&copies[0]));
                }
            });
            let wish = world.wish(1, ADA, 2);
            assert_eq!(world.drive_to_the_end(wish).await, MoveEnd::Moved, "{what}");
            world.nothing_meanwhile();
            // The leader of the target store resumes a move that is unfinished in that store.
            assert_eq!(world.drive_to_the_end(wish).await, MoveEnd::Moved, "{what}");
            let place = world.with(|inner| inner.bench(2).rows("mailboxes"));
            assert_eq!(place, 1, "{what}");
            client.lock().compare(&world);
            world.check();
        }
    }
}

#[tokio::test]
async fn a_directory_that_has_forgotten_the_new_store_is_reminded_of_it() {
    let names = questions(3, 0).await;
    let parted = names.iter().position(|name| *name == "part").unwrap() + 1;
    for number in parted..=names.len() {
        let what = format!("before {number}, {}", names[number - 1]);
        let world = World::new(2);
        let client = Arc::new(Mutex::new(Client::new(&world, 3, ADA)));
        let wish = world.wish(1, ADA, 2);
        let mut asked = 0;
        world.meanwhile(move |inner| {
            asked += 1;
            if asked == number {
                inner.moves.insert(wish.id, (wish, Standing::Wanted, false));
                inner.place.insert(ADA, 1);
            }
        });
        // The current driver knows how far the move got, but the next driver has only the directory
        // to go by.
        let _ = world.drive(wish).await;
        world.nothing_meanwhile();
        assert_eq!(world.drive_to_the_end(wish).await, MoveEnd::Moved, "{what}");
        client.lock().compare(&world);
        world.check();
    }
}

#[tokio::test]
async fn a_store_that_was_away_for_long_does_not_bring_an_old_mailbox_back() {
    // The user may have been removed in the meantime.
    for is_removed in [false, true] {
        let world = World::new(3);
        let client = Arc::new(Mutex::new(Client::new(&world, 3, ADA)));
        let first = world.wish(1, ADA, 2);
        world.drive_until(first, "erase").await;
        let second = world.wish(2, ADA, 3);
        assert_eq!(world.drive_to_the_end(second).await, MoveEnd::Moved);
        world.with(|inner| {
            // A store deletes its record of a move after 30 days.
            let path = inner.bench(2).machine.path();
            let forget = "DELETE FROM arrivals";
            assert_eq!(rusqlite::Connection::open(path).unwrap().execute(forget, []), Ok(1));
            if is_removed {
                inner.bench(3).done(Request::RemoveMailbox { mailbox: ADA });
                inner.place.remove(&ADA);
            }
        });
        assert_eq!(world.drive_to_the_end(first).await, MoveEnd::Moved);
        if !is_removed {
            client.lock().compare(&world);
        }
        world.check();
    }
}

#[tokio::test]
async fn a_new_store_that_goes_back_takes_what_the_old_one_has_not_erased_and_keeps_the_rest() {
    let world = World::new(2);
    let wish = world.wish(1, ADA, 2);
    for (folder, count) in [("Archive", 1500), ("INBOX", 2500)] {
        world.with(|inner| inner.bench(1).append_many(ADA, folder, count));
    }
    let (mut copy, mut is_last) = (None, false);
    world.meanwhile(move |inner| {
        let erased = inner.names.iter().filter(|name| **name == "erase").count();
        match inner.names.last() {
            // These messages are left for the final round, and the target has not yet recorded even
            // the progress of the first round.
            Some(&"mark switching") if !is_last => {
                is_last = true;
                inner.bench(1).append(ADA, "INBOX", &["Subject: 1\r\n\r\n"; 3]);
                copy = Some(inner.bench(2).copy());
            }
            Some(&"erase") if erased == 1 => {
                if let Some(copy) = copy.take() {
                    let bench = inner.benches.remove(&2).unwrap();
                    inner.benches.insert(2, bench.go_back(&copy));
                }
            }
            _ => {}
        }
    });
    assert_eq!(world.drive_to_the_end(wish).await, MoveEnd::Moved);
    world.nothing_meanwhile();
    world.with(|inner| {
        assert!(inner.names.iter().filter(|name| **name == "erase").count() > 1);
        let there = ["Archive", "INBOX"].map(|name| inner.bench(2).folder(ADA, name).exists);
        assert_eq!(there, [1500, 2503]);
    });
    world.check();
}
