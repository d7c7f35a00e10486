//! Applies incoming iTIP messages to a calendar. Messages may arrive in any order and more than
//! once.

use ical::tree::cst::{IcalCst, IcalItem};

use super::{
    CalendarOwner,
    meeting::{Meeting, MeetingItem},
    object::{REPLY_STAMP, component_at, create_override, participant_lines, set_partstat},
    personal, state,
};
use crate::{
    calendar::{Calendar, MAX_COMPONENTS},
    calendar_user,
    content_line::{Component, EditProperties, Property, set_parameter},
    date_time::{format_utc, parse_date_time},
    recurrence::RecurrenceSet,
};

/// The result of processing an incoming message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReceiveResult {
    /// The calendar must be updated.
    Store {
        /// The object to store, which replaces the existing one if there is one.
        object: Vec<u8>,
        /// Whether only the participation status of attendees has changed. `Schedule-Tag` then
        /// stays the same (RFC 6638 §3.2.10), so a client that has not seen the replies can still
        /// save.
        only_replies: bool,
    },
    /// The calendar is unchanged.
    Ignored(IgnoreReason),
}

/// The reason why a message has no effect, for logging and troubleshooting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IgnoreReason {
    /// The method only informs or proposes, as PUBLISH and COUNTER do.
    #[error("This type of scheduling message is not processed automatically.")]
    DisplayOnly,
    #[error("There is no event in the message, or it has no UID.")]
    NoEvent,
    #[error("The message was not sent by the organiser of the event.")]
    NotTheOrganizer,
    /// The reply comes from an address that is not an attendee.
    #[error("The response is from a sender who is not an attendee.")]
    NotInvited,
    /// The event or instance is not in the calendar.
    #[error("The event is not in the calendar.")]
    UnknownEvent,
    /// A newer message has already been applied.
    #[error("The calendar already has a newer version of the event.")]
    Outdated,
    /// The message is a duplicate or changes nothing.
    #[error("The calendar is already up to date.")]
    Unchanged,
    /// The object has reached its limit of overrides.
    #[error("The event has more exceptions than a calendar can store.")]
    TooManyOverrides,
}

/// Applies an iTIP message to `stored`, the owner's object with the same UID.
///
/// `sender` is the From address of the email, which must be authenticated (DMARC). The caller
/// validates the resulting object with [`extract_metadata`](crate::extract_metadata()), like any
/// other.
pub fn receive(
    message: &Calendar<'_>,
    stored: Option<&Calendar<'_>>,
    sender: &str,
    owner: CalendarOwner<'_>,
) -> ReceiveResult {
    let method = message.root().text("METHOD").unwrap_or_default().trim().to_ascii_uppercase();
    let sender = sender.trim().to_lowercase();
    let meeting = Meeting::resolve(message, stored, owner.zones);
    if meeting.items.is_empty() || message.uid().is_none() {
        return ReceiveResult::Ignored(IgnoreReason::NoEvent);
    }
    let stored = stored.map(|stored| Meeting::resolve(stored, Some(message), owner.zones));
    let changed = match method.as_str() {
        "REQUEST" => apply_request(&meeting, stored.as_ref(), &sender, owner),
        "CANCEL" => apply_cancel(&meeting, stored.as_ref(), &sender, owner),
        "REPLY" => apply_reply(&meeting, stored.as_ref(), &sender, owner),
        _ => Err(IgnoreReason::DisplayOnly),
    };
    let object = match changed {
        Ok(object) => object,
        Err(ignored) => return ReceiveResult::Ignored(ignored),
    };
    let only_replies = stored.as_ref().is_some_and(|stored| {
        Calendar::parse(&object)
            .is_ok_and(|new| Meeting::new(&new, owner.zones).is_equivalent(stored))
    });
    match stored {
        Some(stored) if stored.calendar.to_bytes() == object => {
            ReceiveResult::Ignored(IgnoreReason::Unchanged)
        }
        _ => ReceiveResult::Store { object, only_replies },
    }
}

