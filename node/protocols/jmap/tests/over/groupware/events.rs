//! Tests of a user's own calendars, tasks and notes.

use posthouse_store::{FolderUse, MailboxId, ObjectChange, Property, Request};
use serde_json::json;

use super::{
    event, merge, property_values, put_object, stored_content, text, typed_client, upload,
};
use crate::support::TestServer;

#[tokio::test]
async fn weekly_event_keeps_local_time_across_dst_change() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
    let rule = json!({ "frequency": "weekly", "until": "2090-04-03T09:00:00" });
    let id = anna.create(event(&calendar, json!({ "recurrenceRule": rule }))).await;
    let occurrences = anna.occurrences("2090-03-14", "2090-05-01").await;
    assert_eq!(
        property_values(&occurrences, "utcStart"),
        ["2090-03-20T08:00:00Z", "2090-03-27T07:00:00Z", "2090-04-03T07:00:00Z"]
    );
    assert_eq!(property_values(&occurrences, "baseEventId"), [&*id; 3]);
    let content = stored_content(&server, (&server.anna, &calendar), &id).await;
    for line in
        ["BEGIN:VTIMEZONE", "DTSTART;TZID=Europe/Berlin:20900313T090000", "UNTIL=20900403T070000Z"]
    {
        assert!(content.contains(line), "{content}");
    }

    let ids = property_values(&occurrences, "id");
    assert_eq!(ids[0], format!("{id}_20900320T090000"));
    anna.destroy(&ids[0]).await;
    anna.update(&ids[1], json!({ "utcStart": "2090-03-28T12:00:00Z" })).await;
    anna.update(&ids[2], json!({ "title": "Last" })).await;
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
    assert_eq!(anna.query_ids(json!({ "text": "LAST" })).await, json!([id]));

    // Occurrences inherit every property that they do not override.
    anna.update(&id, json!({ "title": "Review", "start": "2090-03-13T08:00:00" })).await;
    let occurrences = anna.occurrences("2090-03-01", "2090-05-01").await;
    assert_eq!(property_values(&occurrences, "title"), ["Review", "Review", "Last"]);
    assert_eq!(
        property_values(&occurrences, "start"),
        ["2090-03-13T08:00:00", "2090-03-28T14:00:00", "2090-04-03T08:00:00"]
    );
    anna.update(&id, json!({ "recurrenceOverrides": { "2090-03-15T18:00:00": {} } })).await;
    assert_eq!(anna.occurrences("2090-03-01", "2090-05-01").await.len(), 5);

    let endless =
        json!({ "filter": { "after": "2090-01-01T00:00:00" }, "expandRecurrences": true });
    assert_eq!(anna.call("query", endless).await["type"], "invalidArguments");
}

const PHONE_EVENT: &str = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:phone\r\nBEGIN:VTIMEZONE\r\nTZID:W. Europe Standard Time\r\n\
    END:VTIMEZONE\r\nBEGIN:VEVENT\r\nUID:phone\r\nSUMMARY;LANGUAGE=de:Tee\r\nDTSTART;TZID=W. Europe Standard Time:20900313T090000\r\n\
    DTEND;TZID=W. Europe Standard Time:20900313T100000\r\nRRULE:FREQ=DAILY;COUNT=3;X-MORE=1\r\nX-TRAVEL;X-BY=bus:folded in an\r\n  odd place\r\n\
    ORGANIZER:MAILTO:Anna@example.test\r\nATTENDEE;X-SEAT=3;CN=\"Far, Fred\";PARTSTAT=ACCEPTED:MAILTO:fred@far.test\r\n\
    BEGIN:VALARM\r\nX-ALARM:1\r\nACTION:AUDIO\r\nTRIGGER:-PT5M\r\nEND:VALARM\r\nBEGIN:VALARM\r\nACTION:NONE\r\nTRIGGER:PT0S\r\nEND:VALARM\r\n\
    END:VEVENT\r\nEND:VCALENDAR\r\n";

