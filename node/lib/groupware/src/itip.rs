//! iTIP scheduling (RFC 5546, RFC 6638): generates the messages that a change to an event requires,
//! and applies incoming messages.

mod answer;
mod guest;
mod meeting;
pub(crate) mod object;
mod organizer;
mod personal;
mod receive;
mod state;

#[cfg(test)]
mod tests;

pub use answer::{Answer, answered};
pub use receive::{Ignored, Received, receive};
pub use state::{next_stamp, with_last_sent};

use crate::{
    calendar::Calendar,
    lines::{Property, put_parameter},
    people,
    zones::Zones,
};
use meeting::Meeting;

/// The method of an iTIP message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// An invitation or an update.
    Request,
    /// The event is cancelled, or the recipient is removed from it.
    Cancel,
    /// An attendee's participation status.
    Reply,
}

impl Method {
    /// Returns the value of the METHOD property.
    pub fn name(self) -> &'static str {
        match self {
            Self::Request => "REQUEST",
            Self::Cancel => "CANCEL",
            Self::Reply => "REPLY",
        }
    }
}

/// An iTIP message to be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outgoing {
    pub method: Method,
    /// Whether the recipients already know the event.
    pub is_update: bool,
    /// The address of the organizer, or of the replying attendee.
    pub from: String,
    /// The address of the delegate who acts on behalf of `from`, if any.
    pub by: Option<String>,
    /// The recipient addresses.
    pub to: Vec<String>,
    /// The iCalendar object, including METHOD and time zones.
    pub object: Vec<u8>,
}

impl Outgoing {
    /// Marks the message as sent by a delegate (SENT-BY, RFC 5545 §3.2.18).
    pub fn sent_by(self, deputy: &str) -> Self {
        let Ok(calendar) = Calendar::parse(&self.object) else { return self };
        let mut changed = calendar.editable();
        let name = if self.method == Method::Reply { "ATTENDEE" } else { "ORGANIZER" };
        for at in 0..changed.tree.items.len() {
            let part = object::part_at(&mut changed.tree, at);
            // A reply lists only the replying attendee.
            let lines = part.into_iter().flat_map(object::people_lines);
            for line in lines.filter(|line| Property(line).is(name)) {
                put_parameter(line, "SENT-BY", &format!("mailto:{deputy}"));
            }
        }
        let object = changed.to_bytes();
        Self { by: Some(deputy.to_owned()), object, ..self }
    }
}

/// The scheduling effects of storing an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scheduled {
    /// The data to store in place of the request body, or `None` to store the body unchanged. If
    /// the data is replaced, the client must not be sent an ETag.
    pub instead: Option<Vec<u8>>,
    /// The messages to send.
    pub messages: Vec<Outgoing>,
    /// Whether the only change is an attendee's first reply. `Schedule-Tag` then stays the same, so
    /// a client that has not seen the reply can still save, and does not revert it.
    pub only_answers: bool,
}

/// The reason why a change to a scheduling object is not allowed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// An attendee tried to change the time of a meeting. The value is the organizer's address.
    #[error("Only {0}, who organises this event, can change when it takes place.")]
    NotYours(String),
    #[error("The organiser of an event cannot be changed.")]
    OtherOrganizer,
    /// The change would need too many distinct messages, or messages that are too large in total.
    #[error(
        "The guests of this event are invited to its dates in more than {} different ways.",
        organizer::MAX_MESSAGES
    )]
    TooMany,
}

impl Refused {
    /// Returns the name of the failed precondition (RFC 6638 §3.2.4).
    pub fn condition(&self) -> &'static str {
        match self {
            Self::NotYours(_) | Self::OtherOrganizer => "allowed-attendee-scheduling-object-change",
            Self::TooMany => "allowed-organizer-scheduling-object-change",
        }
    }
}

/// The owner of the calendar, with the time context of the operation.
#[derive(Clone, Copy, Debug)]
pub struct Owner<'a> {
    /// All of the owner's addresses, including aliases, in lower case.
    pub addresses: &'a [String],
    /// The time zones, with that of the calendar as the default.
    pub zones: &'a Zones,
    /// The current time, in seconds since the Unix epoch.
    pub now: i64,
    /// The modification time of the stored object, or another upper bound for the DTSTAMP of earlier messages about it. See [`next_stamp`].
    pub previous: Option<i64>,
}

impl Owner<'_> {
    /// Returns the DTSTAMP of the messages that are generated now.
    fn stamp(&self) -> i64 {
        self.previous.map_or(self.now, |previous| self.now.max(previous.saturating_add(1)))
    }

    fn is(&self, address: Option<&String>) -> bool {
        address.is_some_and(|address| self.addresses.contains(address))
    }
}

