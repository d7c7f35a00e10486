//! When one item takes place and how long it lasts, whatever its program wrote.

use crate::{
    lines::Component,
    when::{Clock, DAY, Reader, When, duration},
    zones::Zones,
};

/// How long something lasts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Length {
    pub(crate) days: i64,
    pub(crate) seconds: i64,
}

impl Length {
    /// The end of what begins at a time of a clock: days follow the clock, hours do not.
    pub(crate) fn after(self, local: i64, start: i64, clock: &Clock, zones: &Zones) -> i64 {
        match self.days {
            0 => start.saturating_add(self.seconds),
            days => clock.moment(local + days * DAY, zones).saturating_add(self.seconds).max(start),
        }
    }

    /// More than it ever lasts.
    pub(crate) fn most(self) -> i64 {
        match self.days {
            0 => self.seconds,
            days => (days + 1) * DAY + self.seconds,
        }
    }
}

/// When an item begins and how long it lasts; `None` if it has no date.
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
    // Exchange writes whole days as midnights of a zone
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

/// When an item takes place, in a form that can be compared: by its dates, since programs write the same rule in many ways.
#[derive(Clone, Debug)]
pub(crate) struct Timing {
    /// Beginning, and whether it is a whole day.
    pub(crate) start: Option<(i64, bool)>,
    /// End of the first date.
    pub(crate) end: i64,
    pub(crate) length: Length,
    /// Moments of the first dates, with those that were taken out.
    pub(crate) dates: Vec<i64>,
    /// The last of all, if there are more; `None`: endless.
    pub(crate) last: Option<i64>,
    /// Moments of dates that were taken out.
    pub(crate) excluded: Vec<i64>,
}

impl Timing {
    /// Whether something else than the dates that were taken out is different.
    pub(crate) fn is_other(&self, other: &Self) -> bool {
        self.start != other.start
            || !self.lasts_like(other)
            || self.dates != other.dates
            || self.last != other.last
    }

    /// Whether an exception takes place elsewhere in time than the date that it replaces.
    pub(crate) fn is_moved(&self, id: i64, series: &Self) -> bool {
        self.start.map(|(start, _)| start) != Some(id) || !self.lasts_like(series)
    }

    fn lasts_like(&self, other: &Self) -> bool {
        let lasts = |timing: &Self| timing.start.map(|(start, _)| timing.end - start);
        self.length == other.length || lasts(self) == lasts(other)
    }
}
