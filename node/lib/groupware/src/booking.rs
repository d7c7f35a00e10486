//! Resource booking: decides whether a request for a room or equipment conflicts with existing
//! bookings.

use std::{
    collections::{BTreeMap, HashSet},
    fmt,
};

use ical::tree::cst::IcalItem;

use crate::{
    busy::{self, Busy, Kind},
    calendar::{Calendar, MAX_DATES},
    filter::Span,
    lines::{Component, Edit, escaped},
    people::guest,
    series::{Date, Series},
    when::DAY,
    words,
    zones::Zones,
};

/// The default booking window, in days from now.
pub const WINDOW_DAYS: i64 = 180;
/// The longest configurable booking window, in days.
pub const MAX_WINDOW_DAYS: i64 = 1_080;
/// The maximum number of instances in one booking: enough for an hourly event over more than a
/// year.
const MAX_BOOKED: usize = 10_000;
/// The period over which two unbounded recurrence sets are compared, in seconds.
const ENDLESS: i64 = 10 * 366 * DAY;
/// The maximum number of conflicts that a decision lists.
const MAX_NAMED: usize = 5;

/// A resource's decision on a booking request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The resource is free for every requested instance.
    Accepted,
    /// Some instances conflict with other bookings.
    Taken {
        /// Readable descriptions of the first few conflicting instances.
        dates: Vec<String>,
        /// The total number of conflicting instances.
        count: usize,
    },
    /// The first instance starts after the end of the booking window.
    TooFar {
        /// The length of the booking window.
        days: i64,
    },
    /// The request has no future instance.
    Over,
    /// The request has more than [`MAX_BOOKED_INSTANCES`] instances.
    TooMany,
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Accepted => write!(f, "The booking is accepted."),
            Self::Taken { dates, count } => {
                write!(f, "It is taken at {count} of the dates: {}", dates.join("; "))?;
                write!(f, "{}", if *count > dates.len() { "; and more." } else { "." })
            }
            Self::TooFar { days } => write!(f, "It can be booked for the next {days} days only."),
            Self::Over => write!(f, "All dates are over."),
            Self::TooMany => write!(f, "A booking has {MAX_BOOKED} dates at most."),
        }
    }
}

/// Returns the time range in which a booking can conflict with others. The caller must load the
/// resource's events in this range.
pub fn reach(booking: &Calendar<'_>, zones: &Zones, now: i64) -> Span {
    let (first, last) = Series::new(booking, zones).bounds().unwrap_or((now, now));
    Span { from: first.max(now), to: last.max(now).saturating_add(1) }
}

/// A bookable resource, with the context that booking decisions need.
#[derive(Clone, Copy, Debug)]
pub struct Room<'a> {
    /// The resource's addresses, in lower case. Instances that the resource has declined do not
    /// count as busy.
    pub addresses: &'a [String],
    /// The time zones, with that of the resource's calendar as the default.
    pub zones: &'a Zones,
    /// The current time, in seconds since the Unix epoch.
    pub now: i64,
}

