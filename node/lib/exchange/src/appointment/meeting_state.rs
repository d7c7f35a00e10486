//! The state that scheduling has given a meeting on another server. Clients cannot set it, so a
//! patch does not have it.

use std::collections::HashMap;

use posthouse_groupware::{Calendar, js::InstanceUpdate};
use serde_json::Value;

use super::{AppointmentError, Attendee, Context, Event, details};

type Result<T> = std::result::Result<T, AppointmentError>;

/// The state of a meeting, or of one of its occurrences.
#[derive(Clone, Debug, Default)]
pub struct MeetingState {
    /// The attendees whose responses are set. Those whom the meeting lacks are ignored.
    pub attendees: Vec<Attendee>,
    pub is_cancelled: bool,
    /// The revision, with which later messages of the organizer are compared.
    pub sequence: i64,
}

impl MeetingState {
    /// Returns an event with this state.
    pub fn apply(&self, content: &[u8], context: Context<'_>) -> Result<Vec<u8>> {
        let calendar = Calendar::parse(content)?;
        let event = Event::new(&calendar, context)?;
        match self.changed(&event.record) {
            Some(record) => Ok(event.entry.update(&record, context.now)?),
            None => Ok(content.to_vec()),
        }
    }

    /// Returns a series in which the occurrences with these original starts have their own states.
    pub fn apply_to_occurrences(
        states: &[(i64, Self)],
        content: &[u8],
        context: Context<'_>,
    ) -> Result<Vec<u8>> {
        let calendar = Calendar::parse(content)?;
        let event = Event::new(&calendar, context)?;
        let update = |(original_start, state): &(i64, Self)| {
            let instance = event.entry.instance(event.key(*original_start))?;
            let record = state.changed(&event.entry.instance_to_json(instance))?;
            Some(InstanceUpdate { instance, record, extensions: Vec::new() })
        };
        let updates: Vec<_> = states.iter().filter_map(update).collect();
        match updates.is_empty() {
            true => Ok(content.to_vec()),
            false => Ok(event.entry.update_instances(updates, context.now)?),
        }
    }

    /// Returns the record with this state, or `None` if it already has it.
    fn changed(&self, old: &Value) -> Option<Value> {
        let address = |one: &Attendee| one.person.address.to_lowercase();
        let responses: HashMap<_, _> =
            self.attendees.iter().map(|one| (address(one), one.response)).collect();
        let mut record = old.clone();
        for (key, attendee) in details::attendees(old) {
            if let Some(response) = responses.get(&address(&attendee)) {
                details::write_response(&mut record["participants"][key], *response);
            }
        }
        if self.is_cancelled {
            record["status"] = "cancelled".into();
        }
        if self.sequence > old["sequence"].as_i64().unwrap_or(0) {
            record["sequence"] = self.sequence.into();
        }
        (record != *old).then_some(record)
    }
}

/// Returns an organizer's meeting with the mark that its invitations have been sent (RFC 6638
/// §3.2.9). Without it, a meeting to which nobody has responded counts as a draft.
pub fn with_sent_invitations(content: &[u8]) -> Vec<u8> {
    let mut marked = Vec::with_capacity(content.len());
    for line in content.split_inclusive(|byte| *byte == b'\n') {
        match line.strip_prefix(b"ATTENDEE") {
            Some(rest) => marked.extend(b"ATTENDEE;SCHEDULE-STATUS=1.1".iter().chain(rest)),
            None => marked.extend(line),
        }
    }
    marked
}