/// Returns whether the sender is the organizer or the organizer's delegate, and the organizer is
/// unchanged.
fn is_from_organizer(meeting: &Meeting<'_>, stored: Option<&Meeting<'_>>, sender: &str) -> bool {
    let organizer = meeting.organizer.as_deref();
    let line = meeting.items.iter().find_map(|item| item.part.property("ORGANIZER"));
    let known =
        stored.map(|stored| stored.items.iter().find_map(|one| one.part.property("ORGANIZER")));
    let names_sender = |line: Option<Property<'_>>| {
        let by = line.and_then(|line| line.parameter("SENT-BY"));
        by.is_some_and(|by| {
            let by = by.trim().to_lowercase();
            by.strip_prefix("mailto:").unwrap_or(&by) == sender
        })
    };
    // A delegate can change a stored event only if the stored event also names that delegate.
    let acts_for = names_sender(line) && known.is_none_or(names_sender);
    let is_same = stored.is_none_or(|stored| stored.organizer.as_deref() == organizer);
    let domain = |address: &str| address.rsplit_once('@').map(|(_, domain)| domain.to_owned());
    // A sender who claims to act for the organizer must be in the organizer's domain.
    let is_same_domain = || {
        organizer
            .and_then(domain)
            .is_some_and(|organizer_domain| domain(sender) == Some(organizer_domain))
    };
    is_same && (organizer == Some(sender) || (acts_for && is_same_domain()))
}

/// Returns the key that orders versions: SEQUENCE, then DTSTAMP.
fn version_key(item: &MeetingItem<'_>) -> (i64, String) {
    (item.sequence, dtstamp(item.part))
}

/// Returns DTSTAMP in a canonical form that can be compared as text, or an empty string if there is
/// none.
pub(super) fn dtstamp(part: Component<'_>) -> String {
    let stamp = part.property("DTSTAMP").and_then(|line| parse_date_time(&line.value()));
    stamp.map(|(at, ..)| format_utc(at)).unwrap_or_default()
}

/// Returns whether SEQUENCE and DTSTAMP give no order for two versions of a component.
fn is_tie(item: &MeetingItem<'_>, known: &MeetingItem<'_>) -> bool {
    !dtstamp(item.part).is_empty() && version_key(item) == version_key(known)
}

/// Returns whether an override is only a copy of the master component that holds the attendee's settings. Its SEQUENCE is then that of the
/// series, which cannot be compared with the SEQUENCE that Exchange assigns to the instance.
fn is_derived(known: &MeetingItem<'_>, series: Option<&MeetingItem<'_>>) -> bool {
    series.is_some_and(|series| {
        version_key(known) == version_key(series) && known.matches_master(series)
    })
}

/// Returns whether a REQUEST that ties with the stored version is a duplicate, rather than a second change within the same second.
fn is_duplicate(message: &Meeting<'_>, stored: &Meeting<'_>) -> bool {
    let is_stored = |item: &MeetingItem<'_>| {
        let Some(known) = stored.counterpart(item.recurrence_id) else { return false };
        let is_excluded = |id: &i64| known.timing.excluded.binary_search(id).is_ok();
        match item.recurrence_id {
            Some(id) if known.recurrence_id.is_none() => {
                item.matches_master(known) || is_excluded(&id)
            }
            _ => known.is_equivalent(item) && item.timing.excluded.iter().all(is_excluded),
        }
    };
    // The recorded digests of earlier messages normally decide. An object that a client has created
    // or rewritten has no digests, so its content is compared with the message instead.
    state::was_received(stored.calendar, message.calendar).unwrap_or_else(|| {
        let attendees = super::attendees(stored.calendar);
        let is_listed = |address: &String| attendees.binary_search(address).is_ok();
        message.items.iter().all(is_stored)
            && super::attendees(message.calendar).iter().all(is_listed)
    })
}

fn apply_request(
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    sender: &str,
    owner: CalendarOwner<'_>,
) -> Result<Vec<u8>, IgnoreReason> {
    // An organizer who invites a mailing list can receive their own invitation, which must not
    // change their calendar.
    if owner.has_address(message.organizer.as_ref()) {
        return Err(IgnoreReason::Unchanged);
    }
    if !is_from_organizer(message, stored, sender) {
        return Err(IgnoreReason::NotTheOrganizer);
    }
    let mut new = message.calendar.editable();
    for item in &mut new.tree.items {
        if let IcalItem::Component(part) = item {
            // An organizer cannot set alarms for attendees.
            part.items.retain(|item| match item {
                IcalItem::Component(inner) => !Component(inner).is("VALARM"),
                _ => true,
            });
        }
    }
    let Some(stored) = stored else {
        // The attendee has not replied yet, whatever status the organizer has sent.
        let parts = new.tree.items.iter_mut().filter_map(|item| match item {
            IcalItem::Component(part) => Some(part),
            _ => None,
        });
        parts.for_each(|part| set_partstat(part, "NEEDS-ACTION", owner));
        state::set_attendee_exdates(&mut new, None, &[], owner.zones);
        return Ok(finalise(new, message, None, owner));
    };
    let is_duplicate = is_duplicate(message, stored);
    // If SEQUENCE and DTSTAMP are equal, the stored version is kept when the message is a duplicate
    // or the stored version is cancelled.
    let is_known = |item: &MeetingItem<'_>, known: &MeetingItem<'_>| {
        is_tie(item, known) && (is_duplicate || known.is_cancelled)
    };
    match (message.master(), stored.master()) {
        (Some(series), Some(before)) if version_key(series) < version_key(before) => {
            Err(IgnoreReason::Outdated)
        }
        (Some(series), Some(before)) if is_known(series, before) => Err(IgnoreReason::Unchanged),
        (Some(series), _) => Ok(replace_series(message, series, new, stored, owner)),
        (None, _) => update_instances(message, new, stored, is_known, owner),
    }
}

