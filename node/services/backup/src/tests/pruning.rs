//! Tests restore points that are unlisted, overwritten, or in use when they expire.

use super::{faults::keep_days, *};
use crate::restore::{Order, Restores};

/// Creates two restore points, of which only the first has Anna's old messages. Returns the first
/// with its items.
async fn two_points(world: &World, anna: MailboxId) -> (u64, Everything) {
    fill(&world.parts, anna, "old", 3, 1000).await;
    let first = (world.back_up().await, live(&world.parts).await);
    remove(&world.parts, anna, 1, 3).await;
    fill(&world.parts, anna, "new", 2, 1000).await;
    world.pass(DAY);
    world.back_up().await;
    first
}

fn take_away(world: &World, beginning: &str) -> Files {
    let mut shelf = world.place.0.lock();
    let all = std::mem::take(&mut shelf.files).into_iter();
    let (taken, left) = all.partition(|file| file.0.starts_with(beginning));
    shelf.files = left;
    taken
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_point_that_is_not_seen_for_a_moment_keeps_its_packs() {
    let world = World::new().await;
    let (first, then) = two_points(&world, world.user("anna").await).await;
    let files = format!("points/{first}-");
    for unlisted in [&files, "points/"] {
        world.place.0.lock().unlisted = Some(unlisted.to_owned());
        let report = world.try_to_back_up().await;
        assert!(report.error.is_some_and(|error| error.contains("does not list")), "{unlisted}");
    }
    world.place.0.lock().unlisted = None;

    let taken = take_away(&world, &files);
    assert_eq!(world.try_to_back_up().await.damaged, [format!("{files}*")]);
    world.place.0.lock().files.extend(taken.clone());
    assert_eq!(saved(&world.repository(), first).await, then);

    // The files disappear between writing the new restore point and pruning.
    world.place.0.lock().hook = Some(Box::new(move |path, all| {
        all.retain(|there, _| !(path.starts_with("points/") && there.starts_with(&files)));
        None
    }));
    assert!(world.try_to_back_up().await.untidy.unwrap().contains("has gone while"));
    world.place.0.lock().files.extend(taken);
    assert_eq!(saved(&world.repository(), first).await, then);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_run_after_all_files_were_overwritten_sends_everything_again() {
    let world = World::new().await;
    two_points(&world, world.user("anna").await).await;
    for bytes in world.place.0.lock().files.values_mut() {
        *bytes = bytes.iter().map(|byte| !byte).collect();
    }
    let next = world.back_up().await;
    assert!(!world.view().last.unwrap().damaged.is_empty());
    assert_eq!(saved(&world.repository(), next).await, live(&world.parts).await);

    // A restore test must not pass by testing an older restore point in place of the newest.
    let newest = format!("points/{}-", world.back_up().await);
    take_away(&world, "points/").into_iter().for_each(|(path, bytes)| {
        if path.starts_with(&format!("points/{next}-")) {
            world.place.0.lock().files.insert(path, bytes);
        }
    });
    let rehearsal = world.rehearse().await;
    assert_eq!((rehearsal.passed, rehearsal.damaged), (false, vec![format!("{newest}*")]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_point_stays_while_it_is_restored_and_is_not_missed_once_its_time_was_over() {
    let world = World::new().await;
    let anna = world.user("anna").await;
    let (first, then) = two_points(&world, anna).await;
    let Parts { directory, stores, .. } = world.parts.clone();
    let restores = Restores::new(directory, stores, world.plans.clone());
    let order = Order { plan: world.plan, point: first, mailbox: Some(anna.0), ..Order::default() };
    let job = restores.prepare(actor(), order).await.unwrap().id;
    keep_days(&world, 0).await;
    world.back_up().await;
    assert_eq!(saved(&world.repository(), first).await, then);
    restores.cancel(actor(), job).await.unwrap();
    world.back_up().await;
    assert_eq!(world.repository().points().await.unwrap().len(), 1);
    keep_days(&world, 14).await;
    assert_eq!(world.try_to_back_up().await.damaged, [""; 0]);
}
