//! Tests that meetings and bookings stay with their accounts when addresses change their owner.

use std::{future::ready, time::Duration};

use posthouse_calendar::{
    CalendarError, ClientCopy, CollectionView, NewContent, NotifyScope, OnConflict, PutRequest,
    Update,
};
use posthouse_directory::{
    Account, AccountKind, AccountState, AliasInfo, Change, ResourceInfo, User,
};
use posthouse_store::{DeviceId, Object};
use posthouse_testkit::{Services, TestNode};

pub fn meeting(uid: &str, organizer: &str, attendee: &str) -> String {
    format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:{uid}\r\nSUMMARY:First\r\n\
         DTSTAMP:20260101T000000Z\r\nDTSTART:20260105T090000Z\r\nDURATION:PT1H\r\n\
         RRULE:FREQ=WEEKLY\r\nORGANIZER:mailto:{organizer}@example.test\r\n\
         ATTENDEE:mailto:{attendee}@example.test\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
    )
}

pub struct Office {
    pub node: TestNode,
    pub services: Services,
}

impl Office {
    pub async fn start() -> Self {
        let node = TestNode::builder().recovery_days(30).users(&["mary", "ben"]).start().await;
        let room = AccountKind::Resource(ResourceInfo::default());
        node.add_account("room", room, AccountState::Enabled).await;
        let services = node.start_services().await;
        Self { node, services }
    }

    pub async fn calendar(&self, user: &str) -> CollectionView {
        let owner = self.node.directory.user_by_login(user).unwrap();
        let views = self.services.calendar.own_views(owner.id).await.unwrap();
        views.into_iter().find(|view| view.folder.slug == "calendar").unwrap()
    }

    pub async fn object(&self, user: &str, uid: &str) -> Option<Object> {
        let view = self.calendar(user).await;
        self.services.calendar.object_named(&view, &format!("{uid}.ics")).await.unwrap()
    }

    pub async fn text(&self, user: &str, uid: &str) -> String {
        let content = self.object(user, uid).await.unwrap().content.unwrap();
        String::from_utf8_lossy(&content).replace("\r\n ", "")
    }

    pub async fn put(&self, user: &str, uid: &str, text: String) {
        let viewer = self.node.directory.user_by_login(user).unwrap();
        let view = self.calendar(user).await;
        let existing = self.object(user, uid).await;
        let name = format!("{uid}.ics");
        let request = PutRequest { name, existing, text: text.into(), send_messages: true };
        self.services.calendar.put_object(&viewer, &view, request).await.unwrap();
        self.node.settle().await;
        self.node.advance_clock(Duration::from_secs(5));
    }

    /// Returns whether the room accepts a new meeting.
    pub async fn books(&self, user: &str, uid: &str) -> bool {
        self.put(user, uid, meeting(uid, user, "room")).await;
        let text = self.text(user, uid).await;
        let answer = text.lines().find(|line| line.ends_with("room@example.test")).unwrap();
        assert!(answer.contains("ACCEPTED") || answer.contains("DECLINED"), "{text}");
        answer.contains("ACCEPTED")
    }

    /// Renames Mary to Maria, and then removes the address that the rename has kept.
    async fn rename_mary(&self) {
        let mary = self.node.directory.user_by_login("mary").unwrap();
        let maria = Account { name: "maria".into(), ..Account::clone(&mary) };
        self.node.put_account(maria.clone()).await;
        self.node.put_account(maria).await;
    }
}

#[tokio::test]
async fn renamed_organizer_keeps_and_releases_a_booking() {
    let office = Office::start().await;
    assert!(office.books("mary", "1").await);
    office.rename_mary().await;
    assert!(!office.books("ben", "2").await);
    office.node.add_user("mary", User::default()).await;
    assert!(!office.books("mary", "3").await);

    let maria = office.node.directory.user_by_login("maria").unwrap();
    let view = office.calendar("maria").await;
    let booking = office.object("maria", "1").await.unwrap();
    office
        .services
        .calendar
        .remove_object(&maria, &view, &booking, NotifyScope::All)
        .await
        .unwrap();
    office.node.settle().await;
    assert!(office.books("ben", "4").await);
}

#[tokio::test]
async fn namesake_does_not_revive_the_booking_of_a_removed_user() {
    let office = Office::start().await;
    assert!(office.books("mary", "1").await);
    let mary = office.node.directory.user_by_login("mary").unwrap();
    office.node.change(Change::RemoveAccount(mary.id)).await;
    office.node.add_user("mary", User::default()).await;
    assert!(office.books("ben", "2").await);
}

