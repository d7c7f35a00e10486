//! Tests the emails of a mailbox that moves to another store.

use std::sync::Arc;

use parking_lot::Mutex;

use super::{super::moving::World, keeping::upload, user::User, *};
use crate::MoveEnd;

#[tokio::test]
async fn programs_go_on_with_their_ids_and_states_in_another_store() {
    for seed in 0..3 {
        let world = World::new(2);
        let (user, body) = world.with(|inner| {
            let bench = inner.bench(1);
            let mut user = User::new(seed, bench);
            (0..30).for_each(|_| user.step(bench));
            user.check(bench);
            (Arc::new(Mutex::new(user)), upload(bench, vec![7; 30_000]))
        });
        for (number, to) in [(1, 2), (2, 1)] {
            let (busy, mut steps) = (user.clone(), 0..70);
            world.meanwhile(move |inner| {
                if steps.next().is_some() {
                    let place = inner.place[&ADA];
                    busy.lock().step(inner.bench(place));
                }
            });
            let wish = world.wish(number, ADA, to);
            if seed == 1 {
                world.drive_until(wish, "mark switching").await;
            }
            assert_eq!(world.drive_to_the_end(wish).await, MoveEnd::Moved, "seed {seed}");
            world.nothing_meanwhile();
            world.check();
            world.with(|inner| {
                user.lock().check(inner.bench(to));
                let uploaded = inner.bench(to).request(Request::Body { mailbox: ADA, body });
                assert_eq!(uploaded, Response::Body(vec![7; 30_000].into()));
                for table in
                    ["emails", "email_events", "email_folders", "email_mailboxes", "uploads"]
                {
                    assert_eq!(inner.bench(3 - to).rows(table), 0, "{table}");
                }
            });
        }
    }
}

#[tokio::test]
async fn many_emails_and_events_go_in_portions() {
    let world = World::new(2);
    let seen = |bench: &mut Bench, since: u64| {
        (bench.emails(&Among::All), bench.state(), bench.changes(&Among::All, since.into(), 5000))
    };
    let (since, before) = world.with(|inner| {
        let bench = inner.bench(1);
        bench.number();
        let since = bench.state().state;
        bench.append_many(ADA, "INBOX", 1100);
        bench.number();
        (since, seen(bench, since))
    });
    assert_eq!(before.2.as_ref().unwrap().created.len(), 1100);
    let wish = world.wish(1, ADA, 2);
    world.drive_until(wish, "freeze").await;
    assert_eq!(world.drive(wish).await, Ok(MoveEnd::Moved));
    let portions =
        world.with(|inner| inner.names.iter().filter(|name| **name == "import emails").count());
    assert_eq!(portions, 3, "the second driver brings none again");
    assert!(world.with(|inner| seen(inner.bench(2), since)) == before);
}

#[tokio::test]
async fn a_copy_with_another_thread_or_state_is_not_switched_to() {
    for sql in ["UPDATE emails SET thread = 5", "UPDATE email_mailboxes SET state = 1"] {
        let world = World::new(2);
        world.with(|inner| inner.bench(1).letters("INBOX", &[letter("a", "a", &[])]));
        world.meanwhile(move |inner| {
            inner.bench(2).reader().execute(sql, []).unwrap();
        });
        assert_eq!(world.drive_to_the_end(world.wish(1, ADA, 2)).await, MoveEnd::Stayed, "{sql}");
    }
}
