//! An organizer and two attendees exchange messages, and their copies must agree after every step.

use std::collections::BTreeMap;

use super::*;
use crate::{calendar_user::find_attendee, date_time::format_date_time, filter::TimeRange};

const RULE: &str = "RRULE:FREQ=DAILY;COUNT=4";
const ALARM: &str = "BEGIN:VALARM\r\nTRIGGER:-PT5M\r\nEND:VALARM\r\nEND:VEVENT";

pub(super) fn parse(text: &str) -> Calendar<'_> {
    Calendar::parse(text.as_bytes()).unwrap()
}

/// Returns a daily meeting from 11 to 14 May.
pub(super) fn series(attendees: &[&str]) -> String {
    object(&[event(&format!("DTSTART:20260511T090000Z\r\n{RULE}"), attendees)])
}

/// Sets the participation status of `user` in the first component of `text`.
pub(super) fn with_status(text: &str, user: &str, status: &str) -> String {
    let line = text.lines().find(|line| line.starts_with("ATTENDEE") && line.ends_with(user));
    text.replacen(line.unwrap(), &format!("ATTENDEE;PARTSTAT={status}:mailto:{user}"), 1)
}

/// Adds an override for a day in May, as a client does: it edits a copy of the master component.
pub(super) fn with_override(text: &str, day: u8, edit: impl Fn(&str) -> String) -> String {
    let master = parse(text).items().next().unwrap().0.to_string();
    let id = format!("RECURRENCE-ID:202605{day}T090000Z");
    let part = master.replace("DTSTART:20260511", &format!("DTSTART:202605{day}"));
    text.replace("END:VCALENDAR", &format!("{}END:VCALENDAR", edit(&part.replace(RULE, &id))))
}

fn without_overrides(text: &str) -> String {
    format!("{}END:VEVENT\r\nEND:VCALENDAR\r\n", text.split_once("END:VEVENT").unwrap().0)
}

fn with_exdate(text: &str, day: u8) -> String {
    text.replace(RULE, &format!("{RULE}\r\nEXDATE:202605{day}T090000Z"))
}

fn an_hour_later(part: &str) -> String {
    let start = part.lines().find(|line| line.starts_with("DTSTART")).unwrap();
    part.replace(start, &start.replace("T09", "T10"))
}

/// The calendars of all users. Messages are delivered at once.
#[derive(Default)]
pub(super) struct Calendars {
    pub(super) copies: BTreeMap<String, String>,
    now: i64,
}

impl Calendars {
    /// Returns the calendars after Ben and Cara have accepted Anna's meeting.
    pub(super) fn accepted() -> Self {
        let mut all = Self::default();
        all.put(ANNA, &series(&[BEN, CARA]));
        for user in [BEN, CARA] {
            all.edit(user, |text| with_status(text, user, "ACCEPTED"));
        }
        all
    }

    pub(super) fn text(&self, user: &str) -> String {
        self.copies[user].replace("\r\n ", "")
    }

