//! Who may update a meeting, under which address an attendee replies, and what others then see.

use super::{
    agreement::{Calendars, parse, series, with_override, with_status},
    *,
};

const TEAM: &str = "team@example.org";

fn message(method: &str, text: &str) -> String {
    text.replace("VERSION", &format!("METHOD:{method}\r\nVERSION"))
}

fn with_sequence(text: &str, sequence: u8) -> String {
    text.replace("SUMMARY", &format!("SEQUENCE:{sequence}\r\nSUMMARY"))
}

fn string(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap().replace("\r\n ", "")
}

fn stored(result: ReceiveResult) -> Option<String> {
    let ReceiveResult::Store { object, .. } = result else { return None };
    Some(string(object))
}

#[test]
fn the_sender_of_the_invitation_can_update_it_and_others_cannot() {
    let deliver = |method: &str, text: &str, old: Option<&str>, sender: &str| {
        let (message, old) = (message(method, text), old.map(parse));
        stored(as_user(BEN, |owner| {
            receive_external(&parse(&message), old.as_ref(), sender, owner)
        }))
    };
    let (first, other) = (series(&[BEN]), "dora@example.net");
    let invited = deliver("REQUEST", &first, None, CARA).unwrap();
    // The client discards the server's properties.
    let accepted = store(Some(&invited), &with_status(&first, BEN, "ACCEPTED"), BEN).unwrap();
    let accepted = string(accepted.replacement.unwrap());
    let moved = with_sequence(&first, 1).replace("T09", "T10");
    for (sender, is_applied) in [(CARA, true), (ANNA, true), (other, false)] {
        for method in ["REQUEST", "CANCEL"] {
            let result = deliver(method, &moved, Some(&accepted), sender);
            assert_eq!(result.is_some(), is_applied, "{method} from {sender}");
        }
    }
    // A sender cannot supply the record.
    let claimed = first.replace("PRODID", &format!("X-POSTHOUSE-SENDER:{other}\r\nPRODID"));
    let invited = deliver("REQUEST", &claimed, None, ANNA).unwrap();
    assert_eq!(deliver("REQUEST", &moved, Some(&invited), other), None);
    // The organizer moves the event to another calendar, and cancels it later.
    let moved = moved.replace("Anna@example.org", "c_1@calendar.example");
    let updated = deliver("REQUEST", &moved, Some(&invited), ANNA).unwrap();
    assert!(deliver("CANCEL", &moved, Some(&updated), ANNA).unwrap().contains("CANCELLED"));
}

#[test]
fn a_client_can_apply_an_update_only_with_a_higher_sequence() {
    let old = series(&[BEN]);
    let moved = old.replace("T09", "T10");
    for (new, is_update) in [
        (with_sequence(&moved, 1), true),
        (with_sequence(&moved, 1).replace("Anna@example.org", BEN), false),
        (moved, false),
    ] {
        let result = as_user(BEN, |owner| on_client_update(&parse(&old), &parse(&new), owner));
        assert_eq!(result.is_some(), is_update, "{new}");
    }
}

#[test]
fn a_meeting_that_is_removed_and_stored_again_outranks_its_cancellation() {
    let mut all = Calendars::accepted();
    let text = all.text(ANNA);
    all.remove(ANNA);
    let again = string(as_user(ANNA, |owner| after_removal(&parse(&text), None, owner)).unwrap());
    all.put(ANNA, &again);
    assert_eq!(all.agreed(), "NNNN");
    assert!(all.text(BEN).contains("SEQUENCE:2"));
    let new = series(&[BEN]);
    let raise = |known| as_user(ANNA, |owner| after_removal(&parse(&new), known, owner));
    assert_eq!(raise(None), None);
    assert!(string(raise(Some(4)).unwrap()).contains("SEQUENCE:5"));
}

#[test]
fn the_reply_of_a_group_member_survives_a_stale_organizer_copy() {
    let (mut all, first) = (Calendars::default(), series(&[TEAM]));
    all.put(ANNA, &first);
    all.copies.insert(ANNA.into(), string(with_member(&parse(&first), BEN, TEAM)));
    let reply =
        message("REPLY", &with_status(&series(&["b@example.org"]), "b@example.org", "ACCEPTED"));
    let reply = string(with_attendee_address(&parse(&reply), &["b@example.org".into()], BEN));
    all.deliver(BEN, ANNA, &reply);
    assert_eq!(all.put(ANNA, &first.replace("Team", "Tea")), ["REQUEST to team@example.org: all"]);
    assert_eq!(all.view(ANNA, BEN)[0], "11T09 Tea A");
}

#[test]
fn attendees_see_the_replies_of_others_and_a_stale_client_keeps_them() {
    let mut all = Calendars::accepted();
    let stale = all.text(CARA);
    all.decline(BEN, 12);
    let refresh = |all: &Calendars| {
        let (source, copy) = (all.text(ANNA), all.text(CARA));
        stored(as_user(CARA, |owner| refresh_attendees(&parse(&source), &parse(&copy), owner)))
    };
    all.copies.insert(CARA.into(), refresh(&all).unwrap());
    assert_eq!(all.view(CARA, BEN), all.view(ANNA, BEN));
    assert_eq!(refresh(&all), None);
    assert_eq!(all.put(CARA, &stale), [""; 0]);
    assert_eq!(all.view(CARA, BEN), all.view(ANNA, BEN));
    all.edit(CARA, |text| with_status(text, CARA, "TENTATIVE"));
    assert_eq!(all.view(ANNA, CARA)[1], "12T09 Team T");
    assert_eq!(all.agreed(), "ADAA");
    all.edit(ANNA, |text| with_override(text, 13, |part| part.replace(BEN, TEAM)));
    all.copies.insert(CARA.into(), refresh(&all).unwrap());
    assert_eq!(all.view(CARA, TEAM), ["13T09 Team N"]);
}

#[test]
fn stale_client_keeps_the_replies_that_an_update_has_brought() {
    let mut all = Calendars::accepted();
    all.edit(ANNA, |text| text.replace("Team", "Tea"));
    assert_eq!(all.view(CARA, BEN)[0], "11T09 Tea A");
    all.edit(CARA, |text| with_status(text, BEN, "NEEDS-ACTION"));
    assert_eq!(all.view(CARA, BEN), all.view(ANNA, BEN));
}

#[test]
fn recipients_get_a_schedule_status() {
    let text = series(&[BEN, CARA]);
    let (new, messages) = (parse(&text), store(None, &text, ANNA).unwrap().messages);
    let sent = string(with_schedule_status(None, &new, &messages, |to| to == CARA).unwrap());
    assert!(sent.contains("STATUS=1.1:mailto:ben") && sent.contains("STATUS=3.7:mailto:cara"));
    assert_eq!(sent.matches("SCHEDULE-STATUS").count(), 2);
    let kept = with_schedule_status(Some(&parse(&sent)), &new, &[], |_| false);
    assert_eq!(string(kept.unwrap()), sent);
}
