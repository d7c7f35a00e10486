//! Handles changes by the organizer: determines which attendees receive which REQUEST and CANCEL
//! messages.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use ical::tree::cst::{IcalCst, IcalItem};

use super::{
    CalendarOwner, ItipMessage, ItipMethod, SchedulingError, SchedulingResult,
    address::is_added_member,
    is_server_scheduled,
    meeting::{Meeting, MeetingItem},
    merge,
    object::{
        FORCE_SEND, add_exdates, build_object, inherit_participants, minimal_component,
        remove_force_send, request_component,
    },
    personal::with_privacy_of,
};
use crate::{
    calendar::{Calendar, MAX_SIZE},
    calendar_user,
    content_line::{EditProperties, Property, editable_copy},
    sharing::is_private,
};

/// The maximum number of distinct messages for one change. Attendees who are invited to the same
/// instances share a message.
pub(super) const MAX_MESSAGES: usize = 200;
/// The maximum total size of the messages for one change. An event with large attachments reaches
/// this limit before [`MAX_MESSAGES`].
const MAX_TOTAL_BYTES: usize = 5 * MAX_SIZE;
/// The maximum number of instances that one message cancels. The next REQUEST conveys the rest.
const MAX_CANCELLED_INSTANCES: usize = 100;

/// For each attendee, the indexes of the items that list the attendee.
type ItemsByAttendee = BTreeMap<String, Vec<usize>>;

/// A change that a group of attendees must be notified of.
enum AttendeeUpdate<'a> {
    /// A REQUEST for the whole event, without the overrides that do not list these attendees.
    RequestAll(Vec<&'a MeetingItem<'a>>),
    /// A REQUEST for individual instances.
    RequestInstances(Vec<&'a MeetingItem<'a>>),
    /// A CANCEL for these components, which are cancelled or do not include the attendees any more.
    CancelAll(Vec<&'a MeetingItem<'a>>),
    /// A CANCEL for the instances with these recurrence IDs.
    CancelInstances(Vec<i64>),
}

impl AttendeeUpdate<'_> {
    fn is_cancellation(&self) -> bool {
        matches!(self, Self::CancelAll(_) | Self::CancelInstances(_))
    }
}

