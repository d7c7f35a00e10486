//! Tests the message after a backup, and the estimate of its remaining time.

use std::sync::Arc;

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Change, DocumentSpace, Event, EventFact, SettingChange, key};

use crate::{
    BackupProgress, SuccessReport,
    testing::{BackupFixture, actor},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_successful_backup_is_reported_and_only_on_request() {
    let mut fixture = BackupFixture::new().await;
    let sent = Arc::new(Mutex::new(Vec::<SuccessReport>::new()));
    let outbox = sent.clone();
    fixture.runner.set_report_sender(Arc::new(move |report| {
        outbox.lock().push(report);
        Box::pin(async {})
    }));
    fixture.user("anna").await;
    fixture.back_up().await;
    let name = key::BACKUP_REPORT_SUCCESS.to_owned();
    let enable = Change::Set(SettingChange { name, value: Some("true".to_owned()) });
    fixture.parts.directory.change(actor(), enable).await.unwrap();
    let point = fixture.back_up().await;
    assert!(fixture.run_restore_test().await.passed);
    fixture.target.0.lock().is_unavailable = true;
    assert!(fixture.try_to_back_up().await.error.is_some());
    let sent = sent.lock();
    assert_eq!(sent.len(), 1);
    assert!(sent[0].text.contains(&format!("restore point {point}.")), "{}", sent[0].text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_backup_but_no_restore_test_ends_with_an_event() {
    let fixture = BackupFixture::new().await;
    let directory = &fixture.parts.directory;
    let value = Some(r#"{"events":["backup.succeeded","backup.failed"]}"#.to_owned());
    let channel =
        Change::PutDocument { space: DocumentSpace::AlertChannel, key: vec![1; 16], value };
    directory.change(actor(), channel).await.unwrap();
    fixture.user("anna").await;
    let point = fixture.back_up().await;
    assert!(fixture.run_restore_test().await.passed);
    fixture.target.0.lock().is_unavailable = true;
    let error = fixture.try_to_back_up().await.error;
    let ends = directory.get_all::<Event>().into_iter().map(|(_, event)| match event.fact {
        EventFact::BackupEnded(end) => (end.restore_point, end.error),
        other => panic!("{other:?}"),
    });
    assert_eq!(Vec::from_iter(ends), [(Some(point), None), (None, error)]);
}

#[test]
fn remaining_time_follows_the_share_of_mailboxes() {
    for (done, expected) in [(0, None), (1, Some(180)), (3, Some(20)), (4, None)] {
        let progress = BackupProgress { done, mailboxes: 4, ..BackupProgress::default() };
        assert_eq!(progress.remaining_seconds(Timestamp(60_000)), expected, "{done}");
    }
}