#[tokio::test]
async fn event_update_preserves_other_icalendar_properties() {
    let server = TestServer::with_fixed_clock().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
    let location = (&server.anna, &*calendar);
    let id = put_object(&server, location, "a.ics", PHONE_EVENT).await;
    let mut record = anna.get(&id).await;
    assert_eq!(
        (&record["timeZone"], &record["duration"]),
        (&json!("Europe/Berlin"), &json!("PT1H"))
    );
    // The whole record is sent back, as simple clients do.
    record["title"] = json!("Kaffee");
    record["alerts"]["1"]["trigger"]["offset"] = json!("-PT10M");
    let mut participants = record["participants"].as_object_mut().unwrap().values_mut();
    participants.find(|one| one["name"] == "Far, Fred").unwrap()["name"] = json!("Fred");
    anna.update(&id, record).await;
    let expected = PHONE_EVENT
        .replace("Tee", "Kaffee")
        .replace("PT5M", "PT10M")
        .replace("\"Far, Fred\"", "Fred")
        .replace(":MAILTO:fred", ";SCHEDULE-STATUS=1.1:MAILTO:fred\r\n ");
    // The changes happen within one second, so the server adds the DTSTAMP of its last message.
    let without_record = async || {
        let text = stored_content(&server, location, &id).await;
        let lines = text.split_inclusive('\n');
        lines.filter(|line| !line.starts_with("X-POSTHOUSE-LAST-SENT:")).collect::<String>()
    };
    assert_eq!(without_record().await, expected);
    anna.update(&format!("{id}_20900314T090000"), json!({ "description": "Cake" })).await;
    let content = without_record().await;
    assert!(content.starts_with(expected.trim_end_matches("END:VCALENDAR\r\n")), "{content}");
    assert_eq!((content.matches("X-TRAVEL").count(), content.matches("X-ALARM").count()), (2, 2));
}

#[tokio::test]
async fn scheduling_messages_are_sent_once_and_only_on_request() {
    let server = TestServer::with_fixed_clock().await;
    let (anna, ben) = (
        typed_client(&server.anna, &server.anna, "CalendarEvent"),
        typed_client(&server.ben, &server.ben, "CalendarEvent"),
    );
    let (hers, his) =
        (anna.for_type("Calendar").first_id().await, ben.for_type("Calendar").first_id().await);
    let meeting = |guest: &str| {
        let guest = json!({ "calendarAddress": format!("mailto:{guest}"), "name": "B\r\nBcc: x@far.test", "expectReply": true });
        let more = json!({ "title": "Plan\r\nBcc: x@far.test", "participants": { "b": guest }, "recurrenceRule": { "frequency": "daily", "count": 3 } });
        json!({ "create": { "a": event(&hers, more) } })
    };
    assert_eq!(anna.set_errors(meeting("x@closed.test")).await, "forbidden");
    assert_eq!(anna.set_errors(meeting("x@far.test\r\nX:1")).await, "invalidProperties");
    assert_eq!(
        anna.set_errors(merge(meeting("x@far.test"), json!({ "sendSchedulingMessages": false })))
            .await,
        "done"
    );
    assert_eq!(server.spooled_invitations().await, []);
    let created = anna.call("set", meeting("ben@example.test")).await["created"]["a"].clone();
    assert_eq!(created["organizerCalendarAddress"], "mailto:anna@example.test");
    anna.update(&text(&created["id"]), json!({ "alerts/a": { "trigger": { "offset": "-PT5M" } } }))
        .await;
    let [(head, invitation)] = &server.spooled_invitations().await[..] else { panic!("not one") };
    assert!(
        head.contains("<ben@example.test>")
            && !head.contains("\nBcc")
            && !invitation.contains("\nBcc"),
        "{head}"
    );

    let (file, other) =
        (upload(&server.ben, invitation.clone()).await, upload(&server.ben, "no").await);
    let read = ben.call("parse", json!({ "blobIds": [file, other] })).await;
    let parsed = &read["parsed"][&file][0];
    assert_eq!(
        json!([parsed["uid"], parsed["method"], read["notParsable"]]),
        json!([created["uid"], "request", [other]])
    );
    assert_eq!(anna.call("parse", json!({ "blobIds": [file] })).await["notFound"], json!([file]));

    put_object(
        &server,
        (&server.ben, &his),
        "a.ics",
        &invitation.replace("METHOD:REQUEST\r\n", ""),
    )
    .await;
    let id = text(&ben.query_ids(json!({ "uid": created["uid"] })).await[0]);
    let record = ben.get(&id).await;
    assert_eq!(record["isOrigin"], false);
    let me =
        ben.for_type("ParticipantIdentity").call("get", json!({})).await["list"][0]["calendarAddress"]
            .clone();
    let mut participants = record["participants"].as_object().unwrap().iter();
    let key = participants.find(|(_, one)| one["calendarAddress"] == me).unwrap().0;
    let reply = |is: &str| json!({ format!("participants/{key}/participationStatus"): is });
    for _ in 0..2 {
        ben.update(&id, reply("accepted")).await;
    }
    ben.update(&format!("{id}_20900314T090000"), reply("declined")).await;
    let moved = json!({ "update": { &id: { "start": "2090-03-13T10:00:00" } } });
    assert_eq!(ben.set_errors(moved).await, "forbidden");
    anna.destroy(&text(&created["id"])).await;
    let [_, (_, yes), (_, no), (_, cancellation)] = &server.spooled_invitations().await[..] else {
        panic!("not four")
    };
    assert!(
        yes.contains("METHOD:REPLY") && yes.contains("=ACCEPTED") && !yes.contains("RECURRENCE-ID"),
        "{yes}"
    );
    assert!(
        no.contains("=DECLINED") && no.contains("RECURRENCE-ID;TZID=Europe/Berlin:20900314T090000"),
        "{no}"
    );
    assert!(cancellation.contains("METHOD:CANCEL"), "{cancellation}");
    let stamp =
        |text: &str| text.lines().find(|line| line.starts_with("DTSTAMP")).unwrap().to_owned();
    assert!(
        stamp(invitation) < stamp(cancellation) && stamp(yes) < stamp(no),
        "{invitation}{cancellation}{yes}{no}"
    );

    let span = json!({ "id": server.ben.account_id(), "utcStart": "2090-03-13T00:00:00Z", "utcEnd": "2090-03-20T00:00:00Z" });
    let times = anna.for_type("Principal").call("getAvailability", span).await;
    assert_eq!(
        property_values(times["list"].as_array().unwrap(), "utcStart"),
        ["2090-03-13T08:00:00Z", "2090-03-15T08:00:00Z"]
    );
}

