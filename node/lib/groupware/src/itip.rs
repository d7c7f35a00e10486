//! Meetings: who is told what when an event changes, and what arriving messages change (RFC 5546, RFC 6638).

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

/// What a message about a meeting wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Come, or: it has changed.
    Request,
    /// It does not take place, or without you.
    Cancel,
    /// I come, or I do not.
    Reply,
}

impl Method {
    /// Its name in METHOD.
    pub fn name(self) -> &'static str {
        match self {
            Self::Request => "REQUEST",
            Self::Cancel => "CANCEL",
            Self::Reply => "REPLY",
        }
    }
}

/// A message that has to be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outgoing {
    /// What it wants.
    pub method: Method,
    /// Whether who gets it knew of the event before.
    pub is_update: bool,
    /// Address of the organiser, or of the guest who answers.
    pub from: String,
    /// Address of who has written it in that name, if somebody else has.
    pub by: Option<String>,
    /// Who gets it.
    pub to: Vec<String>,
    /// The object, with METHOD and time zones.
    pub object: Vec<u8>,
}

impl Outgoing {
    /// The same, written by a deputy (SENT-BY, RFC 5545 §3.2.18).
    pub fn sent_by(self, deputy: &str) -> Self {
        let Ok(calendar) = Calendar::parse(&self.object) else { return self };
        let mut changed = calendar.editable();
        let name = if self.method == Method::Reply { "ATTENDEE" } else { "ORGANIZER" };
        for at in 0..changed.tree.items.len() {
            let part = object::part_at(&mut changed.tree, at);
            // an answer has no other guest than who answers
            let lines = part.into_iter().flat_map(object::people_lines);
            for line in lines.filter(|line| Property(line).is(name)) {
                put_parameter(line, "SENT-BY", &format!("mailto:{deputy}"));
            }
        }
        let object = changed.to_bytes();
        Self { by: Some(deputy.to_owned()), object, ..self }
    }
}

/// What storing an object leads to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scheduled {
    /// What has to be stored instead of what was sent; `None`: that. Whoever sent it must not be told an ETag then.
    pub instead: Option<Vec<u8>>,
    /// What has to be sent.
    pub messages: Vec<Outgoing>,
    /// A guest has answered for the first time, and changed nothing else: `Schedule-Tag` stays. A program that has not seen the answer
    /// can save, and does not take it back.
    pub only_answers: bool,
}

/// Why a change is not allowed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// A guest moved a meeting.
    #[error("Only {0}, who organises this event, can change when it takes place.")]
    NotYours(String),
    /// The organiser was replaced.
    #[error("The organiser of an event cannot be changed.")]
    OtherOrganizer,
    /// Each guest would get another message.
    #[error(
        "The guests of this event are invited to its dates in more than {} different ways.",
        organizer::MAX_MESSAGES
    )]
    TooMany,
}

impl Refused {
    /// Name of the precondition that failed (RFC 6638 §3.2.4).
    pub fn condition(&self) -> &'static str {
        match self {
            Self::NotYours(_) | Self::OtherOrganizer => "allowed-attendee-scheduling-object-change",
            Self::TooMany => "allowed-organizer-scheduling-object-change",
        }
    }
}

/// Whose calendar it is, and when.
#[derive(Clone, Copy, Debug)]
pub struct Owner<'a> {
    /// All addresses, aliases too, in small letters.
    pub addresses: &'a [String],
    /// Zones, with that of the calendar.
    pub zones: &'a Zones,
    /// The present moment, in seconds since the Unix epoch.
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

/// What follows when the owner stores an object in place of another, or of none.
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

/// What follows when the owner removes an object. `answer` is false if the program asked to be silent (`Schedule-Reply: F`).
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

/// In whose name a message is written: that of its organiser or, if it is an answer, that of its guest.
pub fn author(message: &Calendar<'_>) -> Option<String> {
    let name = if message.whole().says("METHOD", "REPLY") { "ATTENDEE" } else { "ORGANIZER" };
    message.items().find_map(|item| people::address(item.first(name)?))
}

/// The single dates of a series that a message is about, by their moments; `None` if it is about all of it.
/// The recurrence IDs are resolved against `stored`.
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

/// The single dates of a series that the owner has declined.
pub fn declined_dates(calendar: &Calendar<'_>, owner: Owner<'_>) -> Vec<i64> {
    let meeting = Meeting::new(calendar, owner.zones);
    let declined = |item: &&meeting::Item<'_>| {
        item.guest(owner.addresses).is_some_and(|line| line.has("PARTSTAT", "DECLINED"))
    };
    meeting.items.iter().filter(declined).filter_map(|item| item.id).collect()
}

/// Whether the server sends messages for a line, or its program does that, or nobody (RFC 6638 §7.1).
fn is_ours(line: Property<'_>) -> bool {
    !line.has("SCHEDULE-AGENT", "CLIENT") && !line.has("SCHEDULE-AGENT", "NONE")
}

/// Addresses of everybody who is named in a calendar's items: organisers and guests.
pub fn people(calendar: &Calendar<'_>) -> Vec<String> {
    let organizers = calendar.items().filter_map(|item| item.first("ORGANIZER"));
    let mut all: Vec<String> = organizers.filter_map(people::address).collect();
    all.extend(guests(calendar));
    all.sort();
    all.dedup();
    all
}

/// Addresses of all guests of a calendar's items but its owner, for whoever wants to show them.
pub fn guests(calendar: &Calendar<'_>) -> Vec<String> {
    let lines = calendar.items().flat_map(|item| item.all("ATTENDEE"));
    let mut guests: Vec<String> = lines.filter_map(people::address).collect();
    guests.sort();
    guests.dedup();
    guests
}