#[tokio::test]
async fn update_with_old_addresses_reaches_the_same_people() {
    for (before, after) in
        [(["mary", "ben"], ["maria", "ben"]), (["ben", "mary"], ["ben", "maria"])]
    {
        let office = Office::start().await;
        let cached = meeting("1", before[0], before[1]);
        office.put(before[0], "1", cached.clone()).await;
        office.rename_mary().await;
        office.node.add_user("mary", User::default()).await;

        office.put(after[0], "1", cached.replace("First", "Second")).await;
        for user in after {
            let text = office.text(user, "1").await;
            assert!(text.contains("Second") && text.contains("mailto:maria@"), "{user}: {text}");
        }
        assert!(office.node.inbox("mary").await.is_empty());

        office.put("ben", "2", meeting("2", "ben", "mary")).await;
        assert!(office.object("mary", "2").await.is_some());
    }
}

#[tokio::test]
async fn old_addresses_keep_their_meaning_if_one_passes_to_another_participant() {
    let office = Office::start().await;
    let cached = meeting("1", "ben", "mary");
    office.put("ben", "1", cached.clone()).await;
    office.rename_mary().await;
    let ben = office.node.directory.user_by_login("ben").unwrap();
    let renamed = Account { name: "mary".into(), ..Account::clone(&ben) };
    office.node.put_account(renamed.clone()).await;
    office.node.put_account(renamed).await;
    office.node.add_user("ben", User::default()).await;

    office.put("mary", "1", cached.replace("First", "Second")).await;
    assert!(office.text("maria", "1").await.contains("Second"));
}

#[tokio::test]
async fn merged_edit_with_an_old_address_keeps_the_attendee() {
    let office = Office::start().await;
    let cached = meeting("1", "ben", "mary");
    office.put("ben", "1", cached.clone()).await;
    let copy = ClientCopy::at(office.object("ben", "1").await.unwrap().row.modseq);
    office.rename_mary().await;
    office.node.add_user("mary", User::default()).await;
    office.put("ben", "1", office.text("ben", "1").await.replace("First", "Second")).await;

    let view = office.calendar("ben").await;
    let current = office.object("ben", "1").await.unwrap();
    let edited = cached.replace("RRULE", "LOCATION:Hall\r\nRRULE");
    let edit = |_| ready(Ok::<_, CalendarError>(NewContent::new(edited.clone(), true)));
    let merge =
        office.services.calendar.merge_edit(&view, &current, &copy, OnConflict::Refuse, edit);
    let merged = merge.await.unwrap().unwrap();
    let text = String::from_utf8_lossy(&merged.text).replace("\r\n ", "");
    let found = ["Second", "Hall", "maria@", "mary@"].map(|word| text.contains(word));
    assert_eq!(found, [true, true, true, false], "{text}");
}

#[tokio::test]
async fn device_that_sends_an_old_address_receives_the_new_one() {
    let office = Office::start().await;
    office.put("ben", "1", meeting("1", "ben", "mary")).await;
    office.rename_mary().await;
    let ben = office.node.directory.user_by_login("ben").unwrap();
    let view = office.calendar("ben").await;
    let device = Some(DeviceId(7));
    for (attendee, up_to_date) in [("mary", None), ("maria", device)] {
        let text = meeting("1", "ben", attendee).replace("First", attendee);
        let edit = |_| {
            let content = NewContent { device, ..NewContent::new(text.clone(), false) };
            ready(Ok::<_, CalendarError>(Update::Store(content)))
        };
        let object = office.object("ben", "1").await.unwrap();
        office.services.calendar.update(&ben, &view, object, edit).await.unwrap();
        assert_eq!(office.object("ben", "1").await.unwrap().row.changed_by, up_to_date);
    }
}

#[tokio::test]
async fn old_address_keeps_its_meaning_after_a_reply() {
    let office = Office::start().await;
    let cached = meeting("1", "ben", "mary");
    office.put("ben", "1", cached.clone()).await;
    office.rename_mary().await;
    office.node.add_user("mary", User::default()).await;
    let accepted = meeting("1", "ben", "maria").replace("ATTENDEE", "ATTENDEE;PARTSTAT=ACCEPTED");
    office.put("maria", "1", accepted).await;
    assert!(office.text("ben", "1").await.contains("ACCEPTED"));

    office.put("ben", "1", cached.replace("First", "Second")).await;
    assert!(office.text("maria", "1").await.contains("Second"));
    assert!(office.node.inbox("mary").await.is_empty());
}

