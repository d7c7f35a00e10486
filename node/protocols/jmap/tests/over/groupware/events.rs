//! Tests of a user's own calendars, tasks and notes.

use posthouse_store::{FolderUse, MailboxId, ObjectChange, Property, Request};
use serde_json::json;

use super::{all, desk, event, put, sent, stored, text, upload, with};
use crate::support::Site;

#[tokio::test]
async fn a_weekly_meeting_keeps_its_hour_over_the_change_of_the_clocks() {
    let site = Site::new().await;
    let anna = desk(&site.anna, &site.anna, "CalendarEvent");
    let calendar = anna.of("Calendar").first().await;
    let rule = json!({ "frequency": "weekly", "until": "2090-04-03T09:00:00" });
    let id = anna.make(event(&calendar, json!({ "recurrenceRule": rule }))).await;
    let dates = anna.dates("2090-03-14", "2090-05-01").await;
    assert_eq!(
        all(&dates, "utcStart"),
        ["2090-03-20T08:00:00Z", "2090-03-27T07:00:00Z", "2090-04-03T07:00:00Z"]
    );
    assert_eq!(all(&dates, "baseEventId"), [&*id; 3]);
    let kept = stored(&site, (&site.anna, &calendar), &id).await;
    for line in
        ["BEGIN:VTIMEZONE", "DTSTART;TZID=Europe/Berlin:20900313T090000", "UNTIL=20900403T070000Z"]
    {
        assert!(kept.contains(line), "{kept}");
    }

    let ids = all(&dates, "id");
    assert_eq!(ids[0], format!("{id}_20900320T090000"));
    anna.destroy(&ids[0]).await;
    anna.change(&ids[1], json!({ "utcStart": "2090-03-28T12:00:00Z" })).await;
    anna.change(&ids[2], json!({ "title": "Last" })).await;
    assert!(
        anna.get(&ids[0]).await.is_null()
            && anna.get(&format!("{id}_20900321T090000")).await.is_null()
    );
    let overrides = json!({
        "2090-03-20T09:00:00": { "excluded": true },
        "2090-03-27T09:00:00": { "start": "2090-03-28T14:00:00" },
        "2090-04-03T09:00:00": { "title": "Last" },
    });
    assert_eq!(anna.get(&id).await["recurrenceOverrides"], overrides);
    assert_eq!(anna.find(json!({ "text": "LAST" })).await, json!([id]));

    // Occurrences inherit every property that they do not override.
    anna.change(&id, json!({ "title": "Review", "start": "2090-03-13T08:00:00" })).await;
    let dates = anna.dates("2090-03-01", "2090-05-01").await;
    assert_eq!(all(&dates, "title"), ["Review", "Review", "Last"]);
    assert_eq!(
        all(&dates, "start"),
        ["2090-03-13T08:00:00", "2090-03-28T14:00:00", "2090-04-03T08:00:00"]
    );
    anna.change(&id, json!({ "recurrenceOverrides": { "2090-03-15T18:00:00": {} } })).await;
    assert_eq!(anna.dates("2090-03-01", "2090-05-01").await.len(), 5);

    let endless =
        json!({ "filter": { "after": "2090-01-01T00:00:00" }, "expandRecurrences": true });
    assert_eq!(anna.call("query", endless).await["type"], "invalidArguments");
}

const OF_PHONE: &str = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:phone\r\nBEGIN:VTIMEZONE\r\nTZID:W. Europe Standard Time\r\n\
    END:VTIMEZONE\r\nBEGIN:VEVENT\r\nUID:phone\r\nSUMMARY;LANGUAGE=de:Tee\r\nDTSTART;TZID=W. Europe Standard Time:20900313T090000\r\n\
    DTEND;TZID=W. Europe Standard Time:20900313T100000\r\nRRULE:FREQ=DAILY;COUNT=3;X-MORE=1\r\nX-TRAVEL;X-BY=bus:folded in an\r\n  odd place\r\n\
    ORGANIZER:MAILTO:Anna@example.test\r\nATTENDEE;X-SEAT=3;CN=\"Far, Fred\";PARTSTAT=ACCEPTED:MAILTO:fred@far.test\r\n\
    BEGIN:VALARM\r\nX-ALARM:1\r\nACTION:AUDIO\r\nTRIGGER:-PT5M\r\nEND:VALARM\r\nBEGIN:VALARM\r\nACTION:NONE\r\nTRIGGER:PT0S\r\nEND:VALARM\r\n\
    END:VEVENT\r\nEND:VCALENDAR\r\n";

