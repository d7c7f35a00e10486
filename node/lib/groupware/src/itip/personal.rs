//! The parts of an attendee's copy that survive updates from the organizer (RFC 6638 §3.2.2.1).

use ical::tree::cst::{IcalCst, IcalItem};

use super::{
    CalendarOwner,
    meeting::{Meeting, MeetingItem},
    object::{add_exdates, component_at, create_override, set_partstat},
    state,
};
use crate::{
    attachment::omit_if_too_large,
    calendar::{Calendar, MAX_COMPONENTS},
    content_line::{Component, EditProperties, Property},
    free_busy::INTENDED_STATUS,
    recurrence::RecurrenceSet,
    sharing::{has_private_class, is_private},
};

/// Name prefixes of the properties that the attendee controls.
const PERSONAL: [&str; 5] =
    ["CATEGORIES", "COLOR", "X-APPLE-TRAVEL-", "X-MOZ-LASTACK", "X-MOZ-SNOOZE-TIME"];
/// The properties that state whether the attendee is busy. Like the participation status, they are
/// kept only as long as the organizer does not reschedule the event.
const AVAILABILITY: [&str; 2] = ["TRANSP", "X-MICROSOFT-CDO-BUSYSTATUS"];

fn is_personal(line: Property<'_>) -> bool {
    let name = line.name().to_ascii_uppercase();
    PERSONAL.iter().any(|prefix| name.starts_with(prefix))
}

fn is_availability(line: Property<'_>) -> bool {
    AVAILABILITY.iter().any(|name| line.is(name))
}

/// Returns whether a line keeps an accepted meeting tentative.
fn is_tentative_choice(line: Property<'_>) -> bool {
    line.is(INTENDED_STATUS) && line.value() == "TENTATIVE"
}

/// Returns whether an attendee can have set a line, so that it is not passed on to others.
pub(super) fn is_attendee_setting(line: Property<'_>) -> bool {
    is_personal(line) || is_availability(line) || is_tentative_choice(line)
}

/// Removes the user's own settings from a component that their client has composed.
pub(super) fn remove_personal(part: &mut IcalCst<'_>) {
    part.items.retain(|item| !matches!(item, IcalItem::Prop(line) if is_personal(Property(line))));
}

/// Ranks the CLASS of a component. A higher value is stricter.
fn strictness(part: Component<'_>) -> u8 {
    match part.text("CLASS").map(|class| class.trim().to_ascii_uppercase()).as_deref() {
        None | Some("PUBLIC") => 0,
        Some("PRIVATE") => 2,
        Some("CONFIDENTIAL") => 3,
        Some(_) => 1,
    }
}

pub(super) fn keep_stricter_class(part: &mut IcalCst<'_>, before: Component<'_>) {
    if strictness(before) > strictness(Component(part)) {
        part.remove_property("CLASS");
        part.set_property("CLASS", before.text("CLASS").unwrap_or_default().trim());
    }
}

/// Copies the attendee's settings from `stored` into `part`, the updated form of `item`.
pub(super) fn keep_settings(
    part: &mut IcalCst<'_>,
    item: &MeetingItem<'_>,
    stored: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) {
    if let Some(before) = stored.governing(item.recurrence_id) {
        copy_settings(part, before, stored.needs_new_reply(item), owner);
    }
}

fn copy_settings(
    part: &mut IcalCst<'_>,
    before: &MeetingItem<'_>,
    is_rescheduled: bool,
    owner: CalendarOwner<'_>,
) {
    let keeps_reply = !is_rescheduled && !before.is_cancelled;
    let is_kept = |line: Property<'_>| {
        is_personal(line) || (keeps_reply && (is_availability(line) || is_tentative_choice(line)))
    };
    for line in before.part.properties().filter(|line| is_kept(*line)) {
        if is_availability(line) {
            // Both availability properties are removed, so that the organizer's value in one cannot
            // contradict the attendee's value in the other.
            AVAILABILITY.iter().for_each(|name| part.remove_property(name));
        } else {
            part.remove_property(line.name());
        }
    }
    for item in before.part.to_editable().into_static().items {
        match item {
            IcalItem::Prop(line) if is_kept(Property(&line)) => drop(part.push_line(line)),
            IcalItem::Component(alarm) if Component(&alarm).is("VALARM") => {
                part.push_component(*alarm);
            }
            _ => {}
        }
    }
    keep_stricter_class(part, before.part);
    let status = before.attendee(owner.addresses).and_then(|line| line.parameter("PARTSTAT"));
    if let Some(status) = status.filter(|_| keeps_reply) {
        set_partstat(part, &status, owner);
    }
}

