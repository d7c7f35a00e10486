//! Android, which takes the times of an all-day event literally.

use posthouse_activesync::wbxml::tags::{air_sync, calendar};
use posthouse_directory::{Actor, Change, Preferences};
use posthouse_documents::MailboxDocuments;

use crate::support::{CALENDAR, Server, change, find};

const HOLIDAY: &str = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:holiday\r\n\
    DTSTAMP:20200101T000000Z\r\nDTSTART;VALUE=DATE:20300102\r\nDTEND;VALUE=DATE:20300103\r\n\
    SUMMARY:Holiday\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";

#[tokio::test]
async fn all_day_event_begins_at_midnight_in_the_zone_that_the_user_has_chosen() {
    let server = Server::start().await;
    for (user, zone, version, start, end) in [
        ("anna", "Asia/Tokyo", "14.1", "20300101T150000Z", "20300102T150000Z"),
        ("ben", "America/Los_Angeles", "14.0", "20300102T080000Z", "20300103T080000Z"),
    ] {
        let id = server.node.directory.user_by_login(user).unwrap().id;
        let chosen = Preferences([("timeZone".into(), zone.into())].into_iter().collect());
        let documents = MailboxDocuments::new(&server.node.directory, &server.node.stores, id);
        documents.change(Actor::Account(id), Change::put(id, &chosen)).await.unwrap();
        server.put_event(user, HOLIDAY).await;

        let mut phone = server.android(user, version).await;
        let sent = phone.sync(CALENDAR, []).await;
        let tags = [calendar::StartTime, calendar::EndTime, calendar::AllDayEvent];
        assert_eq!(tags.map(|tag| find(&sent, tag).as_text()), [start, end, "1"], "{zone}");

        // A phone that has travelled to another zone returns the event as a timed one.
        let fields = [
            calendar::Subject.text("Day off"),
            calendar::StartTime.text(start),
            calendar::EndTime.text(end),
            calendar::AllDayEvent.text(0),
        ];
        phone.sync(CALENDAR, [change(find(&sent, air_sync::ServerId).as_text(), fields)]).await;
        let stored = server.event(user).await;
        for line in ["SUMMARY:Day off", "DTSTART;VALUE=DATE:20300102", "DTEND;VALUE=DATE:20300103"]
        {
            assert!(stored.contains(line), "{zone}: {stored}");
        }
    }
}
