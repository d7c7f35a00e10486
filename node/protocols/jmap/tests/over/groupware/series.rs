//! Tests of the `scope` argument and of the other extensions for series.

use posthouse_directory::{AccountKind, AccountState, ResourceInfo};
use serde_json::{Value, json};

use super::{TypedClient, event, property_values, put_object, stored_content, text, typed_client};
use crate::support::TestServer;

/// A weekly meeting whose third date is moved and whose fourth date Ben has declined.
fn meeting() -> String {
    let part = |lines: &str, status: &str| {
        format!(
            "BEGIN:VEVENT\r\nUID:1\r\nSUMMARY:Tea\r\nDURATION:PT1H\r\nX-CLIENT:kept\r\n{lines}\r\n\
             ORGANIZER:mailto:anna@example.test\r\n\
             ATTENDEE;PARTSTAT={status}:mailto:ben@example.test\r\nEND:VEVENT\r\n"
        )
    };
    let parts = [
        part("DTSTART:20900306T090000Z\r\nRRULE:FREQ=WEEKLY;COUNT=5", "ACCEPTED"),
        part("RECURRENCE-ID:20900320T090000Z\r\nDTSTART:20900320T110000Z", "NEEDS-ACTION"),
        part("RECURRENCE-ID:20900327T090000Z\r\nDTSTART:20900327T090000Z", "DECLINED"),
    ];
    format!("BEGIN:VCALENDAR\r\nVERSION:2.0\r\n{}END:VCALENDAR\r\n", parts.concat())
}

fn bens_key(record: &Value) -> String {
    let mut all = record["participants"].as_object().into_iter().flatten();
    let ben = all.find(|(_, one)| one["calendarAddress"] == "mailto:ben@example.test");
    ben.map(|(key, _)| key.clone()).unwrap_or_default()
}

#[tokio::test]
async fn series_is_divided_once_and_the_opened_exception_takes_the_change() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
    let id = put_object(&server, (&server.anna, &calendar), "a.ics", &meeting()).await;
    let opened = format!("{id}_20900320T090000");
    let rest = anna.call("getFollowing", json!({ "id": opened })).await;
    assert_eq!(rest["recurrenceRule"]["count"], 3, "{rest}");

    let update = |patch: Value| json!({ "scope": "following", "splitToken": "t", "update": { opened.clone(): patch } });
    let guest = json!({ "participants/x": { "calendarAddress": "mailto:x@closed.test" } });
    assert_eq!(anna.set_errors(update(guest)).await, "forbidden");
    assert_eq!(anna.query_ids(json!({})).await, json!([id]));
    assert_eq!(anna.occurrences("2090-03-01", "2090-05-01").await.len(), 5);

    let request = update(json!({ "start": "2090-03-20T14:00:00" }));
    let first = anna.call("set", request.clone()).await;
    let sent = server.spooled_invitations().await.len();
    let second = anna.call("set", request).await;
    assert_eq!(first["updated"], second["updated"], "{second}");
    assert_eq!(server.spooled_invitations().await.len(), sent);
    let starts = property_values(&anna.occurrences("2090-03-01", "2090-05-01").await, "start");
    let starts: Vec<&str> = starts.iter().map(|start| &start[5..13]).collect();
    assert_eq!(starts, ["03-06T09", "03-13T09", "03-20T14", "03-27T14", "04-03T14"]);

    let later = text(&first["updated"][&opened]["baseEventId"]);
    let content = stored_content(&server, (&server.anna, &calendar), &later).await;
    assert!(content.contains("X-CLIENT:kept") && !content.contains("ACCEPTED"), "{content}");
    let uid = format!("UID:{}", text(&anna.get(&later).await["uid"]));
    let mail = server.spooled_invitations().await;
    assert_eq!(mail.iter().filter(|(_, object)| object.contains(&uid)).count(), 1);

    let removal = json!({ "scope": "following", "destroy": [format!("{later}_20900327T140000")] });
    assert_eq!(anna.set_errors(removal).await, "done");
    assert_eq!(anna.occurrences("2090-03-01", "2090-05-01").await.len(), 3);
}

