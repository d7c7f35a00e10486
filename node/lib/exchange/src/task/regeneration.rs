//! Regenerating tasks, and the occurrence that follows a completed one.

use jiff::{Span, Unit, civil::Date};
use posthouse_groupware::TimeZone;
use serde_json::{Value, json};

use super::{Record, Task, TaskPatch, TaskStatus, TaskTime};
use crate::recurrence::{DAY, Pattern, Recurrence, RecurrenceEnd, date_of, midnight};

const FREQUENCIES: [(Unit, &str); 4] = [
    (Unit::Day, "daily"),
    (Unit::Week, "weekly"),
    (Unit::Month, "monthly"),
    (Unit::Year, "yearly"),
];

/// A recurrence that is counted from the completion of each occurrence. iCalendar has none, so
/// other clients see a rule with the same interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Regeneration {
    /// Days, weeks, months or years.
    pub unit: Unit,
    pub interval: u16,
    pub end: RecurrenceEnd,
}

impl Regeneration {
    /// Returns the daily recurrence that has the same interval and end.
    pub fn as_daily(self) -> Recurrence {
        let Self { interval, end, .. } = self;
        Recurrence { pattern: Pattern::Daily, interval, end, first_day_of_week: None }
    }

    fn to_rule(self) -> Value {
        let mut rule = self.as_daily().to_rule();
        rule["frequency"] =
            json!(FREQUENCIES.iter().find(|one| one.0 == self.unit).map(|one| one.1));
        rule
    }

    fn date_after(self, completed: Date) -> Option<Date> {
        let span = match self.unit {
            Unit::Year => Span::new().try_years(self.interval),
            Unit::Month => Span::new().try_months(self.interval),
            Unit::Week => Span::new().try_weeks(self.interval),
            _ => Span::new().try_days(self.interval),
        };
        completed.checked_add(span.ok()?).ok()
    }
}

impl Record<'_> {
    pub(super) fn regeneration(&self) -> Option<Regeneration> {
        let rule = &self.json["recurrenceRule"];
        // Another client may have replaced the rule with one that selects days.
        if !self.regenerates || rule.as_object()?.keys().any(|part| part.starts_with("by")) {
            return None;
        }
        let (unit, _) = FREQUENCIES.into_iter().find(|(_, name)| rule["frequency"] == *name)?;
        // The date is irrelevant, and one that some months lack would have no pattern.
        let time_of_day = self.anchor()?.rem_euclid(DAY);
        let Recurrence { interval, end, .. } = Recurrence::from_rule(rule, time_of_day)?;
        Some(Regeneration { unit, interval, end })
    }

    pub(super) fn set_regeneration(
        &mut self,
        old: Option<Regeneration>,
        new: Option<Regeneration>,
    ) {
        let new = new.filter(|_| self.anchor().is_some());
        if old != new {
            self.json["recurrenceRule"] = json!(new.map(Regeneration::to_rule));
            self.regenerates = new.is_some();
        }
    }
}

/// Returns the end of a series that continues on `next`, or `None` if it is over.
fn remaining(end: RecurrenceEnd, next: Date) -> Option<RecurrenceEnd> {
    match end {
        RecurrenceEnd::Count(count) => (count > 1).then(|| RecurrenceEnd::Count(count - 1)),
        RecurrenceEnd::Until(last) if last < next => None,
        _ => Some(end),
    }
}

impl Task {
    /// Returns the change that moves a completed task to its next occurrence, if it has one.
    pub fn next_occurrence(&self, zone: &TimeZone) -> Option<TaskPatch> {
        let mut patch = TaskPatch { status: Some(TaskStatus::NotStarted), ..TaskPatch::default() };
        let (current, next);
        if let Some(rule) = self.regeneration {
            current = date_of(self.due.or(self.start)?.local);
            next = rule.date_after(date_of(zone.to_local(self.completed?)))?;
            patch.regeneration =
                Some(Some(Regeneration { end: remaining(rule.end, next)?, ..rule }));
        } else {
            let rule = self.recurrence?;
            current = date_of(self.start.or(self.due)?.local);
            next = rule.dates(current, Date::MAX).find(|date| *date > current)?;
            patch.recurrence = Some(Some(Recurrence { end: remaining(rule.end, next)?, ..rule }));
        }
        let shift = |local: i64| {
            let local = local + midnight(next) - midnight(current);
            TaskTime { local, utc: zone.to_utc(local) }
        };
        [patch.start, patch.due] =
            [self.start, self.due].map(|time| time.map(|time| Some(shift(time.local))));
        patch.reminder = self.reminder.map(|time| Some(shift(zone.to_local(time)).utc));
        Some(patch)
    }
}
