//! What Android's client sends, and the order in which it reads.

use super::*;

pub(super) fn android() -> Phone {
    Phone(ObjectContext {
        device_type: "Android".into(),
        is_android: true,
        ..Phone::new(Version::V14_1).0
    })
}

#[test]
fn the_start_precedes_the_all_day_flag() {
    let data = android().read(APPLE);
    let position = |tag| data.children().iter().position(|one| one.tag == tag).unwrap();
    assert!(position(c::StartTime) < position(c::AllDayEvent));
}

#[test]
fn attendees_keep_their_kind() {
    let stored = event(&format!(
        "{WEEKLY}ORGANIZER:mailto:anna@example.org\r\nATTENDEE;ROLE=OPT-PARTICIPANT:mailto:bob@example.net\r\n\
         ATTENDEE;CUTYPE=ROOM:mailto:hall@example.org\r\n"
    ));
    let required = |address| c::Attendee.of([c::Email.text(address), c::AttendeeType.text(1)]);
    let change = [c::Attendees.of(["bob@example.net", "hall@example.org"].map(required))];
    assert_eq!(android().change(&stored, &change), stored);
    assert_eq!(lost_lines(&stored, &Phone::new(Version::V14_1).change(&stored, &change)).len(), 2);
}

#[test]
fn the_last_day_of_the_month_needs_no_week() {
    for (kind, expected) in [(3, ["20270228", "20270331"]), (6, ["20270228", "20280229"])] {
        let rule = [c::Type.text(kind), c::DayOfWeek.text(127), c::Occurrences.text(2)];
        let added = android().add([c::StartTime.text("20270228T120000Z"), c::Recurrence.of(rule)]);
        let days: Vec<_> =
            android().starts(&added, 500).iter().map(|start| start[..8].to_owned()).collect();
        assert_eq!(days, expected);
    }
}

#[test]
fn public_is_not_taken_for_personal_nor_the_reverse() {
    let fields = || [c::StartTime.text("20270301T120000Z"), c::Sensitivity.text(1)];
    assert!(!android().add(fields()).contains("CLASS"));
    let personal = Phone::new(Version::V14_1).add(fields());
    assert!(personal.contains("CLASS:PRIVATE"), "{personal}");
    assert_eq!(android().read(&personal).parse(c::Sensitivity), Some(2));
    assert_eq!(android().change(&personal, &[]), personal);
}

#[test]
fn a_meeting_that_the_user_will_not_attend_is_marked_without_a_change_of_the_event() {
    let cancelled = OUTLOOK.replace("PRIORITY:5", "STATUS:CANCELLED");
    let declined = OUTLOOK.replace("NEEDS-ACTION", "DECLINED");
    for phone in [android(), Phone::new(Version::V16_1)] {
        for (stored, subject, reminder) in [
            (OUTLOOK, "Abschluss", Some(15)),
            (&cancelled, "Cancelled: Abschluss", None),
            (&declined, "Abschluss", None),
        ] {
            let data = phone.read(stored);
            assert_eq!(
                (data.text_of(c::Subject), data.parse(c::Reminder)),
                (Some(subject), reminder)
            );
            assert_eq!(phone.change(stored, &[]), stored);
        }
    }
}

#[test]
fn an_all_day_event_that_is_returned_as_a_timed_one_keeps_its_days() {
    let stored = event("DTSTART;VALUE=DATE:20270301\r\nDTEND;VALUE=DATE:20270302\r\n");
    let timed = c::AllDayEvent.flag(false);
    assert_eq!(android().change(&stored, std::slice::from_ref(&timed)), stored);
    let shortened = android().change(&stored, &[timed, c::EndTime.text("20270301T090000Z")]);
    assert_eq!(android().read(&shortened).flag_of(c::AllDayEvent), Some(false));
}