impl Room<'_> {
    /// Decides on a booking, which must be in the form in which the resource would store it.
    ///
    /// `others` are the bookings within its [`conflict_range`], except the one with the same UID,
    /// so that a rescheduled event does not conflict with itself. The first instance must start
    /// within `days` days, and every instance must be free, including those after that window.
    pub fn answer<'t>(
        &self,
        booking: &Calendar<'_>,
        others: impl IntoIterator<Item = Calendar<'t>>,
        days: i64,
    ) -> Answer {
        let series = Series::new(booking, self.zones);
        let span = self.compared(&series);
        let mut dates: Vec<_> = self.held(&series, span).take(MAX_BOOKED + 1).collect();
        if dates.len() > MAX_BOOKED {
            return Answer::TooMany;
        }
        dates.sort_by_key(|date| date.start);
        let is_endless = series.bounds().is_some_and(|(_, last)| last == i64::MAX);
        let mut conflicts = BTreeMap::new();
        for other in others {
            let other = Series::new(&other, self.zones);
            let taken = busy::merged(self.taken(&other, span));
            let meets = |date: &&Date<'_>| {
                // Merged periods do not overlap, so their end times are sorted too.
                let next = taken.partition_point(|busy| busy.to <= date.start);
                taken.get(next).is_some_and(|busy| busy.from < date.end)
            };
            conflicts.extend(dates.iter().filter(meets).map(|date| (date.start, *date)));
            // A bounded booking is compared up to its last instance, even against an unbounded
            // request.
            let last = other.bounds().map_or(i64::MIN, |(_, last)| last);
            if is_endless && (span.to..i64::MAX).contains(&last) {
                for Busy { from, to, .. } in self.taken(&other, Span { from: span.to, to: last }) {
                    let met = self.held(&series, Span { from, to }).next();
                    conflicts.extend(met.map(|date| (date.start, date)));
                }
            }
        }
        if !conflicts.is_empty() {
            let local = |moment: i64| self.zones.home().local(moment);
            let named = conflicts.values().take(MAX_NAMED);
            let named =
                named.map(|date| words::span(local(date.start), local(date.end), date.all_day));
            return Answer::Taken { dates: named.collect(), count: conflicts.len() };
        }
        let days = days.clamp(1, MAX_WINDOW_DAYS);
        match dates.first() {
            None => Answer::Over,
            Some(first) if first.start >= self.now + days * DAY => Answer::TooFar { days },
            Some(_) => Answer::Accepted,
        }
    }

    /// Returns whether the resource has already accepted every instance of `booking`. A change such
    /// as a new title then needs no approval.
    pub fn has_granted(&self, booking: &Calendar<'_>, before: &Calendar<'_>) -> bool {
        let (series, before) = (Series::new(booking, self.zones), Series::new(before, self.zones));
        let span = self.compared(&series);
        let granted = self.held(&before, span).take(MAX_DATES);
        let granted = granted.filter(|date| self.says(date.item, "ACCEPTED"));
        let granted: HashSet<_> = granted.map(|date| (date.start, date.end)).collect();
        let mut dates = self.held(&series, span).take(MAX_BOOKED);
        dates.all(|date| granted.contains(&(date.start, date.end)))
    }

    /// Returns whether a stored booking still awaits approval.
    pub fn is_pending(&self, booking: &Calendar<'_>) -> bool {
        let mut items = booking.items().filter(|item| !item.says("STATUS", "CANCELLED"));
        items.any(|item| self.says(item, "TENTATIVE"))
    }

    fn says(&self, item: Component<'_>, answer: &str) -> bool {
        guest(item, self.addresses).is_some_and(|line| line.has("PARTSTAT", answer))
    }

    /// Returns the range from now to the end of the recurrence set. An unbounded set is limited to
    /// [`UNBOUNDED_HORIZON`].
    fn compared(&self, series: &Series<'_>) -> Span {
        let (first, last) = series.bounds().unwrap_or((self.now, self.now));
        let from = first.max(self.now);
        let to = if last == i64::MAX { from.saturating_add(ENDLESS) } else { last + 1 };
        Span { from, to: to.max(from) }
    }

    /// Returns the instances during which the resource is busy.
    fn held<'s, 'c>(
        &'s self,
        series: &'s Series<'c>,
        span: Span,
    ) -> impl Iterator<Item = Date<'c>> + use<'s, 'c> {
        let addresses = self.addresses;
        let dates = series.within(span).take(MAX_DATES + 1);
        dates.filter(move |date| busy::kind(date, addresses).is_some())
    }

    /// Returns the busy periods of a booking. A booking that exceeds the instance limit occupies
    /// the whole remainder of the range.
    fn taken(&self, series: &Series<'_>, span: Span) -> Vec<Busy> {
        let time = |date: Date<'_>| Busy { from: date.start, to: date.end, kind: Kind::Busy };
        let mut times: Vec<Busy> = self.held(series, span).map(time).collect();
        if let Some(last) = times.get_mut(MAX_DATES) {
            last.to = last.to.max(span.to);
        }
        times
    }
}

/// Adds the reason to an iTIP reply as a COMMENT. An empty reason leaves the reply unchanged.
pub fn explained(answer: &[u8], why: &str) -> Vec<u8> {
    if why.is_empty() {
        return answer.to_vec();
    }
    let Ok(calendar) = Calendar::parse(answer) else { return answer.to_vec() };
    let mut tree = calendar.editable().tree;
    for item in &mut tree.items {
        if let IcalItem::Component(part) = item
            && Component(part).is("VEVENT")
        {
            part.put("COMMENT", &escaped(why));
        }
    }
    tree.to_bytes()
}

