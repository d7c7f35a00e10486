//! The events that a refresh stores.

use posthouse_calendar::{CalendarError, FolderActor, NotifyScope, PutRequest};
use posthouse_groupware::filter::TimeRange;
use posthouse_internet_calendars::FeedError;
use posthouse_store::Object;

use crate::support::{Fixture, URL, feed, holiday};

fn text(object: &Object) -> String {
    String::from_utf8(object.content.clone().unwrap().to_vec()).unwrap()
}

#[tokio::test]
async fn unchanged_events_are_not_written_again() {
    let it = Fixture::start().await;
    // `#` stands for a number that is new in each download.
    for lines in [
        "UID:a\nDTSTAMP:2026010#T000000Z\nLAST-MODIFIED:2026010#T000000Z\nSEQUENCE:#",
        "DTSTAMP:2026010#T000000Z",
        "UID:random-#",
    ] {
        let version = |number: &str| {
            let event = |rest: &str| format!("{}\n{rest}", lines.replace('#', number));
            feed(&[
                &event("SUMMARY:Match\nDTSTART:20900101T150000Z\nLOCATION:Court 1"),
                &event("SUMMARY:Match\nDTSTART:20900101T150000Z\nLOCATION:Court 2")
                    .replace("UID:", "UID:2"),
                &event("SUMMARY:Final\nDTSTART;TZID=Europe/Berlin:20900102T150000")
                    .replace("UID:", "UID:3"),
            ])
        };
        it.web.serve(version("1"));
        let before = it.subscribe(URL).await.unwrap().folder;
        it.node.advance_clock(std::time::Duration::from_secs(5));
        it.web.serve(version("2"));
        let after = it.refresh().await;
        assert_eq!((after.error, after.folder.exists), (None, 3), "{lines}");
        assert_eq!(after.folder.modseq, before.modseq, "{lines}");
        it.service.unsubscribe(&it.actor(), before.id).await.unwrap();
    }
}

#[tokio::test]
async fn refresh_writes_only_the_differences() {
    let it = Fixture::start().await;
    let event = |title: &str, place: &str| {
        format!(
            "UID:same\nSUMMARY:{title}\nDTSTART:2090010{}T150000Z\nLOCATION:{place}",
            title.len()
        )
    };
    it.web.serve(feed(&[&event("A", "Kiel"), &event("BB", "Ulm"), &event("CCC", "Jena")]));
    let before = it.subscribe(URL).await.unwrap().folder;
    it.web.serve(feed(&[&event("DDDD", "Hof"), &event("BB", "Bonn"), &event("A", "Kiel")]));
    it.refresh().await;
    let store = it.node.stores.mailbox(it.view().await.mailbox());
    let changes = store.object_changes(before.id, before.modseq, 100).await.unwrap();
    assert_eq!((changes.changed.len(), changes.removed.len()), (2, 1));
    let all: String = it.events().await.iter().map(text).collect();
    let places = ["Kiel", "Ulm", "Jena", "Hof", "Bonn"].map(|place| all.contains(place));
    assert_eq!(places, [true, false, false, true, true]);
}

#[tokio::test]
async fn series_keeps_its_overrides_and_unreadable_entries_are_counted() {
    let it = Fixture::start().await;
    let file = feed(&[
        "UID:1\nSUMMARY:Müll\nDTSTART:20900102T060000Z\nRRULE:FREQ=WEEKLY",
        "UID:1\nSUMMARY:Müll\nRECURRENCE-ID:20900109T060000Z\nDTSTART:20900110T060000Z",
        "UID:2\nSUMMARY:Some day\nDTSTART:TBD\nEND:VEVENT\nBEGIN:VTODO\nUID:3\nEND:VTODO\n\
         BEGIN:VEVENT\nUID:4",
    ]);
    let latin1: Vec<u8> = file.chars().map(|one| u8::try_from(one).unwrap()).collect();
    it.web.serve(latin1);
    assert_eq!(it.subscribe(URL).await.unwrap().skipped, 3);
    let events = it.events().await;
    assert_eq!(events.len(), 1);
    assert_eq!(text(&events[0]).matches("SUMMARY:Müll").count(), 2, "{}", text(&events[0]));
}

