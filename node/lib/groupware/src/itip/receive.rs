//! Applies incoming iTIP messages to a calendar. Messages may arrive in any order and more than
//! once.

use ical::tree::cst::IcalItem;

use super::{
    CalendarOwner,
    add::apply_add,
    agent::is_from_agent,
    cancel::apply_cancel,
    meeting::{Meeting, MeetingItem},
    object::{
        PRIVATE_PARAMETERS, component_at, components_mut, participant_lines, push_override,
        remove_components, remove_times, set_partstat,
    },
    personal,
    reply::apply_reply,
    state,
};
use crate::{
    calendar::Calendar,
    calendar_user::NEEDS_ACTION,
    content_line::{Component, EditProperties, Property, set_parameter},
    date_time::{TimeReader, format_utc, parse_date_time},
    recurrence::RecurrenceSet,
    time_zone::ZoneTransfer,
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
    /// The method only informs, as PUBLISH and DECLINECOUNTER do.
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
    apply(message, stored, sender, false, owner)
}

/// Applies a message like [`receive`], for a meeting that is organised on another server.
///
/// Secondary calendars and booking services send from an address other than the ORGANIZER. The
/// sender of the first invitation is therefore recorded and may update the event. That sender and
/// the organizer may also change the ORGANIZER.
pub fn receive_external(
    message: &Calendar<'_>,
    stored: Option<&Calendar<'_>>,
    sender: &str,
    owner: CalendarOwner<'_>,
) -> ReceiveResult {
    apply(message, stored, sender, true, owner)
}

