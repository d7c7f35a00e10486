//! Converts between time zones and Exchange's description of them: an offset and two yearly
//! transitions.

use std::sync::Arc;

use jiff::civil::{Date, Weekday};
use posthouse_groupware::{TimeZone, TimeZones, Transition};

use crate::recurrence::{DAY, LAST_WEEK, date_of, midnight};

/// The size of the Windows structure `TIME_ZONE_INFORMATION`.
pub const STRUCTURE_LEN: usize = 172;
/// The name under which records refer to UTC.
pub const UTC: &str = "Etc/UTC";

const NAME_LEN: usize = 64;
const YEAR: i64 = 366 * DAY;
/// The number of transitions from which a yearly rule is inferred: those of twelve years.
const COMPARED_TRANSITIONS: usize = 24;
const WINDOWS_ZONES: &str = include_str!("time_zone/windows_zones.txt");

/// A change of the offset that takes place on the same weekday of the same month every year.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct YearlyTransition {
    pub month: i8,
    /// The first to fourth such weekday of the month, or [`LAST_WEEK`].
    pub week: i8,
    pub weekday: Weekday,
    /// The local time before the change, in seconds since midnight.
    pub time: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DaylightSaving {
    /// The minutes that are added to the standard bias, usually -60.
    pub bias: i32,
    pub start: YearlyTransition,
    pub end: YearlyTransition,
}

/// A time zone without its history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeZoneRule {
    /// The Windows name, if there is one. Clients send any text here.
    pub name: String,
    /// The standard offset in minutes west of UTC.
    pub bias: i32,
    pub daylight: Option<DaylightSaving>,
}

impl TimeZoneRule {
    /// Returns the rule that `zone` follows in the year after the instant `from`.
    pub fn from_zone(zone: &TimeZone, zones: &TimeZones, from: i64) -> Self {
        let name = windows_name(zone, zones, from).map_or_else(|| zone.display_name(), Into::into);
        Self { name, ..Self::unnamed(zone, from) }
    }

    pub fn utc() -> Self {
        Self { name: "UTC".into(), ..Self::default() }
    }

    fn unnamed(zone: &TimeZone, from: i64) -> Self {
        let bias = |offset: i64| i32::try_from(-offset / 60).unwrap_or(0);
        let later = zone.transitions().iter().filter(|one| one.at > from);
        let later = later.filter(|one| one.offset_from != one.offset_to);
        let later: Vec<Transition> = later.take(COMPARED_TRANSITIONS).copied().collect();
        match *later.as_slice() {
            [first, second, ..]
                if second.at < from + YEAR && first.offset_from == second.offset_to =>
            {
                let is_forward = first.offset_to > first.offset_from;
                let (start, end) = if is_forward { (first, second) } else { (second, first) };
                let daylight = DaylightSaving {
                    bias: bias(start.offset_to - start.offset_from),
                    start: YearlyTransition::infer(start, &later),
                    end: YearlyTransition::infer(end, &later),
                };
                Self {
                    name: String::new(),
                    bias: bias(start.offset_from),
                    daylight: Some(daylight),
                }
            }
            _ => Self { bias: bias(zone.to_local(from) - from), ..Self::default() },
        }
    }

    /// Converts an instant to local time.
    pub fn to_local(&self, instant: i64) -> i64 {
        let standard = instant - i64::from(self.bias) * 60;
        let Some(DaylightSaving { bias, start, end }) = self.daylight else { return standard };
        let (year, summer) = (date_of(standard).year(), standard - i64::from(bias) * 60);
        let (start, end) = (start.in_year(year), end.in_year(year));
        let is_summer = match start < end {
            true => standard >= start && summer < end,
            false => standard >= start || summer < end,
        };
        if is_summer { summer } else { standard }
    }

    /// Converts a local time to an instant. A nonexistent time uses the standard offset.
    pub fn to_utc(&self, local: i64) -> i64 {
        let standard = local + i64::from(self.bias) * 60;
        let summer = standard + self.daylight.map_or(0, |daylight| i64::from(daylight.bias) * 60);
        if self.to_local(summer) == local { summer } else { standard }
    }

    /// Returns whether `zone` follows this rule in the year after `from`.
    pub fn fits(&self, zone: &TimeZone, from: i64) -> bool {
        self.deviation(zone, from) == 0
    }

