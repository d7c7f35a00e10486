//! Decides which date each exception replaces after its series has been rescheduled.

use std::collections::BTreeMap;

use serde_json::Value;

use super::pattern::{Pattern, moved_rule, start_of};
use crate::{date_time::DAY, time_zone::TimeZones};

/// The new recurrence ID for each former one, or `None` if the new series has no such date. IDs
/// that are not listed, such as those of added dates, stay as they are.
pub(in crate::js) type Moves = BTreeMap<i64, Option<i64>>;

/// When the exception of the nth date belongs to the new nth date. Otherwise it stays on its day.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::js) enum Shift {
    Always,
    /// If the new rule is the former one, moved with the start.
    IfRuleFollows,
    /// Likewise, but not for a series that only begins earlier or later on the same days.
    IfDaysDiffer,
}

/// Returns the [`Moves`] of `keys` between two records of a series.
pub(in crate::js) fn carry(
    keys: &[i64],
    (old, new): (&Value, &Value),
    shift: Shift,
    zones: &TimeZones,
) -> Moves {
    let Some((from, to)) = start_of(old).zip(start_of(new)) else { return Moves::new() };
    let mut moves = Moves::from([(from, Some(to))]);
    let Some((before, after)) = Pattern::of(old, zones).zip(Pattern::of(new, zones)) else {
        return moves;
    };
    if before.has(from) {
        moves.clear();
    }
    let last = keys.iter().copied().max().unwrap_or(from);
    let dates: Vec<i64> = before.dates().take_while(|date| *date <= last).collect();
    let places = keys.iter().filter_map(|key| Some((*key, dates.binary_search(key).ok()?)));
    if shift == Shift::Always || has_moved_along((old, new), shift, zones) == Some(true) {
        let targets: Vec<i64> = after.dates().take(dates.len()).collect();
        moves.extend(places.map(|(key, place)| (key, targets.get(place).copied())));
    } else {
        let offset = to - from;
        let near =
            if offset.abs() < DAY { offset } else { to.rem_euclid(DAY) - from.rem_euclid(DAY) };
        let target = |key: i64| [key + near, key + offset].into_iter().find(|at| after.has(*at));
        moves.extend(places.map(|(key, _)| (key, target(key))));
    }
    moves
}

fn has_moved_along((old, new): (&Value, &Value), shift: Shift, zones: &TimeZones) -> Option<bool> {
    let (from, to) = (start_of(old)?, start_of(new)?);
    let (before, after) = (Pattern::of(old, zones)?.endless(), Pattern::of(new, zones)?.endless());
    let moved = Pattern::new(&moved_rule(&old["recurrenceRule"], from, to)?, to, new, zones)?;
    let keeps_days = shift == Shift::IfDaysDiffer && after.has_days_of(&before);
    Some(!keeps_days && after.has_days_of(&moved.endless()))
}
