//! Tests of shared calendars and room calendars.

use posthouse_directory::{AccountKind, AccountState, Delegate, ResourceInfo};
use serde_json::{Value, json};

use super::{TypedClient, event, property_values, put_object, stored_content, typed_client};
use crate::support::TestServer;

#[tokio::test]
async fn sharee_access_is_limited_to_granted_rights() {
    let server = TestServer::new().await;
    let (anna, ben) = (
        typed_client(&server.anna, &server.anna, "CalendarEvent"),
        typed_client(&server.ben, &server.anna, "CalendarEvent"),
    );
    let calendars = anna.for_type("Calendar");
    let (shared, closed) =
        (calendars.first_id().await, calendars.create(json!({ "name": "Secret" })).await);
    let secret = json!({
        "title": "Secret", "description": "Secret", "locations": { "1": { "name": "Secret" } }, "example.org:more": "Secret",
        "alerts": { "1": { "trigger": { "offset": "-PT5M" } } }, "recurrenceRule": { "frequency": "daily", "count": 2 },
        "recurrenceOverrides": { "2090-03-14T09:00:00": { "title": "Secret too" } },
    });
    let open =
        anna.create(event(&shared, super::merge(secret.clone(), json!({ "uid": "Secret" })))).await;
    let private = anna
        .create(event(&shared, super::merge(secret.clone(), json!({ "privacy": "private" }))))
        .await;
    let hidden = anna.create(event(&closed, secret)).await;
    let declined = "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:no\r\nDTSTART:20900316T090000Z\r\nDURATION:PT1H\r\nORGANIZER:mailto:x@far.test\r\n\
        ATTENDEE;PARTSTAT=DECLINED:mailto:anna@example.test\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
    put_object(&server, (&server.anna, &shared), "no.ics", declined).await;
    let rename = |id: &str| json!({ "update": { id: { "title": "Mine" } }, "destroy": [id] });

    // Anna's ids are not valid in Ben's account, and her account does not exist for him.
    let own = typed_client(&server.ben, &server.ben, "CalendarEvent");
    own.create(event(&own.for_type("Calendar").first_id().await, json!({}))).await;
    assert!(own.get(&open).await.is_null());
    assert_eq!(own.set_errors(rename(&open)).await, "notFound notFound");
    assert_eq!(
        own.set_errors(json!({ "create": { "a": event(&shared, json!({})) } })).await,
        "invalidProperties"
    );
    assert_eq!(ben.set_errors(rename(&open)).await, "accountNotFound");

    let grant = async |right: &str| {
        calendars
            .update(&shared, json!({ "shareWith": { server.ben.account_id(): { right: true } } }))
            .await;
    };
    grant("mayReadFreeBusy").await;
    let dates = ben.occurrences("2090-03-01", "2090-04-01").await;
    assert_eq!(property_values(&dates, "title"), ["Busy"; 4], "and nothing that she has declined");
    let seen = json!([
        ben.call("get", json!({})).await,
        ben.for_type("Calendar").call("get", json!({})).await
    ]);
    assert!(!seen.to_string().contains("Secret") && seen[0]["list"][1].is_object(), "{seen}");
    for filter in [json!({ "text": "secret" }), json!({ "uid": "Secret" })] {
        assert_eq!(ben.query_ids(filter).await, json!([]));
    }
    let state = ben.state().await;

    grant("mayReadItems").await;
    assert_eq!(
        ben.call("changes", json!({ "sinceState": state })).await["type"],
        "cannotCalculateChanges"
    );
    assert_eq!(ben.query_ids(json!({ "text": "secret" })).await, json!([open]));
    assert!(ben.get(&open).await["alerts"].is_null() && ben.get(&hidden).await.is_null());
    let seen =
        json!([ben.get(&private).await, ben.get(&format!("{private}_20900314T090000")).await]);
    assert!(!seen.to_string().contains("Secret") && seen[1]["title"] == "Busy", "{seen}");
    assert_eq!(ben.set_errors(rename(&open)).await, "forbidden forbidden");
    let his = json!({ "name": "Hers & <his>", "color": "#00ff00", "isVisible": false, "isSubscribed": false });
    ben.for_type("Calendar").update(&shared, his.clone()).await;
    let (seen, hers) = (ben.for_type("Calendar").get(&shared).await, calendars.get(&shared).await);
    assert_eq!(seen, super::merge(seen.clone(), his));
    assert_eq!(
        json!([hers["name"], hers["color"], hers["isVisible"], seen["shareWith"]]),
        json!(["Calendar", null, true, null])
    );

    grant("mayWriteAll").await;
    ben.update(&open, json!({ "title": "Mine" })).await;
    assert_eq!(
        stored_content(&server, (&server.anna, &shared), &open)
            .await
            .matches("TRIGGER:-PT5M")
            .count(),
        2
    );
    assert_eq!(ben.set_errors(rename(&private)).await, "forbidden forbidden");
    assert_eq!(ben.set_errors(rename(&hidden)).await, "notFound notFound");
    assert_eq!(
        ben.set_errors(json!({ "update": { &open: { "calendarIds": { &closed: true } } } })).await,
        "invalidProperties"
    );
    let more = json!({ "update": { &shared: { "shareWith": { server.ben.account_id(): { "mayShare": true } } } }, "destroy": [shared] });
    assert_eq!(ben.for_type("Calendar").set_errors(more).await, "forbidden forbidden");
    let guests = json!({ "participants": { "x": { "calendarAddress": "mailto:x@far.test" } } });
    assert_eq!(
        ben.set_errors(json!({ "create": { "a": event(&shared, guests.clone()) } })).await,
        "forbidden"
    );
    assert_eq!(server.spooled_invitations().await, []);
    server.change(Delegate { owner: server.anna.id, delegate: server.ben.id }.set(true)).await;
    ben.create(event(&shared, guests)).await;
    let [(_, invitation)] = &server.spooled_invitations().await[..] else { panic!("not one") };
    assert!(
        invitation.contains("SENT-BY=\"mailto:ben@example.test\":mailto:anna@"),
        "{invitation}"
    );

    // When Anna moves an event to a calendar that Ben cannot see, his client must resynchronise.
    let state = ben.state().await;
    anna.update(&open, json!({ "calendarIds": { &closed: true } })).await;
    assert_eq!(
        ben.call("changes", json!({ "sinceState": state })).await["type"],
        "cannotCalculateChanges"
    );
    calendars.update(&shared, json!({ "shareWith": null })).await;
    assert_eq!(ben.call("get", json!({})).await["type"], "accountNotFound");
}