#[tokio::test]
async fn changes_are_reported_across_calendars_and_moves() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendars = anna.for_type("Calendar");
    let (one, other) = (
        calendars.first_id().await,
        calendars.create(json!({ "name": "Sport", "color": "#FF0000" })).await,
    );
    let new = async || anna.create(event(&one, json!({}))).await;
    let (moved, gone, both, _same) = (new().await, new().await, new().await, new().await);
    let state = anna.state().await;
    let (created, brief) = (new().await, new().await);
    for id in [&moved, &both] {
        anna.update(id, json!({ "calendarIds": { &other: true } })).await;
    }
    for id in [&gone, &both, &brief] {
        anna.destroy(id).await;
    }
    let since = async |state: &str| anna.call("changes", json!({ "sinceState": state })).await;
    let reported = since(&state).await;
    assert_eq!(
        json!([reported["created"], reported["updated"], reported["destroyed"]]),
        json!([[created], [moved], [gone, both]])
    );
    assert_eq!(reported["newState"], anna.state().await);
    assert_eq!(anna.query_ids(json!({ "inCalendar": other })).await, json!([moved]));
    assert_eq!(
        anna.set_errors(json!({ "ifInState": state, "destroy": [created] })).await,
        "stateMismatch"
    );

    // Two concurrent updates both take effect.
    tokio::join!(
        anna.update(&created, json!({ "title": "A" })),
        anna.update(&created, json!({ "description": "B" }))
    );
    let record = anna.get(&created).await;
    assert_eq!(json!([record["title"], record["description"]]), json!(["A", "B"]));
    let twice = json!({ "create": { "a": event(&one, json!({ "uid": record["uid"] })) } });
    assert_eq!(anna.call("set", twice).await["notCreated"]["a"]["existingId"], created);

    let state = anna.state().await;
    assert_eq!(calendars.set_errors(json!({ "destroy": [other] })).await, "calendarHasEvent");
    assert_eq!(
        calendars.set_errors(json!({ "destroy": [other], "onDestroyRemoveEvents": true })).await,
        "done"
    );
    for state in [&*state, "", "1-2-3-4"] {
        assert_eq!(since(state).await["type"], "cannotCalculateChanges");
    }
}

