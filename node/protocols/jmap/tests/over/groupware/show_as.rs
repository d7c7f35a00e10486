//! Tests of the extension `showAs`.

use posthouse_groupware::{
    Calendar, TimeZones,
    itip::{self, CalendarOwner, ReceiveResult},
};
use serde_json::{Value, json};

use super::{TypedClient, event, put_object, stored_content, typed_client};
use crate::support::TestServer;

/// Each state with its `freeBusyStatus`, and with the `busyStatus` that colleagues see.
const STATES: [(&str, &str, Option<&str>); 5] = [
    ("outOfOffice", "busy", Some("unavailable")),
    ("workingElsewhere", "free", None),
    ("free", "free", None),
    ("tentative", "busy", Some("tentative")),
    ("busy", "busy", Some("confirmed")),
];

fn invitation(lines: &str, partstat: &str) -> String {
    format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART:20900313T090000Z\r\n\
         DURATION:PT1H\r\n{lines}ORGANIZER:mailto:olga@far.test\r\n\
         ATTENDEE;PARTSTAT={partstat}:mailto:anna@example.test\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
    )
}

async fn own_calendar(server: &TestServer) -> (TypedClient, String) {
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
    (anna, calendar)
}

async fn availability(server: &TestServer) -> Value {
    let arguments = json!({
        "id": server.anna.account_id(), "utcStart": "2090-03-13T00:00:00Z", "utcEnd": "2090-03-14T00:00:00Z",
    });
    server.ben.call("Principal/getAvailability", arguments).await["list"][0]["busyStatus"].clone()
}

#[tokio::test]
async fn show_as_determines_free_busy_of_own_events_and_accepted_meetings() {
    let server = TestServer::new().await;
    let (anna, calendar) = own_calendar(&server).await;
    let outlook = "X-MICROSOFT-CDO-BUSYSTATUS:TENTATIVE\r\nX-MICROSOFT-CDO-INTENDEDSTATUS:BUSY\r\n";
    for is_meeting in [false, true] {
        let id = if is_meeting {
            let text = invitation(outlook, "ACCEPTED");
            put_object(&server, (&server.anna, &calendar), "a.ics", &text).await
        } else {
            anna.create(event(&calendar, json!({}))).await
        };
        assert_eq!(anna.get(&id).await["showAs"], "busy");
        for (state, transparency, busy_status) in STATES {
            anna.update(&id, json!({ "showAs": state })).await;
            let record = anna.get(&id).await;
            assert_eq!(
                json!([record["showAs"], record["freeBusyStatus"], availability(&server).await]),
                json!([state, transparency, busy_status])
            );
        }
        assert!(server.spooled_invitations().await.is_empty());
        let unknown = json!({ "update": { &id: { "showAs": "asleep" } } });
        assert_eq!(anna.set_errors(unknown).await, "invalidProperties");
        anna.destroy(&id).await;
    }
}

#[tokio::test]
async fn show_as_follows_the_reply_until_the_attendee_chooses_it() {
    let server = TestServer::new().await;
    let (anna, calendar) = own_calendar(&server).await;
    let location = (&server.anna, calendar.as_str());
    let id = put_object(&server, location, "a.ics", &invitation("", "NEEDS-ACTION")).await;
    let record = anna.get(&id).await;
    assert_eq!(record["showAs"], "tentative");
    let participants = record["participants"].as_object().unwrap();
    let (key, _) = participants.iter().find(|(_, one)| one["roles"]["owner"] != true).unwrap();
    for (reply, expected) in [("declined", "free"), ("accepted", "busy")] {
        anna.update(&id, json!({ format!("participants/{key}/participationStatus"): reply })).await;
        assert_eq!(anna.get(&id).await["showAs"], expected);
    }

    anna.update(&id, json!({ "showAs": "tentative" })).await;
    let stored = stored_content(&server, location, &id).await;
    let update = invitation("SEQUENCE:1\r\nX-MICROSOFT-CDO-INTENDEDSTATUS:BUSY\r\n", "ACCEPTED")
        .replace("VERSION:2.0", "METHOD:REQUEST");
    let owner = CalendarOwner {
        addresses: &["anna@example.test".to_owned()],
        zones: &TimeZones::default(),
        now: 0,
        previous_stamp: None,
    };
    let [update, stored] = [&update, &stored].map(|text| Calendar::parse(text.as_bytes()).unwrap());
    let received = itip::receive(&update, Some(&stored), "olga@far.test", owner);
    let ReceiveResult::Store { object, .. } = received else { panic!("{received:?}") };
    put_object(&server, location, "a.ics", std::str::from_utf8(&object).unwrap()).await;
    let record = anna.get(&id).await;
    assert_eq!(json!([record["sequence"], record["showAs"]]), json!([1, "tentative"]));
}

#[tokio::test]
async fn show_as_of_a_series_applies_to_occurrences_without_their_own() {
    let server = TestServer::new().await;
    let (anna, calendar) = own_calendar(&server).await;
    let series = json!({
        "showAs": "tentative", "recurrenceRule": { "frequency": "daily" },
        "recurrenceOverrides": {
            "2090-03-14T09:00:00": { "title": "Other" }, "2090-03-15T09:00:00": { "showAs": "busy" },
        },
    });
    let id = anna.create(event(&calendar, series)).await;
    anna.update(&format!("{id}_20900316T090000"), json!({ "showAs": "workingElsewhere" })).await;
    anna.update(&id, json!({ "showAs": "outOfOffice" })).await;
    for (day, expected) in
        [(13, "outOfOffice"), (14, "outOfOffice"), (15, "busy"), (16, "workingElsewhere")]
    {
        let occurrence = anna.get(&format!("{id}_209003{day}T090000")).await;
        assert_eq!(occurrence["showAs"], expected, "{day}");
    }
}
