//! Scheduling mail that a phone sends itself, and responses that the server sends for it.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_activesync::wbxml::{
    Element,
    tags::{air_sync, base, calendar, meeting_response as response},
};
use posthouse_groupware::{calendar_text, global_object_id};

use crate::support::{CALENDAR, Phone, Server, change, meeting, texts};

const FILE: &str = "ATTACH;FMTTYPE=text/plain;ENCODING=BASE64;VALUE=BINARY;FILENAME=a.txt:YWdlbmRh";

/// Wraps an event in a message as Android does.
fn mail(method: &str, event: &str) -> String {
    let [from, to] = if method == "REPLY" { ["ben", "anna"] } else { ["anna", "ben"] };
    let itip =
        STANDARD.encode(event.replace("VERSION:2.0", &format!("METHOD:{method}\r\nVERSION:2.0")));
    format!(
        "From: {from}@example.test\r\nTo: {to}@example.test\r\nSubject: Budget\r\nMIME-Version: 1.0\r\n\
         Content-Type: multipart/alternative; boundary=b\r\n\r\n--b\r\nContent-Type: text/plain\r\n\r\nSee you.\r\n\
         --b\r\nContent-Type: text/calendar; method={method}\r\nContent-Transfer-Encoding: base64\r\n\r\n{itip}\r\n--b--\r\n"
    )
}

/// Starts a server on which a CalDAV client has moved a meeting to 09:00, so that its SEQUENCE is 1.
async fn with_moved_meeting(lines: &str) -> Server {
    let server = Server::start().await;
    for hour in [8, 9] {
        server.put_event("anna", &meeting(hour, lines)).await;
    }
    assert!(server.event("ben").await.contains("SEQUENCE:1"));
    server
}

/// Stores a change and mails it, in either order.
async fn change_and_mail(phone: &mut Phone, command: Element, message: &str, is_mail_first: bool) {
    if is_mail_first {
        phone.send_mail("1", message).await;
    }
    assert!(!phone.sync(CALENDAR, [command]).await.has(air_sync::Responses));
    if !is_mail_first {
        phone.send_mail("1", message).await;
    }
}

#[tokio::test]
async fn update_reaches_the_attendee_with_the_files_and_so_does_the_next_one() {
    for (sequence, is_mail_first) in [(0, false), (0, true), (7, false), (7, true)] {
        let server = with_moved_meeting(FILE).await;
        let mut phone = server.phone("anna", "14.1").await;
        let id = phone.first_item(CALENDAR).await;
        let guest = calendar::Attendee.of([calendar::Email.text("ben@example.test")]);
        let moved = change(
            &id,
            [calendar::StartTime.text("20900102T100000Z"), calendar::Attendees.of([guest])],
        );
        let update = mail("REQUEST", &meeting(10, &format!("SEQUENCE:{sequence}")));
        change_and_mail(&mut phone, moved, &update, is_mail_first).await;

        let copy = server.event("ben").await;
        assert!(copy.contains("DTSTART:20900102T100000Z"), "{sequence} {is_mail_first}: {copy}");
        let received = server.inbox("ben").await.pop().unwrap();
        assert!(received.contains("See you.") && received.contains("YWdlbmRh"), "{received}");
        assert!(
            calendar_text(received.as_bytes())
                .unwrap()
                .contains(&format!("SEQUENCE:{}", sequence.max(2)))
        );

        server.put_event("anna", &meeting(10, "SUMMARY:Renamed")).await;
        assert!(server.event("ben").await.contains("Renamed"), "{sequence} {is_mail_first}");
    }
}

#[tokio::test]
async fn cancellation_reaches_the_attendee() {
    let cancellation = mail("CANCEL", &meeting(9, "SEQUENCE:0\nSTATUS:CANCELLED"));
    for (is_mail_first, fails_over) in [(true, false), (false, false), (false, true)] {
        let server = with_moved_meeting("SUMMARY:Budget").await;
        let mut phone = server.phone("anna", "14.1").await;
        let delete =
            air_sync::Delete.of([air_sync::ServerId.text(phone.first_item(CALENDAR).await)]);
        if fails_over {
            phone.sync(CALENDAR, [delete]).await;
            server.fail_over(&mut phone);
            phone.send_mail("1", &cancellation).await;
        } else {
            change_and_mail(&mut phone, delete, &cancellation, is_mail_first).await;
        }
        let copy = server.event("ben").await;
        assert!(
            copy.contains("STATUS:CANCELLED") && copy.contains("SEQUENCE:2"),
            "{is_mail_first} {fails_over}: {copy}"
        );
    }
}

#[tokio::test]
async fn removed_attendee_can_be_invited_again() {
    let server = with_moved_meeting("ATTENDEE:mailto:nobody@example.test").await;
    let mut phone = server.phone("anna", "14.1").await;
    let guest = calendar::Attendee.of([calendar::Email.text("nobody@example.test")]);
    let removal = change(&phone.first_item(CALENDAR).await, [calendar::Attendees.of([guest])]);
    let cancellation = mail("CANCEL", &meeting(9, "STATUS:CANCELLED"));
    change_and_mail(&mut phone, removal, &cancellation, false).await;
    let copy = server.event("ben").await;
    assert!(copy.contains("CANCELLED") && copy.contains("SEQUENCE:2"), "{copy}");
    // Of two messages with the same SEQUENCE and DTSTAMP, the cancellation wins.
    server.node.advance_clock(std::time::Duration::from_secs(60));
    server.put_event("anna", &meeting(9, "SUMMARY:Again")).await;
    assert!(!server.event("ben").await.contains("CANCELLED"));
}