/// Replaces the stored object with `new`, the editable copy of a message whose master component is
/// `series`. Later overrides and the attendee's own settings are kept.
fn replace_series<'c>(
    message: &Meeting<'_>,
    series: &MeetingItem<'_>,
    mut new: Calendar<'c>,
    stored: &Meeting<'c>,
    owner: CalendarOwner<'_>,
) -> Vec<u8> {
    let before = stored.master();
    // A stored override with the same DTSTAMP as this message arrived in a separate message, so it
    // counts as later. The exception is a stored master component with that DTSTAMP too, with which
    // the override may have arrived.
    let sent = dtstamp(series.part);
    let keeps_ties = !sent.is_empty() && before.is_none_or(|old| dtstamp(old.part) != sent);
    let is_later = |stamp: String| stamp > sent || (keeps_ties && stamp == sent);
    // Overrides that were sent after this version of the master component are kept.
    let later = stored.items.iter().filter(|item| {
        item.recurrence_id.is_some_and(|id| {
            is_later(dtstamp(item.part))
                && message
                    .find_override(id)
                    .is_none_or(|other| version_key(other) < version_key(item))
        })
    });
    let mut later: Vec<&MeetingItem<'_>> = later.collect();
    let is_kept = |id: i64| later.iter().any(|later| later.recurrence_id == Some(id));
    let overrides = personal::recreate_overrides((message, &new), stored, is_kept, owner);
    let exdates = personal::keep_exdates((message, &mut new), stored, owner);
    let is_excluded =
        |item: &MeetingItem<'_>| item.recurrence_id.is_some_and(|id| exdates.contains(&id));
    later.retain(|item| !is_excluded(item));
    for item in &message.items {
        let before = stored.counterpart(item.recurrence_id);
        let is_replaced = later.iter().any(|later| later.recurrence_id == item.recurrence_id);
        if let Some(part) = component_at(&mut new.tree, item.index).filter(|_| !is_replaced) {
            personal::keep_settings(part, item, before, owner);
        }
    }
    let replaced: Vec<usize> = (message.items.iter())
        .filter(|item| {
            is_excluded(item) || later.iter().any(|later| later.recurrence_id == item.recurrence_id)
        })
        .map(|item| item.index)
        .collect();
    let mut at = 0;
    new.tree.items.retain(|_| {
        at += 1;
        !replaced.contains(&(at - 1))
    });
    let later =
        later.into_iter().map(|item| IcalItem::Component(Box::new(item.part.to_editable())));
    new.tree.items.extend(later);
    let overrides = overrides.into_iter().map(|part| IcalItem::Component(Box::new(part)));
    new.tree.items.extend(overrides);
    state::set_attendee_exdates(&mut new, Some(series.part), &exdates, owner.zones);
    personal::keep_private(&mut new, stored);
    finalise(new, message, Some(stored), owner)
}

/// Applies a message that has only individual instances, and keeps the rest of the stored object.
/// `is_known` tells whether an instance repeats its stored version.
fn update_instances<'c>(
    message: &Meeting<'_>,
    mut new: Calendar<'c>,
    stored: &Meeting<'c>,
    is_known: impl Fn(&MeetingItem<'_>, &MeetingItem<'_>) -> bool,
    owner: CalendarOwner<'_>,
) -> Result<Vec<u8>, IgnoreReason> {
    let series = stored.master();
    let mut changed = stored.calendar.editable();
    let mut is_older = true;
    for item in &message.items {
        let known = item.recurrence_id.and_then(|id| stored.find_override(id));
        let is_stale = match (known, series) {
            (Some(known), _) if is_known(item, known) => true,
            (Some(known), _) if !is_derived(known, series) => {
                version_key(item) < version_key(known)
            }
            (_, Some(series)) => dtstamp(item.part) < dtstamp(series.part),
            (_, None) => false,
        };
        let Some(part) = component_at(&mut new.tree, item.index).filter(|_| !is_stale) else {
            continue;
        };
        is_older = false;
        personal::keep_settings(part, item, known.or(series), owner);
        let part = IcalItem::Component(Box::new(part.clone()));
        let count = changed.tree.items.len();
        match known.and_then(|known| changed.tree.items.get_mut(known.index)) {
            Some(slot) => *slot = part,
            None if count >= MAX_COMPONENTS => return Err(IgnoreReason::TooManyOverrides),
            None => changed.tree.items.push(part),
        }
    }
    if is_older {
        return Err(IgnoreReason::Outdated);
    }
    Ok(finalise(changed, message, Some(stored), owner))
}

