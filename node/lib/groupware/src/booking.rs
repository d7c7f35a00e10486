//! Rooms and things: whether a request fits between what was booked before.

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

/// Days from now on for which a room can be booked, unless somebody sets another number.
pub const WINDOW_DAYS: i64 = 180;
/// Most days that may be set.
pub const MAX_WINDOW_DAYS: i64 = 1_080;
/// Most dates of one booking: each hour for more than a year.
const MAX_BOOKED: usize = 10_000;
/// For how long two series without an end are compared.
const ENDLESS: i64 = 10 * 366 * DAY;
/// Most dates that an answer names.
const MAX_NAMED: usize = 5;

/// What a room says to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It is free whenever it is asked for.
    Accepted,
    /// Somebody else has it at these dates, of which the first few are named.
    Taken {
        /// Dates of the request in words.
        dates: Vec<String>,
        /// How many there are.
        count: usize,
    },
    /// The first date lies further ahead than the room can be booked.
    TooFar {
        /// For how many days it can be.
        days: i64,
    },
    /// Nothing of it lies ahead.
    Over,
    /// It has more dates than are compared.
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

/// The span in which a booking may meet others: what the room's calendar has in it must be known.
pub fn reach(booking: &Calendar<'_>, zones: &Zones, now: i64) -> Span {
    let (first, last) = Series::new(booking, zones).bounds().unwrap_or((now, now));
    Span { from: first.max(now), to: last.max(now).saturating_add(1) }
}

/// A room as it decides.
#[derive(Clone, Copy, Debug)]
pub struct Room<'a> {
    /// Its addresses, in small letters: what it has declined takes none of its time.
    pub addresses: &'a [String],
    /// Zones, with that of its calendar.
    pub zones: &'a Zones,
    /// The present moment, in seconds since the Unix epoch.
    pub now: i64,
}

impl Room<'_> {
    /// Whether a booking fits, as the room would keep it. `others` are those within its [`reach`], without that of the same UID: an event
    /// may be moved to where it was. It must begin within so many days, and all of its dates must be free, however late they are.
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
                // what is merged does not overlap, so its ends are in order too
                let next = taken.partition_point(|busy| busy.to <= date.start);
                taken.get(next).is_some_and(|busy| busy.from < date.end)
            };
            conflicts.extend(dates.iter().filter(meets).map(|date| (date.start, *date)));
            // what has an end is compared to its end, also with what has none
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

    /// Whether the room has accepted all of these dates before: nobody has to allow another title.
    pub fn has_granted(&self, booking: &Calendar<'_>, before: &Calendar<'_>) -> bool {
        let (series, before) = (Series::new(booking, self.zones), Series::new(before, self.zones));
        let span = self.compared(&series);
        let granted = self.held(&before, span).take(MAX_DATES);
        let granted = granted.filter(|date| self.says(date.item, "ACCEPTED"));
        let granted: HashSet<_> = granted.map(|date| (date.start, date.end)).collect();
        let mut dates = self.held(&series, span).take(MAX_BOOKED);
        dates.all(|date| granted.contains(&(date.start, date.end)))
    }

    /// Whether somebody has yet to decide about a booking that the room keeps.
    pub fn is_pending(&self, booking: &Calendar<'_>) -> bool {
        let mut items = booking.items().filter(|item| !item.says("STATUS", "CANCELLED"));
        items.any(|item| self.says(item, "TENTATIVE"))
    }

    fn says(&self, item: Component<'_>, answer: &str) -> bool {
        guest(item, self.addresses).is_some_and(|line| line.has("PARTSTAT", answer))
    }

    /// From now to the end of a series, if it has one.
    fn compared(&self, series: &Series<'_>) -> Span {
        let (first, last) = series.bounds().unwrap_or((self.now, self.now));
        let from = first.max(self.now);
        let to = if last == i64::MAX { from.saturating_add(ENDLESS) } else { last + 1 };
        Span { from, to: to.max(from) }
    }

    /// Dates that take the room's time.
    fn held<'s, 'c>(
        &'s self,
        series: &'s Series<'c>,
        span: Span,
    ) -> impl Iterator<Item = Date<'c>> + use<'s, 'c> {
        let addresses = self.addresses;
        let dates = series.within(span).take(MAX_DATES + 1);
        dates.filter(move |date| busy::kind(date, addresses).is_some())
    }

    /// The times of a booking. One with more dates than are looked at takes all the rest.
    fn taken(&self, series: &Series<'_>, span: Span) -> Vec<Busy> {
        let time = |date: Date<'_>| Busy { from: date.start, to: date.end, kind: Kind::Busy };
        let mut times: Vec<Busy> = self.held(series, span).map(time).collect();
        if let Some(last) = times.get_mut(MAX_DATES) {
            last.to = last.to.max(span.to);
        }
        times
    }
}

/// An answer with the reason in it, for the people who read it; without one it stays as it is.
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

/// The event as a room keeps it: taken is taken, whether or not its organiser has time besides.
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

/// A request as a message that takes it back: what the room had for it is free again.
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
            // a Tuesday this year
            (format!("{}\nRRULE:FREQ=YEARLY", at("20260602")), WEEKLY.to_owned(), "2 June 2031"),
            // far behind what two series without an end are compared for
            (at("20600105"), WEEKLY.to_owned(), "5 January 2060"),
            // behind the thousandth date
            (at("20300602"), format!("{}\nRRULE:FREQ=DAILY", at("20260504")), "2 June 2030"),
        ] {
            for (asked, booked) in [(&one, &other), (&other, &one)] {
                let text = answer(asked, &[booked]).to_string();
                assert!(text.starts_with("It is taken") && text.contains(first), "{asked}: {text}");
            }
        }
    }
}
