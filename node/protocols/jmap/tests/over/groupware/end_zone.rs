//! Tests events that end in another time zone than they start in.

use serde_json::{Value, json};

use super::{event, put_object, stored_content, typed_client};
use crate::support::TestServer;

const TOKYO: &str = "DTEND;TZID=Asia/Tokyo:20900314T060000";
const BERLIN: &str = "DTEND;TZID=Europe/Berlin:20900313T220000";
const JSPROP: &str = "JSPROP;JSPTR=endTimeZone:\"Asia/Tokyo\"";

fn flight(uid: usize, end: &str) -> String {
    format!(
        "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:{uid}\r\n\
         DTSTART;TZID=Europe/Berlin:20900313T100000\r\n{end}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
    )
}

fn end_lines(content: &str) -> Vec<&str> {
    let is_end =
        |line: &&str| ["DTEND", "DURATION", "JSPROP"].iter().any(|it| line.starts_with(it));
    content.lines().filter(is_end).collect()
}

#[tokio::test]
async fn end_zone_is_read_and_survives_each_change() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
    let location = (&server.anna, calendar.as_str());
    let later = json!({ "start": "2090-03-13T11:00:00" });
    let moved = "DTEND;TZID=Asia/Tokyo:20900314T070000";
    let earlier_release = format!("{BERLIN}\r\n{JSPROP}");
    let (tokyo, none) = (Some("Asia/Tokyo"), None);
    let utc = "JSPROP;JSPTR=endTimeZone:\"Etc/UTC\"";
    // The stored end, its zone, the patch, and the lines and the zone that result.
    let cases: [(&str, _, Value, &[&str], _); 11] = [
        (TOKYO, tokyo, later.clone(), &[moved], tokyo),
        (TOKYO, tokyo, json!({ "title": "Flight" }), &[TOKYO], tokyo),
        (TOKYO, tokyo, json!({ "endTimeZone": null }), &[BERLIN], none),
        (TOKYO, tokyo, json!({ "duration": "P1DT1H" }), &["DURATION:P1DT1H", JSPROP], tokyo),
        (TOKYO, tokyo, json!({ "endTimeZone": "Etc/UTC" }), &[BERLIN, utc], Some("Etc/UTC")),
        (TOKYO, tokyo, json!({ "timeZone": null }), &["DTEND:20900313T220000"], none),
        (&earlier_release, tokyo, later.clone(), &[moved], tokyo),
        (BERLIN, none, json!({ "endTimeZone": "Europe/Berlin" }), &[BERLIN], none),
        ("DURATION:PT12H", none, json!({ "endTimeZone": "Asia/Tokyo" }), &[TOKYO], tokyo),
        ("DTEND:20900313T200000Z", none, later.clone(), &[BERLIN], none),
        (
            "DTEND;TZID=/mozilla.org/1/Asia/Tokyo:20900314T060000",
            tokyo,
            later,
            &["DTEND;TZID=/mozilla.org/1/Asia/Tokyo:20900314T070000"],
            tokyo,
        ),
    ];
    for (uid, (end, before, patch, lines, after)) in cases.into_iter().enumerate() {
        let id = put_object(&server, location, &format!("{uid}.ics"), &flight(uid, end)).await;
        assert_eq!(anna.get(&id).await["endTimeZone"], json!(before), "{end}");
        anna.update(&id, patch.clone()).await;
        let content = stored_content(&server, location, &id).await;
        assert_eq!(end_lines(&content), lines, "{end} {patch}");
        assert_eq!(anna.get(&id).await["endTimeZone"], json!(after), "{end} {patch}");
    }
}

#[tokio::test]
async fn end_zone_of_a_new_series_is_defined_and_reaches_its_exceptions() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
    let series = json!({ "endTimeZone": "Asia/Tokyo", "recurrenceRule": { "frequency": "daily" } });
    let id = anna.create(event(&calendar, series)).await;
    anna.update(&format!("{id}_20900314T090000"), json!({ "start": "2090-03-14T12:00:00" })).await;
    let content = stored_content(&server, (&server.anna, &calendar), &id).await;
    assert!(content.contains("\r\nTZID:Asia/Tokyo\r\n"), "{content}");
    let ends =
        ["20900313T180000", "20900314T210000"].map(|at| format!("DTEND;TZID=Asia/Tokyo:{at}"));
    assert_eq!(end_lines(&content), ends);
    let unknown = json!({ "update": { &id: { "endTimeZone": "Asia/Atlantis" } } });
    assert_eq!(anna.set_errors(unknown).await, "invalidProperties");
}