#[tokio::test]
async fn delegate_learns_the_owner_of_a_copy_and_the_default_reminder() {
    let server = TestServer::new().await;
    let TestServer { anna, ben, .. } = &server;
    let calendars = typed_client(anna, anna, "Calendar");
    let id = calendars.first_id().await;
    calendars
        .update(&id, json!({ "shareWith": { ben.account_id(): { "mayWriteAll": true } } }))
        .await;
    let preferences = json!({ "defaultReminder": "-PT30M", "language": "de" });
    anna.call("Preferences/set", json!({ "update": { "singleton": preferences } })).await;
    let copy = "BEGIN:VCALENDAR\nMETHOD:REQUEST\nBEGIN:VEVENT\nUID:1\nDTSTART:20900313T140000Z\n\
                ORGANIZER:mailto:olga@far.test\nATTENDEE:mailto:anna@example.test\n\
                END:VEVENT\nEND:VCALENDAR\n";
    let blob = super::upload(ben, copy).await;
    for (is_delegate, expected) in [
        (false, json!([null, null])),
        (true, json!([anna.account_id(), { "defaultReminder": "-PT30M" }])),
    ] {
        server.change(Delegate { owner: anna.id, delegate: ben.id }.set(is_delegate)).await;
        let parsed = ben.call("CalendarEvent/parse", json!({ "blobIds": [blob] })).await;
        let calendar = typed_client(ben, anna, "Calendar").get(&id).await;
        let owner = &parsed["receivedFor"][&blob]["accountId"];
        assert_eq!(json!([owner, calendar["ownerReminders"]]), expected);
    }
}

#[tokio::test]
async fn request_to_a_room_is_received_for_it_only_by_a_manager_who_is_not_invited() {
    let server = TestServer::new().await;
    let TestServer { anna, ben, .. } = &server;
    let room = ResourceInfo { managers: vec![ben.id], ..ResourceInfo::default() };
    let room = server.add_account("room", AccountKind::Resource(room), AccountState::Enabled).await;
    let for_room = json!([format!("a{}", room.0.simple()), true]);
    for (reader, guest, expected) in [
        (ben, "anna", for_room),
        (ben, "ben", json!([null, null])),
        (anna, "ben", json!([null, null])),
    ] {
        let request = format!(
            "BEGIN:VCALENDAR\nMETHOD:REQUEST\nBEGIN:VEVENT\nUID:1\nDTSTART:20900313T140000Z\n\
             ORGANIZER:mailto:olga@far.test\nATTENDEE:mailto:room@example.test\n\
             ATTENDEE:mailto:{guest}@example.test\nEND:VEVENT\nEND:VCALENDAR\n"
        );
        let blob = super::upload(reader, request).await;
        let parsed = reader.call("CalendarEvent/parse", json!({ "blobIds": [blob] })).await;
        let owner = &parsed["receivedFor"][&blob];
        assert_eq!(json!([owner["accountId"], owner["isResource"]]), expected, "{guest}");
    }
}

#[tokio::test]
async fn room_rejects_double_booking_and_reports_availability() {
    let server = TestServer::new().await;
    let room = ResourceInfo {
        managers: vec![server.ben.id],
        capacity: Some(8),
        ..ResourceInfo::default()
    };
    let room = server.add_account("room", AccountKind::Resource(room), AccountState::Enabled).await;
    let ben = TypedClient {
        user: server.ben.clone(),
        account: format!("a{}", room.0.simple()),
        kind: "CalendarEvent",
    };
    let booking =
        json!({ "create": { "a": event(&ben.for_type("Calendar").first_id().await, json!({})) } });
    let mut outcomes: [String; 2] =
        tokio::join!(ben.set_errors(booking.clone()), ben.set_errors(booking)).into();
    outcomes.sort();
    assert_eq!(outcomes, ["done", "forbidden"]);
    let principals = server.anna.call("Principal/get", json!({ "ids": [ben.account] })).await;
    assert_eq!(principals["list"][0]["capacity"], 8);
    let get_availability = async |id: &str, end: &str| -> Value {
        let arguments = json!({ "id": id, "utcStart": "2090-03-13T00:00:00Z", "utcEnd": end });
        server.anna.call("Principal/getAvailability", arguments).await
    };
    let time = json!({ "utcStart": "2090-03-13T08:00:00Z", "utcEnd": "2090-03-13T09:00:00Z", "busyStatus": "confirmed", "event": null });
    assert_eq!(get_availability(&ben.account, "2090-03-14T00:00:00Z").await["list"], json!([time]));
    assert_eq!(get_availability(&ben.account, "2092-03-14T00:00:00Z").await["type"], "tooLarge");
    assert_eq!(
        get_availability(&server.anonymous.account_id(), "2090-03-14T00:00:00Z").await["type"],
        "notFound"
    );
}
