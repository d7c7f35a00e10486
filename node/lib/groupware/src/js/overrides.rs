//! Converts `recurrenceOverrides`: instances that are excluded from a recurrence set, added to it,
//! or modified.

use std::collections::{BTreeMap, BTreeSet};

use ical::tree::cst::{IcalCst, IcalItem};
use serde_json::{Map, Value, json};

use super::{
    CalendarEntry, PropertyError, TOO_LARGE, ValueResult, in_property, participants,
    series::{Moves, Shift, carry},
    times::{format_local_time, parse_local_time},
};
use crate::{
    calendar::{Calendar, MAX_COMPONENTS, MAX_INSTANCES, MAX_SIZE},
    content_line::EditProperties,
    itip::object::component_at,
};

const NAME: &str = "recurrenceOverrides";
/// The properties that never appear in the patch of an override.
const UNPATCHED_PROPERTIES: [&str; 5] = ["@type", "uid", "created", "updated", "sequence"];

/// Adds the paths at which two values differ to `patch`.
fn diff(path: String, old: &Value, new: &Value, patch: &mut Map<String, Value>) {
    match (old, new) {
        _ if old == new => {}
        // An object is replaced as a whole if listing its removed keys would take more space than
        // the new value.
        (Value::Object(before), Value::Object(after)) if before.len() <= 2 * after.len() + 8 => {
            for key in before.keys().chain(after.keys().filter(|key| !before.contains_key(*key))) {
                let step = key.replace('~', "~0").replace('/', "~1");
                diff(format!("{path}/{step}"), &old[key], &new[key], patch);
            }
        }
        _ => drop(patch.insert(path, new.clone())),
    }
}

/// Applies a patch. A path whose parent is missing from the record is ignored.
pub(super) fn apply_patch(record: &mut Value, patch: &Map<String, Value>) {
    for (path, value) in patch {
        let (parent, last) = path
            .rsplit_once('/')
            .map_or((String::new(), path.as_str()), |(parent, last)| (format!("/{parent}"), last));
        let Some(Value::Object(target)) = record.pointer_mut(&parent) else { continue };
        let last = last.replace("~1", "/").replace("~0", "~");
        match value {
            Value::Null => target.remove(&last),
            value => target.insert(last, value.clone()),
        };
    }
}

/// An entry of `recurrenceOverrides` in an update: the recurrence ID as the client sent it, and the
/// patch. The patch is `None` if the instance is excluded.
type RequestedOverride<'v> = (i64, Option<&'v Map<String, Value>>);

fn parse_overrides(overrides: &Value) -> ValueResult<BTreeMap<i64, RequestedOverride<'_>>> {
    let all = match overrides {
        Value::Null => return Ok(BTreeMap::new()),
        all => all
            .as_object()
            .filter(|all| all.len() <= MAX_INSTANCES)
            .ok_or("must be an object with dates as keys")?,
    };
    let mut found = BTreeMap::new();
    for (key, patch) in all {
        let key = parse_local_time(key).ok_or("must have keys such as 2026-03-23T09:00:00")?;
        let is_included = patch["excluded"] != true;
        found.insert(
            key,
            (
                key,
                is_included
                    .then_some(patch.as_object().ok_or("must have patch objects as values")?),
            ),
        );
    }
    Ok(found)
}

fn move_overrides<'v>(
    dates: BTreeMap<i64, RequestedOverride<'v>>,
    moves: &Moves,
) -> BTreeMap<i64, RequestedOverride<'v>> {
    let target = |key: i64| moves.get(&key).copied().flatten().unwrap_or(key);
    dates.into_iter().map(|(key, date)| (target(key), date)).collect()
}

