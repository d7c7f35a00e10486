//! Anna invites Ben with a file that may not fit into his calendar.

use std::sync::Arc;

use posthouse_calendar::{Invitation, ItipReceiver, MessageOrigin, MtaHooks};
use posthouse_groupware::{Calendar, TimeZones, itip};
use posthouse_store::{DeliveryId, MailboxId};

use crate::support::{Fixture, MEETING, event, text};

/// Applies an iTIP message and then stores its mail, as delivery does. Returns the tracking note and
/// the event.
async fn deliver(
    fixture: &Fixture,
    method: &str,
    lines: &str,
    file_size: usize,
) -> (String, String) {
    let Fixture { node, ben, .. } = fixture;
    let attach = if file_size == 0 { "" } else { "ATTACH:CID:1@x\n" };
    let itip = event("a", 9, &format!("{MEETING}\n{attach}{lines}"))
        .replace("VERSION", &format!("METHOD:{method}\r\nVERSION"));
    let mail = format!("Content-ID: <1@x>\r\n\r\n{}", "x".repeat(file_size));
    let from = "anna@example.test".to_owned();
    let origin = MessageOrigin { from, sender: None, is_internal: true, is_authenticated: false };
    let invitation = Invitation::parse(itip, origin).unwrap().with_files_of(mail.as_bytes());
    let mailbox = node.mailbox("ben");
    let note = apply(fixture, mailbox, invitation).await;
    node.deliver(mailbox, mail.as_bytes()).await;
    let calendar = fixture.calendar(ben, ben.id).await;
    (note, text(&fixture.get(&calendar, "a.ics").await.unwrap()))
}

async fn apply(
    Fixture { node, .. }: &Fixture,
    mailbox: MailboxId,
    invitation: Invitation,
) -> String {
    let hooks = MtaHooks {
        read_invitation: |_| None,
        is_known_correspondent: |_, _| false,
        is_list_member: |_, _, _| false,
        derive_id: |_| DeliveryId(1),
    };
    let host = "mail.example.test".to_owned();
    let receiver = ItipReceiver::new(
        node.directory.clone(),
        node.stores.clone(),
        node.env.clone(),
        host,
        hooks,
    );
    receiver.apply_to_calendar(mailbox, &Arc::new(invitation), false).await.unwrap().unwrap()
}

/// Applies Ben's refusal of the event `a` to Anna's calendar.
async fn decline(fixture: &Fixture, lines: &str) -> String {
    let meeting = MEETING.replace("ATTENDEE", "ATTENDEE;PARTSTAT=DECLINED");
    let itip =
        event("a", 9, &format!("{meeting}\n{lines}")).replace("VERSION", "METHOD:REPLY\r\nVERSION");
    let from = "ben@example.test".to_owned();
    let origin = MessageOrigin { from, sender: None, is_internal: true, is_authenticated: false };
    apply(fixture, fixture.node.mailbox("anna"), Invitation::parse(itip, origin).unwrap()).await
}

#[tokio::test]
async fn reply_that_precedes_its_meeting_is_applied_when_the_meeting_is_stored() {
    let fixture = Fixture::start().await;
    let view = fixture.annas_calendar().await;
    assert!(decline(&fixture, "SEQUENCE:0").await.contains("kept"));
    for (uid, is_declined) in [("b", false), ("a", true)] {
        let stored = fixture.put(&view, uid, event(uid, 9, MEETING)).await.unwrap();
        assert_eq!(text(&stored).contains("DECLINED"), is_declined, "{uid}");
    }
}

#[tokio::test]
async fn booking_service_moves_its_event_only_if_its_invitation_came_first() {
    for is_first in [true, false] {
        let fixture = Fixture::start().await;
        let lines = "ORGANIZER:mailto:doctor@far.test\nATTENDEE:mailto:anna@example.test";
        let send = async |hour, sequence| {
            let itip = event("a", hour, &format!("{lines}\nSEQUENCE:{sequence}"))
                .replace("VERSION", "METHOD:REQUEST\r\nVERSION");
            let from = "bookings@service.test".to_owned();
            let origin =
                MessageOrigin { from, sender: None, is_internal: false, is_authenticated: true };
            apply(&fixture, fixture.node.mailbox("anna"), Invitation::parse(itip, origin).unwrap())
                .await
        };
        let view = fixture.annas_calendar().await;
        if is_first {
            send(9, 0).await;
        }
        fixture.put(&view, "a", event("a", 9, lines)).await.unwrap();
        send(9, 0).await;
        let note = send(11, 1).await;
        assert_eq!(
            text(&fixture.get(&view, "a").await.unwrap()).contains("T110000Z"),
            is_first,
            "{note}"
        );
    }
}