/// Returns the data to store: without METHOD, and with all required time zones.
fn finalise(
    mut calendar: Calendar<'_>,
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    owner: CalendarOwner<'_>,
) -> Vec<u8> {
    state::record_received(&mut calendar, stored.map(|stored| stored.calendar), message.calendar);
    calendar.tree.remove_property("METHOD");
    owner.zones.add_missing_vtimezones(&mut calendar.tree, owner.now);
    // Any text around the VCALENDAR in the email is dropped.
    calendar.tree.to_bytes()
}

fn apply_cancel(
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    sender: &str,
    owner: CalendarOwner<'_>,
) -> Result<Vec<u8>, IgnoreReason> {
    let stored = stored.ok_or(IgnoreReason::UnknownEvent)?;
    if !is_from_organizer(message, Some(stored), sender)
        || owner.has_address(stored.organizer.as_ref())
    {
        return Err(IgnoreReason::NotTheOrganizer);
    }
    let mut changed = stored.calendar.editable();
    let mut is_older = true;
    for item in &message.items {
        let known = item.recurrence_id.and_then(|id| stored.find_override(id));
        // Exchange keeps a separate SEQUENCE for each instance, so only DTSTAMP can order an
        // instance against the master component.
        let numbered = known.filter(|known| !is_derived(known, stored.master()));
        let is_stale = match (item.recurrence_id, numbered, stored.master()) {
            (Some(_), None, Some(series)) => {
                !dtstamp(item.part).is_empty() && dtstamp(item.part) < dtstamp(series.part)
            }
            (_, known, series) => {
                known.or(series).is_some_and(|known| match dtstamp(item.part).is_empty() {
                    true => item.sequence < known.sequence,
                    false => version_key(item) < version_key(known),
                })
            }
        };
        if is_stale {
            continue;
        }
        is_older = false;
        let mut cancel_at = |at: usize| {
            if let Some(part) = component_at(&mut changed.tree, at) {
                mark_cancelled(part, item);
            }
        };
        match (item.recurrence_id, known, stored.master()) {
            (None, ..) => stored.items.iter().for_each(|item| cancel_at(item.index)),
            (_, Some(known), _) => cancel_at(known.index),
            (Some(id), None, Some(series)) => {
                let part = create_override(stored.calendar, series.part.0, id, owner.zones);
                let mut part = part.ok_or(IgnoreReason::UnknownEvent)?;
                mark_cancelled(&mut part, item);
                if changed.tree.items.len() >= MAX_COMPONENTS {
                    return Err(IgnoreReason::TooManyOverrides);
                }
                changed.tree.items.push(IcalItem::Component(Box::new(part)));
            }
            (Some(_), None, None) => return Err(IgnoreReason::UnknownEvent),
        }
    }
    if is_older { Err(IgnoreReason::Outdated) } else { Ok(changed.to_bytes()) }
}

/// Marks a component as cancelled. The component stays in the calendar so that the user can still
/// find it.
fn mark_cancelled(part: &mut IcalCst<'_>, message: &MeetingItem<'_>) {
    part.set_property("STATUS", "CANCELLED");
    part.set_property("TRANSP", "TRANSPARENT");
    part.set_property("SEQUENCE", &message.sequence.to_string());
    if !dtstamp(message.part).is_empty() {
        part.set_property("DTSTAMP", &dtstamp(message.part));
    }
}

/// The PARTSTAT values that are accepted in a reply.
const REPLY_STATUSES: [&str; 6] =
    ["ACCEPTED", "DECLINED", "TENTATIVE", "DELEGATED", "COMPLETED", "IN-PROCESS"];