pub(super) fn on_store(
    old: Option<&Meeting<'_>>,
    new: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> Result<SchedulingResult, SchedulingError> {
    let merged = old.and_then(|old| merge::keep_replies(old, new, owner));
    let calendar = merged.as_deref().and_then(|text| Calendar::parse(text).ok());
    let meeting = calendar.as_ref().map(|calendar| Meeting::new(calendar, owner.zones));
    let new = meeting.as_ref().unwrap_or(new);
    let mut changed = new.calendar.editable();
    let is_changed = merge::reconcile(old, new, &mut changed, owner);
    let was_forced = remove_force_send(&mut changed);
    let replacement = (is_changed || was_forced || merged.is_some()).then(|| changed.to_bytes());
    let messages = match old.is_none_or(|old| old.has_ended(owner.now)) && new.has_ended(owner.now)
    {
        true => Vec::new(),
        false => build_messages(old, Some((new, &changed)), owner)?,
    };
    Ok(SchedulingResult { replacement, messages, only_replies: false })
}

pub(super) fn on_remove(
    old: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> Result<Vec<ItipMessage>, SchedulingError> {
    if old.has_ended(owner.now) { Ok(Vec::new()) } else { build_messages(Some(old), None, owner) }
}

/// Returns the attendees for whom the server is the scheduling agent.
fn items_by_attendee(meeting: &Meeting<'_>, owner: CalendarOwner<'_>) -> ItemsByAttendee {
    let mut by_attendee = ItemsByAttendee::new();
    let series: Vec<Property<'_>> = meeting
        .master()
        .map(|item| item.part.properties_named("ATTENDEE").collect())
        .unwrap_or_default();
    for (index, item) in meeting.items.iter().enumerate() {
        let mut lines: Vec<Property<'_>> = item.part.properties_named("ATTENDEE").collect();
        if lines.is_empty() {
            // An override without attendees inherits those of the master component.
            lines.clone_from(&series);
        }
        let listed = item.attendees();
        // A member whom the server has added receives the messages to the group.
        lines.retain(|line| is_server_scheduled(*line) && !is_added_member(*line, &listed));
        for line in lines {
            let Some(address) = calendar_user::email_address(line) else { continue };
            if !owner.addresses.contains(&address) {
                let items = by_attendee.entry(address).or_default();
                if items.last() != Some(&index) {
                    items.push(index);
                }
            }
        }
    }
    by_attendee
}

/// Builds the messages for all former and current attendees. Attendees of the same instances share
/// a message.
fn build_messages(
    old: Option<&Meeting<'_>>,
    new: NewVersion<'_>,
    owner: CalendarOwner<'_>,
) -> Result<Vec<ItipMessage>, SchedulingError> {
    let new_meeting = new.map(|(new, _)| new);
    let before = old.map(|old| items_by_attendee(old, owner)).unwrap_or_default();
    let after = new_meeting.map(|new| items_by_attendee(new, owner)).unwrap_or_default();
    let forced: HashSet<String> = (new_meeting.iter().flat_map(|new| &new.items))
        .flat_map(|item| item.part.properties_named("ATTENDEE"))
        .filter(|line| line.has_parameter(FORCE_SEND, "REQUEST"))
        .filter_map(calendar_user::email_address)
        .collect();
    let notified = old.map(|old| super::notified_attendees(old.calendar));
    let notified: HashSet<String> = notified.into_iter().flatten().collect();
    // One private component hides the whole meeting, so this concerns every attendee.
    let becomes_private = old.is_some_and(|old| !is_private(old.calendar))
        && new_meeting.is_some_and(|new| is_private(new.calendar));
    let all: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for attendee in all {
        let items = (before.get(attendee), after.get(attendee), forced.contains(attendee));
        groups.entry(items).or_default().push(attendee.clone());
    }
    let mut messages = Vec::new();
    for ((before, after, is_forced), to) in groups {
        let was = AttendeeView::new(old, before);
        let is = AttendeeView::new(new_meeting, after);
        let mut updates = compute_updates(&was, &is, owner.now);
        if is_forced || becomes_private {
            updates.retain(AttendeeUpdate::is_cancellation);
            updates.push(AttendeeUpdate::RequestAll(is.items.clone()));
        }
        // A client may save a meeting first, and force its invitations later.
        let is_first = is_forced && !to.iter().any(|attendee| notified.contains(attendee));
        for update in updates {
            let is_update = !was.items.is_empty() && !is_first;
            let message = build_message(old, new, update, &to, owner);
            messages.extend(message.map(|message| ItipMessage { is_update, ..message }));
            let size = messages.iter().map(|message| message.object.len()).sum::<usize>();
            if messages.len() > MAX_MESSAGES || size > MAX_TOTAL_BYTES {
                return Err(SchedulingError::TooManyMessages);
            }
        }
    }
    Ok(messages)
}

/// The new version of the meeting, and its calendar object with the server's changes.
type NewVersion<'a> = Option<(&'a Meeting<'a>, &'a Calendar<'a>)>;

/// The components to which a group of attendees is invited, without cancelled ones.
struct AttendeeView<'a> {
    items: Vec<&'a MeetingItem<'a>>,
    /// The recurrence IDs of the instances that do not take place for these attendees.
    excluded: HashSet<i64>,
}

impl<'a> AttendeeView<'a> {
    fn new(meeting: Option<&'a Meeting<'a>>, items: Option<&Vec<usize>>) -> Self {
        let all = meeting.map(|meeting| &meeting.items[..]).unwrap_or_default();
        let items = items.into_iter().flatten().filter_map(|index| all.get(*index));
        let master = meeting.and_then(Meeting::master);
        let takes_place = |item: &&MeetingItem<'_>| {
            let is_void = |master: &MeetingItem<'_>| {
                master.is_cancelled || item.recurrence_id.is_some_and(|id| master.excludes(id))
            };
            !item.is_cancelled && !master.is_some_and(is_void)
        };
        let items: Vec<&MeetingItem<'_>> = items.filter(takes_place).collect();
        let named: HashSet<i64> = items.iter().filter_map(|item| item.recurrence_id).collect();
        let others =
            all.iter().filter_map(|item| item.recurrence_id).filter(|id| !named.contains(id));
        let series = items.iter().find(|item| item.recurrence_id.is_none());
        let exdates = series.iter().flat_map(|series| &series.timing.excluded).copied();
        Self { excluded: others.chain(exdates).collect(), items }
    }

    fn master(&self) -> Option<&'a MeetingItem<'a>> {
        self.items.iter().find(|item| item.recurrence_id.is_none()).copied()
    }
}

