//! Tests the schedule with a clock that the test advances.

use super::*;
use crate::PlanInput;

const HOUR: u64 = DAY / 24;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn week_long_target_outage_alerts_once_and_catches_up() {
    let fixture = BackupFixture::new().await;
    let anna = fixture.user("anna").await;
    fill(&fixture.parts, anna, "old", 2, 100).await;
    fixture.advance_clock(13 * HOUR - 60_000);
    assert_eq!(fixture.runner.run_due_jobs().await, 0);
    fixture.advance_clock(60_000);
    assert_eq!(
        (fixture.runner.run_due_jobs().await, fixture.runner.run_due_jobs().await),
        (1, 0),
        "at 01:00, once"
    );
    let (first, then) = (fixture.view().last_good.unwrap(), live_items(&fixture.parts).await);
    assert!(fixture.view().alerts.is_empty());

    fixture.target.0.lock().is_unavailable = true;
    let mut alert_keys = BTreeSet::new();
    for _ in 0..7 {
        fixture.advance_clock(DAY - HOUR / 4);
        fixture.runner.run_due_jobs().await;
        fixture.advance_clock(HOUR / 4);
        assert_eq!(
            (fixture.runner.run_due_jobs().await, fixture.runner.run_due_jobs().await),
            (1, 0),
            "tried again, not at once"
        );
        let alert = fixture.plans.alerts().remove(0);
        assert!(alert.grave && alert.message.contains("no answer"), "{alert:?}");
        alert_keys.insert(alert.key);
    }
    assert_eq!(alert_keys.len(), 1);
    fill(&fixture.parts, anna, "meanwhile", 2, 100).await;
    fixture.target.0.lock().is_unavailable = false;
    fixture.advance_clock(HOUR / 4);
    assert_eq!(
        (fixture.runner.run_due_jobs().await, fixture.runner.run_due_jobs().await),
        (1, 0),
        "one run for all that were missed"
    );
    let view = fixture.view();
    assert!(view.alerts.is_empty() && view.next.unwrap().0 % DAY == HOUR, "{view:?}");
    assert_eq!(
        saved_items(&fixture.repository(), view.last_good.unwrap().id).await,
        live_items(&fixture.parts).await
    );
    assert_eq!(saved_items(&fixture.repository(), first.id).await, then);

    // No node runs the scheduled backup.
    fixture.advance_clock(DAY + 2 * HOUR);
    assert_eq!(fixture.plans.alerts()[0].title, "Backup is overdue");
    fixture.plans.request_job(actor(), fixture.plan, crate::BackupJob::Backup).await.unwrap();
    fixture
        .plans
        .save(actor(), Some(fixture.plan), PlanInput { paused: true, ..default_plan() })
        .await
        .unwrap();
    assert_eq!((fixture.runner.run_due_jobs().await, fixture.plans.alerts().len()), (0, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_tests_follow_scheduled_backups() {
    let fixture = BackupFixture::new().await;
    let input = PlanInput { restore_test_days: 3, ..default_plan() };
    fixture.plans.save(actor(), Some(fixture.plan), input).await.unwrap();
    fixture.advance_clock(13 * HOUR);
    let mut restore_tests = Vec::new();
    for _ in 0..6 {
        assert_eq!(fixture.runner.run_due_jobs().await, 1);
        restore_tests.push(fixture.runner.run_due_jobs().await);
        fixture.advance_clock(DAY);
    }
    assert_eq!(restore_tests, [0, 0, 1, 0, 0, 1]);
    assert!(fixture.view().restore_test.unwrap().passed);
}
