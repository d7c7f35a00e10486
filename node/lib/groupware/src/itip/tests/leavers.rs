//! The suspension of a leaver's meetings, as the organizer and an attendee see it.

use super::*;
use crate::{
    PRODID,
    date_time::format_utc,
    filter::TimeRange,
    itip::suspension::{Ending, end, resume, suspend},
};

const SINGLE: &str = "DTSTART:20260504T090000Z";
const RUNNING: &str = "DTSTART:20260420T090000Z\r\nRRULE:FREQ=WEEKLY";

fn parse(text: &[u8]) -> Calendar<'_> {
    Calendar::parse(text).unwrap()
}

fn accepted(events: &[&str]) -> Vec<u8> {
    let parts = Vec::from_iter(events.iter().map(|lines| event(lines, &[BEN])));
    object(&parts).replace("NEEDS-ACTION", "ACCEPTED").into_bytes()
}

fn suspended(text: &[u8]) -> Option<Vec<u8>> {
    as_user(ANNA, |owner| suspend(&parse(text), owner.zones, owner.now))
}

/// Lists the months and days, in UTC, of the instances that take place in April and May.
fn days(text: &[u8]) -> String {
    let span = TimeRange { from: at("20260401T000000"), to: at("20260601T000000") };
    let calendar = parse(text);
    as_user(ANNA, |owner| {
        let all = crate::instances(&calendar, owner.zones, span);
        let held = all.iter().filter(|instance| !instance.is_cancelled());
        Vec::from_iter(held.map(|instance| format_utc(instance.start)[4..8].to_owned())).join(" ")
    })
}

#[derive(Default)]
struct Copies {
    organizer: Option<Vec<u8>>,
    attendee: Option<Vec<u8>>,
}

impl Copies {
    /// Stores the organizer's version, delivers its messages, and returns the days of both copies.
    fn store(&mut self, text: Vec<u8>) -> [String; 2] {
        let result = as_user(ANNA, |owner| {
            on_store(self.organizer.as_deref().map(parse).as_ref(), &parse(&text), owner).unwrap()
        });
        for message in &result.messages {
            assert!(!String::from_utf8_lossy(&message.object).contains("FORMER"));
            let received = as_user(BEN, |owner| {
                let stored = self.attendee.as_deref().map(parse);
                receive(&parse(&message.object), stored.as_ref(), ANNA, owner)
            });
            if let ReceiveResult::Store { object, .. } = received {
                self.attendee = Some(object);
            }
        }
        self.organizer = Some(result.replacement.unwrap_or(text));
        [&self.organizer, &self.attendee].map(|copy| days(copy.as_deref().unwrap()))
    }
}

#[test]
fn suspension_keeps_past_instances_and_resumption_restores_the_others() {
    let counted = format!("{RUNNING};COUNT=4");
    let dates = format!("{RUNNING};COUNT=1\r\nRDATE:20260422T090000Z,20260506T090000Z");
    let past = "RECURRENCE-ID:20260427T090000Z\r\nDTSTART:20260428T090000Z";
    let future = "RECURRENCE-ID:20260504T090000Z\r\nDTSTART:20260505T090000Z";
    let cancelled = format!("{future}\r\nSTATUS:CANCELLED");
    for (events, remaining) in [
        (vec![SINGLE], ""),
        (vec![WEEKLY], ""),
        (vec![RUNNING], "0420 0427"),
        (vec![counted.as_str()], "0420 0427"),
        (vec![dates.as_str()], "0420 0422"),
        (vec!["DTSTART;VALUE=DATE:20260420\r\nRRULE:FREQ=WEEKLY"], "0419 0426"),
        (vec![RUNNING, past, future], "0420 0428"),
        (vec![RUNNING, cancelled.as_str()], "0420 0427"),
    ] {
        let mut copies = Copies::default();
        let original = copies.store(accepted(&events));
        let stored = accepted(&events);
        assert_eq!(resume(&parse(&stored)), None, "{events:?}");

        assert_eq!(copies.store(suspended(&stored).unwrap()), [remaining; 2], "{events:?}");
        let stored = copies.organizer.clone().unwrap();
        assert_eq!(suspended(&stored), None, "{events:?}");

        assert_eq!(copies.store(resume(&parse(&stored)).unwrap()), original, "{events:?}");
        assert_eq!(resume(&parse(&copies.organizer.unwrap())), None, "{events:?}");
    }
}

#[test]
fn tentative_meeting_is_resumed_as_tentative() {
    let stored = suspended(&accepted(&[&format!("{SINGLE}\r\nSTATUS:TENTATIVE")])).unwrap();
    let resumed = resume(&parse(&stored)).unwrap();
    assert!(parse(&resumed).items().all(|item| item.has_value("STATUS", "TENTATIVE")));
}

#[test]
fn draft_is_not_suspended() {
    for (product, parameter, is_known) in [
        (PRODID, "PARTSTAT=NEEDS-ACTION", false),
        (PRODID, "PARTSTAT=DECLINED", true),
        (PRODID, "SCHEDULE-STATUS=1.1", true),
        ("-//Other//EN", "PARTSTAT=NEEDS-ACTION", true),
    ] {
        let text = object(&[event(SINGLE, &[BEN])]).replace("PARTSTAT=NEEDS-ACTION", parameter);
        let text = text.replace("-//X//EN", product);
        assert_eq!(suspended(text.as_bytes()).is_some(), is_known, "{product} {parameter}");
    }
}

#[test]
fn ending_keeps_past_instances_and_cannot_be_undone() {
    let future = "RECURRENCE-ID:20260504T090000Z\r\nDTSTART:20260505T090000Z";
    for (events, remaining) in [
        (vec![SINGLE], None),
        (vec![WEEKLY], None),
        (vec![RUNNING], Some("0420 0427")),
        (vec![RUNNING, future], Some("0420 0427")),
    ] {
        let stored = accepted(&events);
        let ending = as_user(ANNA, |owner| end(&parse(&stored), owner.zones, owner.now));
        let kept = match ending.unwrap() {
            Ending::Remove => None,
            Ending::KeepPast(text) => Some(text),
        };
        assert_eq!(kept.as_deref().map(days).as_deref(), remaining, "{events:?}");
        assert_eq!(kept.as_deref().and_then(|text| resume(&parse(text))), None, "{events:?}");
    }
}
