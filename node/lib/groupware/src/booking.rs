//! Resource booking: decides whether a request for a room or equipment conflicts with existing
//! bookings.

use std::{
    collections::{BTreeMap, HashSet},
    fmt,
};

use ical::tree::cst::IcalItem;

use crate::{
    calendar::{Calendar, MAX_INSTANCES},
    calendar_user::find_attendee,
    content_line::{Component, EditProperties, escape_text},
    date_time::{DAY, TimeReader},
    describe,
    filter::TimeRange,
    free_busy::{self, BusyPeriod, BusyType},
    recurrence::{Instance, RecurrenceSet},
    time_zone::TimeZones,
};

/// The default booking window, in days from now.
pub const DEFAULT_WINDOW_DAYS: i64 = 180;
/// The longest configurable booking window, in days.
pub const MAX_WINDOW_DAYS: i64 = 1_080;
/// The highest configurable number of conflicts in an accepted series. Each needs an override.
pub const MAX_ALLOWED_CONFLICTS: u32 = 50;
/// The maximum number of instances in one booking: enough for an hourly event over more than a
/// year.
const MAX_BOOKED_INSTANCES: usize = 10_000;
/// The period over which two unbounded recurrence sets are compared, in seconds.
const UNBOUNDED_HORIZON: i64 = 10 * 366 * DAY;
/// The maximum number of conflicts that a decision lists.
const MAX_LISTED_CONFLICTS: usize = 5;

/// A resource's decision on a booking request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BookingDecision {
    /// The resource is free for every requested instance.
    Accepted,
    /// Some instances conflict with other bookings.
    Conflict {
        /// The display name of the resource.
        name: String,
        /// Readable descriptions of the first few conflicting instances.
        dates: Vec<String>,
        /// The total number of conflicting instances.
        count: usize,
    },
    /// The first instance starts after the end of the booking window.
    OutsideWindow {
        /// The length of the booking window.
        days: i64,
    },
    /// The request has no future instance.
    InPast,
    /// The request has more than [`MAX_BOOKED_INSTANCES`] instances.
    TooManyInstances,
}

impl fmt::Display for BookingDecision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Accepted => write!(f, "The booking is accepted."),
            Self::Conflict { name, dates, count: 1 } => {
                write!(f, "{name} is already booked on {}.", dates.concat())
            }
            Self::Conflict { name, dates, count } => {
                write!(
                    f,
                    "{name} is already booked on {count} of the requested dates: {}",
                    dates.join("; ")
                )?;
                write!(f, "{}", if *count > dates.len() { "; and more." } else { "." })
            }
            Self::OutsideWindow { days } => {
                write!(f, "Bookings can be made at most {days} days in advance.")
            }
            Self::InPast => write!(f, "All requested dates are in the past."),
            Self::TooManyInstances => {
                write!(f, "A booking can have at most {MAX_BOOKED_INSTANCES} occurrences.")
            }
        }
    }
}

/// The instances of a series that a resource declines while it books the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToleratedConflicts {
    pub recurrence_ids: Vec<i64>,
    /// The text that tells the organizer all of their dates.
    pub note: String,
}

/// The instances of a request that overlap other bookings.
struct Conflicts<'c> {
    /// The instances by their start.
    instances: BTreeMap<i64, Instance<'c>>,
    /// Whether two unbounded recurrence sets collide, and may thus do so beyond the compared period.
    is_unbounded: bool,
}

/// Returns the time range in which a booking can conflict with others. The caller must load the
/// resource's events in this range.
pub fn conflict_range(booking: &Calendar<'_>, zones: &TimeZones, now: i64) -> TimeRange {
    let (first, last) = RecurrenceSet::new(booking, zones).bounds().unwrap_or((now, now));
    TimeRange { from: first.max(now), to: last.max(now).saturating_add(1) }
}

/// A bookable resource, with the context that booking decisions need.
#[derive(Clone, Copy, Debug)]
pub struct Room<'a> {
    /// The resource's display name.
    pub name: &'a str,
    /// The resource's addresses, in lower case. Instances that the resource has declined do not
    /// count as busy.
    pub addresses: &'a [String],
    /// The time zones, with that of the resource's calendar as the default.
    pub zones: &'a TimeZones,
    /// The current time, in seconds since the Unix epoch.
    pub now: i64,
}

