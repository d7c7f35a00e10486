//! Tests the emails of a mailbox that moves to another store.

use std::sync::Arc;

use parking_lot::Mutex;

use super::{
    super::long::mailbox_move::MockCluster, lifecycle::upload, random_user::RandomUser, *,
};
use crate::MoveOutcome;

#[tokio::test]
async fn email_ids_and_states_stay_valid_after_move() {
    for seed in 0..3 {
        let world = MockCluster::new(2);
        let (user, body) = world.with(|inner| {
            let bench = inner.bench(1);
            let mut user = RandomUser::new(seed, bench);
            (0..30).for_each(|_| user.step(bench));
            user.check(bench);
            (Arc::new(Mutex::new(user)), upload(bench, vec![7; 30_000]))
        });
        for (number, to) in [(1, 2), (2, 1)] {
            let (active_user, mut steps) = (user.clone(), 0..70);
            world.before_request(move |inner| {
                if steps.next().is_some() {
                    let store = inner.homes[&ADA];
                    active_user.lock().step(inner.bench(store));
                }
            });
            let move_request = world.request_move(number, ADA, to);
            if seed == 1 {
                world.drive_until(move_request, "mark switching").await;
            }
            assert_eq!(
                world.drive_to_completion(move_request).await,
                MoveOutcome::Moved,
                "seed {seed}"
            );
            world.clear_hook();
            world.check_invariants();
            world.with(|inner| {
                user.lock().check(inner.bench(to));
                let uploaded = inner.bench(to).request(Request::Body { mailbox: ADA, body });
                assert_eq!(uploaded, Response::Body(vec![7; 30_000].into()));
                for table in
                    ["emails", "email_events", "email_folders", "email_mailboxes", "uploads"]
                {
                    assert_eq!(inner.bench(3 - to).row_count(table), 0, "{table}");
                }
            });
        }
    }
}

#[tokio::test]
async fn emails_and_events_are_copied_in_chunks() {
    let world = MockCluster::new(2);
    let snapshot = |bench: &mut TestBench, since: u64| {
        (
            bench.emails(&FolderScope::All),
            bench.state(),
            bench.changes(&FolderScope::All, since.into(), 5000),
        )
    };
    let (since, before) = world.with(|inner| {
        let bench = inner.bench(1);
        bench.assign_email_ids();
        let since = bench.state().state;
        bench.append_many(ADA, "INBOX", 1100);
        bench.assign_email_ids();
        (since, snapshot(bench, since))
    });
    assert_eq!(before.2.as_ref().unwrap().created.len(), 1100);
    let move_request = world.request_move(1, ADA, 2);
    world.drive_until(move_request, "freeze").await;
    assert_eq!(world.drive(move_request).await, Ok(MoveOutcome::Moved));
    let chunks = world
        .with(|inner| inner.request_names.iter().filter(|name| **name == "import emails").count());
    assert_eq!(chunks, 3, "the second driver brings none again");
    assert!(world.with(|inner| snapshot(inner.bench(2), since)) == before);
}

#[tokio::test]
async fn move_is_aborted_if_copy_has_different_thread_or_state() {
    for sql in ["UPDATE emails SET thread = 5", "UPDATE email_mailboxes SET state = 1"] {
        let world = MockCluster::new(2);
        world.with(|inner| inner.bench(1).append_emails("INBOX", &[message("a", "a", &[])]));
        world.before_request(move |inner| {
            inner.bench(2).reader().execute(sql, []).unwrap();
        });
        assert_eq!(
            world.drive_to_completion(world.request_move(1, ADA, 2)).await,
            MoveOutcome::NotMoved,
            "{sql}"
        );
    }
}
