//! Cancels what is left of a meeting in its organizer's calendar, permanently or in a way that can
//! be undone.

use ical::tree::{
    cst::{IcalCst, IcalItem},
    leaf::IcalLeaf,
    line::IcalLine,
    wire::IcalWire,
};

use super::{
    cancel_sequence,
    ending::{end_rules, rules_reach},
    meeting::{Meeting, MeetingItem},
    object::{SCHEDULE_STATUS, component_at, components_mut, remove_times},
};
use crate::{
    PRODID,
    calendar::Calendar,
    calendar_user::{NEEDS_ACTION, email_address, partstat},
    content_line::{Component, EditProperties, Property},
    date_time::TimeReader,
    time_zone::TimeZones,
};

/// The status that a component had before its suspension. Messages carry none of these properties.
const FORMER_STATUS: &str = "X-POSTHOUSE-FORMER-STATUS";
/// The properties that make a series, each with the name under which its former lines are kept.
const RECURRENCE: [(&str, &str); 2] =
    [("RRULE", "X-POSTHOUSE-FORMER-RRULE"), ("RDATE", "X-POSTHOUSE-FORMER-RDATE")];

/// Returns the meeting without the instances that start at `now` or later, or `None` if there are
/// none or the meeting is a draft.
///
/// A series that has begun is shortened, because a cancellation would also remove its past
/// instances from the attendees' calendars.
pub fn suspend(calendar: &Calendar<'_>, zones: &TimeZones, now: i64) -> Option<Vec<u8>> {
    let meeting = Meeting::new(calendar, zones);
    if is_draft(calendar, &meeting) {
        return None;
    }
    let (mut changed, mut is_changed) = (calendar.editable(), false);
    for item in meeting.items.iter().filter(|item| item.part.is("VEVENT") && !item.is_cancelled) {
        let event = component_at(&mut changed.tree, item.index)?;
        let start = item.timing.start.map(|(start, _)| start).or(item.recurrence_id);
        if start.is_none_or(|start| start >= now) {
            let is_tentative = item.part.has_value("STATUS", "TENTATIVE");
            event.set_property(FORMER_STATUS, if is_tentative { "TENTATIVE" } else { "CONFIRMED" });
            event.set_property("STATUS", "CANCELLED");
            is_changed = true;
        } else if item.recurrence_id.is_none() && !is_shortened(item.part) {
            is_changed |= shorten(event, (calendar, item), zones, now);
        }
    }
    is_changed.then(|| changed.to_bytes())
}

/// How a meeting is cancelled permanently.
#[derive(Debug, PartialEq, Eq)]
pub enum Ending {
    /// No instance remains, so the meeting is removed.
    Remove,
    /// The meeting is replaced by this text, which has the instances that have begun.
    KeepPast(Vec<u8>),
}

/// Works like [`suspend`], but leaves nothing for [`resume`] to restore.
pub fn end(calendar: &Calendar<'_>, zones: &TimeZones, now: i64) -> Option<Ending> {
    let text = suspend(calendar, zones, now)?;
    let suspended = Calendar::parse(&text).ok()?;
    if suspended.items().all(|item| item.has_value("STATUS", "CANCELLED")) {
        return Some(Ending::Remove);
    }
    let mut changed = suspended.editable();
    for event in components_mut(&mut changed.tree) {
        event.remove_property(FORMER_STATUS);
        for (_, former) in RECURRENCE {
            event.remove_property(former);
        }
    }
    Some(Ending::KeepPast(changed.to_bytes()))
}