    /// Returns the IANA zone that agrees best with this rule in the year after `from`.
    ///
    /// Many zones share a rule. The user's zone is preferred, and then the one that the rule names.
    pub fn to_zone(&self, zones: &TimeZones, from: i64) -> Option<Arc<TimeZone>> {
        let named = windows_zones().find(|(name, _)| name.eq_ignore_ascii_case(&self.name));
        let named = named.map_or(self.name.as_str(), |(_, iana)| iana);
        // A fixed rule also fits a zone that is about to change its offset permanently. Only the
        // rule's name then tells whether the client means a zone with that change.
        let meant =
            zones.by_name(named).filter(|zone| self.daylight.is_none() && self.fits(zone, from));
        let year_end = from + YEAR;
        let is_own_equivalent = meant
            .is_none_or(|zone| zone.to_local(year_end) == zones.default_zone().to_local(year_end));
        let own = zones.default_iana_name().filter(|_| is_own_equivalent);
        let fixed = format!("Etc/GMT{:+}", self.bias / 60);
        let names = own.as_deref().into_iter().chain([named, UTC, &fixed]);
        let candidates = names
            .chain(windows_zones().map(|(_, iana)| iana))
            .filter_map(|name| zones.by_name(name).filter(|zone| zone.is_iana()));
        let exact = candidates.clone().find(|zone| self.fits(zone, from));
        exact.or_else(|| candidates.min_by_key(|zone| self.deviation(zone, from)))
    }

    /// Sums the differences between the offsets of the rule and of `zone` over the days of a year.
    fn deviation(&self, zone: &TimeZone, from: i64) -> i64 {
        let derived = Self::unnamed(zone, from);
        // Some zones follow no yearly rule, so their own approximation has to count as exact.
        if (derived.bias, derived.daylight) == (self.bias, self.daylight) {
            return 0;
        }
        // Clients disagree about the hour of a transition, so only noon is compared.
        let noon = midnight(date_of(from)) + DAY / 2 + i64::from(self.bias) * 60;
        let noons = (0..366).map(|day| noon + day * DAY);
        noons.map(|at| (self.to_local(at) - zone.to_local(at)).abs()).sum()
    }

    /// Encodes the rule as a `TIME_ZONE_INFORMATION` structure.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut name: Vec<u8> =
            self.name.encode_utf16().take(NAME_LEN / 2 - 1).flat_map(u16::to_le_bytes).collect();
        name.resize(NAME_LEN, 0);
        let mut bytes = self.bias.to_le_bytes().to_vec();
        let halves = self.daylight.map(|one| [(Some(one.end), 0), (Some(one.start), one.bias)]);
        for (transition, bias) in halves.unwrap_or_default() {
            bytes.extend(&name);
            let fields = transition.map(YearlyTransition::to_system_time).unwrap_or_default();
            bytes.extend(fields.into_iter().flat_map(i16::to_le_bytes));
            bytes.extend(bias.to_le_bytes());
        }
        bytes
    }

    /// Decodes a `TIME_ZONE_INFORMATION` structure. Returns `None` if it is malformed, or if it is
    /// all zeros, which clients send when they have no zone.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        if bytes.len() != STRUCTURE_LEN || bytes.iter().all(|byte| *byte == 0) {
            return None;
        }
        let (bias, rest) = bytes.split_first_chunk()?;
        let (standard, daylight) = rest.split_at_checked(rest.len() / 2)?;
        let ((name, end, standard_bias), (_, start, daylight_bias)) =
            (read_half(standard)?, read_half(daylight)?);
        let bias = read_bias(*bias)?;
        Some(match start.zip(end).filter(|_| daylight_bias != standard_bias) {
            Some((start, end)) => {
                let daylight = DaylightSaving { bias: daylight_bias - standard_bias, start, end };
                Self { name, bias: bias + standard_bias, daylight: Some(daylight) }
            }
            None => Self { name, bias, daylight: None },
        })
    }
}

/// Reads the name, the transition and the bias of either standard time or daylight saving time.
fn read_half(bytes: &[u8]) -> Option<(String, Option<YearlyTransition>, i32)> {
    let (name, rest) = bytes.split_at_checked(NAME_LEN)?;
    let (time, bias) = rest.split_last_chunk()?;
    let name = name.as_chunks().0.iter().map(|unit| u16::from_le_bytes(*unit));
    let name: Vec<u16> = name.take_while(|unit| *unit != 0).collect();
    let time: Vec<i16> = time.as_chunks().0.iter().map(|unit| i16::from_le_bytes(*unit)).collect();
    let transition = YearlyTransition::from_system_time(time.try_into().ok()?);
    Some((String::from_utf16_lossy(&name), transition, read_bias(*bias)?))
}

