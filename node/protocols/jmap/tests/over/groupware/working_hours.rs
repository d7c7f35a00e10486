//! Tests `WorkingHours` and the hours in `Principal/getAvailability`.

use serde_json::{Value, json};

use super::{TypedClient, typed_client};
use crate::support::TestServer;

fn hours(zone: &str, days: &[&str], start: i32, end: i32) -> Value {
    json!({ "timeZone": zone, "periods": [{ "days": days, "start": start, "end": end }] })
}

async fn set(client: &TypedClient, hours: &Value) -> String {
    client.set_errors(json!({ "update": { "singleton": { "hours": hours } } })).await
}

#[tokio::test]
async fn working_hours_are_validated_and_published_beside_unchanged_busy_times() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "WorkingHours");
    let availability = async || {
        let request = json!({
            "id": server.anna.account_id(), "utcStart": "2090-03-13T00:00:00Z", "utcEnd": "2090-03-20T00:00:00Z",
        });
        server.ben.call("Principal/getAvailability", request).await
    };
    let unset = availability().await;
    assert!(unset["list"] == json!([]) && unset.get("workingHours").is_none(), "{unset}");

    assert_eq!(set(&anna, &hours("Asia/Tokyo", &["su", "mo", "su"], 540, 1440)).await, "done");
    let stored = hours("Asia/Tokyo", &["mo", "su"], 540, 1440);
    for invalid in [
        hours("Asia/Atlantis", &["mo"], 540, 1020),
        hours("Asia/Tokyo", &[], 540, 1020),
        hours("Asia/Tokyo", &["monday"], 540, 1020),
        hours("Asia/Tokyo", &["mo"], 540, 540),
        hours("Asia/Tokyo", &["mo"], -1, 540),
        hours("Asia/Tokyo", &["mo"], 540, 1441),
        json!({ "timeZone": "Asia/Tokyo", "periods": [] }),
    ] {
        assert_eq!(set(&anna, &invalid).await, "invalidProperties", "{invalid}");
    }
    assert_eq!(anna.get("singleton").await["hours"], stored);
    let published = availability().await;
    assert_eq!((&published["list"], &published["workingHours"]), (&json!([]), &stored));

    assert_eq!(set(&anna, &Value::Null).await, "done");
    assert_eq!(availability().await, unset);
}

#[tokio::test]
async fn working_hours_of_another_account_need_write_access_to_its_default_calendar() {
    let server = TestServer::new().await;
    let calendars = typed_client(&server.anna, &server.anna, "Calendar");
    let default = calendars.first_id().await;
    let other = calendars.create(json!({ "name": "Project" })).await;
    let ben = typed_client(&server.ben, &server.anna, "WorkingHours");
    let wanted = hours("Europe/Berlin", &["mo"], 480, 960);
    assert_eq!(set(&ben, &wanted).await, "accountNotFound");
    for (calendar, right, expected) in [
        (&other, "mayWriteAll", "forbidden"),
        (&default, "mayReadItems", "forbidden"),
        (&default, "mayWriteAll", "done"),
    ] {
        let share = json!({ "shareWith": { server.ben.account_id(): { right: true } } });
        calendars.update(calendar, share).await;
        assert_eq!(set(&ben, &wanted).await, expected, "{right}");
        assert_eq!(ben.get("singleton").await["hours"] == wanted, expected == "done");
    }
    let own = typed_client(&server.ben, &server.ben, "WorkingHours");
    assert_eq!(own.get("singleton").await, json!({ "id": "singleton", "hours": null }));
}