#[tokio::test]
async fn booking_outlives_the_alias_of_its_organizer() {
    let office = Office::start().await;
    let alias = AccountKind::Alias(AliasInfo { targets: vec!["mary@example.test".into()] });
    let alias = office.node.add_account("desk", alias, AccountState::Enabled).await;
    office.put("mary", "1", meeting("1", "desk", "room")).await;
    office.node.change(Change::RemoveAccount(alias)).await;
    assert!(!office.books("ben", "2").await);
}

#[tokio::test]
async fn update_of_one_occurrence_is_as_private_as_its_series() {
    let office = Office::start().await;
    let series = meeting("1", "ben", "mary");
    let event = &series[series.find("BEGIN:VEVENT").unwrap()..];
    let occurrence = event.replace("RRULE:FREQ=WEEKLY", "RECURRENCE-ID:20260105T090000Z");
    let series = series.replace("RRULE", "CLASS:PRIVATE\r\nRRULE");
    for title in ["Second", "Third"] {
        let text = series.replace("END:VCALENDAR\r\n", &occurrence.replace("First", title));
        office.put("ben", "1", text.replace("20260105", "20960105")).await;
    }
    let inbox = office.node.inbox("mary").await;
    assert!(inbox.len() > 1);
    for message in inbox {
        let itip = posthouse_groupware::calendar_text(message.as_bytes()).unwrap();
        assert!(itip.contains("CLASS:PRIVATE"), "{itip}");
    }
}

#[tokio::test]
async fn changes_under_a_lost_alias_are_refused() {
    let alias_of = |names: &[&str]| {
        let targets = names.iter().map(|name| format!("{name}@example.test")).collect();
        AccountKind::Alias(AliasInfo { targets })
    };
    for successor in [None, Some(alias_of(&["mary", "chen"])), Some(alias_of(&["chen"]))] {
        let office = Office::start().await;
        let service = &office.services.calendar;
        office.node.add_user("chen", User::default()).await;
        let desk =
            office.node.add_account("desk", alias_of(&["mary"]), AccountState::Enabled).await;
        office.put("mary", "1", meeting("1", "desk", "ben")).await;
        office.node.change(Change::RemoveAccount(desk)).await;
        if let Some(alias) = successor {
            office.node.add_account("desk", alias, AccountState::Enabled).await;
        }

        let mary = office.node.directory.user_by_login("mary").unwrap();
        let view = office.calendar("mary").await;
        let object = office.object("mary", "1").await.unwrap();
        let request = PutRequest {
            name: "1.ics".into(),
            existing: Some(object.clone()),
            text: meeting("1", "desk", "ben").replace("First", "Second").into(),
            send_messages: true,
        };
        let changed = service.put_object(&mary, &view, request).await.map(drop);
        let removed = service.remove_object(&mary, &view, &object, NotifyScope::All).await;
        for result in [changed, removed] {
            assert!(matches!(result, Err(CalendarError::SendDenied(_))), "{result:?}");
        }

        for (user, notify) in [("mary", NotifyScope::Nobody), ("ben", NotifyScope::All)] {
            let viewer = office.node.directory.user_by_login(user).unwrap();
            let view = office.calendar(user).await;
            let object = office.object(user, "1").await.unwrap();
            service.remove_object(&viewer, &view, &object, notify).await.unwrap();
        }
    }
}

#[tokio::test]
async fn stored_placeholder_follows_a_restored_organizer() {
    let office = Office::start().await;
    office.put("mary", "1", meeting("1", "mary", "ben")).await;
    let mary = office.node.directory.user_by_login("mary").unwrap();
    office.node.change(Change::RemoveAccount(mary.id)).await;
    office.node.add_user("mary", User::default()).await;
    let copy = office.text("ben", "1").await;
    assert!(copy.contains("mailto:deleted."), "{copy}");
    office.put("ben", "1", copy.replace("SUMMARY", "CATEGORIES:Work\r\nSUMMARY")).await;

    office.node.put_account(Account { name: "back".into(), ..Account::clone(&mary) }).await;
    let copy = office.text("ben", "1").await;
    assert!(copy.contains("mailto:back@") && !copy.contains("mailto:deleted."), "{copy}");
}