fn read_bias(bytes: [u8; 4]) -> Option<i32> {
    Some(i32::from_le_bytes(bytes)).filter(|minutes| (-24 * 60..=24 * 60).contains(minutes))
}

impl YearlyTransition {
    fn on(date: Date, time: i64) -> Self {
        Self { month: date.month(), week: (date.day() + 6) / 7, weekday: date.weekday(), time }
    }

    /// Returns the description of `transition` that also matches the most of `later`. A single
    /// date does not tell the fourth Sunday from the last, or Sunday 00:00 from Saturday 24:00.
    fn infer(transition: Transition, later: &[Transition]) -> Self {
        let local = |one: &Transition| one.at + one.offset_from;
        let describe = |at: i64| Self::on(date_of(at), at.rem_euclid(DAY));
        let matches = |rule: &Self, at: i64| (rule.in_year(date_of(at).year()) - at).abs() <= 1;
        let at = local(&transition);
        let previous_day = (at.rem_euclid(DAY) == 0).then(|| describe(at - 1));
        let candidates = previous_day.into_iter().chain([describe(at)]);
        candidates
            .flat_map(|rule| [rule, Self { week: LAST_WEEK, ..rule }])
            .filter(|rule| matches(rule, at))
            .max_by_key(|rule| later.iter().filter(|one| matches(rule, local(one))).count())
            .unwrap_or_else(|| describe(at))
    }

    /// Returns the local time of the transition in a year.
    fn in_year(self, year: i16) -> i64 {
        let nth = if self.week == LAST_WEEK { -1 } else { self.week };
        let date = Date::new(year, self.month, 1)
            .and_then(|first| first.nth_weekday_of_month(nth, self.weekday));
        date.map_or(i64::MAX, |date| midnight(date) + self.time)
    }

    fn to_system_time(self) -> [i16; 8] {
        let time = [self.time / 3600, self.time / 60 % 60, self.time % 60];
        let [hour, minute, second] = time.map(|part| i16::try_from(part).unwrap_or(0));
        let weekday = self.weekday.to_sunday_zero_offset();
        // Windows writes 24:00 as 23:59:59.999.
        let millis = if self.time == DAY - 1 { 999 } else { 0 };
        [0, self.month.into(), weekday.into(), self.week.into(), hour, minute, second, millis]
    }

    fn from_system_time(fields: [i16; 8]) -> Option<Self> {
        let [year, month, weekday, day, hour, minute, second, _] = fields;
        let (month, day) = (i8::try_from(month).ok()?, i8::try_from(day).ok()?);
        let time = i64::from(hour) * 3600 + i64::from(minute) * 60 + i64::from(second);
        if !(1..=12).contains(&month) || !(0..DAY).contains(&time) {
            return None;
        }
        // With a year, the day is a day of the month. Some clients set the year by mistake, and
        // their day is a week all the same.
        let weekday = Weekday::from_sunday_zero_offset(weekday.try_into().ok()?).ok()?;
        match day {
            1..=LAST_WEEK => Some(Self { month, week: day, weekday, time }),
            _ if year == 0 => None,
            _ => Some(Self::on(Date::new(year, month, day).ok()?, time)),
        }
    }
}

/// Returns the pairs of a Windows name and an IANA name.
pub fn windows_zones<'a>() -> impl Iterator<Item = (&'a str, &'a str)> + Clone {
    WINDOWS_ZONES.lines().filter_map(|line| line.split_once('='))
}

/// Returns the name of the Windows zone that has the offsets of `zone` in the year after `from`.
pub fn windows_name(zone: &TimeZone, zones: &TimeZones, from: i64) -> Option<&'static str> {
    let own = zone.display_name();
    let listed = windows_zones().find(|(windows, iana)| own == *windows || own == *iana);
    let equivalent = || {
        let rule = TimeZoneRule::unnamed(zone, from);
        // A rule omits a change that does not recur, so the end of the year is compared too.
        let is_equivalent = |other: Arc<TimeZone>| {
            [from, from + YEAR].into_iter().all(|at| other.to_local(at) == zone.to_local(at))
                && TimeZoneRule::unnamed(&other, from) == rule
        };
        windows_zones().find(|(_, iana)| zones.by_name(iana).is_some_and(is_equivalent))
    };
    listed.or_else(equivalent).map(|(windows, _)| windows)
}

#[cfg(test)]
mod tests;
