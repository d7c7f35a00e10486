//! Records proposals of a new time in the organizer's copy. Like other scheduling state, they are
//! properties of the VCALENDAR component, which no iTIP message carries.

use ical::tree::line::IcalLine;
use serde::{Deserialize, Serialize};

use super::{CalendarOwner, IgnoreReason, counter::original_start, meeting::Meeting};
use crate::{
    calendar::Calendar,
    content_line::{EditProperties, escape_text},
    filter::TimeRange,
    recurrence::{Instance, RecurrenceSet},
    time_zone::TimeZones,
};

const PROPOSAL: &str = "X-POSTHOUSE-PROPOSAL";
/// The maximum number of proposals in one object. The oldest give way.
const MAX_PROPOSALS: usize = 50;
const MAX_COMMENT_CHARS: usize = 1_000;
/// The end of the year 9999. A client can store any value in the property.
const LAST_TIME: i64 = 253_402_300_799;

/// An attendee's latest proposal for one instance. Times are seconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    pub attendee: String,
    pub recurrence_id: Option<i64>,
    pub start: i64,
    pub end: i64,
    pub comment: String,
    pub is_declined: bool,
    /// The start and end that the instance had when the proposal arrived.
    replaces: (i64, i64),
    /// The times are stored as local times, because a day begins in the reader's zone.
    is_all_day: bool,
}

impl Proposal {
    fn converted(mut self, convert: impl Fn(i64) -> i64) -> Self {
        if self.is_all_day {
            self.recurrence_id = self.recurrence_id.map(&convert);
            (self.start, self.end) = (convert(self.start), convert(self.end));
            self.replaces = (convert(self.replaces.0), convert(self.replaces.1));
        }
        self
    }

    /// Returns whether the instance still has the time that the proposal would replace.
    pub(crate) fn is_current(&self, series: &RecurrenceSet<'_>) -> bool {
        let instance = instance_of(series, self.recurrence_id);
        instance.is_some_and(|one| (one.start, one.end) == self.replaces)
    }
}

/// Returns the instance `id`, or the only instance of an event that does not recur.
fn instance_of<'c>(series: &RecurrenceSet<'c>, id: Option<i64>) -> Option<Instance<'c>> {
    let instance = match id {
        Some(id) => series.instance(id),
        None if series.is_recurring() => None,
        None => series.within(TimeRange { from: i64::MIN, to: i64::MAX }).next(),
    };
    instance.filter(|one| !one.is_cancelled())
}

pub(crate) fn recorded_proposals(calendar: &Calendar<'_>, zones: &TimeZones) -> Vec<Proposal> {
    let lines = calendar.root().properties_named(PROPOSAL).take(MAX_PROPOSALS);
    let all = lines.filter_map(|line| serde_json::from_str::<Proposal>(&line.text()).ok());
    let is_plausible = |one: &Proposal| {
        let times = [one.start, one.end, one.replaces.0, one.replaces.1];
        times.into_iter().chain(one.recurrence_id).all(|time| (0..=LAST_TIME).contains(&time))
    };
    let to_utc = |local: i64| zones.default_zone().to_utc(local);
    all.filter(is_plausible).map(|one| one.converted(to_utc)).collect()
}

fn with_proposals(calendar: &Calendar<'_>, all: Vec<Proposal>, zones: &TimeZones) -> Vec<u8> {
    let mut changed = calendar.editable();
    changed.tree.remove_property(PROPOSAL);
    let excess = all.len().saturating_sub(MAX_PROPOSALS);
    for one in all.into_iter().skip(excess) {
        let one = one.converted(|instant| zones.default_zone().to_local(instant));
        let text = escape_text(&serde_json::json!(one).to_string());
        changed.tree.push_line(IcalLine::text(PROPOSAL, text));
    }
    changed.to_bytes()
}

