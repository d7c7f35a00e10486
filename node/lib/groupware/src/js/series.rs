//! Edits of a series as its user means them: of all dates, or of one date and those that follow.
//!
//! A plain update stores a record as it is. Here the rule, its end and the exceptions follow the
//! start, and the occurrence that the user has opened takes the change even if it is an exception.

mod carry;
mod pattern;

use serde_json::{Map, Value, json};

use super::{
    CalendarEntry, InstanceUpdate, PropertyError, TOO_LARGE, in_property,
    overrides::apply_patch,
    times::{format_local_time, parse_local_time},
};
use crate::{
    calendar::Calendar,
    date_time::DAY,
    itip::{self, object::component_at},
    time_zone::TimeZones,
};
pub(super) use carry::{Moves, Shift, carry};
use pattern::{MAX_DATES, Pattern, midnight, month_start, moved_rule, start_of};

const RULE: &str = "recurrenceRule";
const OVERRIDES: &str = "recurrenceOverrides";
const CUSTOM_RULE: &str = "is too complex to move to another day: choose a new recurrence";
const NOT_DIVISIBLE: &str =
    "cannot be divided at this date: change the series where it was created";
/// The properties that an edit of the series does not force upon the opened occurrence.
const NOT_FORCED: [&str; 5] = ["start", "participants", "links", RULE, OVERRIDES];

/// A change to all dates of a series.
pub struct SeriesEdit<'e> {
    /// The record of the series with `patch` applied.
    pub record: Value,
    /// A `recurrenceRule` in it is final. Without one, the rule follows the start.
    pub patch: &'e Map<String, Value>,
    /// The `recurrenceId` of the occurrence that the user has opened. `start` is then the new start
    /// of that occurrence.
    pub opened: Option<i64>,
}

/// Makes a new or changed rule mean what it says: the series begins on the rule's first date, and
/// skips no month for being short.
pub fn settle_rule(record: &mut Value, zones: &TimeZones) -> Result<(), PropertyError> {
    let Some(start) = start_of(record).filter(|_| record[RULE].is_object()) else { return Ok(()) };
    pattern::include_short_months(&mut record[RULE], start);
    // An invalid rule is reported when it is written.
    let Some(pattern) = Pattern::of(record, zones) else { return Ok(()) };
    let first = in_property(RULE, pattern.dates().next().ok_or("ends before its first date"))?;
    record["start"] = json!(format_local_time(first));
    Ok(())
}

fn override_keys(record: &Value) -> Vec<i64> {
    let keys = record[OVERRIDES].as_object().into_iter().flat_map(Map::keys);
    keys.filter_map(|key| parse_local_time(key)).collect()
}

fn retain_overrides(record: &mut Value, is_kept: impl Fn(i64) -> bool) {
    if let Some(all) = record.get_mut(OVERRIDES).and_then(Value::as_object_mut) {
        all.retain(|key, _| parse_local_time(key).is_none_or(&is_kept));
    }
}

/// Returns the end of the day of `last`, or the moment before the date `next` if that is earlier.
fn end_between(last: i64, next: Option<i64>) -> i64 {
    (midnight(last) + DAY).min(next.unwrap_or(i64::MAX)) - 1
}

/// Moves the start and the rule of `new` so that the date `from` of `old` takes place at `to`.
fn move_series(
    (old, new): (&Value, &mut Value),
    (from, to): (i64, i64),
    zones: &TimeZones,
) -> Option<()> {
    let start = start_of(old)?;
    let mut first = start + to - from;
    if old[RULE].is_object() {
        let rule = moved_rule(&old[RULE], from, to)?;
        if pattern::counts_months(&rule) && from != start && midnight(from) != midnight(to) {
            // Months differ, so the first date need not move by as many days as this one.
            let middle = month_start(start) + month_start(to) - month_start(from) + 14 * DAY;
            let anchor = month_start(middle) + to.rem_euclid(DAY);
            first = Pattern::new(&rule, anchor, new, zones)?.endless().dates().next()?;
        }
        new[RULE] = rule;
    }
    new["start"] = json!(format_local_time(first));
    keep_number_of_dates(old, new, zones);
    Some(())
}