    fn run<T>(&mut self, user: &str, run: impl FnOnce(CalendarOwner<'_>) -> T) -> T {
        self.now += 10;
        as_user(user, |owner| run(CalendarOwner { now: owner.now + self.now, ..owner }))
    }

    pub(super) fn put(&mut self, user: &str, new: &str) -> Vec<String> {
        let old = self.copies.remove(user);
        let old = old.as_deref().map(parse);
        let result = self.run(user, |owner| on_store(old.as_ref(), &parse(new), owner)).unwrap();
        let stored = result.replacement.map_or(new.into(), |text| String::from_utf8(text).unwrap());
        self.copies.insert(user.into(), stored);
        self.send(&result.messages)
    }

    pub(super) fn edit(&mut self, user: &str, edit: impl FnOnce(&str) -> String) -> Vec<String> {
        self.put(user, &edit(&self.text(user)))
    }

    pub(super) fn remove(&mut self, user: &str) -> Vec<String> {
        let old = self.copies.remove(user).unwrap();
        let messages = self.run(user, |owner| on_remove(&parse(&old), owner, true)).unwrap();
        self.send(&messages)
    }

    fn send(&mut self, messages: &[ItipMessage]) -> Vec<String> {
        for message in messages {
            for to in &message.to {
                self.deliver(&message.from, to, std::str::from_utf8(&message.object).unwrap());
            }
        }
        summarise(messages)
    }

    pub(super) fn deliver(&mut self, from: &str, to: &str, message: &str) {
        let old = self.copies.get(to).cloned();
        let old = old.as_deref().map(parse);
        let result = self.run(to, |owner| receive(&parse(message), old.as_ref(), from, owner));
        if let ReceiveResult::Store { object, .. } = result {
            self.copies.insert(to.into(), String::from_utf8(object).unwrap());
        }
    }

    /// Lists the instances in the calendar of `user` to which `attendee` is invited, each as its
    /// day, hour, title and the first letter of the attendee's status.
    pub(super) fn view(&self, user: &str, attendee: &str) -> Vec<String> {
        let (text, zones) = (self.text(user), TimeZones::default());
        let (calendar, range) = (parse(&text), TimeRange { from: 0, to: at("20260601") });
        let mut found = crate::instances(&calendar, &zones, range);
        found.sort_by_key(|one| one.start);
        let describe = |one: &crate::Instance<'_>| {
            let line = find_attendee(one.component, &[attendee.to_owned()])?;
            let (start, status) = (format_date_time(one.start, false), line.parameter("PARTSTAT")?);
            Some(format!("{} {} {}", start.get(6..11)?, one.summary()?, status.get(..1)?))
        };
        found.iter().filter(|one| !one.is_cancelled()).filter_map(describe).collect()
    }

    /// Checks that both attendees agree with the organizer, and returns the first letter of Ben's
    /// status for each instance. An attendee need not have a declined instance.
    pub(super) fn agreed(&self) -> String {
        for attendee in [BEN, CARA].into_iter().filter(|one| self.copies.contains_key(*one)) {
            let [hers, theirs] = [ANNA, attendee].map(|user| {
                let mut view = self.view(user, attendee);
                view.retain(|one| !one.ends_with('D'));
                view
            });
            assert_eq!(hers, theirs, "{}\n{}", self.text(ANNA), self.text(attendee));
        }
        self.view(ANNA, BEN).iter().filter_map(|one| one.chars().last()).collect()
    }

    fn rename(&mut self) {
        self.edit(ANNA, |text| text.replacen("SUMMARY:Team", "SUMMARY:Tea", 1));
    }

    pub(super) fn decline(&mut self, user: &str, day: u8) -> Vec<String> {
        self.edit(user, |text| with_override(text, day, |part| with_status(part, user, "DECLINED")))
    }
}

#[test]
fn a_deleted_instance_stays_declined_and_follows_the_series() {
    let mut all = Calendars::accepted();
    all.edit(BEN, |text| with_exdate(text, 12));
    all.rename();
    assert_eq!(all.agreed(), "ADAA");
    assert_eq!(all.view(CARA, CARA)[1], "12T09 Tea A");
    all.edit(ANNA, |text| text.replacen("T090000Z", "T100000Z", 1));
    assert_eq!(all.agreed(), "NNNN");
}

#[test]
fn only_the_organizer_adds_an_instance_and_it_needs_a_reply() {
    let mut all = Calendars::accepted();
    let part = event("DTSTART:20260520T140000Z\r\nSEQUENCE:1", &[BEN, CARA]);
    let add = object(&[part.replace("20260401", "20260502").replace("Team", "Extra")]);
    let add = add.replace("VERSION:2.0", "VERSION:2.0\r\nMETHOD:ADD");
    let mut expected = all.view(BEN, BEN);
    all.deliver(CARA, BEN, &add);
    assert_eq!(all.view(BEN, BEN), expected);

    expected.push("20T14 Extra N".into());
    for _ in 0..2 {
        all.deliver(ANNA, BEN, &add);
        assert_eq!(all.view(BEN, BEN), expected);
    }
    assert_eq!(all.text(BEN).matches("RDATE:20260520T140000Z").count(), 1);
}