/// Returns the updates for attendees whose invitation changes from `was` to `is`.
fn compute_updates<'a>(
    was: &AttendeeView<'a>,
    is: &AttendeeView<'a>,
    now: i64,
) -> Vec<AttendeeUpdate<'a>> {
    let before: HashMap<Option<i64>, &MeetingItem<'_>> =
        was.items.iter().map(|item| (item.recurrence_id, *item)).collect();
    let after: HashSet<Option<i64>> = is.items.iter().map(|item| item.recurrence_id).collect();
    let gone = || before.keys().filter(|id| !after.contains(id)).filter_map(|id| *id);
    let is_known = |item: &MeetingItem<'_>| match (before.get(&item.recurrence_id), was.master()) {
        (Some(before), _) => before.is_equivalent(item),
        (None, Some(series)) => item.matches_master(series),
        (None, None) => false,
    };
    let is_changed = |item: &&&MeetingItem<'_>| item.timing.end >= now && !is_known(item);
    let changed = || is.items.iter().filter(is_changed).copied();
    match (was.master(), is.master()) {
        _ if is.items.is_empty() && was.items.is_empty() => Vec::new(),
        _ if is.items.is_empty() => vec![AttendeeUpdate::CancelAll(was.items.clone())],
        (None, Some(_)) => vec![AttendeeUpdate::RequestAll(is.items.clone())],
        (Some(series), None) => vec![
            AttendeeUpdate::CancelAll(vec![series]),
            AttendeeUpdate::RequestInstances(is.items.clone()),
        ],
        (None, None) => {
            let cancelled = gone().filter(|id| *id >= now);
            vec![
                AttendeeUpdate::CancelInstances(cancelled.collect()),
                AttendeeUpdate::RequestInstances(changed().collect()),
            ]
        }
        (Some(before), Some(series)) => {
            // Only a REQUEST for the whole event can restore an excluded instance. Past instances
            // are ignored because clients discard old ones.
            let mut were_excluded =
                was.excluded.iter().copied().chain(gone()).filter(|id| *id >= now);
            if were_excluded.any(|id| !is.excluded.contains(&id)) || !before.is_equivalent(series) {
                return vec![AttendeeUpdate::RequestAll(is.items.clone())];
            }
            let cancelled =
                is.excluded.iter().filter(|id| !was.excluded.contains(id) && **id >= now);
            vec![
                AttendeeUpdate::CancelInstances(cancelled.copied().collect()),
                AttendeeUpdate::RequestInstances(changed().collect()),
            ]
        }
    }
}