/// Moves the last day of a series that would otherwise lose or gain a date.
fn keep_number_of_dates(old: &Value, new: &mut Value, zones: &TimeZones) {
    if old[RULE]["until"].is_null() {
        return;
    }
    let Some((before, after)) = Pattern::of(old, zones).zip(Pattern::of(new, zones)) else {
        return;
    };
    let count = before.dates().count();
    if (1..MAX_DATES).contains(&count) && after.dates().count() != count {
        let endless = after.endless();
        let mut dates = endless.dates().skip(count - 1);
        if let Some(last) = dates.next() {
            new[RULE]["until"] = json!(format_local_time(end_between(last, dates.next())));
        }
    }
}

/// Returns whether two records differ in the days that their rules select, whatever their ends.
fn has_other_days(old: &Value, new: &Value, zones: &TimeZones) -> bool {
    let patterns = Pattern::of(old, zones).zip(Pattern::of(new, zones));
    start_of(old).map(midnight) != start_of(new).map(midnight)
        || patterns.is_none_or(|(old, new)| !old.endless().has_days_of(&new.endless()))
}

fn is_response(path: &str) -> bool {
    path.starts_with("participants/")
        && (path.ends_with("/participationStatus") || path.ends_with("/participationComment"))
}

/// Returns whether the participant whom `path` names has declined an occurrence.
fn has_declined(occurrence: &Value, path: &str) -> bool {
    let id = path.split('/').nth(1).unwrap_or_default();
    occurrence["participants"][id]["participationStatus"] == "declined"
}

impl CalendarEntry<'_> {
    /// Returns the object with a change applied to all its dates.
    pub fn edit_series(&self, edit: SeriesEdit<'_>, now: i64) -> Result<Vec<u8>, PropertyError> {
        let SeriesEdit { record: mut new, patch, opened } = edit;
        let (old, zones) = (self.to_json(), self.reader.zones);
        let sets_dates = patch.contains_key("start") || patch.contains_key(RULE);
        let moves = match self.has_master() && sets_dates {
            true => Some(reschedule((&old, &mut new), patch, opened, zones)?),
            false => None,
        };
        let target = |key: i64| moves.as_ref().and_then(|all| *all.get(&key)?).unwrap_or(key);
        let opened = opened.map(target);
        let text = self.update_moving(&new, moves.as_ref(), now)?;
        self.reread(&text, |entry| entry.force_upon_exceptions(patch, opened, now))
    }

    /// Parses another version of this object, and passes it to `action`.
    pub fn reread<T, E: From<PropertyError>>(
        &self,
        text: &[u8],
        action: impl FnOnce(&CalendarEntry<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        let calendar = Calendar::parse(text).ok();
        let entry = calendar.as_ref().and_then(|one| CalendarEntry::new(one, self.reader.zones));
        let entry = in_property(OVERRIDES, entry.ok_or(TOO_LARGE))?;
        action(&entry.with_object_id(self.object_id.clone()).with_owner(self.owner))
    }

    /// Applies `patch` to the opened exception, and a response also to the others that have not been
    /// declined.
    fn force_upon_exceptions(
        &self,
        patch: &Map<String, Value>,
        opened: Option<i64>,
        now: i64,
    ) -> Result<Vec<u8>, PropertyError> {
        if opened.is_none() && !patch.keys().any(|path| is_response(path)) {
            return Ok(self.calendar.to_bytes());
        }
        let update = |key: &i64| {
            let (instance, is_opened) = (self.instance(*key)?, opened == Some(*key));
            let old = self.instance_to_json(instance);
            let (mut record, mut forced) = (old.clone(), patch.clone());
            forced.retain(|path, _| {
                let name = path.split('/').next().unwrap_or_default();
                match is_response(path) {
                    true => is_opened || !has_declined(&old, path),
                    false => is_opened && !NOT_FORCED.contains(&name),
                }
            });
            apply_patch(&mut record, &forced);
            if is_opened && patch.contains_key("start") {
                record["start"] = json!(format_local_time(*key));
            }
            (record != old).then_some(InstanceUpdate { instance, record, extensions: Vec::new() })
        };
        self.update_instances(self.overrides_by_key.keys().filter_map(update), now)
    }

    /// Returns whether the series has a part before the occurrence `key`.
    pub fn begins_before(&self, key: i64) -> bool {
        start_of(&self.to_json()).is_some_and(|start| start < key)
    }

    fn divide(&self, record: &Value, key: i64) -> Result<Division, PropertyError> {
        let rules = self.base.1.properties().filter(|line| line.is("RRULE") || line.is("EXRULE"));
        let pattern = Pattern::of(record, self.reader.zones);
        let mut division = Division { count: 0, last: None, next: None };
        for date in pattern.iter().flat_map(|pattern| pattern.dates()) {
            if date >= key {
                division.next = Some(date);
                break;
            }
            (division.count, division.last) = (division.count + 1, Some(date));
        }
        let is_known = rules.count() == usize::from(pattern.is_some());
        let is_divisible = self.has_master() && is_known && division.count < MAX_DATES;
        in_property(RULE, is_divisible.then_some(division).ok_or(NOT_DIVISIBLE))
    }

    /// Returns the object without the occurrence `key` and those after it.
    pub fn series_before(&self, key: i64, now: i64) -> Result<Vec<u8>, PropertyError> {
        let mut record = self.to_json();
        let Division { last, next, .. } = self.divide(&record, key)?;
        retain_overrides(&mut record, |other| other < key);
        let text = self.update(&record, now)?;
        let Some(last) = last.or(start_of(&record)).filter(|_| next.is_some()) else {
            return Ok(text);
        };
        let end = self.key_to_utc(end_between(last, Some(key)));
        self.reread(&text, |entry| {
            let mut calendar = entry.calendar.editable();
            if let Some(master) = component_at(&mut calendar.tree, entry.base.0) {
                itip::end_rules(master, &entry.reader, end);
            }
            Ok(calendar.to_bytes())
        })
    }

    /// Returns the occurrence `key` and those after it as a series of their own, to which nobody
    /// has responded yet. It keeps the properties that JSCalendar does not map.
    pub fn series_from(&self, key: i64, uid: &str, now: i64) -> Result<Vec<u8>, PropertyError> {
        if self.overrides_by_key.range(..=key).any(|(other, _)| self.is_this_and_future(*other)) {
            return in_property(RULE, Err(NOT_DIVISIBLE));
        }
        let mut record = self.to_json();
        let Division { count, next, .. } = self.divide(&record, key)?;
        record["start"] = json!(format_local_time(next.unwrap_or(key)));
        match (next, record[RULE]["count"].as_u64()) {
            (None, _) => record[RULE] = Value::Null,
            (_, Some(all)) => record[RULE]["count"] = json!(all.saturating_sub(count as u64)),
            (_, None) => {}
        }
        retain_overrides(&mut record, |other| other >= key);
        let text = self.update_moving(&record, Some(&Moves::new()), now)?;
        self.reread(&text, |rest| Ok(itip::as_new_meeting(rest.calendar, uid, now)))
    }
}

