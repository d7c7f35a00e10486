//! Determines the start and duration of a component, in whichever form the client wrote them.

use crate::{
    lines::Component,
    when::{Clock, DAY, Reader, When, duration},
    zones::Zones,
};

/// A duration of nominal days and exact seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Length {
    pub(crate) days: i64,
    pub(crate) seconds: i64,
}

impl Length {
    /// Returns the end of an instance that starts at the local time `local`, which is the UTC
    /// instant `start`. Days are added in local time, and seconds in UTC.
    pub(crate) fn after(self, local: i64, start: i64, clock: &Clock, zones: &Zones) -> i64 {
        match self.days {
            0 => start.saturating_add(self.seconds),
            days => clock.moment(local + days * DAY, zones).saturating_add(self.seconds).max(start),
        }
    }

    /// Returns an upper bound for the exact duration.
    pub(crate) fn most(self) -> i64 {
        match self.days {
            0 => self.seconds,
            days => (days + 1) * DAY + self.seconds,
        }
    }
}

/// Returns the start and duration of a component, or `None` if it has no date.
pub(crate) fn placed(item: Component<'_>, reader: &Reader<'_>) -> Option<(When, Length)> {
    let is_task = item.is("VTODO");
    let start = reader.time(item, "DTSTART");
    let end = reader.time(item, if is_task { "DUE" } else { "DTEND" });
    let Some(mut start) = start else {
        return is_task.then_some(end).flatten().map(|due| (due, Length { days: 0, seconds: 0 }));
    };
    let lasts = item.first("DURATION").and_then(|line| duration(&line.value()));
    let whole_days = |days: i64| Length { days: days.max(1), seconds: 0 };
    let exact = |seconds: i64| Length { days: 0, seconds: seconds.max(0) };
    // Exchange writes an all-day event as midnights in a time zone.
    let midnight = |when: &When| when.local.rem_euclid(DAY) == 0 && when.clock != Clock::Utc;
    if item.says("X-MICROSOFT-CDO-ALLDAYEVENT", "TRUE")
        && midnight(&start)
        && end.as_ref().is_none_or(midnight)
    {
        (start.day, start.clock) = (true, Clock::Any);
    }
    let length = match (end, lasts) {
        (Some(end), _) if start.day => whole_days((end.local - start.local).div_euclid(DAY)),
        (Some(end), _) => exact(reader.moment(&end) - reader.moment(&start)),
        (None, Some((days, seconds))) if start.day => whole_days(days + seconds.div_euclid(DAY)),
        (None, Some((days, seconds))) if days >= 0 => Length { days, seconds: seconds.max(0) },
        (None, Some(_)) => exact(0),
        (None, None) if start.day && !is_task => whole_days(1),
        (None, None) => exact(0),
    };
    Some((start, length))
}

/// The times of a component in a comparable form. Instances are compared rather than rules, because
/// clients write the same rule in many ways.
#[derive(Clone, Debug)]
pub(crate) struct Timing {
    /// The start, and whether the component is all-day.
    pub(crate) start: Option<(i64, bool)>,
    /// The end of the first instance.
    pub(crate) end: i64,
    pub(crate) length: Length,
    /// The start times of the first instances, including excluded ones.
    pub(crate) dates: Vec<i64>,
    /// The start of the last instance, or `None` if the recurrence is unbounded.
    pub(crate) last: Option<i64>,
    /// The recurrence IDs of the excluded instances.
    pub(crate) excluded: Vec<i64>,
}

impl Timing {
    /// Returns whether anything other than the excluded instances differs.
    pub(crate) fn is_other(&self, other: &Self) -> bool {
        self.start != other.start
            || !self.lasts_like(other)
            || self.dates != other.dates
            || self.last != other.last
    }

    /// Returns whether an override has a different start or duration from the instance that it
    /// replaces.
    pub(crate) fn is_moved(&self, id: i64, series: &Self) -> bool {
        self.start.map(|(start, _)| start) != Some(id) || !self.lasts_like(series)
    }

    fn lasts_like(&self, other: &Self) -> bool {
        let lasts = |timing: &Self| timing.start.map(|(start, _)| timing.end - start);
        self.length == other.length || lasts(self) == lasts(other)
    }
}