#[tokio::test]
async fn reply_is_recorded_in_both_calendars_or_in_neither() {
    let wrapped: String = global_object_id::from_uid("budget", [0; 4])
        .iter()
        .map(|byte| format!("{byte:02X}"))
        .collect();
    for (hour, uid, lines, is_recorded) in [
        (9, "budget", "SEQUENCE:0", true),
        (9, &wrapped, "SEQUENCE:0", true),
        (9, "budget", "RECURRENCE-ID:20900102T090000Z", true),
        (8, "budget", "SEQUENCE:0", false),
    ] {
        let server = with_moved_meeting("RRULE:FREQ=DAILY;COUNT=3").await;
        let reply = meeting(hour, lines).replace("NEEDS-ACTION", "ACCEPTED").replace("budget", uid);
        server.phone("ben", "14.1").await.send_mail("1", &mail("REPLY", &reply)).await;
        for user in ["anna", "ben"] {
            let copy = server.event(user).await;
            assert_eq!(
                copy.matches("PARTSTAT=ACCEPTED").count(),
                usize::from(is_recorded),
                "{user}: {copy}"
            );
            assert_eq!(copy.contains("RECURRENCE-ID"), lines.contains("RECURRENCE-ID"));
        }
        assert_eq!(server.inbox("anna").await.len(), 1);
    }
}

#[tokio::test]
async fn signed_message_and_that_of_version_16_are_sent_as_they_are() {
    let update = mail("REQUEST", &meeting(10, "SEQUENCE:0"));
    for (version, message) in [("14.1", update.replace("alternative", "signed")), ("16.1", update)]
    {
        let server = with_moved_meeting(FILE).await;
        server.phone("anna", version).await.send_mail("1", &message).await;
        let received = server.inbox("ben").await.pop().unwrap();
        assert_eq!(calendar_text(received.as_bytes()), calendar_text(message.as_bytes()));
    }
}

/// Accepts a meeting, and returns the status.
async fn accept(phone: &Phone, id: &str, reply: Option<Element>) -> String {
    let request =
        response::Request.of([response::UserResponse.text(1), response::RequestId.text(id)]);
    texts(
        &phone.call(response::MeetingResponse.of([request.with_all(reply)])).await,
        response::Status,
    )
    .concat()
}

#[tokio::test]
async fn response_that_was_stored_silently_can_be_sent_later_once() {
    let server = with_moved_meeting("SUMMARY:Budget").await;
    let mut phone = server.phone("ben", "16.1").await;
    let id = phone.first_item(CALENDAR).await;
    for (sends, replies) in [(false, 0), (true, 1), (true, 1), (false, 1), (true, 1)] {
        assert_eq!(accept(&phone, &id, sends.then(|| response::SendResponse.empty())).await, "1");
        assert_eq!(server.inbox("anna").await.len(), replies);
    }
}

#[tokio::test]
async fn comment_is_sent_and_a_proposal_is_refused() {
    let server = with_moved_meeting("SUMMARY:Budget").await;
    let mut phone = server.phone("ben", "16.1").await;
    let id = phone.first_item(CALENDAR).await;
    let proposal =
        response::SendResponse.of([response::ProposedStartTime.text("20900103T090000Z")]);
    assert_eq!(accept(&phone, &id, Some(proposal)).await, "2");
    let body = base::Body.of([base::Type.text(2), base::Data.text("<p>A bit <b>late</b></p>")]);
    assert_eq!(accept(&phone, &id, Some(response::SendResponse.of([body]))).await, "1");
    let [reply] = &server.inbox("anna").await[..] else { panic!("not one reply") };
    assert!(calendar_text(reply.as_bytes()).unwrap().contains("COMMENT:A bit late"));
}

#[tokio::test]
async fn update_of_a_series_keeps_its_exceptions_and_its_privacy() {
    let rule = "RRULE:FREQ=DAILY;COUNT=4";
    let exceptions = format!(
        "{rule}\nCLASS:PRIVATE\nEXDATE:20900104T090000Z\nEND:VEVENT\nBEGIN:VEVENT\nUID:budget\n\
         RECURRENCE-ID:20900103T090000Z\nDTSTART:20900103T140000Z\nDURATION:PT1H\nCLASS:PRIVATE\n\
         ORGANIZER:mailto:anna@example.test\nATTENDEE:mailto:ben@example.test"
    );
    for (hour, keeps_exceptions) in [(9, true), (10, false)] {
        let server = Server::start().await;
        server.put_event("anna", &meeting(9, &exceptions)).await;
        let update = meeting(hour, &format!("{rule}\nCLASS:PUBLIC\nLOCATION:Hall"));
        server.phone("anna", "14.1").await.send_mail("1", &mail("REQUEST", &update)).await;
        let copy = server.event("ben").await;
        assert!(copy.contains("LOCATION:Hall"), "{copy}");
        for line in ["EXDATE:20900104T090000Z", "DTSTART:20900103T140000Z"] {
            assert_eq!(copy.contains(line), keeps_exceptions, "{copy}");
        }
        let received = calendar_text(server.inbox("ben").await.pop().unwrap().as_bytes()).unwrap();
        assert!(received.contains("CLASS:PRIVATE") && !received.contains("PUBLIC"), "{received}");
    }
}
