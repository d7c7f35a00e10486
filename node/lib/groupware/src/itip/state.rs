//! Scheduling state that the server records in a stored calendar object.
//!
//! The properties belong to the VCALENDAR component, whose properties are never copied into an iTIP message.

use ical::tree::line::IcalLine;

use super::{CalendarOwner, object::DateTimeFormat};
use crate::{
    calendar::Calendar,
    content_line::{Component, EditProperties, escape_text},
    date_time::{
        DateTimeValue, TimeBase, TimeReader, format_date_time, format_utc, parse_date_time,
    },
    recurrence::RecurrenceSet,
    time_zone::TimeZones,
};

/// The DTSTAMP of the last iTIP message sent for this object. It is recorded only if it was in the
/// future when the message was sent; see [`with_last_sent`].
const LAST_SENT: &str = "X-POSTHOUSE-LAST-SENT";
/// Digests of the most recent REQUEST messages that were applied, oldest first.
const RECEIVED: &str = "X-POSTHOUSE-RECEIVED";
/// An EXDATE that the attendee has added, as a local time of the recurrence set.
const ATTENDEE_EXDATE: &str = "X-POSTHOUSE-ATTENDEE-EXDATE";
/// The authenticated sender who delivered the invitation in the organizer's place.
const SENDER: &str = "X-POSTHOUSE-SENDER";
/// Marks a meeting with a change that the organizer's client will ask to be sent later.
const UNSENT_CHANGE: &str = "X-POSTHOUSE-UNSENT-CHANGE";
/// The maximum number of digests in [`RECEIVED`].
const MAX_RECEIVED: usize = 32;
/// The maximum number of [`ATTENDEE_EXDATE`] properties. Each one is checked against the recurrence
/// rule at every update.
pub(super) const MAX_ATTENDEE_EXDATES: usize = 1_000;

/// Returns the DTSTAMP for the next messages about `stored`, which is later than that of every earlier message.
///
/// Recipients order messages with equal SEQUENCE by DTSTAMP (RFC 5546 §2.1.5), whose resolution is one second. A burst of changes therefore
/// produces values that are a few seconds ahead of the clock.
pub fn next_stamp(stored: Option<&Calendar<'_>>, owner: CalendarOwner<'_>) -> i64 {
    let previous_stamp = stored.and_then(last_sent).max(owner.previous_stamp);
    CalendarOwner { previous_stamp, ..owner }.stamp()
}

/// Returns `object` with a record that messages with the DTSTAMP `stamp` were sent, or `None` if no
/// change is needed.
///
/// Only a DTSTAMP after `now` is recorded. Otherwise the object's modification time already serves
/// as an upper bound for it, so the client's bytes are usually stored unchanged.
pub fn with_last_sent(object: &Calendar<'_>, stamp: i64, now: i64) -> Option<Vec<u8>> {
    (stamp > now && last_sent(object) < Some(stamp)).then(|| {
        let mut changed = object.editable();
        changed.tree.set_property(LAST_SENT, &format_utc(stamp));
        changed.to_bytes()
    })
}

/// Returns whether a meeting has a change that its attendees have yet to receive.
pub fn has_unsent_change(object: &Calendar<'_>) -> bool {
    object.root().property(UNSENT_CHANGE).is_some()
}

/// Returns `object` with the mark of [`has_unsent_change`] set or removed.
pub fn with_unsent_change(object: &Calendar<'_>, is_unsent: bool) -> Vec<u8> {
    let mut changed = object.editable();
    match is_unsent {
        true => changed.tree.set_property(UNSENT_CHANGE, "TRUE"),
        false => changed.tree.remove_property(UNSENT_CHANGE),
    }
    changed.to_bytes()
}

pub(super) fn last_sent(calendar: &Calendar<'_>) -> Option<i64> {
    parse_date_time(&calendar.root().property(LAST_SENT)?.value()).map(|(at, ..)| at)
}

/// Returns the address that may update the event although it is not the organizer's.
pub(super) fn sender(calendar: &Calendar<'_>) -> Option<String> {
    calendar.root().text(SENDER).map(|address| address.trim().to_owned())
}

pub(super) fn set_sender(calendar: &mut Calendar<'_>, address: Option<&str>) {
    calendar.tree.remove_property(SENDER);
    if let Some(address) = address {
        calendar.tree.set_property(SENDER, &escape_text(address));
    }
}

/// Returns whether `message` was already applied to `stored`, or `None` if `stored` has no record of any message.
pub(super) fn was_received(stored: &Calendar<'_>, message: &Calendar<'_>) -> Option<bool> {
    let digest = digest(message);
    Some(stored.root().text(RECEIVED)?.split_whitespace().any(|known| known == digest))
}

/// Gives `new` the message history of `stored`, followed by `message`. Any history that the sender supplied is discarded.
pub(super) fn record_received(
    new: &mut Calendar<'_>,
    stored: Option<&Calendar<'_>>,
    message: &Calendar<'_>,
) {
    new.tree.remove_property(LAST_SENT);
    new.tree.remove_property(RECEIVED);
    if let Some(stamp) = stored.and_then(last_sent) {
        new.tree.set_property(LAST_SENT, &format_utc(stamp));
    }
    let digest = digest(message);
    let known = stored.and_then(|stored| stored.root().text(RECEIVED)).unwrap_or_default();
    let mut digests: Vec<&str> = known.split_whitespace().filter(|one| *one != digest).collect();
    digests.push(&digest);
    digests.drain(..digests.len().saturating_sub(MAX_RECEIVED));
    new.tree.set_property(RECEIVED, &digests.join(" "));
}

/// Returns the FNV-1a hash of the message's components. The hash need not be cryptographic: only
/// the organizer could exploit a collision, and only to suppress their own update.
fn digest(message: &Calendar<'_>) -> String {
    let bytes = message.items().flat_map(|item| item.0.to_bytes());
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    format!("{:016x}", bytes.fold(0xcbf2_9ce4_8422_2325, step))
}

/// Returns the recurrence IDs that the attendee, rather than the organizer, has excluded, in ascending order.
pub(super) fn attendee_exdates(calendar: &Calendar<'_>, zones: &TimeZones) -> Vec<i64> {
    if calendar.root().property(ATTENDEE_EXDATE).is_none() {
        return Vec::new();
    }
    let series = RecurrenceSet::new(calendar, zones);
    let times = calendar
        .root()
        .properties_named(ATTENDEE_EXDATE)
        .filter_map(|line| parse_date_time(&line.value()));
    let id = |(local, is_date, _)| {
        series.to_recurrence_id(&DateTimeValue { local, is_date, base: TimeBase::Floating })
    };
    let mut ids: Vec<i64> = times.take(MAX_ATTENDEE_EXDATES).map(id).collect();
    ids.sort_unstable();
    ids
}

/// Replaces the record of the attendee's exclusions with `ids`, which are recurrence IDs of the master component `master`.
pub(super) fn set_attendee_exdates(
    calendar: &mut Calendar<'_>,
    master: Option<Component<'_>>,
    ids: &[i64],
    zones: &TimeZones,
) {
    calendar.tree.remove_property(ATTENDEE_EXDATE);
    let form =
        master.and_then(|master| DateTimeFormat::new(master, &TimeReader::new(calendar, zones)));
    let Some(form) = form else { return };
    for id in ids {
        calendar.tree.push_line(IcalLine::text(
            ATTENDEE_EXDATE,
            format_date_time(form.local(*id, zones), false),
        ));
    }
}
