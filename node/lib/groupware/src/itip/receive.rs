//! Applies incoming iTIP messages to a calendar. Messages may arrive in any order and more than
//! once.

use ical::tree::cst::{IcalCst, IcalItem};

use super::{
    Owner,
    meeting::{Item, Meeting},
    object::{ANSWERED, exception, part_at, people_lines},
    personal, state,
};
use crate::{
    calendar::{Calendar, MAX_COMPONENTS},
    lines::{Component, Edit, Property, put_parameter},
    people,
    series::Series,
    when::{read, utc},
};

/// The result of processing an incoming message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Received {
    /// The calendar must be updated.
    Store {
        /// The object to store, which replaces the existing one if there is one.
        object: Vec<u8>,
        /// Whether only the participation status of attendees has changed. `Schedule-Tag` then
        /// stays the same (RFC 6638 §3.2.10), so a client that has not seen the replies can still
        /// save.
        only_answers: bool,
    },
    /// The calendar is unchanged.
    Nothing(Ignored),
}

/// The reason why a message has no effect, for logging and troubleshooting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Ignored {
    /// The method only informs or proposes, as PUBLISH and COUNTER do.
    #[error("This kind of message is only shown.")]
    OnlyShown,
    #[error("There is no event in the message, or it has no UID.")]
    NoEvent,
    #[error("It was not sent by the organiser of the event.")]
    NotTheOrganizer,
    /// The reply comes from an address that is not an attendee.
    #[error("The answer comes from somebody who is not invited.")]
    NotInvited,
    /// The event or instance is not in the calendar.
    #[error("The event is not in the calendar.")]
    Unknown,
    /// A newer message has already been applied.
    #[error("The calendar has a newer version of the event already.")]
    Older,
    /// The message is a duplicate or changes nothing.
    #[error("The calendar says the same already.")]
    Same,
    /// The object has reached its limit of overrides.
    #[error("The event has more exceptions than a calendar can keep.")]
    TooMany,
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
    owner: Owner<'_>,
) -> Received {
    let method = message.whole().text("METHOD").unwrap_or_default().trim().to_ascii_uppercase();
    let sender = sender.trim().to_lowercase();
    let meeting = Meeting::resolved(message, stored, owner.zones);
    if meeting.items.is_empty() || message.uid().is_none() {
        return Received::Nothing(Ignored::NoEvent);
    }
    let stored = stored.map(|stored| Meeting::resolved(stored, Some(message), owner.zones));
    let changed = match method.as_str() {
        "REQUEST" => request(&meeting, stored.as_ref(), &sender, owner),
        "CANCEL" => cancel(&meeting, stored.as_ref(), &sender, owner),
        "REPLY" => reply(&meeting, stored.as_ref(), &sender, owner),
        _ => Err(Ignored::OnlyShown),
    };
    let object = match changed {
        Ok(object) => object,
        Err(ignored) => return Received::Nothing(ignored),
    };
    let only_answers = stored.as_ref().is_some_and(|stored| {
        Calendar::parse(&object).is_ok_and(|new| Meeting::new(&new, owner.zones).is_like(stored))
    });
    match stored {
        Some(stored) if stored.calendar.to_bytes() == object => Received::Nothing(Ignored::Same),
        _ => Received::Store { object, only_answers },
    }
}

/// Returns whether the sender is the organizer or the organizer's delegate, and the organizer is
/// unchanged.
fn is_from_organizer(meeting: &Meeting<'_>, stored: Option<&Meeting<'_>>, sender: &str) -> bool {
    let organizer = meeting.organizer.as_deref();
    let line = meeting.items.iter().find_map(|item| item.part.first("ORGANIZER"));
    let known =
        stored.map(|stored| stored.items.iter().find_map(|one| one.part.first("ORGANIZER")));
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
    let is_near = || organizer.and_then(domain).is_some_and(|house| domain(sender) == Some(house));
    is_same && (organizer == Some(sender) || (acts_for && is_near()))
}

/// Returns the key that orders versions: SEQUENCE, then DTSTAMP.
fn age(item: &Item<'_>) -> (i64, String) {
    (item.sequence, stamp(item.part))
}

/// Returns DTSTAMP in a canonical form that can be compared as text, or an empty string if there is
/// none.
pub(super) fn stamp(part: Component<'_>) -> String {
    let stamp = part.first("DTSTAMP").and_then(|line| read(&line.value()));
    stamp.map(|(at, ..)| utc(at)).unwrap_or_default()
}

