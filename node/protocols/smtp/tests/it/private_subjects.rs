//! Tests that administrators see the subjects of messages unless these are private.

use std::time::Duration;

use posthouse_cluster::GroupId;
use posthouse_mta::{
    ScheduledMail,
    tracking::{EventKind, TrackingQuery},
};
use posthouse_store::SubmissionService;

use crate::{
    submission_service::{from_now, submission},
    support::TestServer,
};

const WITHHELD: &str = "(subject withheld)";
/// What follows the Subject field of a message, and the subject that is shown for it.
const CASES: [(&str, &str); 3] = [
    ("Sensitivity: Private\r\n\r\ntext\r\n", WITHHELD),
    ("Content-Type: text/calendar\r\n\r\nCLASS:PRIVATE\r\n", WITHHELD),
    ("Sensitivity: Personal\r\n\r\ntext\r\n", "Dentist"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tracking_neither_shows_nor_finds_a_private_subject() {
    let server = TestServer::new().await;
    // With a script, the queue delivers the message and records events of its own.
    server.set_script("ben", "keep;").await;
    let mut client = server.transfer().await;
    client.expect("EHLO client.test", 250).await;
    for (number, (rest, expected)) in CASES.into_iter().enumerate() {
        let sender = format!("case{number}@sender.test");
        client.expect(&format!("MAIL FROM:<{sender}>"), 250).await;
        client.expect("RCPT TO:<ben@example.test>", 250).await;
        client.expect("DATA", 354).await;
        client.expect(&format!("Subject: Dentist\r\n{rest}."), 250).await;
        for what in [EventKind::Accepted, EventKind::Delivered] {
            let events = server.wait_for_event(&sender, |event| event.what == what).await;
            let event = events.iter().find(|event| event.what == what).unwrap();
            assert_eq!(event.subject, expected, "{event:?}");
        }
        let search = TrackingQuery { text: "dentist".into(), limit: 9, ..TrackingQuery::default() };
        assert_eq!(server.tracker.find(&search).unwrap().is_empty(), expected == WITHHELD);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scheduled_private_message_has_no_subject() {
    let server = TestServer::new().await;
    let scheduled = ScheduledMail::new(server.mta.clone());
    for (key, (rest, expected)) in (1..).zip(CASES) {
        let later = from_now(Duration::from_secs(3600));
        let mut request = submission(&server, key, &["ben@example.test"], later);
        request.message = format!("From: anna@example.test\r\nSubject: Dentist\r\n{rest}").into();
        let held = server.mta.submit(request).await.unwrap();
        assert_eq!(scheduled.subject(GroupId(1), &held).await.unwrap(), expected);
    }
}