impl Room<'_> {
    /// Decides on a booking, which must be in the form in which the resource would store it.
    ///
    /// `others` are the bookings within its [`conflict_range`], except the one with the same UID,
    /// so that a rescheduled event does not conflict with itself. The first instance must start
    /// within `days` days, and every instance must be free, including those after that window.
    pub fn decide<'t>(
        &self,
        booking: &Calendar<'_>,
        others: impl IntoIterator<Item = Calendar<'t>>,
        days: i64,
    ) -> BookingDecision {
        let series = RecurrenceSet::new(booking, self.zones);
        let Some(dates) = self.requested_instances(&series) else {
            return BookingDecision::TooManyInstances;
        };
        let conflicts = self.find_conflicts(&series, &dates, others).instances;
        if !conflicts.is_empty() {
            let dates = self.describe(booking, conflicts.values().take(MAX_LISTED_CONFLICTS));
            let (name, count) = (self.name.to_owned(), conflicts.len());
            return BookingDecision::Conflict { name, dates, count };
        }
        let days = days.clamp(1, MAX_WINDOW_DAYS);
        match dates.first() {
            None => BookingDecision::InPast,
            Some(first) if first.start >= self.now + days * DAY => {
                BookingDecision::OutsideWindow { days }
            }
            Some(_) => BookingDecision::Accepted,
        }
    }

    /// Returns the conflicting instances of a series that the resource can decline individually.
    /// Returns `None` if there are none, if no instance is free, or if there are more than `limit`
    /// besides those in `declined`, the recurrence IDs that it has declined before.
    ///
    /// The caller must still [`decide`](Self::decide) on the series without these instances.
    pub fn tolerated_conflicts<'t>(
        &self,
        booking: &Calendar<'_>,
        others: impl IntoIterator<Item = Calendar<'t>>,
        limit: usize,
        declined: &[i64],
    ) -> Option<ToleratedConflicts> {
        let series = RecurrenceSet::new(booking, self.zones);
        let dates = self.requested_instances(&series)?;
        let Conflicts { instances, is_unbounded } = self.find_conflicts(&series, &dates, others);
        let recurrence_ids: Vec<_> = instances.values().map(|date| date.recurrence_id).collect();
        let new = recurrence_ids.iter().filter(|id| !declined.contains(id)).count();
        let has_free = dates.iter().any(|date| !instances.contains_key(&date.start));
        if instances.is_empty() || is_unbounded || !has_free || new > limit {
            return None;
        }
        let note = format!(
            "{} has declined these dates, on which it is already booked: {}.",
            self.name,
            self.describe(booking, instances.values()).join("; ")
        );
        Some(ToleratedConflicts { recurrence_ids, note })
    }

    /// Returns the instances to check in order of their start, or `None` if there are too many.
    fn requested_instances<'c>(&self, series: &RecurrenceSet<'c>) -> Option<Vec<Instance<'c>>> {
        let span = self.comparison_range(series);
        let mut dates: Vec<_> =
            self.busy_instances(series, span).take(MAX_BOOKED_INSTANCES + 1).collect();
        dates.sort_by_key(|date| date.start);
        (dates.len() <= MAX_BOOKED_INSTANCES).then_some(dates)
    }

    /// Compares `series`, whose [`Self::requested_instances`] are `dates`, with other bookings.
    fn find_conflicts<'c, 't>(
        &self,
        series: &RecurrenceSet<'c>,
        dates: &[Instance<'c>],
        others: impl IntoIterator<Item = Calendar<'t>>,
    ) -> Conflicts<'c> {
        let span = self.comparison_range(series);
        let is_endless = series.bounds().is_some_and(|(_, last)| last == i64::MAX);
        let mut found = Conflicts { instances: BTreeMap::new(), is_unbounded: false };
        for other in others {
            let other = RecurrenceSet::new(&other, self.zones);
            let taken = free_busy::merge(self.busy_periods(&other, span));
            let overlaps = |date: &&Instance<'_>| {
                // Merged periods do not overlap, so they are also sorted by end time, as the binary
                // search requires.
                let next = taken.partition_point(|busy| busy.to <= date.start);
                taken.get(next).is_some_and(|busy| busy.from < date.end)
            };
            let last = other.bounds().map_or(i64::MIN, |(_, last)| last);
            for date in dates.iter().filter(overlaps) {
                found.instances.insert(date.start, *date);
                found.is_unbounded |= is_endless && last == i64::MAX;
            }
            // An unbounded request is expanded only to the end of `span`. If the existing booking
            // ends later than that, also check its remaining instances for conflicts.
            if is_endless && (span.to..i64::MAX).contains(&last) {
                for BusyPeriod { from, to, .. } in
                    self.busy_periods(&other, TimeRange { from: span.to, to: last })
                {
                    let conflict = self.busy_instances(series, TimeRange { from, to }).next();
                    found.instances.extend(conflict.map(|date| (date.start, date)));
                }
            }
        }
        found
    }

    /// Returns readable descriptions of instances of `booking`.
    fn describe<'i, 'c: 'i>(
        &self,
        booking: &Calendar<'_>,
        dates: impl Iterator<Item = &'i Instance<'c>>,
    ) -> Vec<String> {
        let reader = TimeReader::new(booking, self.zones);
        let format = |date: &Instance<'_>| {
            describe::format_instance(date.component, &reader, (date.start, date.end), date.all_day)
        };
        dates.map(format).collect()
    }

    /// Returns whether the resource has already accepted every instance of `booking`. A change such
    /// as a new title then needs no approval.
    pub fn has_accepted(&self, booking: &Calendar<'_>, before: &Calendar<'_>) -> bool {
        let (series, before) =
            (RecurrenceSet::new(booking, self.zones), RecurrenceSet::new(before, self.zones));
        let span = self.comparison_range(&series);
        let granted = self.busy_instances(&before, span).take(MAX_INSTANCES);
        let granted = granted.filter(|date| self.has_partstat(date.component, "ACCEPTED"));
        let granted: HashSet<_> = granted.map(|date| (date.start, date.end)).collect();
        let mut dates = self.busy_instances(&series, span).take(MAX_BOOKED_INSTANCES);
        dates.all(|date| granted.contains(&(date.start, date.end)))
    }

    /// Returns whether a stored booking still awaits approval.
    pub fn is_pending(&self, booking: &Calendar<'_>) -> bool {
        let mut items = booking.items().filter(|item| !item.has_value("STATUS", "CANCELLED"));
        items.any(|item| self.has_partstat(item, "TENTATIVE"))
    }

    fn has_partstat(&self, item: Component<'_>, partstat: &str) -> bool {
        find_attendee(item, self.addresses)
            .is_some_and(|line| line.has_parameter("PARTSTAT", partstat))
    }

    /// Returns the range from now to the end of the recurrence set. An unbounded set is limited to
    /// [`UNBOUNDED_HORIZON`].
    fn comparison_range(&self, series: &RecurrenceSet<'_>) -> TimeRange {
        let (first, last) = series.bounds().unwrap_or((self.now, self.now));
        let from = first.max(self.now);
        let to = if last == i64::MAX { from.saturating_add(UNBOUNDED_HORIZON) } else { last + 1 };
        TimeRange { from, to: to.max(from) }
    }

    /// Returns the instances during which the resource is busy.
    fn busy_instances<'s, 'c>(
        &'s self,
        series: &'s RecurrenceSet<'c>,
        span: TimeRange,
    ) -> impl Iterator<Item = Instance<'c>> + use<'s, 'c> {
        let addresses = self.addresses;
        let dates = series.within(span).take(MAX_INSTANCES + 1);
        dates.filter(move |date| free_busy::busy_type(date, addresses).is_some())
    }

    /// Returns the busy periods of a booking. A booking that exceeds the instance limit occupies
    /// the whole remainder of the range.
    fn busy_periods(&self, series: &RecurrenceSet<'_>, span: TimeRange) -> Vec<BusyPeriod> {
        let time = |date: Instance<'_>| BusyPeriod {
            from: date.start,
            to: date.end,
            kind: BusyType::Busy,
        };
        let mut times: Vec<BusyPeriod> = self.busy_instances(series, span).map(time).collect();
        if let Some(last) = times.get_mut(MAX_INSTANCES) {
            last.to = last.to.max(span.to);
        }
        times
    }
}