fn apply_reply(
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    sender: &str,
    owner: CalendarOwner<'_>,
) -> Result<Vec<u8>, IgnoreReason> {
    let stored = stored.ok_or(IgnoreReason::UnknownEvent)?;
    // Exchange omits ORGANIZER from replies, so the UID and the attendee must suffice.
    if !owner.has_address(stored.organizer.as_ref()) {
        return Err(IgnoreReason::NotTheOrganizer);
    }
    let sender = [sender.to_owned()];
    let mut changed = stored.calendar.editable();
    let mut ignored = Some(IgnoreReason::NotInvited);
    for item in &message.items {
        let Some(known) = stored.counterpart(item.recurrence_id) else { continue };
        let (Some(replied), Some(stored_attendee)) =
            (item.attendee(&sender), known.attendee(&sender))
        else {
            continue;
        };
        let status = replied.parameter("PARTSTAT").unwrap_or_default().trim().to_ascii_uppercase();
        if !REPLY_STATUSES.contains(&&*status) {
            continue;
        }
        if is_outdated(item, known, stored_attendee) {
            ignored = ignored.and(Some(IgnoreReason::Outdated));
            continue;
        }
        let version = reply_version(item, stored_attendee, &status);
        let mut indexes = vec![known.index];
        if let (Some(id), None) = (item.recurrence_id, known.recurrence_id) {
            if !RecurrenceSet::new(stored.calendar, owner.zones).generates_utc(id) {
                ignored = ignored.and(Some(IgnoreReason::UnknownEvent));
                continue;
            }
            let part = create_override(stored.calendar, known.part.0, id, owner.zones);
            let part = IcalItem::Component(Box::new(part.ok_or(IgnoreReason::UnknownEvent)?));
            if changed.tree.items.len() >= MAX_COMPONENTS {
                return Err(IgnoreReason::TooManyOverrides);
            }
            indexes = vec![changed.tree.items.len()];
            changed.tree.items.push(part);
        } else if item.recurrence_id.is_none() {
            // A reply for the master component also applies to the overrides that have no reply of
            // their own.
            let needs_action = |line: Property<'_>| line.has_parameter("PARTSTAT", "NEEDS-ACTION");
            let others = stored.items.iter().filter(|item| item.recurrence_id.is_some());
            indexes.extend(
                others
                    .filter(|item| item.attendee(&sender).is_some_and(needs_action))
                    .map(|item| item.index),
            );
        }
        for at in indexes {
            for line in component_at(&mut changed.tree, at).into_iter().flat_map(participant_lines)
            {
                let attendee = Property(line);
                if attendee.is("ATTENDEE") && calendar_user::has_any_address(attendee, &sender) {
                    set_parameter(line, "PARTSTAT", &status);
                    set_parameter(line, "RSVP", "");
                    set_parameter(line, REPLY_STAMP, &version);
                }
            }
        }
        ignored = None;
    }
    ignored.map_or(Ok(changed.to_bytes()), Err)
}

/// Returns the value of [`REPLY_STAMP`] for a reply: its DTSTAMP, with a suffix if it changes a
/// reply from the same second. The value must change whenever the status does, because it shows
/// whether the organizer's client has seen the reply.
fn reply_version(reply: &MeetingItem<'_>, stored_attendee: Property<'_>, status: &str) -> String {
    let (stamp, recorded) =
        (dtstamp(reply.part), stored_attendee.parameter(REPLY_STAMP).unwrap_or_default());
    if stamp.is_empty() || !recorded.starts_with(&stamp) {
        stamp
    } else if stored_attendee.has_parameter("PARTSTAT", status) {
        recorded.into_owned()
    } else {
        format!("{stamp}-{status}")
    }
}

/// Returns whether the attendee has sent a newer reply, or this reply refers to the event before it
/// was rescheduled.
fn is_outdated(
    reply: &MeetingItem<'_>,
    known: &MeetingItem<'_>,
    stored_attendee: Property<'_>,
) -> bool {
    let start = reply.timing.start;
    let is_other_time = match reply.recurrence_id {
        Some(id) if known.recurrence_id.is_none() => start.is_some_and(|(at, _)| at != id),
        _ => start.is_some() && start != known.timing.start,
    };
    // The stored timestamp counts only if it belongs to the same component, so that a later reply
    // for the series does not make a reply for one instance outdated.
    let recorded = stored_attendee
        .parameter(REPLY_STAMP)
        .filter(|_| reply.recurrence_id == known.recurrence_id)
        .unwrap_or_default();
    // Some clients increment SEQUENCE on every save, so a lower SEQUENCE makes the reply outdated
    // only if the start time differs too.
    dtstamp(reply.part).as_str() < recorded.split('-').next().unwrap_or_default()
        || (reply.sequence < known.sequence && is_other_time)
}
