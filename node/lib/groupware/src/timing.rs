//! Determines the start and duration of a component, in whichever form the client wrote them.

use crate::{
    content_line::Component,
    date_time::{DAY, DateTimeValue, TimeBase, TimeReader, parse_duration},
    time_zone::TimeZones,
};

/// A duration of nominal days and exact seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct EventDuration {
    pub(crate) days: i64,
    pub(crate) seconds: i64,
}

impl EventDuration {
    /// Returns the end of an instance that starts at the local time `local`, which is the UTC
    /// instant `start`. Days are added in local time, and seconds in UTC.
    pub(crate) fn end_from(
        self,
        local: i64,
        start: i64,
        clock: &TimeBase,
        zones: &TimeZones,
    ) -> i64 {
        match self.days {
            0 => start.saturating_add(self.seconds),
            days => clock.to_utc(local + days * DAY, zones).saturating_add(self.seconds).max(start),
        }
    }

    /// Returns an upper bound for the exact duration.
    pub(crate) fn max_seconds(self) -> i64 {
        match self.days {
            0 => self.seconds,
            days => (days + 1) * DAY + self.seconds,
        }
    }
}

/// Returns the start and duration of a component, or `None` if it has no date.
pub(crate) fn start_and_duration(
    item: Component<'_>,
    reader: &TimeReader<'_>,
) -> Option<(DateTimeValue, EventDuration)> {
    let is_task = item.is("VTODO");
    let start = reader.time(item, "DTSTART");
    let end = reader.time(item, if is_task { "DUE" } else { "DTEND" });
    let Some(mut start) = start else {
        return is_task
            .then_some(end)
            .flatten()
            .map(|due| (due, EventDuration { days: 0, seconds: 0 }));
    };
    let explicit = item.property("DURATION").and_then(|line| parse_duration(&line.value()));
    let whole_days = |days: i64| EventDuration { days: days.max(1), seconds: 0 };
    let exact = |seconds: i64| EventDuration { days: 0, seconds: seconds.max(0) };
    // Exchange writes an all-day event as midnights in a time zone.
    let midnight =
        |when: &DateTimeValue| when.local.rem_euclid(DAY) == 0 && when.base != TimeBase::Utc;
    if item.has_value("X-MICROSOFT-CDO-ALLDAYEVENT", "TRUE")
        && midnight(&start)
        && end.as_ref().is_none_or(midnight)
    {
        (start.is_date, start.base) = (true, TimeBase::Floating);
    }
    let length = match (end, explicit) {
        (Some(end), _) if start.is_date => whole_days((end.local - start.local).div_euclid(DAY)),
        (Some(end), _) => exact(reader.to_utc(&end) - reader.to_utc(&start)),
        (None, Some((days, seconds))) if start.is_date => {
            whole_days(days + seconds.div_euclid(DAY))
        }
        (None, Some((days, seconds))) if days >= 0 => {
            EventDuration { days, seconds: seconds.max(0) }
        }
        (None, Some(_)) => exact(0),
        (None, None) if start.is_date && !is_task => whole_days(1),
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
    pub(crate) length: EventDuration,
    /// The start times of the first instances, including excluded ones.
    pub(crate) starts: Vec<i64>,
    /// The start of the last instance, or `None` if the recurrence is unbounded.
    pub(crate) last: Option<i64>,
    /// The recurrence IDs of the excluded instances.
    pub(crate) excluded: Vec<i64>,
}

impl Timing {
    /// Returns whether two timings differ in start, duration or recurrence. Their lists of excluded
    /// instances are not compared.
    pub(crate) fn differs_from(&self, other: &Self) -> bool {
        self.start != other.start
            || !self.has_same_duration(other)
            || self.starts != other.starts
            || self.last != other.last
    }

    /// Returns whether an override has a different start or duration from the instance that it
    /// replaces.
    pub(crate) fn is_rescheduled(&self, id: i64, master: &Self) -> bool {
        self.start.map(|(start, _)| start) != Some(id) || !self.has_same_duration(master)
    }

    /// Returns whether every instance is also an instance of `other`, as it is after a series has
    /// been shortened.
    pub(crate) fn is_subset_of(&self, other: &Self) -> bool {
        let is_all_day = |timing: &Self| timing.start.map(|(_, is_all_day)| is_all_day);
        let is_listed = |start: &i64| other.starts.binary_search(start).is_ok();
        // Only the first instances of a long series are listed, so the ends are compared too.
        let ends_in_time = self.starts.len() < other.starts.len()
            || other.last.is_none_or(|last| self.last.is_some_and(|own| own <= last));
        is_all_day(self) == is_all_day(other)
            && self.has_same_duration(other)
            && self.starts.iter().all(is_listed)
            && ends_in_time
    }

    pub(crate) fn has_same_duration(&self, other: &Self) -> bool {
        let seconds_of = |timing: &Self| timing.start.map(|(start, _)| timing.end - start);
        self.length == other.length || seconds_of(self) == seconds_of(other)
    }
}
