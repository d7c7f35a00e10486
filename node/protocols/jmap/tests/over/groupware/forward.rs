//! Tests of `CalendarEvent/forward`.

use posthouse_directory::Delegate;
use serde_json::json;

use super::{put_object, stored_content, typed_client};
use crate::support::TestServer;

/// Anna's copy of a series. She has deleted the 14th, and the organizer has deleted the 15th.
const COPY: &str = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nX-POSTHOUSE-ATTENDEE-EXDATE:20900314T090000\r\n\
    BEGIN:VEVENT\r\nUID:1\r\nSUMMARY:Tea\r\nSEQUENCE:2\r\nDTSTAMP:20200101T000000Z\r\n\
    DTSTART:20900313T090000Z\r\nDURATION:PT1H\r\nRRULE:FREQ=DAILY\r\n\
    EXDATE:20900314T090000Z,20900315T090000Z\r\nCATEGORIES:Mine\r\nX-MICROSOFT-CDO-BUSYSTATUS:OOF\r\n\
    ORGANIZER:mailto:olga@far.test\r\nATTENDEE;PARTSTAT=ACCEPTED:mailto:anna@example.test\r\n\
    BEGIN:VALARM\r\nTRIGGER:-PT5M\r\nEND:VALARM\r\nEND:VEVENT\r\n\
    BEGIN:VEVENT\r\nUID:1\r\nSUMMARY:Cake\r\nRECURRENCE-ID:20900316T090000Z\r\n\
    DTSTART:20900316T090000Z\r\nDURATION:PT1H\r\nEND:VEVENT\r\n\
    BEGIN:VEVENT\r\nUID:1\r\nSUMMARY:Tea\r\nRECURRENCE-ID:20900317T090000Z\r\n\
    DTSTART:20900317T090000Z\r\nDURATION:PT1H\r\nCATEGORIES:Mine\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";

/// Returns each queued message with its unfolded calendar part, which is empty if there is none.
async fn spooled(server: &TestServer) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for entry in server.spool().await {
        let message = server.spooled_message(entry.id).await;
        let calendar = posthouse_mime::calendar_part(message.as_bytes()).unwrap_or_default();
        all.push((message, calendar.replace("\r\n ", "")));
    }
    all
}

#[tokio::test]
async fn forward_invites_the_recipient_without_the_attendees_settings() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
    let copy = COPY.replace("SEQUENCE:2", "SEQUENCE:2\r\nCLASS:PRIVATE");
    let id = put_object(&server, (&server.anna, &calendar), "a.ics", &copy).await;
    let arguments =
        json!({ "id": id, "to": ["Fred@far.test", "fred@far.test"], "comment": "Dull" });
    assert_eq!(anna.call("forward", arguments).await["notSent"], json!(null));

    let mail = spooled(&server).await;
    let [(head, request), (notification, _)] = &mail[..] else { panic!("{mail:?}") };
    for (text, line) in [
        (head, "From: <anna@example.test>"),
        (head, "To: <fred@far.test>\r\n"),
        (head, "Subject: FW: Invitation: Tea"),
        (request, "METHOD:REQUEST"),
        (request, "ORGANIZER:mailto:olga@far.test"),
        (request, "DTSTAMP:20200101T000000Z"),
        (request, "EXDATE:20900315T090000Z"),
        (request, "SUMMARY:Cake"),
        (notification, "To: <olga@far.test>"),
        (notification, "Subject: Meeting forwarded: Tea"),
        (notification, "Sensitivity: Private"),
    ] {
        assert!(text.contains(line), "{line}: {text}");
    }
    assert_eq!(request.matches("RSVP=TRUE:mailto:fred@far.test").count(), 2, "{request}");
    for personal in ["Mine", "OOF", "VALARM", "20900314", "20900317", "Dull"] {
        assert!(!request.contains(personal), "{personal}: {request}");
    }
    assert_eq!(stored_content(&server, (&server.anna, &calendar), &id).await, copy);
}

#[tokio::test]
async fn forward_is_refused_with_the_reason() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
    let with = |line: &str| COPY.replace("SEQUENCE:2", line);
    let fred = "fred@far.test";
    for (copy, occurrence, to, reason) in [
        (COPY.replace("olga@far", "anna@example"), "", fred, "Only an attendee"),
        (COPY.replace("anna@example", "carl@far"), "", fred, "Only an attendee"),
        (with("STATUS:CANCELLED"), "", fred, "cancelled"),
        (with("X-MICROSOFT-DONOTFORWARDMEETING:TRUE"), "", fred, "does not allow"),
        (COPY.to_owned(), "_20900316T090000", fred, "whole series"),
        (COPY.to_owned(), "", "fred", "not a valid"),
        (COPY.to_owned(), "", "fred@far.test\r\nBcc: x@far.test", "not a valid"),
        (COPY.to_owned(), "", "fred@closed.test", "Not there."),
    ] {
        let id = put_object(&server, (&server.anna, &calendar), "a.ics", &copy).await;
        let arguments = json!({ "id": format!("{id}{occurrence}"), "to": [to] });
        let response = anna.call("forward", arguments).await;
        let description = response["notSent"]["description"].as_str().unwrap_or_default();
        assert!(description.contains(reason), "{reason}: {response}");
    }
    let response = anna.call("forward", json!({ "id": "o1", "to": [] })).await;
    assert_eq!(response["type"], "invalidArguments");
    assert!(spooled(&server).await.is_empty());
}

#[tokio::test]
async fn forward_for_the_owner_needs_a_delegate_who_can_edit_and_read_the_event() {
    let server = TestServer::new().await;
    let TestServer { anna, ben, .. } = &server;
    let calendars = typed_client(anna, anna, "Calendar");
    let calendar = calendars.first_id().await;
    for (right, is_delegate, class, error) in [
        ("mayWriteAll", false, "PUBLIC", Some("forbidden")),
        ("mayReadItems", true, "PUBLIC", Some("forbidden")),
        ("mayWriteAll", true, "PRIVATE", Some("forbidden")),
        ("mayWriteAll", true, "PUBLIC", None),
    ] {
        let copy = COPY.replace("SEQUENCE:2", &format!("CLASS:{class}"));
        let id = put_object(&server, (anna, &calendar), "a.ics", &copy).await;
        let share = json!({ "shareWith": { ben.account_id(): { right: true } } });
        calendars.update(&calendar, share).await;
        server.change(Delegate { owner: anna.id, delegate: ben.id }.set(is_delegate)).await;
        let arguments = json!({ "id": id, "to": ["fred@far.test"] });
        let response = typed_client(ben, anna, "CalendarEvent").call("forward", arguments).await;
        assert_eq!(response["notSent"]["type"].as_str(), error, "{right} {class}: {response}");
    }
    let mail = spooled(&server).await;
    assert_eq!(mail.len(), 2);
    for (head, request) in mail {
        assert!(head.contains("From: <anna@") && head.contains("Sender: <ben@"), "{head}");
        assert!(!request.contains("SENT-BY") && !head.contains("Sensitivity"), "{request}");
    }
}