fn apply(
    message: &Calendar<'_>,
    stored: Option<&Calendar<'_>>,
    sender: &str,
    is_external: bool,
    owner: CalendarOwner<'_>,
) -> ReceiveResult {
    let method = message.root().text("METHOD").unwrap_or_default().trim().to_ascii_uppercase();
    let sender = sender.trim().to_lowercase();
    let meeting = Meeting::resolve(message, stored, owner.zones);
    if meeting.items.is_empty() || message.uid().is_none() {
        return ReceiveResult::Ignored(IgnoreReason::NoEvent);
    }
    let stored = stored.map(|stored| Meeting::resolve(stored, Some(message), owner.zones));
    let known = stored.as_ref();
    let is_organizer = is_from_organizer(&meeting, known, &sender);
    let is_agent = !is_organizer && is_external && is_from_agent(&meeting, known, &sender);
    let is_authorized = (is_organizer || is_agent)
        && !known.is_some_and(|known| owner.has_address(known.organizer.as_ref()));
    let changed = match method.as_str() {
        // An organizer who invites a mailing list can receive their own invitation, which must not
        // change their calendar.
        "REQUEST" if owner.has_address(meeting.organizer.as_ref()) => Err(IgnoreReason::Unchanged),
        "ADD" | "CANCEL" | "REPLY" if known.is_none() => Err(IgnoreReason::UnknownEvent),
        "REQUEST" | "ADD" | "CANCEL" if !is_authorized => Err(IgnoreReason::NotTheOrganizer),
        "REQUEST" => {
            let agent = is_agent.then(|| sender.clone());
            let agent = agent.or_else(|| state::sender(known?.calendar));
            apply_request(&meeting, known, agent.as_deref(), owner)
        }
        "ADD" => apply_add(&meeting, known, owner),
        "CANCEL" => apply_cancel(&meeting, known, owner),
        "REPLY" => apply_reply(&meeting, known, &sender, owner),
        "COUNTER" => super::proposals::record(&meeting, known, &sender, owner),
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
pub(super) fn is_from_organizer(
    meeting: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    sender: &str,
) -> bool {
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
pub(super) fn version_key(item: &MeetingItem<'_>) -> (i64, String) {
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
pub(super) fn is_derived(known: &MeetingItem<'_>, series: Option<&MeetingItem<'_>>) -> bool {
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

/// Applies a REQUEST. `agent` is the address that may update the event in the organizer's place.
pub(super) fn apply_request(
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    agent: Option<&str>,
    owner: CalendarOwner<'_>,
) -> Result<Vec<u8>, IgnoreReason> {
    let mut new = message.calendar.editable();
    state::set_sender(&mut new, agent);
    for part in components_mut(&mut new.tree) {
        // An organizer cannot set alarms or scheduling parameters for attendees.
        part.items.retain(|item| match item {
            IcalItem::Component(inner) => !Component(inner).is("VALARM"),
            _ => true,
        });
        for line in participant_lines(part) {
            PRIVATE_PARAMETERS.iter().for_each(|name| set_parameter(line, name, ""));
        }
    }
    let Some(stored) = stored else {
        // An organizer cannot accept for the attendee. A refusal stands, because it is how the
        // organizer has recorded that the attendee deleted an earlier copy.
        for item in &message.items {
            let is_declined = item.partstat(owner.addresses).is_some_and(|is| is == "DECLINED");
            if let Some(part) = component_at(&mut new.tree, item.index).filter(|_| !is_declined) {
                set_partstat(part, NEEDS_ACTION, owner);
            }
        }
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
        let is_replaced = later.iter().any(|later| later.recurrence_id == item.recurrence_id);
        if let Some(part) = component_at(&mut new.tree, item.index).filter(|_| !is_replaced) {
            personal::keep_settings(part, item, stored, owner);
        }
    }
    let replaced: Vec<usize> = (message.items.iter())
        .filter(|item| {
            is_excluded(item) || later.iter().any(|later| later.recurrence_id == item.recurrence_id)
        })
        .map(|item| item.index)
        .collect();
    remove_components(&mut new, &replaced);
    let transfer = ZoneTransfer::new(stored.calendar, message.calendar, owner.zones);
    for item in later {
        let mut part = item.part.to_editable();
        transfer.rename(&mut part);
        new.tree.items.push(IcalItem::Component(Box::new(part)));
    }
    let overrides = overrides.into_iter().map(|part| IcalItem::Component(Box::new(part)));
    new.tree.items.extend(overrides);
    state::set_attendee_exdates(&mut new, Some(series.part), &exdates, owner.zones);
    personal::keep_private(&mut new.tree, stored.calendar);
    transfer.define(&mut new);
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
    state::set_sender(&mut changed, state::sender(&new).as_deref());
    let mut declined = state::attendee_exdates(stored.calendar, owner.zones);
    let transfer = ZoneTransfer::new(message.calendar, stored.calendar, owner.zones);
    let (mut is_older, mut reinstated) = (true, Vec::new());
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
        if let (Some(id), Some(series)) = (item.recurrence_id, series)
            && series.excludes(id)
        {
            if declined.contains(&id)
                && personal::stays_declined(item, series.sequence, stored, owner)
            {
                continue;
            }
            reinstated.push(id);
        }
        transfer.rename(part);
        personal::keep_settings(part, item, stored, owner);
        if let Some(slot) = known.and_then(|known| component_at(&mut changed.tree, known.index)) {
            *slot = part.clone();
        } else if !push_override(&mut changed, part.clone()) {
            return Err(IgnoreReason::TooManyOverrides);
        }
    }
    if is_older {
        return Err(IgnoreReason::Outdated);
    }
    if let Some(series) = series.filter(|_| !reinstated.is_empty()) {
        let set = RecurrenceSet::new(stored.calendar, owner.zones);
        let reader = TimeReader::new(stored.calendar, owner.zones);
        if let Some(part) = component_at(&mut changed.tree, series.index) {
            remove_times(part, "EXDATE", &reader, |when| {
                reinstated.contains(&set.to_recurrence_id(when))
            });
        }
        declined.retain(|id| !reinstated.contains(id));
        state::set_attendee_exdates(&mut changed, Some(series.part), &declined, owner.zones);
    }
    transfer.define(&mut changed);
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
