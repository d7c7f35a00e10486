//! Tests replies that precede their meeting, and meetings that are recovered.

use std::time::Duration;

use posthouse_calendar::NotifyScope;
use posthouse_store::{RecoverableChange, RecoverableFilter};

use crate::renames::{Office, meeting};

fn status_of(text: &str, name: &str) -> String {
    let line = text.lines().find(|line| line.ends_with(&format!("{name}@example.test")));
    let (_, rest) = line.unwrap().split_once("PARTSTAT=").unwrap_or(("", "none"));
    rest.split([';', ':']).next().unwrap().to_owned()
}

#[tokio::test]
async fn recovered_meeting_asks_its_room_and_its_guests_again() {
    for (attendee, is_taken) in [("ben", false), ("room", false), ("room", true)] {
        let office = Office::start().await;
        let (service, stores) = (&office.services.calendar, &office.node.stores);
        office.put("mary", "1", meeting("1", "mary", attendee)).await;
        let mary = office.node.directory.user_by_login("mary").unwrap();
        let (view, object) = (office.calendar("mary").await, office.object("mary", "1").await);
        service.remove_object(&mary, &view, &object.unwrap(), NotifyScope::All).await.unwrap();
        office.node.settle().await;
        assert!(!is_taken || office.books("ben", "2").await);

        let before = service.before_recovery(mary.id).await.unwrap();
        let change = RecoverableChange::Recover { filter: RecoverableFilter::default(), to: None };
        stores.recover_or_purge(view.mailbox(), change, Duration::MAX).await.unwrap();
        service.invite_again(mary.id, before).await.unwrap();
        office.node.settle().await;
        if attendee == "ben" {
            assert!(!office.text("ben", "1").await.contains("CANCELLED"));
            continue;
        }
        let expected = if is_taken { "DECLINED" } else { "ACCEPTED" };
        assert_eq!(status_of(&office.text("mary", "1").await, "room"), expected);
        assert!(!office.books("ben", "3").await);
    }
}