#[test]
fn a_stale_organizer_copy_keeps_the_reply_for_one_instance() {
    let mut all = Calendars::accepted();
    let stale = all.text(ANNA);
    all.decline(BEN, 12);
    all.put(ANNA, &stale.replace("Team", "Tea"));
    assert_eq!(all.agreed(), "ADAA");
}

#[test]
fn a_stale_organizer_copy_does_not_restore_a_reply_that_was_reset() {
    let mut all = Calendars::accepted();
    let moved = an_hour_later(&all.text(ANNA));
    all.put(ANNA, &moved);
    all.put(ANNA, &moved.replace("Team", "Tea"));
    assert_eq!(all.agreed(), "NNNN");
}

#[test]
fn only_a_rule_that_adds_instances_resets_replies() {
    for (rule, expected) in [
        ("UNTIL=20260512T090000Z", "AA"),
        ("COUNT=3", "AAA"),
        ("COUNT=2;INTERVAL=2", "AA"),
        ("COUNT=5", "NNNNN"),
    ] {
        let mut all = Calendars::accepted();
        all.edit(ANNA, |text| text.replace("COUNT=4", rule));
        assert_eq!(all.agreed(), expected, "{rule}");
        assert!(all.text(BEN).contains("SEQUENCE:1"), "{rule}");
    }
}

#[test]
fn removing_a_cancelled_instance_is_not_a_reply() {
    let mut all = Calendars::accepted();
    all.edit(ANNA, |text| with_exdate(text, 12));
    assert_eq!(all.edit(BEN, |text| with_exdate(&without_overrides(text), 12)), [""; 0]);
    let reply = event("RECURRENCE-ID:20260512T090000Z", &[BEN]).replace("NEEDS-ACTION", "DECLINED");
    all.deliver(BEN, ANNA, &object(&[reply]).replace("VERSION", "METHOD:REPLY\r\nVERSION"));
    assert!(!all.text(ANNA).contains("RECURRENCE-ID"));
}

#[test]
fn a_deleted_meeting_stays_declined() {
    let mut all = Calendars::accepted();
    all.edit(BEN, |text| with_override(text, 12, |part| with_status(part, BEN, "TENTATIVE")));
    all.remove(BEN);
    all.rename();
    assert_eq!(all.agreed(), "DDDD");
}

#[test]
fn the_organizer_cannot_reply_for_a_new_attendee() {
    let mut all = Calendars::default();
    all.put(ANNA, &with_status(&series(&[BEN]), BEN, "ACCEPTED"));
    assert_eq!(all.agreed(), "NNNN");
    let cara = format!("ATTENDEE;PARTSTAT=ACCEPTED:mailto:{CARA}\r\nEND:VEVENT");
    all.edit(ANNA, |text| text.replace("END:VEVENT", &cara));
    assert_eq!(all.agreed(), "NNNN");
}

#[test]
fn an_instance_that_moves_back_or_is_reinstated_needs_a_new_reply() {
    let mut all = Calendars::accepted();
    all.edit(ANNA, |text| with_override(text, 12, an_hour_later));
    all.edit(BEN, |text| text.replace("NEEDS-ACTION", "ACCEPTED"));
    assert_eq!(all.agreed(), "AAAA");
    all.edit(ANNA, without_overrides);
    assert_eq!(all.agreed(), "ANAA");
    let before = all.text(ANNA);
    all.edit(ANNA, |text| with_exdate(text, 13));
    all.put(ANNA, &before);
    assert_eq!(all.agreed(), "ANNA");
}

#[test]
fn a_deleted_instance_returns_only_when_it_is_moved() {
    let mut all = Calendars::accepted();
    all.edit(ANNA, |text| with_override(text, 12, an_hour_later));
    all.edit(BEN, |text| with_exdate(&without_overrides(text), 12));
    all.rename();
    assert_eq!(all.agreed(), "ADAA");
    assert_eq!(all.view(BEN, BEN).len(), 3);
    all.edit(ANNA, |text| text.replace("DTSTART:20260512T10", "DTSTART:20260512T11"));
    assert_eq!(all.agreed(), "ANAA");
}