/// Adds the reason to an iTIP reply as a COMMENT. An empty reason leaves the reply unchanged.
pub fn with_comment(reply: &[u8], reason: &str) -> Vec<u8> {
    if reason.is_empty() {
        return reply.to_vec();
    }
    let Ok(calendar) = Calendar::parse(reply) else { return reply.to_vec() };
    let mut tree = calendar.editable().tree;
    for item in &mut tree.items {
        if let IcalItem::Component(part) = item
            && Component(part).is("VEVENT")
        {
            part.set_property("COMMENT", &escape_text(reason));
        }
    }
    tree.to_bytes()
}

/// Returns the event as a resource stores it: busy, even if the organizer has marked it as free.
pub fn mark_busy(object: &[u8]) -> Vec<u8> {
    let Ok(calendar) = Calendar::parse(object) else { return object.to_vec() };
    let mut tree = calendar.editable().tree;
    for item in &mut tree.items {
        if let IcalItem::Component(part) = item
            && Component(part).is("VEVENT")
        {
            let part = &mut **part;
            part.set_property("TRANSP", "OPAQUE");
            part.remove_property("X-MICROSOFT-CDO-BUSYSTATUS");
            part.remove_property("X-MICROSOFT-CDO-INTENDEDSTATUS");
        }
    }
    tree.to_bytes()
}