/// Computes the scheduling effects of storing `new`, which replaces `old` if there is one.
pub fn stored(
    old: Option<&Calendar<'_>>,
    new: &Calendar<'_>,
    owner: Owner<'_>,
) -> Result<Scheduled, Refused> {
    let last_sent = old.and_then(state::last_sent);
    let owner = Owner { previous: owner.previous.max(last_sent), ..owner };
    let old = old.map(|old| Meeting::new(old, owner.zones));
    let new = Meeting::new(new, owner.zones);
    let before = old.as_ref().and_then(|old| old.organizer.as_ref());
    let after = new.organizer.as_ref();
    let mut scheduled = match (owner.is(before), owner.is(after)) {
        (false, true) if before.is_some() => Err(Refused::OtherOrganizer),
        (true, false) if after.is_some() => Err(Refused::OtherOrganizer),
        (true, _) | (_, true) => organizer::stored(old.as_ref(), &new, owner),
        _ if after.is_some() => guest::stored(old.as_ref(), &new, owner),
        _ => Ok(Scheduled::default()),
    }?;
    // The record is carried over even if nothing is sent, because clients discard properties that they do not know.
    let last_sent = if scheduled.messages.is_empty() { last_sent } else { Some(owner.stamp()) };
    if let Some(stamp) = last_sent.filter(|stamp| *stamp > owner.now) {
        let changed = scheduled.instead.as_deref().and_then(|text| Calendar::parse(text).ok());
        let recorded = with_last_sent(changed.as_ref().unwrap_or(new.calendar), stamp, owner.now);
        scheduled.instead = recorded.or(scheduled.instead);
    }
    Ok(scheduled)
}

/// Returns the messages to send when the owner removes an object. `send_reply` is false if the
/// client sent `Schedule-Reply: F`.
pub fn removed(
    old: &Calendar<'_>,
    owner: Owner<'_>,
    answer: bool,
) -> Result<Vec<Outgoing>, Refused> {
    let owner = Owner { previous: owner.previous.max(state::last_sent(old)), ..owner };
    let old = Meeting::new(old, owner.zones);
    match &old.organizer {
        Some(organizer) if owner.addresses.contains(organizer) => organizer::removed(&old, owner),
        Some(_) if answer => Ok(guest::removed(&old, owner)),
        _ => Ok(Vec::new()),
    }
}

/// Returns the address on whose behalf a message is sent: the attendee for a REPLY, and the
/// organizer otherwise.
pub fn author(message: &Calendar<'_>) -> Option<String> {
    let name = if message.whole().says("METHOD", "REPLY") { "ATTENDEE" } else { "ORGANIZER" };
    message.items().find_map(|item| people::address(item.first(name)?))
}

/// Returns the recurrence IDs of the instances that a message concerns, or `None` if it concerns
/// the whole event. The recurrence IDs are resolved against `stored`.
pub fn single_dates(
    message: &Calendar<'_>,
    stored: &Calendar<'_>,
    zones: &Zones,
) -> Option<Vec<i64>> {
    let meeting = Meeting::resolved(message, Some(stored), zones);
    match meeting.series() {
        Some(_) => None,
        None => Some(meeting.items.iter().filter_map(|item| item.id).collect()),
    }
}

/// Returns the recurrence IDs of the overrides that the owner has declined.
pub fn declined_dates(calendar: &Calendar<'_>, owner: Owner<'_>) -> Vec<i64> {
    let meeting = Meeting::new(calendar, owner.zones);
    let declined = |item: &&meeting::Item<'_>| {
        item.guest(owner.addresses).is_some_and(|line| line.has("PARTSTAT", "DECLINED"))
    };
    meeting.items.iter().filter(declined).filter_map(|item| item.id).collect()
}

/// Returns whether the server is the scheduling agent for an ORGANIZER or ATTENDEE property
/// (RFC 6638 §7.1).
fn is_ours(line: Property<'_>) -> bool {
    !line.has("SCHEDULE-AGENT", "CLIENT") && !line.has("SCHEDULE-AGENT", "NONE")
}

/// Returns the sorted, distinct addresses of all organizers and attendees.
pub fn people(calendar: &Calendar<'_>) -> Vec<String> {
    let organizers = calendar.items().filter_map(|item| item.first("ORGANIZER"));
    let mut all: Vec<String> = organizers.filter_map(people::address).collect();
    all.extend(guests(calendar));
    all.sort();
    all.dedup();
    all
}

/// Returns the sorted, distinct addresses of all attendees.
pub fn guests(calendar: &Calendar<'_>) -> Vec<String> {
    let lines = calendar.items().flat_map(|item| item.all("ATTENDEE"));
    let mut guests: Vec<String> = lines.filter_map(people::address).collect();
    guests.sort();
    guests.dedup();
    guests
}