#[tokio::test]
async fn a_change_keeps_all_else_that_a_phone_has_written() {
    let site = Site::with_fixed_clock().await;
    let anna = desk(&site.anna, &site.anna, "CalendarEvent");
    let calendar = anna.of("Calendar").first().await;
    let place = (&site.anna, &*calendar);
    let id = put(&site, place, "a.ics", OF_PHONE).await;
    let mut record = anna.get(&id).await;
    assert_eq!(
        (&record["timeZone"], &record["duration"]),
        (&json!("Europe/Berlin"), &json!("PT1H"))
    );
    // The whole record is sent back, as simple clients do.
    record["title"] = json!("Kaffee");
    record["alerts"]["1"]["trigger"]["offset"] = json!("-PT10M");
    let mut people = record["participants"].as_object_mut().unwrap().values_mut();
    people.find(|one| one["name"] == "Far, Fred").unwrap()["name"] = json!("Fred");
    anna.change(&id, record).await;
    let expected =
        OF_PHONE.replace("Tee", "Kaffee").replace("PT5M", "PT10M").replace("\"Far, Fred\"", "Fred");
    // The changes happen within one second, so the server adds the DTSTAMP of its last message.
    let without_record = async || {
        let text = stored(&site, place, &id).await;
        let lines = text.split_inclusive('\n');
        lines.filter(|line| !line.starts_with("X-POSTHOUSE-LAST-SENT:")).collect::<String>()
    };
    assert_eq!(without_record().await, expected);
    anna.change(&format!("{id}_20900314T090000"), json!({ "description": "Cake" })).await;
    let kept = without_record().await;
    assert!(kept.starts_with(expected.trim_end_matches("END:VCALENDAR\r\n")), "{kept}");
    assert_eq!((kept.matches("X-TRAVEL").count(), kept.matches("X-ALARM").count()), (2, 2));
}