/// Returns whether SEQUENCE and DTSTAMP give no order for two versions of a component.
fn is_tie(item: &Item<'_>, known: &Item<'_>) -> bool {
    !stamp(item.part).is_empty() && age(item) == age(known)
}

/// Returns whether an override is only a copy of the master component that holds the attendee's settings. Its SEQUENCE is then that of the
/// series, which cannot be compared with the SEQUENCE that Exchange assigns to the instance.
fn is_derived(known: &Item<'_>, series: Option<&Item<'_>>) -> bool {
    series.is_some_and(|series| age(known) == age(series) && known.is_regular(series))
}

/// Returns whether a REQUEST that ties with the stored version is a duplicate, rather than a second change within the same second.
fn is_duplicate(message: &Meeting<'_>, stored: &Meeting<'_>) -> bool {
    let is_stored = |item: &Item<'_>| {
        let Some(known) = stored.counterpart(item.id) else { return false };
        let is_excluded = |id: &i64| known.timing.excluded.binary_search(id).is_ok();
        match item.id {
            Some(id) if known.id.is_none() => item.is_regular(known) || is_excluded(&id),
            _ => known.is_like(item) && item.timing.excluded.iter().all(is_excluded),
        }
    };
    // The contents are compared only if the object has no digests, because a client has created or rewritten it.
    state::was_received(stored.calendar, message.calendar).unwrap_or_else(|| {
        let attendees = super::guests(stored.calendar);
        let is_listed = |address: &String| attendees.binary_search(address).is_ok();
        message.items.iter().all(is_stored) && super::guests(message.calendar).iter().all(is_listed)
    })
}

fn request(
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    sender: &str,
    owner: Owner<'_>,
) -> Result<Vec<u8>, Ignored> {
    // The owner's own invitation comes back when a mailing list is invited.
    if owner.is(message.organizer.as_ref()) {
        return Err(Ignored::Same);
    }
    if !is_from_organizer(message, stored, sender) {
        return Err(Ignored::NotTheOrganizer);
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
        parts.for_each(|part| say(part, "NEEDS-ACTION", owner));
        state::set_attendee_exdates(&mut new, None, &[], owner.zones);
        return Ok(finished(new, message, None, owner));
    };
    let is_duplicate = is_duplicate(message, stored);
    // A cancellation wins a tie.
    let is_known = |item: &Item<'_>, known: &Item<'_>| {
        is_tie(item, known) && (is_duplicate || known.is_cancelled)
    };
    match (message.series(), stored.series()) {
        (Some(series), Some(before)) if age(series) < age(before) => Err(Ignored::Older),
        (Some(series), Some(before)) if is_known(series, before) => Err(Ignored::Same),
        (Some(series), before) => {
            // An override from the same second arrived in a message of its own, unless the stored master component is from that second too.
            let sent = stamp(series.part);
            let keeps_ties = !sent.is_empty() && before.is_none_or(|old| stamp(old.part) != sent);
            let is_later = |stamp: String| stamp > sent || (keeps_ties && stamp == sent);
            // Overrides that were sent after this version of the master component are kept.
            let later = stored.items.iter().filter(|item| {
                item.id.is_some_and(|id| {
                    is_later(stamp(item.part))
                        && message.exception(id).is_none_or(|other| age(other) < age(item))
                })
            });
            let mut later: Vec<&Item<'_>> = later.collect();
            let is_kept = |id: i64| later.iter().any(|later| later.id == Some(id));
            let overrides = personal::overrides((message, &new), stored, is_kept, owner);
            let exdates = personal::keep_exdates((message, &mut new), stored, owner);
            let is_excluded = |item: &Item<'_>| item.id.is_some_and(|id| exdates.contains(&id));
            later.retain(|item| !is_excluded(item));
            for item in &message.items {
                let before = stored.counterpart(item.id);
                let is_replaced = later.iter().any(|later| later.id == item.id);
                if let Some(part) = part_at(&mut new.tree, item.at).filter(|_| !is_replaced) {
                    personal::keep(part, item, before, owner);
                }
            }
            let replaced: Vec<usize> = (message.items.iter())
                .filter(|item| is_excluded(item) || later.iter().any(|later| later.id == item.id))
                .map(|item| item.at)
                .collect();
            let mut at = 0;
            new.tree.items.retain(|_| {
                at += 1;
                !replaced.contains(&(at - 1))
            });
            let later =
                later.into_iter().map(|item| IcalItem::Component(Box::new(item.part.copy())));
            new.tree.items.extend(later);
            let overrides = overrides.into_iter().map(|part| IcalItem::Component(Box::new(part)));
            new.tree.items.extend(overrides);
            state::set_attendee_exdates(&mut new, Some(series.part), &exdates, owner.zones);
            personal::keep_private(&mut new, stored);
            Ok(finished(new, message, Some(stored), owner))
        }
        // The message updates individual instances, and the rest of the stored object is kept.
        (None, series) => {
            let mut changed = stored.calendar.editable();
            let mut is_older = true;
            for item in &message.items {
                let known = item.id.and_then(|id| stored.exception(id));
                let is_stale = match (known, series) {
                    (Some(known), _) if is_known(item, known) => true,
                    (Some(known), _) if !is_derived(known, series) => age(item) < age(known),
                    (_, Some(series)) => stamp(item.part) < stamp(series.part),
                    (_, None) => false,
                };
                let Some(part) = part_at(&mut new.tree, item.at).filter(|_| !is_stale) else {
                    continue;
                };
                is_older = false;
                personal::keep(part, item, known.or(series), owner);
                let part = IcalItem::Component(Box::new(part.clone()));
                let count = changed.tree.items.len();
                match known.and_then(|known| changed.tree.items.get_mut(known.at)) {
                    Some(place) => *place = part,
                    None if count >= MAX_COMPONENTS => return Err(Ignored::TooMany),
                    None => changed.tree.items.push(part),
                }
            }
            if is_older {
                return Err(Ignored::Older);
            }
            Ok(finished(changed, message, Some(stored), owner))
        }
    }
}