#[tokio::test]
async fn response_to_all_dates_reaches_moved_occurrences() {
    let server = TestServer::new().await;
    let ben = typed_client(&server.ben, &server.ben, "CalendarEvent");
    let calendar = ben.for_type("Calendar").first_id().await;
    let id = put_object(&server, (&server.ben, &calendar), "a.ics", &meeting()).await;
    let key = bens_key(&ben.get(&id).await);
    for (messages, opened, status, expected) in [
        (1, "0320", "accepted", "aaada"),
        (2, "0327", "accepted", "aaaaa"),
        (3, "0320", "declined", "ddddd"),
    ] {
        let patch = json!({ format!("participants/{key}/participationStatus"): status });
        let update = json!({ format!("{id}_2090{opened}T090000"): patch });
        assert_eq!(ben.set_errors(json!({ "scope": "all", "update": update })).await, "done");
        let all = ben.occurrences("2090-03-01", "2090-05-01").await;
        let statuses =
            all.iter().map(|one| text(&one["participants"][&key]["participationStatus"]));
        let initials: String = statuses.filter_map(|status| status.chars().next()).collect();
        assert_eq!(initials, expected);
        assert_eq!(server.spooled_invitations().await.len(), messages);
    }
}

#[tokio::test]
async fn unsaved_series_has_the_dates_that_it_gets_when_stored() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
    let rule = json!({ "frequency": "monthly", "count": 3 });
    let series =
        event(&calendar, json!({ "start": "2090-01-31T09:00:00", "recurrenceRule": rule }));
    let expected = ["2090-01-31T08:00:00Z", "2090-02-28T08:00:00Z", "2090-03-31T07:00:00Z"];
    let expanded = anna.call("expand", json!({ "event": series })).await;
    assert_eq!(property_values(expanded["list"].as_array().unwrap(), "utcStart"), expected);
    assert_eq!(anna.set_errors(json!({ "scope": "all", "create": { "a": series } })).await, "done");
    let stored = anna.occurrences("2090-01-01", "2090-12-01").await;
    assert_eq!(property_values(&stored, "utcStart"), expected);
}

#[tokio::test]
async fn series_of_a_room_is_not_ended_before_its_later_part_is_stored() {
    let server = TestServer::new().await;
    let room = ResourceInfo { managers: vec![server.ben.id], ..ResourceInfo::default() };
    let room = server.add_account("room", AccountKind::Resource(room), AccountState::Enabled).await;
    let account = format!("a{}", room.0.simple());
    let ben = TypedClient { user: server.ben.clone(), account, kind: "CalendarEvent" };
    let calendar = ben.for_type("Calendar").first_id().await;
    let rule = json!({ "frequency": "weekly", "count": 3 });
    let id = ben.create(event(&calendar, json!({ "recurrenceRule": rule }))).await;
    ben.create(event(&calendar, json!({ "start": "2090-03-20T14:00:00" }))).await;
    let split = |start: &str| {
        let update = json!({ format!("{id}_20900320T090000"): { "start": start } });
        json!({ "scope": "following", "update": update })
    };
    let state = ben.state().await;
    assert_eq!(ben.set_errors(split("2090-03-20T14:00:00")).await, "forbidden");
    assert_eq!(ben.state().await, state);

    // The new time overlaps only the dates that it replaces.
    assert_eq!(ben.set_errors(split("2090-03-20T09:30:00")).await, "done");
    let starts = property_values(&ben.occurrences("2090-03-01", "2090-05-01").await, "start");
    let starts: Vec<&str> = starts.iter().map(|start| &start[5..16]).collect();
    assert_eq!(starts, ["03-13T09:00", "03-20T09:30", "03-20T14:00", "03-27T09:30"]);
}