#[tokio::test]
async fn invitations_and_answers_go_out_once_and_only_if_asked_for() {
    let site = Site::with_fixed_clock().await;
    let (anna, ben) = (
        desk(&site.anna, &site.anna, "CalendarEvent"),
        desk(&site.ben, &site.ben, "CalendarEvent"),
    );
    let (hers, his) = (anna.of("Calendar").first().await, ben.of("Calendar").first().await);
    let meeting = |guest: &str| {
        let guest = json!({ "calendarAddress": format!("mailto:{guest}"), "name": "B\r\nBcc: x@far.test", "expectReply": true });
        let more = json!({ "title": "Plan\r\nBcc: x@far.test", "participants": { "b": guest }, "recurrenceRule": { "frequency": "daily", "count": 3 } });
        json!({ "create": { "a": event(&hers, more) } })
    };
    assert_eq!(anna.refusals(meeting("x@closed.test")).await, "forbidden");
    assert_eq!(anna.refusals(meeting("x@far.test\r\nX:1")).await, "invalidProperties");
    assert_eq!(
        anna.refusals(with(meeting("x@far.test"), json!({ "sendSchedulingMessages": false })))
            .await,
        "done"
    );
    assert_eq!(sent(&site).await, []);
    let made = anna.call("set", meeting("ben@example.test")).await["created"]["a"].clone();
    assert_eq!(made["organizerCalendarAddress"], "mailto:anna@example.test");
    anna.change(&text(&made["id"]), json!({ "alerts/a": { "trigger": { "offset": "-PT5M" } } }))
        .await;
    let [(head, invitation)] = &sent(&site).await[..] else { panic!("not one") };
    assert!(
        head.contains("<ben@example.test>")
            && !head.contains("\nBcc")
            && !invitation.contains("\nBcc"),
        "{head}"
    );

    let (file, other) =
        (upload(&site.ben, invitation.clone()).await, upload(&site.ben, "no").await);
    let read = ben.call("parse", json!({ "blobIds": [file, other] })).await;
    let parsed = &read["parsed"][&file][0];
    assert_eq!(
        json!([parsed["uid"], parsed["method"], read["notParsable"]]),
        json!([made["uid"], "request", [other]])
    );
    assert_eq!(anna.call("parse", json!({ "blobIds": [file] })).await["notFound"], json!([file]));

    put(&site, (&site.ben, &his), "a.ics", &invitation.replace("METHOD:REQUEST\r\n", "")).await;
    let id = text(&ben.find(json!({ "uid": made["uid"] })).await[0]);
    let record = ben.get(&id).await;
    assert_eq!(record["isOrigin"], false);
    let me =
        ben.of("ParticipantIdentity").call("get", json!({})).await["list"][0]["calendarAddress"]
            .clone();
    let mut people = record["participants"].as_object().unwrap().iter();
    let key = people.find(|(_, one)| one["calendarAddress"] == me).unwrap().0;
    let answer = |is: &str| json!({ format!("participants/{key}/participationStatus"): is });
    for _ in 0..2 {
        ben.change(&id, answer("accepted")).await;
    }
    ben.change(&format!("{id}_20900314T090000"), answer("declined")).await;
    let moved = json!({ "update": { &id: { "start": "2090-03-13T10:00:00" } } });
    assert_eq!(ben.refusals(moved).await, "forbidden");
    anna.destroy(&text(&made["id"])).await;
    let [_, (_, yes), (_, no), (_, off)] = &sent(&site).await[..] else { panic!("not four") };
    assert!(
        yes.contains("METHOD:REPLY") && yes.contains("=ACCEPTED") && !yes.contains("RECURRENCE-ID"),
        "{yes}"
    );
    assert!(
        no.contains("=DECLINED") && no.contains("RECURRENCE-ID;TZID=Europe/Berlin:20900314T090000"),
        "{no}"
    );
    assert!(off.contains("METHOD:CANCEL"), "{off}");
    let stamp =
        |text: &str| text.lines().find(|line| line.starts_with("DTSTAMP")).unwrap().to_owned();
    assert!(stamp(invitation) < stamp(off) && stamp(yes) < stamp(no), "{invitation}{off}{yes}{no}");

    let span = json!({ "id": site.ben.account(), "utcStart": "2090-03-13T00:00:00Z", "utcEnd": "2090-03-20T00:00:00Z" });
    let times = anna.of("Principal").call("getAvailability", span).await;
    assert_eq!(
        all(times["list"].as_array().unwrap(), "utcStart"),
        ["2090-03-13T08:00:00Z", "2090-03-15T08:00:00Z"]
    );
}

#[tokio::test]
async fn changes_are_told_across_calendars_and_moves() {
    let site = Site::new().await;
    let anna = desk(&site.anna, &site.anna, "CalendarEvent");
    let calendars = anna.of("Calendar");
    let (one, other) = (
        calendars.first().await,
        calendars.make(json!({ "name": "Sport", "color": "#FF0000" })).await,
    );
    let new = async || anna.make(event(&one, json!({}))).await;
    let (moved, gone, both, _same) = (new().await, new().await, new().await, new().await);
    let state = anna.state().await;
    let (made, brief) = (new().await, new().await);
    for id in [&moved, &both] {
        anna.change(id, json!({ "calendarIds": { &other: true } })).await;
    }
    for id in [&gone, &both, &brief] {
        anna.destroy(id).await;
    }
    let since = async |state: &str| anna.call("changes", json!({ "sinceState": state })).await;
    let told = since(&state).await;
    assert_eq!(
        json!([told["created"], told["updated"], told["destroyed"]]),
        json!([[made], [moved], [gone, both]])
    );
    assert_eq!(told["newState"], anna.state().await);
    assert_eq!(anna.find(json!({ "inCalendar": other })).await, json!([moved]));
    assert_eq!(
        anna.refusals(json!({ "ifInState": state, "destroy": [made] })).await,
        "stateMismatch"
    );

    // Two concurrent updates both take effect.
    tokio::join!(
        anna.change(&made, json!({ "title": "A" })),
        anna.change(&made, json!({ "description": "B" }))
    );
    let record = anna.get(&made).await;
    assert_eq!(json!([record["title"], record["description"]]), json!(["A", "B"]));
    let twice = json!({ "create": { "a": event(&one, json!({ "uid": record["uid"] })) } });
    assert_eq!(anna.call("set", twice).await["notCreated"]["a"]["existingId"], made);

    let state = anna.state().await;
    assert_eq!(calendars.refusals(json!({ "destroy": [other] })).await, "calendarHasEvent");
    assert_eq!(
        calendars.refusals(json!({ "destroy": [other], "onDestroyRemoveEvents": true })).await,
        "done"
    );
    for state in [&*state, "", "1-2-3-4"] {
        assert_eq!(since(state).await["type"], "cannotCalculateChanges");
    }
}

