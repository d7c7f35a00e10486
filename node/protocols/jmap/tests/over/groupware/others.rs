//! Tests of shared calendars and room calendars.

use posthouse_directory::{Deputy, Kind, ResourceInfo, State};
use serde_json::{Value, json};

use super::{Desk, all, desk, event, put, sent, stored};
use crate::support::Site;

#[tokio::test]
async fn ben_sees_and_changes_only_what_anna_gives_him() {
    let site = Site::new().await;
    let (anna, ben) = (
        desk(&site.anna, &site.anna, "CalendarEvent"),
        desk(&site.ben, &site.anna, "CalendarEvent"),
    );
    let calendars = anna.of("Calendar");
    let (shared, closed) =
        (calendars.first().await, calendars.make(json!({ "name": "Secret" })).await);
    let secret = json!({
        "title": "Secret", "description": "Secret", "locations": { "1": { "name": "Secret" } }, "example.org:more": "Secret",
        "alerts": { "1": { "trigger": { "offset": "-PT5M" } } }, "recurrenceRule": { "frequency": "daily", "count": 2 },
        "recurrenceOverrides": { "2090-03-14T09:00:00": { "title": "Secret too" } },
    });
    let open =
        anna.make(event(&shared, super::with(secret.clone(), json!({ "uid": "Secret" })))).await;
    let private = anna
        .make(event(&shared, super::with(secret.clone(), json!({ "privacy": "private" }))))
        .await;
    let hidden = anna.make(event(&closed, secret)).await;
    let declined = "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:no\r\nDTSTART:20900316T090000Z\r\nDURATION:PT1H\r\nORGANIZER:mailto:x@far.test\r\n\
        ATTENDEE;PARTSTAT=DECLINED:mailto:anna@example.test\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
    put(&site, (&site.anna, &shared), "no.ics", declined).await;
    let rename = |id: &str| json!({ "update": { id: { "title": "Mine" } }, "destroy": [id] });

    // Anna's ids are not valid in Ben's account, and her account does not exist for him.
    let own = desk(&site.ben, &site.ben, "CalendarEvent");
    own.make(event(&own.of("Calendar").first().await, json!({}))).await;
    assert!(own.get(&open).await.is_null());
    assert_eq!(own.refusals(rename(&open)).await, "notFound notFound");
    assert_eq!(
        own.refusals(json!({ "create": { "a": event(&shared, json!({})) } })).await,
        "invalidProperties"
    );
    assert_eq!(ben.refusals(rename(&open)).await, "accountNotFound");

    let give = async |right: &str| {
        calendars
            .change(&shared, json!({ "shareWith": { site.ben.account(): { right: true } } }))
            .await;
    };
    give("mayReadFreeBusy").await;
    let dates = ben.dates("2090-03-01", "2090-04-01").await;
    assert_eq!(all(&dates, "title"), ["Busy"; 4], "and nothing that she has declined");
    let seen =
        json!([ben.call("get", json!({})).await, ben.of("Calendar").call("get", json!({})).await]);
    assert!(!seen.to_string().contains("Secret") && seen[0]["list"][1].is_object(), "{seen}");
    for filter in [json!({ "text": "secret" }), json!({ "uid": "Secret" })] {
        assert_eq!(ben.find(filter).await, json!([]));
    }
    let state = ben.state().await;

    give("mayReadItems").await;
    assert_eq!(
        ben.call("changes", json!({ "sinceState": state })).await["type"],
        "cannotCalculateChanges"
    );
    assert_eq!(ben.find(json!({ "text": "secret" })).await, json!([open]));
    assert!(ben.get(&open).await["alerts"].is_null() && ben.get(&hidden).await.is_null());
    let seen =
        json!([ben.get(&private).await, ben.get(&format!("{private}_20900314T090000")).await]);
    assert!(!seen.to_string().contains("Secret") && seen[1]["title"] == "Busy", "{seen}");
    assert_eq!(ben.refusals(rename(&open)).await, "forbidden forbidden");
    let his = json!({ "name": "Hers & <his>", "color": "#00ff00", "isVisible": false, "isSubscribed": false });
    ben.of("Calendar").change(&shared, his.clone()).await;
    let (seen, hers) = (ben.of("Calendar").get(&shared).await, calendars.get(&shared).await);
    assert_eq!(seen, super::with(seen.clone(), his));
    assert_eq!(
        json!([hers["name"], hers["color"], hers["isVisible"], seen["shareWith"]]),
        json!(["Calendar", null, true, null])
    );

    give("mayWriteAll").await;
    ben.change(&open, json!({ "title": "Mine" })).await;
    assert_eq!(
        stored(&site, (&site.anna, &shared), &open).await.matches("TRIGGER:-PT5M").count(),
        2
    );
    assert_eq!(ben.refusals(rename(&private)).await, "forbidden forbidden");
    assert_eq!(ben.refusals(rename(&hidden)).await, "notFound notFound");
    assert_eq!(
        ben.refusals(json!({ "update": { &open: { "calendarIds": { &closed: true } } } })).await,
        "invalidProperties"
    );
    let more = json!({ "update": { &shared: { "shareWith": { site.ben.account(): { "mayShare": true } } } }, "destroy": [shared] });
    assert_eq!(ben.of("Calendar").refusals(more).await, "forbidden forbidden");
    let guests = json!({ "participants": { "x": { "calendarAddress": "mailto:x@far.test" } } });
    assert_eq!(
        ben.refusals(json!({ "create": { "a": event(&shared, guests.clone()) } })).await,
        "forbidden"
    );
    assert_eq!(sent(&site).await, []);
    site.change(Deputy { owner: site.anna.id, who: site.ben.id }.set(true)).await;
    ben.make(event(&shared, guests)).await;
    let [(_, invitation)] = &sent(&site).await[..] else { panic!("not one") };
    assert!(
        invitation.contains("SENT-BY=\"mailto:ben@example.test\":mailto:anna@"),
        "{invitation}"
    );

    // When Anna moves an event to a calendar that Ben cannot see, his client must resynchronise.
    let state = ben.state().await;
    anna.change(&open, json!({ "calendarIds": { &closed: true } })).await;
    assert_eq!(
        ben.call("changes", json!({ "sinceState": state })).await["type"],
        "cannotCalculateChanges"
    );
    calendars.change(&shared, json!({ "shareWith": null })).await;
    assert_eq!(ben.call("get", json!({})).await["type"], "accountNotFound");
}

