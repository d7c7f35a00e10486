//! Tests the schedule with a clock that the test advances.

use super::*;
use crate::PlanInput;

const HOUR: u64 = DAY / 24;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_place_that_is_away_for_a_week_is_told_once_and_the_run_is_made_up() {
    let world = World::new().await;
    let anna = world.user("anna").await;
    fill(&world.parts, anna, "old", 2, 100).await;
    world.pass(13 * HOUR - 60_000);
    assert_eq!(world.runner.look().await, 0);
    world.pass(60_000);
    assert_eq!((world.runner.look().await, world.runner.look().await), (1, 0), "at 01:00, once");
    let (first, then) = (world.view().last_good.unwrap(), live(&world.parts).await);
    assert!(world.view().troubles.is_empty());

    world.place.0.lock().is_away = true;
    let mut told = BTreeSet::new();
    for _ in 0..7 {
        world.pass(DAY - HOUR / 4);
        world.runner.look().await;
        world.pass(HOUR / 4);
        assert_eq!(
            (world.runner.look().await, world.runner.look().await),
            (1, 0),
            "tried again, not at once"
        );
        let trouble = world.plans.troubles().remove(0);
        assert!(trouble.grave && trouble.message.contains("no answer"), "{trouble:?}");
        told.insert(trouble.key);
    }
    assert_eq!(told.len(), 1);
    fill(&world.parts, anna, "meanwhile", 2, 100).await;
    world.place.0.lock().is_away = false;
    world.pass(HOUR / 4);
    assert_eq!(
        (world.runner.look().await, world.runner.look().await),
        (1, 0),
        "one run for all that were missed"
    );
    let view = world.view();
    assert!(view.troubles.is_empty() && view.next.unwrap().0 % DAY == HOUR, "{view:?}");
    assert_eq!(
        saved(&world.repository(), view.last_good.unwrap().id).await,
        live(&world.parts).await
    );
    assert_eq!(saved(&world.repository(), first.id).await, then);

    // No node runs the scheduled backup.
    world.pass(DAY + 2 * HOUR);
    assert_eq!(world.plans.troubles()[0].title, "A backup is missing");
    world.plans.ask(actor(), world.plan, crate::Job::Backup).await.unwrap();
    world
        .plans
        .save(actor(), Some(world.plan), PlanInput { paused: true, ..input() })
        .await
        .unwrap();
    assert_eq!((world.runner.look().await, world.plans.troubles().len()), (0, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rehearsals_follow_backups_by_the_timetable() {
    let world = World::new().await;
    let input = PlanInput { rehearsal_days: 3, ..input() };
    world.plans.save(actor(), Some(world.plan), input).await.unwrap();
    world.pass(13 * HOUR);
    let mut rehearsed = Vec::new();
    for _ in 0..6 {
        assert_eq!(world.runner.look().await, 1);
        rehearsed.push(world.runner.look().await);
        world.pass(DAY);
    }
    assert_eq!(rehearsed, [0, 0, 1, 0, 0, 1]);
    assert!(world.view().rehearsal.unwrap().passed);
}