/// Returns the attendee's settings of a component in a form that can be compared.
fn settings(item: &MeetingItem<'_>, owner: CalendarOwner<'_>) -> impl PartialEq + use<> {
    let lines = item.part.properties().filter(|line| is_personal(*line) || is_availability(*line));
    let mut lines: Vec<_> = lines.map(|line| format!("{}:{}", line.name(), line.value())).collect();
    lines.sort();
    let alarms: Vec<_> = item.part.components().map(|alarm| alarm.0.to_bytes()).collect();
    let status = item.attendee(owner.addresses).and_then(|line| line.parameter("PARTSTAT"));
    (lines, alarms, status.map(String::from), strictness(item.part))
}

/// Returns whether an override repeats the master component, except for the replies of other
/// attendees.
pub(super) fn is_plain_copy(
    item: &MeetingItem<'_>,
    master: &MeetingItem<'_>,
    owner: CalendarOwner<'_>,
) -> bool {
    item.matches_master(master)
        && !item.is_range()
        && item.attendees().keys().eq(master.attendees().keys())
        && settings(item, owner) == settings(master, owner)
}

/// Recreates, from the updated master component, the overrides that exist only to hold the
/// attendee's settings for one instance.
///
/// `new` is the message without alarms. An instance is skipped if `is_replaced` returns true for
/// its recurrence ID.
pub(super) fn recreate_overrides(
    (message, new): (&Meeting<'_>, &Calendar<'_>),
    stored: &Meeting<'_>,
    is_replaced: impl Fn(i64) -> bool,
    owner: CalendarOwner<'_>,
) -> Vec<IcalCst<'static>> {
    let (Some(master), Some(before)) = (message.master(), stored.master()) else {
        return Vec::new();
    };
    let Some(IcalItem::Component(template)) = new.tree.items.get(master.index) else {
        return Vec::new();
    };
    let (series, inherited) =
        (RecurrenceSet::new(message.calendar, owner.zones), settings(before, owner));
    let recreate = |item: &MeetingItem<'_>| {
        let id = item
            .recurrence_id
            .filter(|id| !is_replaced(*id) && message.find_override(*id).is_none())?;
        if item.is_cancelled || settings(item, owner) == inherited || series.instance(id).is_none()
        {
            return None;
        }
        let mut part = create_override(message.calendar, template, id, owner.zones)?.into_static();
        omit_if_too_large(&mut part, message.calendar);
        let is_series_reply = item.partstat(owner.addresses) == before.partstat(owner.addresses);
        let is_rescheduled = item.timing.is_rescheduled(id, &master.timing)
            || (is_series_reply && stored.is_moved(master));
        copy_settings(&mut part, item, is_rescheduled, owner);
        Some(part)
    };
    let capacity = MAX_COMPONENTS.saturating_sub(new.tree.items.len());
    stored.items.iter().filter_map(recreate).take(capacity).collect()
}

/// Adds the EXDATEs that the attendee has set to the master component in `new`, and returns their
/// recurrence IDs. An EXDATE is dropped if the organizer has since moved or excluded that instance.
pub(super) fn keep_exdates(
    (message, new): (&Meeting<'_>, &mut Calendar<'_>),
    stored: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> Vec<i64> {
    let (Some(master), Some(before)) = (message.master(), stored.master()) else {
        return Vec::new();
    };
    let series = RecurrenceSet::new(message.calendar, owner.zones);
    let mut ids = state::attendee_exdates(stored.calendar, owner.zones);
    ids.retain(|id| {
        let stays_declined = match message.find_override(*id) {
            Some(item) => stays_declined(item, master.sequence, stored, owner),
            None => master.timing.has_same_duration(&before.timing),
        };
        stays_declined && !before.is_cancelled && series.instance(*id).is_some()
    });
    if let Some(part) = component_at(&mut new.tree, master.index) {
        add_exdates(message.calendar, part, ids.iter().copied(), owner.zones);
    }
    ids
}

/// Returns whether an instance that the attendee has excluded stays excluded when the organizer
/// sends the override `item` for it. `sequence` is that of the master component.
pub(super) fn stays_declined(
    item: &MeetingItem<'_>,
    sequence: i64,
    stored: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> bool {
    item.partstat(owner.addresses).is_some_and(|status| status == "DECLINED")
        || (!stored.is_moved(item) && item.sequence <= sequence)
}

/// Returns an attendee's copy that is private if `source`, the organizer's copy, is.
pub fn with_privacy_of(copy: &Calendar<'_>, source: &Calendar<'_>) -> Vec<u8> {
    let mut changed = copy.editable();
    keep_private(&mut changed.tree, source);
    changed.to_bytes()
}

/// Keeps an update or an excerpt of a private object private, if it lacks the components that
/// carry the CLASS.
pub(super) fn keep_private(new: &mut IcalCst<'_>, stored: &Calendar<'_>) {
    if Component(new).components().any(has_private_class) || !is_private(stored) {
        return;
    }
    let strictest = stored.items().max_by_key(|part| strictness(*part));
    let Some(strictest) = strictest else { return };
    for item in &mut new.items {
        if let IcalItem::Component(part) = item
            && Component(part).is_item()
        {
            keep_stricter_class(part, strictest);
        }
    }
}