#[tokio::test]
async fn tasks_and_notes_are_stored_as_vtodo_and_vjournal() {
    let server = TestServer::new().await;
    let (tasks, notes) = (
        typed_client(&server.anna, &server.anna, "Task"),
        typed_client(&server.anna, &server.anna, "Note"),
    );
    let (list, book) = (
        tasks.for_type("TaskList").first_id().await,
        notes.for_type("Notebook").create(json!({ "name": "Ideas" })).await,
    );
    let task = json!({ "taskListId": list, "title": "Paper", "due": "2090-03-27T00:00:00", "showWithoutTime": true });
    let task = tasks.create(task).await;
    tasks.update(&task, json!({ "progress": "completed" })).await;
    let content = stored_content(&server, (&server.anna, &list), &task).await;
    assert!(
        ["BEGIN:VTODO", "DUE;VALUE=DATE:20900327\r", "\nCOMPLETED:"]
            .iter()
            .all(|line| content.contains(line)),
        "{content}"
    );
    assert_eq!(tasks.query_ids(json!({ "progress": "needs-action" })).await, json!([]));
    let note = notes
        .create(json!({ "notebookId": book, "title": "Tea", "description": "Grüner\nTee" }))
        .await;
    assert!(stored_content(&server, (&server.anna, &book), &note).await.contains("BEGIN:VJOURNAL"));
    assert_eq!(notes.query_ids(json!({ "text": "tee GRÜN" })).await, json!([note]));
    assert!(tasks.get(&note).await.is_null());
    assert_eq!(
        tasks.set_errors(json!({ "create": { "a": { "taskListId": book } } })).await,
        "invalidProperties"
    );
}

#[tokio::test]
async fn invalid_property_is_named_in_the_set_error() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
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
        let response = anna
            .call("set", json!({ "create": { "a": event(&calendar, json!({ name: value })) } }))
            .await;
        assert_eq!(response["notCreated"]["a"]["properties"], json!([name]), "{response}");
    }
    assert_eq!(anna.query_ids(json!({})).await, json!([]));
}

#[tokio::test]
async fn time_range_query_reads_only_objects_indexed_in_range() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
    // The event recurs in both years, but it is indexed only for 2080.
    let other_year = PHONE_EVENT.replace("2090", "2080");
    let endless = other_year.replace(";COUNT=3", "");
    super::put_object_with_metadata(
        &server,
        (&server.anna, &calendar),
        "a.ics",
        (&endless, &other_year),
    )
    .await;
    assert_eq!(anna.occurrences("2080-03-13", "2080-03-20").await.len(), 7);
    assert_eq!(anna.occurrences("2090-03-13", "2090-03-20").await.len(), 0);
}

#[tokio::test]
async fn push_event_reports_the_same_state_as_get() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
    let path = "/jmap/events?types=Calendar,CalendarEvent,Task&closeafter=state";
    let events = server.anna.send_streaming("GET", path, &[], "").await.into_body();
    anna.create(event(&calendar, json!({}))).await;
    let events = axum::body::to_bytes(events, usize::MAX).await.unwrap();
    let reported = json!({ server.anna.account_id(): { "CalendarEvent": anna.state().await } });
    assert!(String::from_utf8_lossy(&events).contains(&reported.to_string()), "{events:?}");
}

#[tokio::test]
async fn update_of_imported_event_has_no_side_effects() {
    let server = TestServer::new().await;
    let events = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = events.for_type("Calendar").first_id().await;
    let text = "BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:1\nDTSTART:20900102T090000Z\nRRULE:FREQ=DAILY\n\
                ATTENDEE:mailto:ben@example.test\nEND:VEVENT\nBEGIN:VEVENT\nUID:1\n\
                RECURRENCE-ID;RANGE=THISANDFUTURE:20900104T090000Z\nDTSTART:20900104T100000Z\nEND:VEVENT\nEND:VCALENDAR\n";
    let id =
        put_object(&server, (&server.anna, &calendar), "1.ics", &text.replace('\n', "\r\n")).await;
    events.update(&id, json!({ "title": "Imported" })).await;
    assert_eq!(server.spooled_invitations().await, []);
    let date = format!("{id}_20900104T090000");
    assert_eq!(events.set_errors(json!({ "destroy": [date] })).await, "forbidden");
    let patch = json!({ "recurrenceOverrides/2090-01-04T09:00:00": { "excluded": true } });
    assert_eq!(events.set_errors(json!({ "update": { id: patch } })).await, "invalidProperties");
}