/// Returns the organizer's copy with the proposal of a COUNTER.
pub(super) fn record(
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    sender: &str,
    owner: CalendarOwner<'_>,
) -> Result<Vec<u8>, IgnoreReason> {
    let stored = stored.filter(|stored| owner.has_address(stored.organizer.as_ref()));
    let (stored, item) = stored.zip(message.items.first()).ok_or(IgnoreReason::DisplayOnly)?;
    let recurrence_id = item.recurrence_id;
    let known = stored.governing(recurrence_id).ok_or(IgnoreReason::UnknownEvent)?;
    if !stored.attendees_of(known).contains_key(sender) {
        return Err(IgnoreReason::NotInvited);
    }
    let series = RecurrenceSet::new(stored.calendar, owner.zones);
    let current = instance_of(&series, recurrence_id).ok_or(IgnoreReason::DisplayOnly)?;
    let (start, _) = item.timing.start.ok_or(IgnoreReason::DisplayOnly)?;
    let original = original_start(message.calendar, owner.zones);
    if item.sequence < known.sequence && original != Some(current.start) {
        return Err(IgnoreReason::Outdated);
    }
    let comment = item.part.text("COMMENT").unwrap_or_default();
    let mut all = recorded_proposals(stored.calendar, owner.zones);
    all.retain(|one| {
        one.is_current(&series) && (one.attendee != sender || one.recurrence_id != recurrence_id)
    });
    all.push(Proposal {
        attendee: sender.to_owned(),
        recurrence_id,
        start,
        end: item.timing.end,
        comment: comment.trim().chars().take(MAX_COMMENT_CHARS).collect(),
        is_declined: false,
        replaces: (current.start, current.end),
        is_all_day: current.all_day,
    });
    Ok(with_proposals(stored.calendar, all, owner.zones))
}

/// Returns the object with an attendee's proposal marked as declined, or `None` if none is open.
pub fn with_declined_proposal(
    calendar: &Calendar<'_>,
    attendee: &str,
    recurrence_id: Option<i64>,
    zones: &TimeZones,
) -> Option<Vec<u8>> {
    let mut all = recorded_proposals(calendar, zones);
    let mut open = all.iter_mut().filter(|one| !one.is_declined && one.attendee == attendee);
    open.find(|one| one.recurrence_id == recurrence_id)?.is_declined = true;
    Some(with_proposals(calendar, all, zones))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        itip::{ReceiveResult, receive},
        js::CalendarEntry,
    };

    const BEN: &str = "ben@example.test";

    fn object(method: &str, start: &str) -> String {
        format!(
            "BEGIN:VCALENDAR\r\n{method}BEGIN:VEVENT\r\nUID:1\r\nDTSTART:{start}\r\n\
             DURATION:PT1H\r\nCOMMENT:Later\\, please\r\nORGANIZER:mailto:anna@example.test\r\n\
             ATTENDEE:mailto:{BEN}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
        )
    }

    #[test]
    fn proposal_of_an_attendee_is_kept_until_the_event_moves() {
        let (zones, addresses) = (TimeZones::default(), ["anna@example.test".to_owned()]);
        let owner =
            CalendarOwner { addresses: &addresses, zones: &zones, now: 0, previous_stamp: None };
        let stored = object("", "20900313T090000Z");
        let counter = object("METHOD:COUNTER\r\n", "20900313T140000Z");
        let stored = Calendar::parse(stored.as_bytes()).unwrap();
        let counter = Calendar::parse(counter.as_bytes()).unwrap();
        let current = |text: &[u8]| {
            let calendar = Calendar::parse(text).unwrap();
            let all = CalendarEntry::new(&calendar, &zones).unwrap().proposals(None);
            all.into_iter().map(|one| (one.comment, one.is_declined)).collect::<Vec<_>>()
        };
        assert_eq!(
            receive(&counter, Some(&stored), "external@far.test", owner),
            ReceiveResult::Ignored(IgnoreReason::NotInvited)
        );
        let ReceiveResult::Store { object, only_replies: true } =
            receive(&counter, Some(&stored), BEN, owner)
        else {
            panic!("the proposal was not recorded")
        };
        assert_eq!(current(&object), [("Later, please".to_owned(), false)]);
        let declined =
            with_declined_proposal(&Calendar::parse(&object).unwrap(), BEN, None, &zones);
        assert_eq!(current(&declined.unwrap()), [("Later, please".to_owned(), true)]);
        let moved = String::from_utf8(object).unwrap().replace("T090000Z", "T100000Z");
        assert!(current(moved.as_bytes()).is_empty());
    }
}