/// Returns the event as a resource stores it: busy, even if the organizer has marked it as free.
pub fn kept(answered: &[u8]) -> Vec<u8> {
    let Ok(calendar) = Calendar::parse(answered) else { return answered.to_vec() };
    let mut tree = calendar.editable().tree;
    for item in &mut tree.items {
        if let IcalItem::Component(part) = item
            && Component(part).is("VEVENT")
        {
            let part = &mut **part;
            part.put("TRANSP", "OPAQUE");
            part.drop("X-MICROSOFT-CDO-BUSYSTATUS");
            part.drop("X-MICROSOFT-CDO-INTENDEDSTATUS");
        }
    }
    tree.to_bytes()
}

/// Converts a REQUEST into the CANCEL that releases its booking.
pub fn called_off(request: &Calendar<'_>) -> Vec<u8> {
    let mut tree = request.editable().tree;
    tree.put("METHOD", "CANCEL");
    tree.to_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::when::read;

    fn request(lines: &str) -> String {
        format!(
            "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nDURATION:PT1H\n{lines}\nEND:VEVENT\nEND:VCALENDAR\n"
        )
    }

    fn answer(lines: &str, booked: &[&str]) -> Answer {
        let zones = Zones::default().at("Europe/Berlin").unwrap();
        let addresses = ["room@example.org".to_owned()];
        let room =
            Room { addresses: &addresses, zones: &zones, now: read("20260501T000000").unwrap().0 };
        let booked: Vec<String> = booked.iter().map(|lines| request(lines)).collect();
        let booked = booked.iter().map(|text| Calendar::parse(text.as_bytes()).unwrap());
        room.answer(&Calendar::parse(request(lines).as_bytes()).unwrap(), booked, WINDOW_DAYS)
    }

    const WEEKLY: &str = "DTSTART;TZID=Europe/Berlin:20260504T090000\nRRULE:FREQ=WEEKLY";

    #[test]
    fn a_room_is_had_by_one_at_a_time() {
        let one = "Monday, 11 May 2026, 09:30 to 10:30".to_owned();
        for (lines, expected) in [
            ("DTSTART:20260504T080000Z", Answer::Accepted),
            ("DTSTART:20260504T060000Z", Answer::Accepted),
            (
                "DTSTART;TZID=Europe/Berlin:20260511T093000",
                Answer::Taken { dates: vec![one], count: 1 },
            ),
            ("DTSTART:20270504T080000Z", Answer::TooFar { days: 180 }),
            ("DTSTART:20250504T080000Z", Answer::Over),
            ("DTSTART:20260505T070000Z\nRRULE:FREQ=WEEKLY", Answer::Accepted),
            ("DTSTART:20260505T070000Z\nRRULE:FREQ=SECONDLY", Answer::TooMany),
        ] {
            assert_eq!(answer(lines, &[WEEKLY]), expected, "{lines}");
        }
        let daily = "DTSTART;TZID=Europe/Berlin:20260505T090000\nRRULE:FREQ=DAILY;COUNT=60";
        let text = answer(daily, &[WEEKLY]).to_string();
        assert!(
            text.starts_with("It is taken at 8 of the dates: Monday, 11 May 2026, 09:00 to 10:00;"),
            "{text}"
        );
        assert!(text.ends_with("; and more."), "{text}");
        let declined = format!("{WEEKLY}\nATTENDEE;PARTSTAT=DECLINED:mailto:room@example.org");
        assert_eq!(answer(daily, &[&declined]), Answer::Accepted);
    }

    #[test]
    fn series_do_not_meet_behind_the_window_either() {
        let at = |day: &str| format!("DTSTART;TZID=Europe/Berlin:{day}T090000");
        for (one, other, first) in [
            // The first instance is a Tuesday in the current year.
            (format!("{}\nRRULE:FREQ=YEARLY", at("20260602")), WEEKLY.to_owned(), "2 June 2031"),
            // This conflict lies far beyond the horizon for two unbounded recurrence sets.
            (at("20600105"), WEEKLY.to_owned(), "5 January 2060"),
            // This conflict comes after the thousandth instance.
            (at("20300602"), format!("{}\nRRULE:FREQ=DAILY", at("20260504")), "2 June 2030"),
        ] {
            for (asked, booked) in [(&one, &other), (&other, &one)] {
                let text = answer(asked, &[booked]).to_string();
                assert!(text.starts_with("It is taken") && text.contains(first), "{asked}: {text}");
            }
        }
    }
}