#[tokio::test]
async fn failed_refresh_keeps_the_events() {
    let it = Fixture::start().await;
    let added = it.subscribe(URL).await.unwrap();
    let many: Vec<_> = (0..=10_000).map(|n| format!("SUMMARY:{n}\nDTSTART:20900101")).collect();
    for (status, body, expected) in [
        (200, "<html>Please sign in</html>".to_owned(), FeedError::NotCalendar),
        (200, String::new(), FeedError::NotCalendar),
        (200, holiday().replace("END:VCALENDAR", ""), FeedError::Incomplete),
        (200, feed(&["UID:1\nDTSTART:soon"]), FeedError::NoReadableEvent),
        (200, feed(&Vec::from_iter(many.iter().map(String::as_str))), FeedError::TooManyEvents),
        (304, String::new(), FeedError::Status(304)),
        (403, holiday(), FeedError::AccessDenied),
        (404, feed(&[]), FeedError::NotFound),
        (503, feed(&[]), FeedError::Status(503)),
    ] {
        it.web.respond(URL, status, &[], body);
        let after = it.refresh().await;
        assert_eq!(after.error, Some(expected));
        assert_eq!((after.folder.modseq, after.refreshed), (added.folder.modseq, added.refreshed));
    }
    it.web.serve(feed(&[]));
    let emptied = it.refresh().await;
    assert_eq!((emptied.error, emptied.folder.exists), (None, 0));
}

#[tokio::test]
async fn validators_are_sent_only_while_the_calendar_is_their_version() {
    let it = Fixture::start().await;
    let date = "Mon, 01 Jan 2024 00:00:00 GMT";
    it.web.respond(URL, 200, &[("etag", "\"v1\""), ("last-modified", date)], holiday());
    it.subscribe(URL).await.unwrap();
    it.web.respond(URL, 304, &[], "");
    let unchanged = it.refresh().await;
    assert_eq!((unchanged.error, unchanged.folder.exists), (None, 1));
    assert_eq!(it.web.last_header("if-none-match").unwrap(), "\"v1\"");
    assert_eq!(it.web.last_header("if-modified-since").unwrap(), date);

    it.calendar.set_managed_events(&it.view().await, Vec::new()).await.unwrap();
    it.web.serve(holiday());
    assert_eq!(it.refresh().await.folder.exists, 1);
    assert_eq!(it.web.last_header("if-none-match"), None);
}

#[tokio::test]
async fn events_are_read_only_free_and_silent() {
    let it = Fixture::start().await;
    it.web.serve(feed(&["UID:meeting\nSUMMARY:Board\nDTSTART:20900101T100000Z\nDURATION:PT1H\n\
         TRANSP:OPAQUE\nORGANIZER:mailto:anna@example.test\nATTENDEE:mailto:x@far.test\n\
         BEGIN:VALARM\nACTION:DISPLAY\nTRIGGER:-PT5M\nEND:VALARM"]));
    it.subscribe(URL).await.unwrap();
    let view = it.view().await;
    let event = it.events().await.remove(0);
    for dropped in ["VALARM", "ORGANIZER", "ATTENDEE", "OPAQUE", "UID:meeting"] {
        assert!(!text(&event).contains(dropped), "{}", text(&event));
    }
    // These are the first days of 2090.
    let span = TimeRange { from: 3_786_800_000, to: 3_787_100_000 };
    assert!(span.from < event.row.facts.last && event.row.facts.first < span.to);
    assert!(it.calendar.account_free_busy(it.anna.id, span).await.unwrap().is_empty());

    let put = PutRequest {
        name: "new.ics".to_owned(),
        existing: None,
        text: holiday().into(),
        send_messages: true,
    };
    let added = it.calendar.put_object(&it.anna, &view, put).await.map(drop);
    let removed = it.calendar.remove_object(&it.anna, &view, &event, NotifyScope::All).await;
    for result in [added, removed] {
        assert!(matches!(result, Err(CalendarError::AccessDenied(_))), "{result:?}");
    }
    it.calendar.delete_folder(&FolderActor::user(&it.anna), &view, NotifyScope::All).await.unwrap();
    assert!(it.node.spool().await.is_empty());
}

#[tokio::test]
async fn subscribed_calendar_never_becomes_the_default_calendar() {
    let it = Fixture::start().await;
    it.subscribe(URL).await.unwrap();
    let views = || it.calendar.own_views(it.anna.id);
    let first = views().await.unwrap().into_iter().find(|view| view.slug == "calendar").unwrap();
    it.calendar.delete_folder(&it.actor(), &first, NotifyScope::All).await.unwrap();
    assert!(views().await.unwrap().iter().any(|view| view.slug == "calendar" && view.is_default));
    assert!(!it.view().await.is_default);
}