/// The dates of a rule on both sides of an occurrence.
struct Division {
    /// The number of dates before the occurrence.
    count: usize,
    last: Option<i64>,
    next: Option<i64>,
}

/// Completes the start, the rule and the overrides of `new`, and returns where the overrides go.
fn reschedule(
    (old, new): (&Value, &mut Value),
    patch: &Map<String, Value>,
    opened: Option<i64>,
    zones: &TimeZones,
) -> Result<Moves, PropertyError> {
    let Some((start, asked)) = start_of(old).zip(start_of(new)) else { return Ok(Moves::new()) };
    let from = opened.unwrap_or(start);
    let mut to = if patch.contains_key("start") { asked } else { from };
    if patch.contains_key(RULE) {
        new["start"] = json!(format_local_time(start + to - from));
        let has_dates = Pattern::of(new, zones).is_none_or(|one| one.dates().next().is_some());
        if !has_dates || has_other_days(old, new, zones) {
            settle_rule(new, zones)?;
        }
        to = start_of(new).filter(|_| from == start).unwrap_or(to);
    } else {
        let moved = move_series((old, &mut *new), (from, to), zones);
        in_property(RULE, moved.ok_or(CUSTOM_RULE))?;
    }
    if old[RULE].is_object() && new[RULE].is_null() {
        new[OVERRIDES] = Value::Null;
    }
    let keys = override_keys(new);
    let shift = match (opened, patch.contains_key(RULE)) {
        (None, _) => Shift::IfDaysDiffer,
        (Some(_), true) => Shift::IfRuleFollows,
        (Some(_), false) => Shift::Always,
    };
    let mut moves = carry(&keys, (old, &*new), shift, zones);
    if opened.is_some() {
        moves.values_mut().filter(|target| **target == Some(to)).for_each(|target| *target = None);
        moves.insert(from, Some(to));
    }
    retain_overrides(new, |key| moves.get(&key) != Some(&None));
    Ok(moves)
}