#[tokio::test]
async fn a_room_is_booked_once_and_tells_when() {
    let site = Site::new().await;
    let room = ResourceInfo { managers: vec![site.ben.id], ..ResourceInfo::default() };
    let room = site.add("room", Kind::Resource(room), State::Enabled).await;
    let ben = Desk {
        person: site.ben.clone(),
        account: format!("a{}", room.0.simple()),
        kind: "CalendarEvent",
    };
    let booking = json!({ "create": { "a": event(&ben.of("Calendar").first().await, json!({})) } });
    let mut outcomes: [String; 2] =
        tokio::join!(ben.refusals(booking.clone()), ben.refusals(booking)).into();
    outcomes.sort();
    assert_eq!(outcomes, ["done", "forbidden"]);
    let ask = async |id: &str, end: &str| -> Value {
        let question = json!({ "id": id, "utcStart": "2090-03-13T00:00:00Z", "utcEnd": end });
        site.anna.call("Principal/getAvailability", question).await
    };
    let time = json!({ "utcStart": "2090-03-13T08:00:00Z", "utcEnd": "2090-03-13T09:00:00Z", "busyStatus": "confirmed", "event": null });
    assert_eq!(ask(&ben.account, "2090-03-14T00:00:00Z").await["list"], json!([time]));
    assert_eq!(ask(&ben.account, "2092-03-14T00:00:00Z").await["type"], "tooLarge");
    assert_eq!(ask(&site.stranger.account(), "2090-03-14T00:00:00Z").await["type"], "notFound");
}