/// Converts a REQUEST into the CANCEL that releases its booking.
pub fn to_cancel(request: &Calendar<'_>) -> Vec<u8> {
    let mut tree = request.editable().tree;
    tree.set_property("METHOD", "CANCEL");
    tree.to_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::date_time::parse_date_time;

    fn request(lines: &str) -> String {
        format!(
            "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nDURATION:PT1H\n{lines}\nEND:VEVENT\nEND:VCALENDAR\n"
        )
    }

    fn answer(lines: &str, booked: &[&str]) -> BookingDecision {
        let zones = TimeZones::default().with_default("Europe/Berlin").unwrap();
        let addresses = ["room@example.org".to_owned()];
        let room = Room {
            name: "Room Elbe",
            addresses: &addresses,
            zones: &zones,
            now: parse_date_time("20260501T000000").unwrap().0,
        };
        let booked: Vec<String> = booked.iter().map(|lines| request(lines)).collect();
        let booked = booked.iter().map(|text| Calendar::parse(text.as_bytes()).unwrap());
        room.decide(
            &Calendar::parse(request(lines).as_bytes()).unwrap(),
            booked,
            DEFAULT_WINDOW_DAYS,
        )
    }

    const WEEKLY: &str = "DTSTART;TZID=Europe/Berlin:20260504T090000\nRRULE:FREQ=WEEKLY";

    #[test]
    fn overlapping_bookings_are_declined() {
        assert_eq!(
            answer("DTSTART;TZID=America/New_York:20260511T033000", &[WEEKLY]).to_string(),
            "Room Elbe is already booked on Monday, 11 May 2026, 03:30 to 04:30 (America/New_York)."
        );
        let one = "Monday, 11 May 2026, 09:30 to 10:30 (Europe/Berlin)".to_owned();
        for (lines, expected) in [
            ("DTSTART:20260504T080000Z", BookingDecision::Accepted),
            ("DTSTART:20260504T060000Z", BookingDecision::Accepted),
            (
                "DTSTART;TZID=Europe/Berlin:20260511T093000",
                BookingDecision::Conflict { name: "Room Elbe".into(), dates: vec![one], count: 1 },
            ),
            ("DTSTART:20270504T080000Z", BookingDecision::OutsideWindow { days: 180 }),
            ("DTSTART:20250504T080000Z", BookingDecision::InPast),
            ("DTSTART:20260505T070000Z\nRRULE:FREQ=WEEKLY", BookingDecision::Accepted),
            ("DTSTART:20260505T070000Z\nRRULE:FREQ=SECONDLY", BookingDecision::TooManyInstances),
        ] {
            assert_eq!(answer(lines, &[WEEKLY]), expected, "{lines}");
        }
        let daily = "DTSTART;TZID=Europe/Berlin:20260505T090000\nRRULE:FREQ=DAILY;COUNT=60";
        let text = answer(daily, &[WEEKLY]).to_string();
        assert!(
            text.starts_with(
                "Room Elbe is already booked on 8 of the requested dates: \
                 Monday, 11 May 2026, 09:00 to 10:00 (Europe/Berlin);"
            ),
            "{text}"
        );
        assert!(text.ends_with("; and more."), "{text}");
        let declined = format!("{WEEKLY}\nATTENDEE;PARTSTAT=DECLINED:mailto:room@example.org");
        assert_eq!(answer(daily, &[&declined]), BookingDecision::Accepted);
    }

    #[test]
    fn conflicts_beyond_the_booking_window_are_detected() {
        let at = |day: &str| format!("DTSTART;TZID=Europe/Berlin:{day}T090000");
        for (one, other, first) in [
            // The first instance is a Tuesday in the current year.
            (format!("{}\nRRULE:FREQ=YEARLY", at("20260602")), WEEKLY.to_owned(), "2 June 2031"),
            // This conflict lies far beyond the horizon for two unbounded recurrence sets.
            (at("20600105"), WEEKLY.to_owned(), "5 January 2060"),
            // This conflict comes after the thousandth instance.
            (at("20300602"), format!("{}\nRRULE:FREQ=DAILY", at("20260504")), "2 June 2030"),
        ] {
            for (requested, booked) in [(&one, &other), (&other, &one)] {
                let text = answer(requested, &[booked]).to_string();
                assert!(
                    text.starts_with("Room Elbe is already booked") && text.contains(first),
                    "{requested}: {text}"
                );
            }
        }
    }
}