/// Returns the data to store: without METHOD, and with all required time zones.
fn finished(
    mut calendar: Calendar<'_>,
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    owner: Owner<'_>,
) -> Vec<u8> {
    state::record_received(&mut calendar, stored.map(|stored| stored.calendar), message.calendar);
    calendar.tree.drop("METHOD");
    owner.zones.complete(&mut calendar.tree, owner.now);
    // Any text around the VCALENDAR in the email is dropped.
    calendar.tree.to_bytes()
}

/// Sets the owner's participation status.
pub(super) fn say(part: &mut IcalCst<'_>, answer: &str, owner: Owner<'_>) {
    for line in people_lines(part) {
        let mine = Property(line);
        if mine.is("ATTENDEE") && people::is_one_of(mine, owner.addresses) {
            put_parameter(line, "PARTSTAT", answer);
        }
    }
}

fn cancel(
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    sender: &str,
    owner: Owner<'_>,
) -> Result<Vec<u8>, Ignored> {
    let stored = stored.ok_or(Ignored::Unknown)?;
    if !is_from_organizer(message, Some(stored), sender) || owner.is(stored.organizer.as_ref()) {
        return Err(Ignored::NotTheOrganizer);
    }
    let mut changed = stored.calendar.editable();
    let mut is_older = true;
    for item in &message.items {
        let known = item.id.and_then(|id| stored.exception(id));
        // Exchange keeps a separate SEQUENCE for each instance, so only DTSTAMP can order an
        // instance against the master component.
        let numbered = known.filter(|known| !is_derived(known, stored.series()));
        let is_stale = match (item.id, numbered, stored.series()) {
            (Some(_), None, Some(series)) => {
                !stamp(item.part).is_empty() && stamp(item.part) < stamp(series.part)
            }
            (_, known, series) => {
                known.or(series).is_some_and(|known| match stamp(item.part).is_empty() {
                    true => item.sequence < known.sequence,
                    false => age(item) < age(known),
                })
            }
        };
        if is_stale {
            continue;
        }
        is_older = false;
        let mut call_off = |at: usize| {
            if let Some(part) = part_at(&mut changed.tree, at) {
                off(part, item);
            }
        };
        match (item.id, known, stored.series()) {
            (None, ..) => stored.items.iter().for_each(|item| call_off(item.at)),
            (_, Some(known), _) => call_off(known.at),
            (Some(id), None, Some(series)) => {
                let part = exception(stored.calendar, series.part.0, id, owner.zones);
                let mut part = part.ok_or(Ignored::Unknown)?;
                off(&mut part, item);
                if changed.tree.items.len() >= MAX_COMPONENTS {
                    return Err(Ignored::TooMany);
                }
                changed.tree.items.push(IcalItem::Component(Box::new(part)));
            }
            (Some(_), None, None) => return Err(Ignored::Unknown),
        }
    }
    if is_older { Err(Ignored::Older) } else { Ok(changed.to_bytes()) }
}