/// Undoes [`suspend`], with a SEQUENCE that outranks the cancellation. Returns `None` if the meeting
/// is not suspended.
pub fn resume(meeting: &Calendar<'_>) -> Option<Vec<u8>> {
    let is_suspended =
        |part: Component<'_>| part.property(FORMER_STATUS).is_some() || is_shortened(part);
    meeting.items().find(|item| is_suspended(*item))?;
    let sequence = cancel_sequence(meeting).saturating_add(1).to_string();
    let mut changed = meeting.editable();
    for event in components_mut(&mut changed.tree).filter(|part| is_suspended(Component(part))) {
        event.set_property("SEQUENCE", &sequence);
        if Component(event).property(FORMER_STATUS).is_some() {
            let was_tentative = Component(event).has_value(FORMER_STATUS, "TENTATIVE");
            event.set_property("STATUS", if was_tentative { "TENTATIVE" } else { "CONFIRMED" });
            event.remove_property(FORMER_STATUS);
        }
        if is_shortened(Component(event)) {
            restore_recurrence(event);
        }
    }
    Some(changed.to_bytes())
}

/// Returns whether nothing shows that an attendee knows of the meeting. A cancellation would reveal
/// its subject, and a later invitation everything else.
///
/// Drafts are saved through EWS and JMAP, whose objects this server writes. The meeting of another
/// program was imported or mailed by that program, which has left no status here.
fn is_draft(calendar: &Calendar<'_>, meeting: &Meeting<'_>) -> bool {
    if !calendar.root().has_value("PRODID", PRODID) {
        return false;
    }
    let is_informed = |line: Property<'_>| {
        line.parameter(SCHEDULE_STATUS).is_some()
            || line.parameter("SCHEDULE-AGENT").is_some()
            || partstat(line) != NEEDS_ACTION
    };
    let mut lines = meeting.items.iter().flat_map(|item| item.part.properties_named("ATTENDEE"));
    !lines.any(|line| email_address(line) != meeting.organizer && is_informed(line))
}

fn is_shortened(part: Component<'_>) -> bool {
    RECURRENCE.iter().any(|(_, former)| part.property(former).is_some())
}

/// Ends the series before `now`. `event` is the editable form of `master`. Returns false if the
/// series has ended already.
fn shorten(
    event: &mut IcalCst<'_>,
    (calendar, master): (&Calendar<'_>, &MeetingItem<'_>),
    zones: &TimeZones,
    now: i64,
) -> bool {
    let reader = TimeReader::new(calendar, zones);
    if reader.time(master.part, "DTSTART").is_none() {
        return false;
    }
    let rule_continues = rules_reach(master.part, &reader, now);
    let mut dates = master.part.properties_named("RDATE").flat_map(|line| reader.times(line));
    if !rule_continues && !dates.any(|(when, _)| reader.to_utc(&when) >= now) {
        return false;
    }
    for (name, former) in RECURRENCE {
        let copies: Vec<_> = lines_named(event, name).map(|line| line.clone()).collect();
        for mut copy in copies {
            rename(&mut copy, former);
            event.push_line(copy);
        }
    }
    remove_times(event, "RDATE", &reader, |when| reader.to_utc(when) >= now);
    if rule_continues {
        end_rules(event, &reader, now - 1);
    }
    true
}

fn restore_recurrence(event: &mut IcalCst<'_>) {
    // An override that was made from the shortened series has copies of its lines.
    let is_override = Component(event).property("RECURRENCE-ID").is_some();
    for (name, former) in RECURRENCE {
        if is_override {
            event.remove_property(former);
        } else {
            event.remove_property(name);
            lines_named(event, former).for_each(|line| rename(line, name));
        }
    }
}

fn lines_named<'t, 'c>(
    event: &'t mut IcalCst<'c>,
    name: &'static str,
) -> impl Iterator<Item = &'t mut IcalLine<'c>> + use<'t, 'c> {
    event.items.iter_mut().filter_map(move |item| match item {
        IcalItem::Prop(line) if Property(line).is(name) => Some(line),
        _ => None,
    })
}

fn rename(line: &mut IcalLine<'_>, name: &'static str) {
    (line.name, line.wire) = (IcalLeaf(name.into()), IcalWire::default());
}
