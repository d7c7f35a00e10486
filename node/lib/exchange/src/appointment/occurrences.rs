//! Selects the occurrences of an event by original start, by position and by time.

use posthouse_groupware::filter::TimeRange;

use super::{Appointment, Event, Times, approximation::YEAR, details};
use crate::recurrence::{DAY, date_of, midnight};

/// One occurrence of a series.
pub struct Occurrence {
    /// The occurrence as an appointment that does not recur.
    pub appointment: Appointment,
    /// Whether the occurrence has been changed independently of its series.
    pub is_exception: bool,
}

impl Event<'_> {
    /// Returns the occurrence with this original start, unless it is deleted.
    pub fn occurrence(&self, original_start: i64) -> Option<Occurrence> {
        let (details, is_exception) = match self.entry.instance(self.key(original_start)) {
            Some(one) => {
                (self.details_of(one)?, one.instance.component.property("RECURRENCE-ID").is_some())
            }
            // A slot of an approximated series need not be a stored instance.
            None => {
                let mut all = self.appointment().exceptions.into_iter();
                (all.find(|one| one.original_start == original_start)?.details?, true)
            }
        };
        Some(Occurrence { appointment: self.single(details), is_exception })
    }

    /// Returns the original starts of `series`, which is this event's appointment, including those
    /// of deleted occurrences. They end a century from now.
    pub fn original_starts(&self, series: &Appointment) -> impl Iterator<Item = i64> {
        let first = self.to_local(series.details.times.start);
        let last = date_of(first.max(self.context.now) + 100 * YEAR);
        let dates =
            series.recurrence.into_iter().flat_map(move |one| one.dates(date_of(first), last));
        let is_all_day = self.is_all_day();
        dates.map(move |date| match is_all_day {
            true => midnight(date),
            false => self.zone().to_utc(midnight(date) + first.rem_euclid(DAY)),
        })
    }

    /// Returns the times of the event or of its occurrences within a range, unsorted. Each
    /// occurrence has its original start.
    pub fn within(&self, range: TimeRange) -> impl Iterator<Item = (Times, Option<i64>)> {
        self.entry.instances(range).filter(|one| !self.is_deleted(*one)).map(|one| {
            let original_start = one.key.map(|key| self.original_start(key));
            (details::times(&one.instance, self.context), original_start)
        })
    }
}