#[tokio::test]
async fn calendar_cannot_be_deleted_or_shared_as_task_list() {
    let server = TestServer::new().await;
    let property = |name: &str, value: &str| Property {
        viewer: None,
        name: name.into(),
        value: Some(value.into()),
    };
    let properties =
        vec![property(Property::NAME, "Both"), property(Property::COMPONENTS, "VEVENT,VTODO")];
    let change = ObjectChange::CreateFolder {
        purpose: FolderUse::Calendar,
        slug: "both".into(),
        properties,
    };
    let mailbox = MailboxId(server.anna.id.0);
    server.stores.request(Request::ChangeObjects { mailbox, change }).await.unwrap();
    let lists = typed_client(&server.anna, &server.anna, "TaskList");
    let found = lists.call("get", json!({})).await;
    let both = found["list"].as_array().unwrap().iter().find(|one| one["name"] == "Both").unwrap();
    assert_eq!([&both["myRights"]["mayDelete"], &both["myRights"]["mayShare"]], [false, false]);
    let (id, share) = (
        text(&both["id"]),
        json!({ "shareWith": { server.ben.account_id(): { "mayReadItems": true } } }),
    );
    assert_eq!(lists.set_errors(json!({ "update": { &id: share } })).await, "forbidden");
    assert_eq!(lists.set_errors(json!({ "destroy": [id] })).await, "forbidden");
    lists.for_type("Calendar").destroy(&id).await;
}

#[tokio::test]
async fn update_follows_an_event_that_is_moved_concurrently() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendars = anna.for_type("Calendar");
    let one = calendars.first_id().await;
    let other = calendars.create(json!({ "name": "Sport" })).await;
    let id = anna.create(event(&one, json!({}))).await;
    for (round, to) in [&other, &one].into_iter().cycle().take(20).enumerate() {
        let titles = ["A", "B"].map(|prefix| format!("{prefix}{round}"));
        let rename = async {
            for title in &titles {
                anna.update(&id, json!({ "title": title })).await;
            }
        };
        tokio::join!(anna.update(&id, json!({ "calendarIds": { to: true } })), rename);
        let record = anna.get(&id).await;
        assert_eq!(record["title"], titles[1]);
        assert_eq!(record["calendarIds"], json!({ to: true }));
    }
}

#[tokio::test]
async fn recurring_task_names_its_next_occurrence_and_is_recovered_as_it_was() {
    let node = posthouse_testkit::TestNode::builder().recovery_days(30).start().await;
    let server = TestServer::on(node).await;
    let tasks = typed_client(&server.anna, &server.anna, "Task");
    let list = tasks.for_type("TaskList").first_id().await;
    let rule = json!({ "frequency": "monthly", "byMonthDay": [10, 27] });
    let task = json!({ "taskListId": list, "uid": "u", "title": "Stored", "due": "2090-03-27T08:00:00", "recurrenceRule": rule });
    let id = tasks.create(task).await;
    assert_eq!(tasks.get(&id).await["nextOccurrence"], "2090-04-10T08:00:00");
    tasks.update(&id, json!({ "due": "2090-04-10T08:00:00" })).await;
    assert_eq!(tasks.get(&id).await["nextOccurrence"], "2090-04-27T08:00:00");

    tasks.call("set", json!({ "destroy": [id] })).await;
    for (uid, title) in [("u", "Stored"), ("never stored", "Sent")] {
        let create = json!({ "a": { "taskListId": list, "uid": uid, "title": "Sent" } });
        let created = tasks.call("set", json!({ "create": create, "recoverDeleted": true })).await;
        assert_eq!(
            tasks.get(created["created"]["a"]["id"].as_str().unwrap()).await["title"],
            title
        );
    }
}