fn build_message(
    old: Option<&Meeting<'_>>,
    new: NewVersion<'_>,
    update: AttendeeUpdate<'_>,
    to: &[String],
    owner: CalendarOwner<'_>,
) -> Option<ItipMessage> {
    let from = new.and_then(|(new, _)| new.organizer.clone());
    let from = from.or_else(|| old.and_then(|old| old.organizer.clone()))?;
    let (method, object) = match update {
        AttendeeUpdate::RequestAll(items) => {
            (ItipMethod::Request, build_request(new?, &items, owner)?)
        }
        AttendeeUpdate::RequestInstances(items) => {
            (ItipMethod::Request, build_request(new?, &items, owner)?)
        }
        AttendeeUpdate::CancelAll(items) => {
            // Cancelling the master component cancels all instances, so the overrides are then
            // omitted.
            let series = items.iter().find(|item| item.recurrence_id.is_none()).copied();
            let items = series.map_or(items, |series| vec![series]);
            (ItipMethod::Cancel, build_cancel(old?, &items, &[], to, owner)?)
        }
        AttendeeUpdate::CancelInstances(mut ids) => {
            ids.sort_unstable();
            (ItipMethod::Cancel, build_cancel(old?, &[], &ids, to, owner)?)
        }
    };
    // A cancellation is built from the old version, which may not have been private.
    let object =
        match new.filter(|(new, _)| method == ItipMethod::Cancel && is_private(new.calendar)) {
            Some((new, _)) => with_privacy_of(&Calendar::parse(&object).ok()?, new.calendar),
            None => object,
        };
    Some(ItipMessage { method, is_update: true, from, sent_by: None, to: to.to_vec(), object })
}

/// Builds a REQUEST object for `items`, or returns `None` if there are none.
fn build_request(
    (new, changed): (&Meeting<'_>, &Calendar<'_>),
    items: &[&MeetingItem<'_>],
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    let named: HashSet<i64> = items.iter().filter_map(|item| item.recurrence_id).collect();
    let part = |item: &MeetingItem<'_>| match changed.tree.items.get(item.index) {
        Some(IcalItem::Component(part)) => Some(&**part),
        _ => None,
    };
    let series = new.master().and_then(part);
    let mut parts = Vec::new();
    for item in items {
        let part = inherit_participants(editable_copy(part(item)?), series);
        let mut part = request_component(&part, owner.stamp());
        if item.recurrence_id.is_none() {
            // Overrides that do not include these attendees become EXDATEs.
            let others = new.items.iter().filter_map(|item| item.recurrence_id);
            add_exdates(changed, &mut part, others.filter(|id| !named.contains(id)), owner.zones);
        }
        parts.push(part);
    }
    (!parts.is_empty())
        .then(|| build_object(changed, ItipMethod::Request, parts, owner.zones, owner.now))
}

/// Builds a CANCEL object for whole components or individual instances, or returns `None` if there
/// are none.
fn build_cancel(
    old: &Meeting<'_>,
    items: &[&MeetingItem<'_>],
    ids: &[i64],
    to: &[String],
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    let series = old.master().map(|series| series.part.0);
    let mut parts: Vec<_> =
        items.iter().map(|item| cancel_component(item, series, to, owner)).collect();
    for id in ids.iter().take(MAX_CANCELLED_INSTANCES) {
        parts.push(match old.find_override(*id) {
            Some(item) => cancel_component(item, series, to, owner),
            None => {
                let part = old.instance_component(*id, owner.zones)?;
                (old.governing(Some(*id))?.sequence, minimal_component(&part, to, owner.stamp()))
            }
        });
    }
    let mut cancelled = Vec::new();
    for (sequence, mut part) in parts {
        part.set_property("SEQUENCE", &sequence.saturating_add(1).to_string());
        part.set_property("STATUS", "CANCELLED");
        cancelled.push(part);
    }
    (!cancelled.is_empty())
        .then(|| build_object(old.calendar, ItipMethod::Cancel, cancelled, owner.zones, owner.now))
}

/// Returns the SEQUENCE of an item, and the minimal component by which attendees identify it.
fn cancel_component<'c>(
    item: &MeetingItem<'c>,
    series: Option<&IcalCst<'c>>,
    to: &[String],
    owner: CalendarOwner<'_>,
) -> (i64, IcalCst<'c>) {
    let part = inherit_participants(item.part.to_editable(), series);
    (item.sequence, minimal_component(&part, to, owner.stamp()))
}
