//! Tests of proposals of a new time.

use serde_json::json;

use super::{put_object, stored_content, typed_client, upload};
use crate::support::TestServer;

const MEETING: &str = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:1\r\nSUMMARY:Tea\r\nSEQUENCE:2\r\n\
    DTSTART;TZID=Europe/Berlin:20900313T090000\r\nDURATION:PT1H\r\nRRULE:FREQ=DAILY;COUNT=3\r\n\
    ORGANIZER:mailto:anna@example.test\r\nATTENDEE:mailto:ben@example.test\r\nATTENDEE:mailto:fred@far.test\r\n\
    END:VEVENT\r\nEND:VCALENDAR\r\n";

#[tokio::test]
async fn attendee_proposes_a_time_and_organizer_declines_it() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let ben = typed_client(&server.ben, &server.ben, "CalendarEvent");
    let annas_calendar = anna.for_type("Calendar").first_id().await;
    let bens_calendar = ben.for_type("Calendar").first_id().await;
    let annas = put_object(&server, (&server.anna, &annas_calendar), "a.ics", MEETING).await;
    let bens = put_object(&server, (&server.ben, &bens_calendar), "a.ics", MEETING).await;
    let arguments = |id: &str, occurrence: &str, attendee: &str| {
        json!({
            "id": format!("{id}{occurrence}"), "calendarAddress": format!("mailto:{attendee}"),
            "utcStart": "2090-03-14T13:00:00Z", "utcEnd": "2090-03-14T14:30:00Z", "comment": "Later, please",
        })
    };
    let (second, guest) = ("_20900314T090000", "ben@example.test");
    for (client, method, arguments, error) in [
        (&anna, "proposeTime", arguments(&annas, second, guest), Some("forbidden")),
        (&ben, "proposeTime", arguments(&bens, "", guest), Some("forbidden")),
        (&ben, "proposeTime", arguments(&bens, "_20900320T090000", guest), Some("forbidden")),
        (&ben, "declineProposal", arguments(&bens, second, guest), Some("forbidden")),
        (&anna, "declineProposal", arguments(&annas, second, "x@far.test"), Some("forbidden")),
        (&ben, "proposeTime", arguments(&bens, second, guest), None),
        (&anna, "declineProposal", arguments(&annas, second, guest), None),
    ] {
        let response = client.call(method, arguments).await;
        assert_eq!(response["notSent"]["type"].as_str(), error, "{method}: {response}");
    }
    let [(head, counter), (_, refusal)] = &server.spooled_invitations().await[..] else {
        panic!("not two")
    };
    assert!(
        head.contains("Subject: New time proposed: Tea") && head.contains("To: <anna@"),
        "{head}"
    );
    for (message, line) in [
        (counter, "METHOD:COUNTER"),
        (counter, "DTSTART;TZID=Europe/Berlin:20900314T140000"),
        (counter, "DTEND;TZID=Europe/Berlin:20900314T153000"),
        (refusal, "METHOD:DECLINECOUNTER"),
        (refusal, "RECURRENCE-ID;TZID=Europe/Berlin:20900314T090000"),
        (refusal, "SEQUENCE:2"),
    ] {
        assert!(message.contains(line) && !message.contains("fred@"), "{line}: {message}");
    }
    assert_eq!(stored_content(&server, (&server.ben, &bens_calendar), &bens).await, MEETING);

    let blob = upload(&server.anna, counter.clone()).await;
    let parsed = anna.call("parse", json!({ "blobIds": [blob] })).await;
    let names = ["method", "recurrenceId", "duration", "sequence", "comment", "originalUtcStart"];
    assert_eq!(
        json!(names.map(|name| &parsed["parsed"][&blob][0][name])),
        json!([
            "counter",
            "2090-03-14T09:00:00",
            "PT1H30M",
            2,
            "Later, please",
            "2090-03-14T08:00:00Z"
        ])
    );
}

#[tokio::test]
async fn proposal_without_organizer_in_a_windows_time_zone_is_parsed() {
    let server = TestServer::new().await;
    let zone = "TZID=W. Europe Standard Time";
    let counter = format!(
        "BEGIN:VCALENDAR\nMETHOD:COUNTER\nBEGIN:VEVENT\nUID:1\nATTENDEE;PARTSTAT=TENTATIVE:MAILTO:fred@far.test\n\
         COMMENT;LANGUAGE=en-US:Later\nDTSTART;{zone}:20900313T140000\nDTEND;{zone}:20900313T150000\n\
         X-MS-OLK-ORIGINALSTART;{zone}:20900313T090000\nEND:VEVENT\nEND:VCALENDAR\n"
    );
    let blob = upload(&server.anna, counter).await;
    let parsed = server.anna.call("CalendarEvent/parse", json!({ "blobIds": [blob] })).await;
    let names = ["start", "timeZone", "comment", "originalUtcStart"];
    assert_eq!(
        json!(names.map(|name| &parsed["parsed"][&blob][0][name])),
        json!(["2090-03-13T14:00:00", "Europe/Berlin", "Later", "2090-03-13T08:00:00Z"])
    );
}