#[tokio::test]
async fn reply_to_an_occurrence_is_recorded_if_the_files_of_the_series_exceed_the_quota() {
    let fixture = Fixture::start().await;
    fixture.node.create_mailbox(fixture.anna.id, Some(30_000)).await;
    let file = format!("ATTACH;ENCODING=BASE64;VALUE=BINARY:{}", "eHh4".repeat(5_000));
    let (view, lines) =
        (fixture.annas_calendar().await, format!("{MEETING}\nRRULE:FREQ=DAILY\n{file}"));
    fixture.put(&view, "a", event("a", 9, &lines)).await.unwrap();
    decline(&fixture, "RECURRENCE-ID:20900103T090000Z").await;
    let stored = text(&fixture.get(&view, "a").await.unwrap());
    assert_eq!((stored.contains("DECLINED"), stored.matches("BASE64").count()), (true, 1));
}

#[tokio::test]
async fn file_that_does_not_fit_is_omitted_with_a_note() {
    for (quota, size, reason, is_copied) in [
        (Some(30_000), 10_000, "was updated.", true),
        (Some(20_000), 10_000, "the mailbox quota.", false),
        (Some(12_000), 10_000, "the mailbox quota.", false),
        (None, 15 << 20, "size limit or is missing from the message.", false),
    ] {
        let fixture = Fixture::start().await;
        fixture.node.create_mailbox(fixture.ben.id, quota).await;
        let (note, stored) = deliver(&fixture, "REQUEST", "SUMMARY:Tea", size).await;
        assert!(note.ends_with(reason), "{quota:?}: {note}");
        assert_eq!(stored.contains("BASE64"), is_copied, "{quota:?}");
    }
}

#[tokio::test]
async fn occurrence_is_changed_and_cancelled_even_if_its_file_does_not_fit() {
    let fixture = Fixture::start().await;
    deliver(&fixture, "REQUEST", "RRULE:FREQ=DAILY", 8 << 20).await;
    let lines = "RECURRENCE-ID:20900102T090000Z\nSEQUENCE:1\nLOCATION:Hall";
    let (note, stored) = deliver(&fixture, "REQUEST", lines, 8 << 20).await;
    assert!(note.ends_with("would exceed its size limit."), "{note}");
    assert!(stored.contains("LOCATION:Hall") && stored.contains("BASE64"));
    let (note, stored) =
        deliver(&fixture, "CANCEL", "RECURRENCE-ID:20900103T090000Z\nSEQUENCE:2", 1).await;
    assert_eq!(note, "The calendar was updated.");
    assert!(stored.contains("STATUS:CANCELLED"));
}

#[tokio::test]
async fn update_that_a_client_mails_without_files_keeps_them() {
    let fixture = Fixture::start().await;
    deliver(&fixture, "REQUEST", "SUMMARY:Tea", 100).await;
    let (_, stored) = deliver(&fixture, "REQUEST", "SEQUENCE:1\nLOCATION:Hall", 0).await;
    assert!(stored.contains("LOCATION:Hall") && stored.contains("BASE64"), "{stored}");
}

#[test]
fn reply_to_an_occurrence_is_recorded_even_if_the_files_do_not_fit_twice() {
    let lines =
        "RECURRENCE-ID:20900102T090000Z\nATTENDEE;PARTSTAT=DECLINED:mailto:ben@example.test";
    let reply = event("a", 9, lines).replace("VERSION", "METHOD:REPLY\r\nVERSION");
    let reply = Calendar::parse(reply.as_bytes()).unwrap();
    let addresses = ["anna@example.test".to_owned()];
    let zones = TimeZones::default();
    for (size, copies) in [(100, 2), (11 << 20, 1)] {
        let file = format!("ATTACH;ENCODING=BASE64;VALUE=BINARY:{}", "A".repeat(size));
        let stored = event("a", 9, &format!("{MEETING}\nRRULE:FREQ=DAILY\n{file}"));
        let stored = Calendar::parse(stored.as_bytes()).unwrap();
        let owner = itip::CalendarOwner {
            addresses: &addresses,
            zones: &zones,
            now: 0,
            previous_stamp: None,
        };
        let result = itip::receive(&reply, Some(&stored), "ben@example.test", owner);
        let itip::ReceiveResult::Store { object, .. } = result else { panic!("ignored: {size}") };
        let object = String::from_utf8(object).unwrap();
        assert!(object.contains("PARTSTAT=DECLINED"), "{size}");
        assert_eq!(object.matches("BASE64").count(), copies);
    }
}