#[test]
fn an_attendee_can_take_back_the_reply_for_one_instance() {
    let mut all = Calendars::accepted();
    let before = all.text(BEN);
    all.decline(BEN, 12);
    all.edit(BEN, |text| with_exdate(text, 13));
    assert_eq!(all.agreed(), "ADDA");
    all.put(BEN, &before);
    assert_eq!(all.agreed(), "AAAA");
}

#[test]
fn a_reply_for_the_series_covers_the_instances_without_their_own_reply() {
    let mut all = Calendars::accepted();
    assert_eq!(all.decline(CARA, 12), ["REPLY to anna@example.org: 20260512 DECLINED"]);
    all.edit(BEN, |text| with_exdate(text, 13));
    all.edit(ANNA, |text| with_override(text, 14, an_hour_later));
    for (status, expected) in [("DECLINED", "DDDN"), ("TENTATIVE", "TTDN"), ("ACCEPTED", "AADN")] {
        all.edit(BEN, |text| with_status(text, BEN, status));
        assert_eq!(all.agreed(), expected);
        all.rename();
    }
}

#[test]
fn an_attendee_who_leaves_the_series_can_stay_in_one_instance() {
    let mut all = Calendars::accepted();
    all.edit(ANNA, |text| with_override(text, 12, an_hour_later));
    all.decline(CARA, 13);
    all.edit(ANNA, |text| text.replacen(BEN, "dora@example.net", 1));
    assert_eq!(all.agreed(), "N");
    assert_eq!(all.view("dora@example.net", "dora@example.net").len(), 3);
}

#[test]
fn changes_to_one_instance_reach_only_its_attendees() {
    let mut all = Calendars::accepted();
    let cancel = |part: &str| part.replace("SUMMARY", "STATUS:CANCELLED\r\nSUMMARY");
    all.edit(ANNA, |text| with_override(text, 12, cancel));
    assert_eq!(all.agreed(), "AAA");
    all.edit(ANNA, |text| with_override(text, 13, |part| part.replace(BEN, "dora@example.net")));
    assert_eq!(all.agreed(), "AA");
    let sent = all.edit(ANNA, |text| with_override(text, 14, an_hour_later));
    assert!(!sent.is_empty() && !sent.concat().contains("dora"), "{sent:?}");
    assert_eq!(all.agreed(), "AN");
}

#[test]
fn deleting_a_declined_instance_or_meeting_sends_no_second_reply() {
    let mut all = Calendars::accepted();
    all.decline(BEN, 12);
    assert_eq!(all.edit(BEN, |text| with_exdate(&without_overrides(text), 12)), [""; 0]);
    all.edit(BEN, |text| with_status(text, BEN, "DECLINED"));
    assert_eq!(all.remove(BEN), [""; 0]);
}

#[test]
fn an_alarm_on_one_instance_does_not_preserve_a_reply_that_was_reset() {
    let mut all = Calendars::accepted();
    all.edit(BEN, |text| with_override(text, 12, |part| part.replace("END:VEVENT", ALARM)));
    all.edit(ANNA, |text| text.replace("COUNT=4", "COUNT=5"));
    assert_eq!(all.agreed(), "NNNNN");
    assert!(all.text(BEN).contains("TRIGGER:-PT5M"));
}

#[test]
fn schedule_force_send_sends_and_is_not_stored() {
    let mut all = Calendars::accepted();
    for (user, to, method, expected) in [
        (ANNA, ":mailto:ben", "REQUEST", "REQUEST to ben@example.org: all"),
        (BEN, ":MAILTO:Anna", "REPLY", "REPLY to anna@example.org: all ACCEPTED"),
    ] {
        let forced = format!(";SCHEDULE-FORCE-SEND={method}{to}");
        assert_eq!(all.edit(user, |text| text.replace(to, &forced)), [expected]);
        assert!(!all.text(user).contains("FORCE-SEND"));
    }
    assert_eq!(all.agreed(), "AAAA");
}