impl CalendarEntry<'_> {
    /// Returns the keys of the instances that the RDATE or EXDATE properties list.
    fn listed_keys(&self, name: &'static str) -> BTreeSet<i64> {
        let times = self.base.1.properties_named(name).flat_map(|line| self.reader.times(line));
        times.map(|(when, _)| self.to_key(self.series.to_recurrence_id(&when))).collect()
    }

    pub(super) fn read_overrides(&self, series: &Value) -> Map<String, Value> {
        let mut all: Map<String, Value> = self
            .listed_keys("RDATE")
            .into_iter()
            .map(|key| (format_local_time(key), json!({})))
            .collect();
        for (key, (_, item)) in
            self.overrides_by_key.iter().filter(|(_, (at, _))| *at != self.base.0)
        {
            let date = self.read_component(*item);
            let key = format_local_time(*key);
            let inherits_attendees = item.property("ATTENDEE").is_none();
            let names =
                [series, &date].into_iter().filter_map(Value::as_object).flat_map(Map::keys);
            let mut patch = Map::new();
            for name in names.map(String::as_str).collect::<BTreeSet<_>>() {
                match name {
                    _ if UNPATCHED_PROPERTIES.contains(&name) => {}
                    "participants" | participants::ORGANIZER if inherits_attendees => {}
                    // An override without a start keeps the time of the instance that it replaces.
                    "start" | "duration" | "timeZone" | "endTimeZone" | "showWithoutTime"
                        if date["start"].is_null() => {}
                    "start" => diff(name.to_owned(), &json!(key), &date[name], &mut patch),
                    name => diff(name.to_owned(), &series[name], &date[name], &mut patch),
                }
            }
            all.insert(key, patch.into());
        }
        let excluded = self.listed_keys("EXDATE").into_iter();
        all.extend(excluded.map(|key| (format_local_time(key), json!({ "excluded": true }))));
        all
    }

    /// Writes the overrides. The master component must already be updated, because overrides
    /// inherit every property that their patches do not set.
    pub(super) fn write_overrides(
        &self,
        calendar: &mut Calendar<'_>,
        (old, new): (&Value, &Value),
        moves: Option<&Moves>,
        now: i64,
    ) -> Result<(), PropertyError> {
        if old[NAME].is_null() && new[NAME].is_null() {
            return Ok(());
        }
        let text = calendar.to_bytes();
        let written = Calendar::parse(&text).ok();
        let after =
            written.as_ref().and_then(|written| CalendarEntry::new(written, self.reader.zones));
        let after = in_property(NAME, after.ok_or(TOO_LARGE))?.with_owner(self.owner);
        let mut dates = in_property(NAME, parse_overrides(&new[NAME]))?;
        let is_changed = |at: String| old[NAME][&at] != new[NAME][&at];
        if dates
            .keys()
            .any(|key| self.is_this_and_future(*key) && is_changed(format_local_time(*key)))
        {
            return in_property(
                NAME,
                Err("changes an occurrence that also applies to all later occurrences"),
            );
        }
        if let Some(moves) = moves {
            dates = move_overrides(dates, moves);
        } else if old["start"] != new["start"] && old[NAME] == new[NAME] && self.has_master() {
            // Otherwise, excluded instances would reappear and modified ones would be duplicated.
            let keys: Vec<i64> = dates.keys().copied().collect();
            let moves = carry(&keys, (old, new), Shift::IfDaysDiffer, self.reader.zones);
            dates = move_overrides(dates, &moves);
        }
        let mut series = new.clone();
        series.as_object_mut().map(|series| series.remove(NAME));
        let patched =
            dates.values().filter(|(_, patch)| patch.is_some_and(|all| !all.is_empty())).count();
        let count = patched.max(self.overrides_by_key.len());
        if count > MAX_COMPONENTS || count * series.to_string().len() > 3 * MAX_SIZE {
            return in_property(NAME, Err(TOO_LARGE));
        }
        if let Some(part) =
            component_at(&mut calendar.tree, self.base.0).filter(|_| self.has_master())
        {
            self.write_date_lists(part, &after, &dates);
        }
        self.write_override_components(calendar, &after, dates, &series, now)
    }

    /// Writes EXDATE and RDATE to the master component. `after` is the entry with the updated
    /// master component.
    fn write_date_lists(
        &self,
        part: &mut IcalCst<'_>,
        after: &CalendarEntry<'_>,
        dates: &BTreeMap<i64, RequestedOverride<'_>>,
    ) {
        let is_format_changed = self.time_format != after.time_format;
        let (excluded, added) = (self.listed_keys("EXDATE"), self.listed_keys("RDATE"));
        let is_added = |key: &i64| {
            added.contains(key)
                || !self.overrides_by_key.contains_key(key)
                    && !after.series.generates_utc(after.key_to_utc(*key))
        };
        let keys = |is_included| {
            dates
                .iter()
                .filter(move |(_, date)| date.1.is_some() == is_included)
                .map(|(key, _)| *key)
        };
        after.write_date_list(
            part,
            "EXDATE",
            (&excluded, &keys(false).collect()),
            is_format_changed,
        );
        after.write_date_list(
            part,
            "RDATE",
            (&added, &keys(true).filter(is_added).collect()),
            is_format_changed,
        );
    }

    /// Creates, updates and removes the components of modified instances. Their patches apply to
    /// the record `series`.
    fn write_override_components(
        &self,
        calendar: &mut Calendar<'_>,
        after: &CalendarEntry<'_>,
        dates: BTreeMap<i64, RequestedOverride<'_>>,
        series: &Value,
        now: i64,
    ) -> Result<(), PropertyError> {
        let is_format_changed = self.time_format != after.time_format;
        let mut removed: BTreeSet<usize> =
            self.overrides_by_key.values().map(|(at, _)| *at).collect();
        removed.remove(&self.base.0);
        for (key, (old_key, patch)) in dates {
            let own = self
                .overrides_by_key
                .get(&old_key)
                .map(|(at, _)| *at)
                .filter(|at| *at != self.base.0);
            let Some(patch) = patch.filter(|patch| own.is_some() || !patch.is_empty()) else {
                continue;
            };
            let mut date = series.clone();
            date["start"] = json!(format_local_time(key));
            apply_patch(&mut date, patch);
            match own.and_then(|at| component_at(&mut calendar.tree, at)) {
                Some(part) => {
                    if self.has_master() && (is_format_changed || key != old_key) {
                        part.remove_property("RECURRENCE-ID");
                        after.instance_line("RECURRENCE-ID", key).map(|line| part.push_line(line));
                    }
                    after.write_instance(part, &date, now)?;
                    own.map(|at| removed.remove(&at));
                }
                None => {
                    let mut part = after.new_override(after.base.1, key).into_static();
                    after.write_instance(&mut part, &date, now)?;
                    calendar.tree.items.push(IcalItem::Component(Box::new(part)));
                }
            }
        }
        let mut indexes = 0..;
        calendar.tree.items.retain(|_| indexes.next().is_none_or(|at| !removed.contains(&at)));
        Ok(())
    }

    /// Rewrites the EXDATE or RDATE properties. Existing lines are preserved if instances are only
    /// added.
    fn write_date_list(
        &self,
        part: &mut IcalCst<'_>,
        name: &'static str,
        (old, new): (&BTreeSet<i64>, &BTreeSet<i64>),
        is_format_changed: bool,
    ) {
        let keeps_lines = !is_format_changed && old.is_subset(new);
        if !keeps_lines {
            part.remove_property(name);
        }
        let keys = new.iter().filter(|key| !keeps_lines || !old.contains(key));
        let lines = keys.filter_map(|key| self.instance_line(name, *key)).map(IcalItem::Prop);
        let end = part.items.iter().position(|item| matches!(item, IcalItem::Component(_)));
        let end = end.unwrap_or(part.items.len());
        part.items.splice(end..end, lines);
    }
}