/// Marks a component as cancelled. The component stays in the calendar so that the user can still
/// find it.
fn off(part: &mut IcalCst<'_>, message: &Item<'_>) {
    part.put("STATUS", "CANCELLED");
    part.put("TRANSP", "TRANSPARENT");
    part.put("SEQUENCE", &message.sequence.to_string());
    if !stamp(message.part).is_empty() {
        part.put("DTSTAMP", &stamp(message.part));
    }
}

/// The PARTSTAT values that are accepted in a reply.
const ANSWERS: [&str; 6] =
    ["ACCEPTED", "DECLINED", "TENTATIVE", "DELEGATED", "COMPLETED", "IN-PROCESS"];

fn reply(
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    sender: &str,
    owner: Owner<'_>,
) -> Result<Vec<u8>, Ignored> {
    let stored = stored.ok_or(Ignored::Unknown)?;
    // Exchange omits ORGANIZER from replies, so the UID and the attendee must suffice.
    if !owner.is(stored.organizer.as_ref()) {
        return Err(Ignored::NotTheOrganizer);
    }
    let sender = [sender.to_owned()];
    let mut changed = stored.calendar.editable();
    let mut ignored = Some(Ignored::NotInvited);
    for item in &message.items {
        let Some(known) = stored.counterpart(item.id) else { continue };
        let (Some(answer), Some(asked)) = (item.guest(&sender), known.guest(&sender)) else {
            continue;
        };
        let status = answer.parameter("PARTSTAT").unwrap_or_default().trim().to_ascii_uppercase();
        if !ANSWERS.contains(&&*status) {
            continue;
        }
        if is_outdated(item, known, asked) {
            ignored = ignored.and(Some(Ignored::Older));
            continue;
        }
        let version = reply_version(item, asked, &status);
        let mut places = vec![known.at];
        if let (Some(id), None) = (item.id, known.id) {
            if !Series::new(stored.calendar, owner.zones).has(id) {
                ignored = ignored.and(Some(Ignored::Unknown));
                continue;
            }
            let part = exception(stored.calendar, known.part.0, id, owner.zones);
            let part = IcalItem::Component(Box::new(part.ok_or(Ignored::Unknown)?));
            if changed.tree.items.len() >= MAX_COMPONENTS {
                return Err(Ignored::TooMany);
            }
            places = vec![changed.tree.items.len()];
            changed.tree.items.push(part);
        } else if item.id.is_none() {
            // A reply for the master component also applies to the overrides that have no reply of
            // their own.
            let is_open = |line: Property<'_>| line.has("PARTSTAT", "NEEDS-ACTION");
            let others = stored.items.iter().filter(|item| item.id.is_some());
            places.extend(
                others.filter(|item| item.guest(&sender).is_some_and(is_open)).map(|item| item.at),
            );
        }
        for at in places {
            for line in part_at(&mut changed.tree, at).into_iter().flat_map(people_lines) {
                let guest = Property(line);
                if guest.is("ATTENDEE") && people::is_one_of(guest, &sender) {
                    put_parameter(line, "PARTSTAT", &status);
                    put_parameter(line, "RSVP", "");
                    put_parameter(line, ANSWERED, &version);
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
fn reply_version(reply: &Item<'_>, asked: Property<'_>, status: &str) -> String {
    let (stamp, recorded) = (stamp(reply.part), asked.parameter(ANSWERED).unwrap_or_default());
    if stamp.is_empty() || !recorded.starts_with(&stamp) {
        stamp
    } else if asked.has("PARTSTAT", status) {
        recorded.into_owned()
    } else {
        format!("{stamp}-{status}")
    }
}

/// Returns whether the attendee has sent a newer reply, or this reply refers to the event before it
/// was rescheduled.
fn is_outdated(answer: &Item<'_>, known: &Item<'_>, asked: Property<'_>) -> bool {
    let start = answer.timing.start;
    let is_other_time = match answer.id {
        Some(id) if known.id.is_none() => start.is_some_and(|(at, _)| at != id),
        _ => start.is_some() && start != known.timing.start,
    };
    // A reply for the series does not supersede an earlier reply for one instance.
    let recorded = asked.parameter(ANSWERED).filter(|_| answer.id == known.id).unwrap_or_default();
    // SEQUENCE alone is not conclusive, because some clients increment it on every save.
    stamp(answer.part).as_str() < recorded.split('-').next().unwrap_or_default()
        || (answer.sequence < known.sequence && is_other_time)
}
