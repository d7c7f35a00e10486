//! The retention policy for restore points.

use std::collections::BTreeSet;

use jiff::{civil::Date, tz::TimeZone};
use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::schedule::local_time;

/// The retention policy for restore points.
///
/// Only days, weeks and months that have a restore point are counted, so no restore point expires
/// while backups are not running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupRetention {
    /// Keep all restore points for this many days.
    pub days: u32,
    /// Keep the last restore point of each week for this many weeks.
    pub weeks: u32,
    /// Keep the last restore point of each month for this many months.
    pub months: u32,
}

impl Default for BackupRetention {
    fn default() -> Self {
        Self { days: 14, weeks: 8, months: 12 }
    }
}

impl BackupRetention {
    /// Returns the validation error, if any.
    pub(crate) fn problem(&self) -> Option<&'static str> {
        (self.days > 366 || self.weeks > 260 || self.months > 240)
            .then_some("backups can be kept for at most 366 days, 260 weeks and 240 months")
    }

    /// Returns the ids of the restore points to keep. `points` holds the id, time and completeness
    /// of each restore point, oldest first.
    ///
    /// The newest complete restore point is always kept. An incomplete one never displaces a
    /// complete one, and expires once newer restore points, complete or not, cover [`Self::days`]
    /// days.
    pub(crate) fn points_to_keep(
        &self,
        points: &[(u64, Timestamp, bool)],
        zone: &TimeZone,
    ) -> BTreeSet<u64> {
        let mut kept = BTreeSet::new();
        let (mut days, mut incomplete_days) = (BTreeSet::new(), BTreeSet::new());
        let (mut weeks, mut months) = (BTreeSet::new(), BTreeSet::new());
        for (id, at, complete) in points.iter().rev() {
            let day = local_time(*at, zone).map_or(Date::MIN, |at| at.date());
            let is_last = kept.is_empty() || (*complete && days.is_empty());
            let mut keep = is_last;
            if *complete {
                let week = (day.iso_week_date().year(), day.iso_week_date().week());
                days.insert(day);
                keep |= days.len() <= self.days as usize;
                keep |= weeks.insert(week) && weeks.len() <= self.weeks as usize;
                keep |= months.insert(day.first_of_month()) && months.len() <= self.months as usize;
            } else {
                keep |= incomplete_days.insert(day)
                    && incomplete_days.union(&days).count() <= self.days as usize;
            }
            kept.extend(keep.then_some(*id));
        }
        kept
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns which restore points are kept, given their offsets in days from Monday, 5
    /// January 2026.
    fn kept(retention: BackupRetention, days: impl Iterator<Item = (u64, bool)>) -> Vec<u64> {
        let point = |(day, good)| (day, Timestamp(1_767_574_800_000 + day * 86_400_000), good);
        retention
            .points_to_keep(&days.map(point).collect::<Vec<_>>(), &TimeZone::UTC)
            .into_iter()
            .collect()
    }

    #[test]
    fn keeps_daily_weekly_monthly_and_last_complete_points() {
        let some = BackupRetention { days: 2, weeks: 3, months: 3 };
        // The result is 31 January, 28 February, two Sundays and the last two days.
        assert_eq!(kept(some, (0..=73).map(|day| (day, true))), [26, 54, 62, 69, 72, 73]);
        assert_eq!(
            kept(some, [(0, true), (400, true)].into_iter()),
            [0, 400],
            "a pause costs none"
        );
        let none = BackupRetention { days: 0, weeks: 0, months: 0 };
        assert_eq!(kept(none, (0..9).map(|day| (day, day < 4))), [3, 8]);
        assert_eq!(kept(some, (0..9).map(|day| (day, day < 4))), [2, 3, 7, 8]);
    }
}
