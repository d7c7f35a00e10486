//! Converts `recurrenceOverrides`: instances that are excluded from a recurrence set, added to it,
//! or modified.

use std::collections::{BTreeMap, BTreeSet};

use ical::tree::cst::{IcalCst, IcalItem};
use serde_json::{Map, Value, json};

use super::{
    Entry, Fit, Unfit, about, item, people,
    times::{local, local_time, written_time},
};
use crate::{
    calendar::{Calendar, MAX_COMPONENTS, MAX_DATES, MAX_SIZE},
    itip::object::part_at,
    lines::Edit,
};

const NAME: &str = "recurrenceOverrides";
/// The properties that never appear in the patch of an override.
const OF_SERIES: [&str; 5] = ["@type", "uid", "created", "updated", "sequence"];

/// Adds the paths at which two values differ to `patch`.
fn compare(path: String, old: &Value, new: &Value, patch: &mut Map<String, Value>) {
    match (old, new) {
        _ if old == new => {}
        // An object is replaced as a whole if listing its removed keys would take more space than
        // the new value.
        (Value::Object(before), Value::Object(after)) if before.len() <= 2 * after.len() + 8 => {
            for key in before.keys().chain(after.keys().filter(|key| !before.contains_key(*key))) {
                let step = key.replace('~', "~0").replace('/', "~1");
                compare(format!("{path}/{step}"), &old[key], &new[key], patch);
            }
        }
        _ => drop(patch.insert(path, new.clone())),
    }
}

/// Applies a patch. A path whose parent is missing from the record is ignored.
fn apply(record: &mut Value, patch: &Map<String, Value>) {
    for (path, value) in patch {
        let (above, last) = path
            .rsplit_once('/')
            .map_or((String::new(), path.as_str()), |(above, last)| (format!("/{above}"), last));
        let Some(Value::Object(place)) = record.pointer_mut(&above) else { continue };
        let last = last.replace("~1", "/").replace("~0", "~");
        match value {
            Value::Null => place.remove(&last),
            value => place.insert(last, value.clone()),
        };
    }
}

/// A requested override: its original key and its patch. The patch is `None` if the instance is
/// excluded.
type Wanted<'v> = (i64, Option<&'v Map<String, Value>>);

fn wanted(overrides: &Value) -> Fit<BTreeMap<i64, Wanted<'_>>> {
    let all = match overrides {
        Value::Null => return Ok(BTreeMap::new()),
        all => all
            .as_object()
            .filter(|all| all.len() <= MAX_DATES)
            .ok_or("needs an object of dates")?,
    };
    let mut found = BTreeMap::new();
    for (key, patch) in all {
        let key = local_time(key).ok_or("needs keys such as 2026-03-23T09:00:00")?;
        let is_there = patch["excluded"] != true;
        found.insert(
            key,
            (key, Some(patch.as_object().ok_or("needs patches")?).filter(|_| is_there)),
        );
    }
    Ok(found)
}