#[tokio::test]
async fn tasks_and_notes_are_kept_as_phones_know_them() {
    let site = Site::new().await;
    let (tasks, notes) =
        (desk(&site.anna, &site.anna, "Task"), desk(&site.anna, &site.anna, "Note"));
    let (list, book) = (
        tasks.of("TaskList").first().await,
        notes.of("Notebook").make(json!({ "name": "Ideas" })).await,
    );
    let task = json!({ "taskListId": list, "title": "Paper", "due": "2090-03-27T00:00:00", "showWithoutTime": true });
    let task = tasks.make(task).await;
    tasks.change(&task, json!({ "progress": "completed" })).await;
    let kept = stored(&site, (&site.anna, &list), &task).await;
    assert!(
        ["BEGIN:VTODO", "DUE;VALUE=DATE:20900327\r", "\nCOMPLETED:"]
            .iter()
            .all(|line| kept.contains(line)),
        "{kept}"
    );
    assert_eq!(tasks.find(json!({ "progress": "needs-action" })).await, json!([]));
    let note = notes
        .make(json!({ "notebookId": book, "title": "Tea", "description": "Grüner\nTee" }))
        .await;
    assert!(stored(&site, (&site.anna, &book), &note).await.contains("BEGIN:VJOURNAL"));
    assert_eq!(notes.find(json!({ "text": "tee GRÜN" })).await, json!([note]));
    assert!(tasks.get(&note).await.is_null());
    assert_eq!(
        tasks.refusals(json!({ "create": { "a": { "taskListId": book } } })).await,
        "invalidProperties"
    );
}

#[tokio::test]
async fn what_cannot_be_stored_is_refused_by_name() {
    let site = Site::new().await;
    let anna = desk(&site.anna, &site.anna, "CalendarEvent");
    let calendar = anna.of("Calendar").first().await;
    for (name, value) in [
        ("start", json!("2090-02-30T09:00:00")),
        ("start", json!(null)),
        ("timeZone", json!("x\r\nX:1/Europe/Berlin")),
        ("duration", json!("-PT1H")),
        ("uid", json!("a\r\nX:1")),
        ("title", json!(5)),
        ("status", json!("a\r\nX:1")),
        ("recurrenceRule", json!({ "frequency": "daily\r\nX:1" })),
        ("recurrenceOverrides", json!({ "never": {} })),
        ("alerts", json!({ "a": {} })),
        ("links", json!({ "a": { "href": "a\r\nX:1" } })),
        ("a\r\nX", json!(1)),
        ("calendarIds", json!({})),
    ] {
        let answer = anna
            .call("set", json!({ "create": { "a": event(&calendar, json!({ name: value })) } }))
            .await;
        assert_eq!(answer["notCreated"]["a"]["properties"], json!([name]), "{answer}");
    }
    assert_eq!(anna.find(json!({})).await, json!([]));
}

