//! The dates, the type and the reminder of a follow-up flag.

use posthouse_activesync::wbxml::{
    Element,
    tags::{air_sync, email, tasks},
};
use posthouse_items::client_data::{ItemName, Key, Pool, Properties};

use crate::support::{DRAFTS, INBOX, Server, add, change, find};

fn flag(day: u8) -> Element {
    email::Flag.of([
        email::Status.text(2),
        email::FlagType.text("Call"),
        tasks::StartDate.text("2027-06-02T00:00:00.000Z"),
        tasks::DueDate.text(format!("2027-06-{day}T00:00:00.000Z")),
        tasks::UtcStartDate.text("2027-06-01T22:00:00.000Z"),
        tasks::UtcDueDate.text(format!("2027-06-{day}T04:00:00.000Z")),
        tasks::ReminderSet.text(1),
        tasks::ReminderTime.text("2027-06-10T06:00:00.000Z"),
    ])
}

async fn with_message() -> Server {
    let server = Server::start().await;
    server.node.deliver(server.node.mailbox("anna"), b"Subject: a\r\n\r\nb\r\n").await;
    server
}

/// Returns the stored properties of the message, which EWS reads too.
async fn stored(server: &Server) -> Option<Properties> {
    let (session, inbox) = server.other_client("anna").await;
    let name = ItemName::Message(inbox.item(&session, 1).await.unwrap().body.0);
    Key::new(session.account().id, Pool::ItemProperties, &name).get(&session).await.unwrap()
}

#[tokio::test]
async fn details_reach_other_devices_also_if_only_they_change() {
    let server = with_message().await;
    let mut phone = server.phone("anna", "16.1").await;
    let mut tablet = server.phone("anna", "14.1").await;
    let id = phone.first_item(INBOX).await;
    for day in [10, 11] {
        let response = phone.sync(INBOX, [change(&id, [flag(day)])]).await;
        assert!(!response.has(air_sync::Responses), "{response:?}");
        assert_eq!(find(&tablet.sync(INBOX, []).await, email::Flag), &flag(day));
    }
    let values = stored(&server).await.unwrap().values;
    assert_eq!(values["Task 0x8105 SystemTime"], ["2027-06-11T00:00:00Z"]);
    assert_eq!(values["Common 0x8503 Boolean"], ["true"]);
}

#[tokio::test]
async fn completing_keeps_the_dates_and_clearing_removes_them() {
    let server = with_message().await;
    let mut phone = server.phone("anna", "16.1").await;
    let id = phone.first_item(INBOX).await;
    phone.sync(INBOX, [change(&id, [flag(10)])]).await;
    let time = email::CompleteTime.text("2027-06-09T10:00:00.000Z");
    let complete = email::Flag.of([email::Status.text(1), time.clone()]);
    let response = phone.sync(INBOX, [change(&id, [complete])]).await;
    assert_eq!(find(&response, email::CompleteTime), &time);
    assert_eq!(find(&response, tasks::DueDate), find(&flag(10), tasks::DueDate));
    phone.sync(INBOX, [change(&id, [email::Flag.empty()])]).await;
    assert!(stored(&server).await.is_none());
}

#[tokio::test]
async fn draft_keeps_the_details_when_it_is_edited() {
    let server = Server::start().await;
    let mut phone = server.phone("anna", "16.1").await;
    let added = phone.sync(DRAFTS, [add([email::Subject.text("One"), flag(10)])]).await;
    let id = find(&added, air_sync::ServerId).as_text();
    phone.sync(DRAFTS, [change(id, [email::Subject.text("Two")])]).await;
    let seen = server.phone("anna", "14.1").await.sync(DRAFTS, []).await;
    assert_eq!(find(&seen, email::Subject).as_text(), "Two");
    assert_eq!(find(&seen, email::Flag), &flag(10));
}
