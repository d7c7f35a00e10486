//! The meetings and the scheduling mail of clients that send that mail themselves.

use jiff::Timestamp;

use super::{Refusal, Result, Wire, content::compact_time};
use crate::{
    facts::{Event, Fact, Item, Topic},
    script::{Action, Field, Place, Response, Role, Word},
};

/// The result of a user's action in the client.
pub(super) struct Change {
    pub(super) event: Event,
    pub(super) is_deleted: bool,
    /// The method of the message that the client sends.
    pub(super) method: Option<&'static str>,
    /// The addresses in the client's copy, which it keeps when their owners are renamed.
    pub(super) addresses: Vec<String>,
}

/// Returns the meeting and the calendar that an action concerns.
pub(super) fn target(action: &Action) -> (u32, Place) {
    match *action {
        Action::Invite { id, at, .. }
        | Action::Edit { id, at, .. }
        | Action::Answer { id, at, .. }
        | Action::Cancel { id, at } => (id, at),
        _ => unreachable!(),
    }
}

impl Change {
    /// Applies an action to the client's copy, which is among `facts` unless the meeting is new.
    pub(super) fn new(action: &Action, facts: Vec<Fact>) -> Result<Self> {
        let (id, at) = target(action);
        let known = facts.into_iter().find_map(|Fact(_, item)| match item {
            Item::Event(event) if event.topic.is_some_and(|topic| topic.id == id) => Some(event),
            _ => None,
        });
        let mut event = match *action {
            Action::Invite { ref to, hour, private, .. } => Event {
                topic: Some(Topic::new(id)),
                hour,
                is_private: private,
                organizer: Some(at.mailbox),
                attendees: to.iter().map(|who| (*who, Response::Pending)).collect(),
                ..Event::default()
            },
            _ => known.ok_or(Refusal("no copy".into()))?,
        };
        let method = match *action {
            Action::Edit { field, value, .. } => {
                match field {
                    Field::Hour => {
                        event.hour = value;
                        event.attendees.values_mut().for_each(|one| *one = Response::Pending);
                    }
                    Field::Title => event.topic = Some(Topic { id, version: value }),
                    Field::Location => event.location = Some(value),
                    Field::Reminder => event.reminder = Some(value),
                }
                (field != Field::Reminder).then_some("REQUEST")
            }
            Action::Answer { response, .. } => {
                event.attendees.insert(at.mailbox, response);
                Some("REPLY")
            }
            Action::Cancel { .. } if event.organizer == Some(at.mailbox) => Some("CANCEL"),
            Action::Cancel { .. } => {
                let before = event.attendees.insert(at.mailbox, Response::Declined);
                matches!(before, Some(Response::Accepted | Response::Tentative)).then_some("REPLY")
            }
            _ => Some("REQUEST"),
        };
        let is_deleted = matches!(action, Action::Cancel { .. });
        Ok(Self { event, is_deleted, method, addresses: Vec::new() })
    }

    /// Returns the address under which the meeting lists a participant.
    pub(super) fn address(&self, wire: &Wire, who: Role) -> String {
        let stored = self.addresses.iter().find(|one| wire.role(one) == Some(who));
        stored.cloned().unwrap_or_else(|| wire.recipient(who, self.event.topic.unwrap().id))
    }

    pub(super) fn recipients(&self) -> Vec<Role> {
        match self.method {
            Some("REPLY") => Vec::from_iter(self.event.organizer),
            _ => self.event.attendees.keys().copied().collect(),
        }
    }

    /// Returns the properties of the event, other than its participants.
    pub(super) fn lines(&self, uid: &str) -> Vec<String> {
        let event = &self.event;
        let mut lines = vec![
            format!("UID:{uid}"),
            format!("DTSTAMP:{}", Timestamp::now().strftime("%Y%m%dT%H%M%SZ")),
            format!("DTSTART:{}", compact_time(event.hour)),
            format!("DTEND:{}", compact_time(event.hour + 1)),
            format!("SUMMARY:{}", event.topic.unwrap()),
            format!("CLASS:{}", if event.is_private { "PRIVATE" } else { "PUBLIC" }),
        ];
        lines.extend(event.location.map(|location| format!("LOCATION:{location}")));
        lines
    }

    /// Returns the email, if there is one. The client does not know the SEQUENCE, and names no
    /// replies in a request.
    pub(super) fn email(&self, wire: &Wire, product: &str, uid: &str) -> Option<String> {
        let method = self.method?;
        let id = self.event.topic?.id;
        let mut lines = self.lines(uid);
        lines.push("SEQUENCE:0".into());
        lines.push(format!("ORGANIZER:mailto:{}", self.address(wire, self.event.organizer?)));
        for (&who, &response) in &self.event.attendees {
            let address = self.address(wire, who);
            if method != "REPLY" {
                lines.push(format!("ATTENDEE;RSVP=TRUE:mailto:{address}"));
            } else if who == wire.user {
                lines.push(format!("ATTENDEE;PARTSTAT={}:mailto:{address}", partstat(response)));
            }
        }
        Some(format!(
            "From: {}\r\nTo: {}\r\nSubject: {}\r\n{}MIME-Version: 1.0\r\n\
             Content-Type: text/calendar; charset=utf-8; method={method}\r\n\r\n{}",
            wire.address(wire.user),
            Vec::from_iter(self.recipients().into_iter().map(|who| wire.recipient(who, id)))
                .join(", "),
            self.event.topic?,
            if self.event.is_private { "Sensitivity: Private\r\n" } else { "" },
            object(&format!("PRODID:{product}\r\nMETHOD:{method}"), &lines),
        ))
    }
}

pub(super) fn partstat(response: Response) -> String {
    response.word().to_uppercase().replace("PENDING", "NEEDS-ACTION")
}

pub(super) fn object(head: &str, lines: &[String]) -> String {
    format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\n{head}\r\nBEGIN:VEVENT\r\n{}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
        lines.join("\r\n")
    )
}
