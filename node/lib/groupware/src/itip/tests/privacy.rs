//! Tests of what the messages about a meeting disclose.

use super::*;

const PERSONAL: &str = "CATEGORIES:Mine\r\nCOLOR:Mine\r\nX-APPLE-TRAVEL-START:Mine\r\n\
    X-UNKNOWN:Mine\r\nJSPROP;JSPTR=note:Mine\r\nBEGIN:X-OWN\r\nX-A:Mine\r\nEND:X-OWN";
const SHARED: &str = "LOCATION:Hall\r\nCONFERENCE:https://x.test/1\r\nJSPROP;JSPTR=endTimeZone:1";

fn parse(text: &str) -> Calendar<'_> {
    Calendar::parse(text.as_bytes()).unwrap()
}

fn unfolded(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).replace("\r\n ", "")
}

#[test]
fn no_message_carries_personal_data() {
    let series = event(&format!("{WEEKLY}\r\n{SHARED}\r\n{PERSONAL}"), &[BEN, CARA])
        .replace("RSVP=TRUE:mailto:cara", "X-RESPONSE-COMMENT=Mine;X-A=Mine:mailto:cara");
    let stored = object(std::slice::from_ref(&series));
    // This override inherits its participants.
    let moved = format!(
        "BEGIN:VEVENT\r\nUID:1\r\n{THIRD}\r\nDTSTART:20260518T070000Z\r\nDURATION:PT1H\r\n\
                 SUMMARY:Other\r\nEND:VEVENT\r\n"
    );
    let accepted = stored.replace("NEEDS-ACTION;RSVP=TRUE:mailto:ben", "ACCEPTED:mailto:ben");
    let guest = ["dan@example.org".to_owned()];
    let invitation = store(None, &stored, ANNA).unwrap().messages.remove(0);
    assert!(SHARED.lines().all(|line| unfolded(&invitation.object).contains(line)));
    for message in [
        invitation,
        store(Some(&stored), &object(&[series, moved]), ANNA).unwrap().messages.remove(0),
        store(Some(&stored), &accepted, BEN).unwrap().messages.remove(0),
        as_user(ANNA, |owner| on_remove(&parse(&stored), owner, true)).unwrap().remove(0),
        as_user(BEN, |owner| forward_message(&parse(&stored), &guest, owner)).unwrap(),
    ] {
        let text = unfolded(&message.object);
        assert!(text.contains("UID:1") && !text.contains("Mine"), "{text}");
    }
}

#[test]
fn invitation_that_a_client_mails_loses_its_categories() {
    let mailed = object(&[event(&format!("{WEEKLY}\r\nCATEGORIES:Mine"), &[BEN])])
        .replace("VERSION", "METHOD:REQUEST\r\nVERSION");
    let copy = outgoing::SendersCopy::Unknown;
    let sent = as_user(ANNA, |owner| outgoing::correct(&parse(&mailed), copy, owner)).unwrap();
    assert_eq!(unfolded(&sent), mailed.replace("CATEGORIES:Mine\r\n", ""));
}

#[test]
fn meeting_that_becomes_private_becomes_private_for_every_attendee() {
    let third = format!("{THIRD}\r\nDTSTART;TZID=Europe/Berlin:20260519T090000");
    let meeting = |series: &str, instance: &str| {
        object(&[
            event(&format!("{WEEKLY}{series}"), &[BEN, CARA]),
            event(&format!("{third}{instance}"), &[CARA]),
        ])
    };
    let (open, class) = (meeting("", ""), "\r\nCLASS:PRIVATE");
    for private in [meeting(class, ""), meeting("", class)] {
        let messages = store(Some(&open), &private, ANNA).unwrap().messages;
        let mut sent = summarise(&messages);
        sent.sort();
        let expected =
            ["REQUEST to ben@example.org: all", "REQUEST to cara@example.net: all, 20260518"];
        assert_eq!(sent, expected);
        for message in messages {
            let update = Calendar::parse(&message.object).unwrap();
            let received =
                as_user(&message.to[0], |owner| receive(&update, Some(&parse(&open)), ANNA, owner));
            let ReceiveResult::Store { object, only_replies } = received else { panic!() };
            assert!(unfolded(&object).contains("CLASS:PRIVATE") && !only_replies);
        }
        assert!(store(Some(&private), &private, ANNA).unwrap().messages.is_empty());
    }
}

#[test]
fn attendee_who_is_removed_as_the_meeting_becomes_private_gets_a_private_cancellation() {
    let open = object(&[event(WEEKLY, &[BEN, CARA])]);
    let private = object(&[event(&format!("{WEEKLY}\r\nCLASS:PRIVATE"), &[CARA])]);
    let messages = store(Some(&open), &private, ANNA).unwrap().messages;
    let cancel = messages.iter().find(|one| one.method == ItipMethod::Cancel).unwrap();
    assert!(unfolded(&cancel.object).contains("CLASS:PRIVATE"));
    let update = Calendar::parse(&cancel.object).unwrap();
    let received = as_user(BEN, |owner| receive(&update, Some(&parse(&open)), ANNA, owner));
    let ReceiveResult::Store { object, .. } = received else { panic!() };
    assert!(unfolded(&object).contains("CLASS:PRIVATE"));
}