#[test]
fn an_attendee_whom_the_client_takes_over_is_cancelled() {
    let mut all = Calendars::accepted();
    let before = all.text(ANNA);
    let sent = all.put(ANNA, &before.replace(":mailto:ben", ";SCHEDULE-AGENT=CLIENT:mailto:ben"));
    assert_eq!(sent, ["CANCEL to ben@example.org: all"]);
    all.put(ANNA, &before);
    assert_eq!(all.agreed().len(), 4);
}

#[test]
fn an_event_of_which_the_owner_is_no_participant_can_be_changed() {
    let text = series(&[BEN]);
    for new in [an_hour_later(&text), text.replace("Anna@example.org", CARA)] {
        assert!(store(Some(&text), &new, CARA).is_ok(), "{new}");
    }
}

#[test]
fn this_and_future_applies_to_cancellations_and_replies() {
    let message = |method: &str| {
        let lines = "RECURRENCE-ID;RANGE=THISANDFUTURE:20260512T090000Z\r\nSEQUENCE:2";
        let part = event(lines, &[BEN]).replace("NEEDS-ACTION", "DECLINED");
        let text = object(&[part.replace("DTSTAMP:202604", "DTSTAMP:202606")]);
        text.replace("VERSION", &format!("METHOD:{method}\r\nVERSION"))
    };
    let mut all = Calendars::accepted();
    all.edit(ANNA, |text| with_override(text, 14, an_hour_later));
    all.deliver(ANNA, BEN, &message("CANCEL"));
    assert_eq!(all.view(BEN, BEN), ["11T09 Team A"]);
    all.deliver(BEN, ANNA, &message("REPLY"));
    assert_eq!(
        all.view(ANNA, BEN),
        ["11T09 Team A", "12T09 Team D", "13T09 Team D", "14T10 Team D"]
    );
}

#[test]
fn a_reply_for_one_instance_keeps_the_time_of_a_range_override() {
    let mut all = Calendars::accepted();
    let range = |part: &str| an_hour_later(part).replace("-ID:", "-ID;RANGE=THISANDFUTURE:");
    all.edit(ANNA, |text| with_override(text, 12, range));
    all.edit(BEN, |text| with_exdate(text, 13));
    assert_eq!(all.agreed(), "ANDN");
    assert_eq!(all.view(ANNA, BEN)[2], "13T10 Team D");
}

#[test]
fn a_cancel_that_removes_another_attendee_is_ignored() {
    let mut all = Calendars::accepted();
    let cancel = series(&[CARA]).replace("VERSION", "METHOD:CANCEL\r\nVERSION");
    all.deliver(ANNA, BEN, &cancel.replace("SUMMARY", "SEQUENCE:1\r\nSUMMARY"));
    assert_eq!(all.agreed(), "AAAA");
}

#[test]
fn an_override_without_attendees_takes_replies() {
    let mut all = Calendars::accepted();
    let bare = "BEGIN:VEVENT\r\nUID:1\r\nRECURRENCE-ID:20260512T090000Z\r\nSUMMARY:Team\r\n\
                DTSTART:20260512T100000Z\r\nDURATION:PT1H\r\nEND:VEVENT\r\nEND:VCALENDAR";
    all.edit(ANNA, |text| text.replace("END:VCALENDAR", bare));
    assert_eq!(all.agreed(), "ANAA");
    all.edit(BEN, |text| text.replace("NEEDS-ACTION", "DECLINED"));
    assert_eq!(all.agreed(), "ADAA");
}

#[test]
fn storing_an_unanswered_invitation_with_an_exdate_sends_no_reply() {
    assert_eq!(Calendars::default().put(BEN, &with_exdate(&series(&[BEN]), 12)), [""; 0]);
}

#[test]
fn an_override_that_moves_with_the_series_needs_a_new_reply() {
    let mut all = Calendars::accepted();
    all.decline(BEN, 12);
    all.edit(ANNA, |text| text.replace("T090000Z", "T100000Z"));
    assert_eq!(all.agreed(), "NNNN");
}