#[tokio::test]
async fn a_week_reads_only_what_the_store_places_in_it() {
    let site = Site::new().await;
    let anna = desk(&site.anna, &site.anna, "CalendarEvent");
    let calendar = anna.of("Calendar").first().await;
    // The event recurs in both years, but it is indexed only for 2080.
    let other_year = OF_PHONE.replace("2090", "2080");
    let endless = other_year.replace(";COUNT=3", "");
    super::put_as(&site, (&site.anna, &calendar), "a.ics", (&endless, &other_year)).await;
    assert_eq!(anna.dates("2080-03-13", "2080-03-20").await.len(), 7);
    assert_eq!(anna.dates("2090-03-13", "2090-03-20").await.len(), 0);
}

#[tokio::test]
async fn news_name_the_state_that_get_has() {
    let site = Site::new().await;
    let anna = desk(&site.anna, &site.anna, "CalendarEvent");
    let calendar = anna.of("Calendar").first().await;
    let path = "/jmap/events?types=Calendar,CalendarEvent,Task&closeafter=state";
    let news = site.anna.open("GET", path, &[], "").await.into_body();
    anna.make(event(&calendar, json!({}))).await;
    let news = axum::body::to_bytes(news, usize::MAX).await.unwrap();
    let told = json!({ site.anna.account(): { "CalendarEvent": anna.state().await } });
    assert!(String::from_utf8_lossy(&news).contains(&told.to_string()), "{news:?}");
}

#[tokio::test]
async fn what_other_programs_have_stored_is_not_changed_beyond_what_is_asked() {
    let site = Site::new().await;
    let events = desk(&site.anna, &site.anna, "CalendarEvent");
    let calendar = events.of("Calendar").first().await;
    let text = "BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:1\nDTSTART:20900102T090000Z\nRRULE:FREQ=DAILY\n\
                ATTENDEE:mailto:ben@example.test\nEND:VEVENT\nBEGIN:VEVENT\nUID:1\n\
                RECURRENCE-ID;RANGE=THISANDFUTURE:20900104T090000Z\nDTSTART:20900104T100000Z\nEND:VEVENT\nEND:VCALENDAR\n";
    let id = put(&site, (&site.anna, &calendar), "1.ics", &text.replace('\n', "\r\n")).await;
    events.change(&id, json!({ "title": "Imported" })).await;
    assert_eq!(sent(&site).await, []);
    let date = format!("{id}_20900104T090000");
    assert_eq!(events.refusals(json!({ "destroy": [date] })).await, "forbidden");
    let patch = json!({ "recurrenceOverrides/2090-01-04T09:00:00": { "excluded": true } });
    assert_eq!(events.refusals(json!({ "update": { id: patch } })).await, "invalidProperties");
}

#[tokio::test]
async fn a_calendar_is_neither_deleted_nor_shared_as_a_list_of_tasks() {
    let site = Site::new().await;
    let said = |name: &str, value: &str| Property {
        viewer: None,
        name: name.into(),
        value: Some(value.into()),
    };
    let properties = vec![said(Property::NAME, "Both"), said(Property::COMPONENTS, "VEVENT,VTODO")];
    let change =
        ObjectChange::Make { purpose: FolderUse::Calendar, slug: "both".into(), properties };
    let mailbox = MailboxId(site.anna.id.0);
    site.stores.request(Request::ChangeObjects { mailbox, change }).await.unwrap();
    let lists = desk(&site.anna, &site.anna, "TaskList");
    let found = lists.call("get", json!({})).await;
    let both = found["list"].as_array().unwrap().iter().find(|one| one["name"] == "Both").unwrap();
    assert_eq!([&both["myRights"]["mayDelete"], &both["myRights"]["mayShare"]], [false, false]);
    let (id, share) = (
        text(&both["id"]),
        json!({ "shareWith": { site.ben.account(): { "mayReadItems": true } } }),
    );
    assert_eq!(lists.refusals(json!({ "update": { &id: share } })).await, "forbidden");
    assert_eq!(lists.refusals(json!({ "destroy": [id] })).await, "forbidden");
    lists.of("Calendar").destroy(&id).await;
}