impl Entry<'_> {
    /// Returns the keys of the instances that the RDATE or EXDATE properties list.
    fn listed(&self, name: &'static str) -> BTreeSet<i64> {
        let times = self.base.1.all(name).flat_map(|line| self.reader.times(line));
        times.map(|(when, _)| self.key(self.series.moment_of(&when))).collect()
    }

    pub(super) fn overrides(&self, series: &Value) -> Map<String, Value> {
        let mut all: Map<String, Value> =
            self.listed("RDATE").into_iter().map(|key| (written_time(key), json!({}))).collect();
        for (key, (_, item)) in self.exceptions.iter().filter(|(_, (at, _))| *at != self.base.0) {
            let (date, key) = (item::read(*item, &self.reader), written_time(*key));
            let is_for_all = item.first("ATTENDEE").is_none();
            let names =
                [series, &date].into_iter().filter_map(Value::as_object).flat_map(Map::keys);
            let mut patch = Map::new();
            for name in names.map(String::as_str).collect::<BTreeSet<_>>() {
                match name {
                    _ if OF_SERIES.contains(&name) => {}
                    "participants" | people::ORGANIZER if is_for_all => {}
                    // An override without a start keeps the time of the instance that it replaces.
                    "start" | "duration" | "timeZone" | "showWithoutTime"
                        if date["start"].is_null() => {}
                    "start" => compare(name.to_owned(), &json!(key), &date[name], &mut patch),
                    name => compare(name.to_owned(), &series[name], &date[name], &mut patch),
                }
            }
            all.insert(key, patch.into());
        }
        let out = self.listed("EXDATE").into_iter();
        all.extend(out.map(|key| (written_time(key), json!({ "excluded": true }))));
        all
    }

    /// Writes the overrides. The master component must already be updated, because overrides
    /// inherit every property that their patches do not set.
    pub(super) fn write_overrides(
        &self,
        calendar: &mut Calendar<'_>,
        (old, new): (&Value, &Value),
        now: i64,
    ) -> Result<(), Unfit> {
        if old[NAME].is_null() && new[NAME].is_null() {
            return Ok(());
        }
        let text = calendar.to_bytes();
        let written = Calendar::parse(&text).ok();
        let after = written.as_ref().and_then(|written| Entry::new(written, self.reader.zones));
        let after = about(NAME, after.ok_or("makes it too large"))?;
        let mut dates = about(NAME, wanted(&new[NAME]))?;
        let is_other = |at: String| old[NAME][&at] != new[NAME][&at];
        if dates.keys().any(|key| self.changes_later_dates(*key) && is_other(written_time(*key))) {
            return about(NAME, Err("changes a date that all later ones follow"));
        }
        let start = |record: &Value| local(&record["start"]).ok().flatten().unwrap_or(0);
        if start(old) != start(new) && old[NAME] == new[NAME] && self.is_whole() {
            dates = after.moved(dates, start(new) - start(old));
        }
        let mut series = new.clone();
        series.as_object_mut().map(|series| series.remove(NAME));
        let patched =
            dates.values().filter(|(_, patch)| patch.is_some_and(|all| !all.is_empty())).count();
        let count = patched.max(self.exceptions.len());
        if count > MAX_COMPONENTS || count * series.to_string().len() > 3 * MAX_SIZE {
            return about(NAME, Err("makes it too large"));
        }
        let is_retold = self.told != after.told;
        if let Some(part) = part_at(&mut calendar.tree, self.base.0).filter(|_| self.is_whole()) {
            let (out, added) = (self.listed("EXDATE"), self.listed("RDATE"));
            let is_added = |key: &i64| {
                added.contains(key)
                    || !self.exceptions.contains_key(key) && !after.series.has(after.moment(*key))
            };
            let keys = |is_there| {
                dates
                    .iter()
                    .filter(move |(_, date)| date.1.is_some() == is_there)
                    .map(|(key, _)| *key)
            };
            after.relist(part, "EXDATE", (&out, &keys(false).collect()), is_retold);
            after.relist(
                part,
                "RDATE",
                (&added, &keys(true).filter(is_added).collect()),
                is_retold,
            );
        }
        let mut gone: BTreeSet<usize> = self.exceptions.values().map(|(at, _)| *at).collect();
        gone.remove(&self.base.0);
        for (key, (was, patch)) in dates {
            let own = self.exceptions.get(&was).map(|(at, _)| *at).filter(|at| *at != self.base.0);
            let Some(patch) = patch.filter(|patch| own.is_some() || !patch.is_empty()) else {
                continue;
            };
            let mut date = series.clone();
            date["start"] = json!(written_time(key));
            apply(&mut date, patch);
            match own.and_then(|at| part_at(&mut calendar.tree, at)) {
                Some(part) => {
                    if self.is_whole() && (is_retold || key != was) {
                        part.drop("RECURRENCE-ID");
                        after.line("RECURRENCE-ID", key).map(|line| part.push_line(line));
                    }
                    after.write_date(part, &date, now)?;
                    own.map(|at| gone.remove(&at));
                }
                None => {
                    let mut part = after.exception(after.base.1, key).into_static();
                    after.write_date(&mut part, &date, now)?;
                    calendar.tree.items.push(IcalItem::Component(Box::new(part)));
                }
            }
        }
        let mut places = 0..;
        calendar.tree.items.retain(|_| places.next().is_none_or(|at| !gone.contains(&at)));
        Ok(())
    }

    /// Shifts the overrides along with a rescheduled master component. Otherwise, excluded
    /// instances would reappear and modified ones would be duplicated.
    fn moved<'v>(&self, dates: BTreeMap<i64, Wanted<'v>>, by: i64) -> BTreeMap<i64, Wanted<'v>> {
        let has = |key: i64| self.series.has(self.moment(key));
        let moved = |(key, date)| (if !has(key) && has(key + by) { key + by } else { key }, date);
        dates.into_iter().map(moved).collect()
    }

    /// Rewrites the EXDATE or RDATE properties. Existing lines are preserved if instances are only
    /// added.
    fn relist(
        &self,
        part: &mut IcalCst<'_>,
        name: &'static str,
        (old, new): (&BTreeSet<i64>, &BTreeSet<i64>),
        is_retold: bool,
    ) {
        let stay = !is_retold && old.is_subset(new);
        if !stay {
            part.drop(name);
        }
        let keys = new.iter().filter(|key| !stay || !old.contains(key));
        let lines = keys.filter_map(|key| self.line(name, *key)).map(IcalItem::Prop);
        let end = part.items.iter().position(|item| matches!(item, IcalItem::Component(_)));
        let end = end.unwrap_or(part.items.len());
        part.items.splice(end..end, lines);
    }
}
