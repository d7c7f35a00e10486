//! Tasks, mapped to VTODO.

mod progress;
mod regeneration;
#[cfg(test)]
mod tests;

use jiff::civil::DateTime;
use posthouse_groupware::{
    Calendar, TimeZones,
    js::{CalendarEntry, format_local_time, new_entry, parse_local_time},
};
use posthouse_mime::{ObjectKind, utc};
use serde_json::{Value, json};

pub use self::{progress::TaskStatus, regeneration::Regeneration};
use crate::{
    appointment::Sensitivity,
    merge::{
        MergeError, categories, importance, replace_lines, sensitivity, set_categories,
        set_importance, set_sensitivity, set_text, text,
    },
    message::Importance,
    recurrence::{DAY, Recurrence},
};

/// A start or due time, which Exchange states twice. Both values are seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskTime {
    /// The wall-clock time of the user. A date is its midnight.
    pub local: i64,
    pub utc: i64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    pub subject: String,
    pub notes: String,
    pub categories: Vec<String>,
    pub importance: Importance,
    pub sensitivity: Sensitivity,
    /// Refines [`Sensitivity::Private`].
    pub is_personal: bool,
    pub start: Option<TaskTime>,
    pub due: Option<TaskTime>,
    /// The recurrence, if the task has one that Exchange can express.
    pub recurrence: Option<Recurrence>,
    /// If this is set, `recurrence` is only an approximation.
    pub regeneration: Option<Regeneration>,
    pub is_complete: bool,
    pub status: TaskStatus,
    pub percent_complete: u8,
    /// The time of completion, if it is known.
    pub completed: Option<i64>,
    /// The time of the first alarm that is displayed.
    pub reminder: Option<i64>,
}

/// A change of a task. Whatever it does not name is kept.
#[derive(Clone, Debug, Default)]
pub struct TaskPatch {
    pub subject: Option<String>,
    pub notes: Option<String>,
    pub categories: Option<Vec<String>>,
    pub importance: Option<Importance>,
    pub sensitivity: Option<Sensitivity>,
    /// If this is `None`, a change of `sensitivity` clears it.
    pub is_personal: Option<bool>,
    pub start: Option<Option<TaskTime>>,
    pub due: Option<Option<TaskTime>>,
    /// The removal of a recurrence does not affect a rule that Exchange cannot express.
    pub recurrence: Option<Option<Recurrence>>,
    pub regeneration: Option<Option<Regeneration>>,
    /// This applies only without a `status`.
    pub is_complete: Option<bool>,
    pub status: Option<TaskStatus>,
    /// The status follows a changed percentage, unless it is changed as well.
    pub percent_complete: Option<u8>,
    /// The time of completion. It applies when the task becomes complete.
    pub completed: Option<i64>,
    pub reminder: Option<Option<i64>>,
}

fn local_time(value: &Value) -> Option<i64> {
    parse_local_time(text(value).trim_end_matches('Z'))
}

fn is_midnight(local: i64) -> bool {
    local.rem_euclid(DAY) == 0
}

/// The property for a status that iCalendar lacks. It refines NEEDS-ACTION.
const STATUS_PROPERTY: &str = "X-POSTHOUSE-STATUS";
/// The property that marks a recurrence rule as a [`Regeneration`].
const REGENERATION_PROPERTY: &str = "X-POSTHOUSE-REGENERATES";
/// The property that refines CLASS:PRIVATE, as in an event.
const PERSONAL_PROPERTY: &str = "X-POSTHOUSE-PERSONAL";

/// A JSCalendar task, with the time zones that its times depend on.
#[derive(Clone)]
struct Record<'z> {
    json: Value,
    /// The value of [`STATUS_PROPERTY`].
    refined_status: Option<TaskStatus>,
    /// Whether the task has [`REGENERATION_PROPERTY`].
    regenerates: bool,
    /// Whether the task has [`PERSONAL_PROPERTY`].
    is_personal: bool,
    zones: &'z TimeZones,
}

impl<'z> Record<'z> {
    fn new(entry: &CalendarEntry<'_>, zones: &'z TimeZones) -> Self {
        let task = entry.base_component();
        let refined =
            progress::REFINED.iter().find(|(_, name)| task.has_value(STATUS_PROPERTY, name));
        let regenerates = task.has_value(REGENERATION_PROPERTY, "TRUE");
        let is_personal = task.has_value(PERSONAL_PROPERTY, "TRUE");
        Self {
            json: entry.to_json(),
            refined_status: refined.map(|one| one.0),
            regenerates,
            is_personal,
            zones,
        }
    }

    /// Returns the properties that JSCalendar does not map, with their values.
    fn extensions(&self) -> [(&'static str, Option<&'static str>); 3] {
        let refined = progress::REFINED.iter().find(|one| Some(one.0) == self.refined_status);
        [
            (STATUS_PROPERTY, refined.map(|one| one.1)),
            (REGENERATION_PROPERTY, self.regenerates.then_some("TRUE")),
            (PERSONAL_PROPERTY, self.is_personal.then_some("TRUE")),
        ]
    }

    fn time(&self, name: &str) -> Option<TaskTime> {
        let (local, user) = (local_time(&self.json[name])?, self.zones.default_zone());
        let Some(zone) = self.json["timeZone"].as_str() else {
            return Some(TaskTime { local, utc: user.to_utc(local) });
        };
        let utc = self.zones.by_name(zone).map_or(local, |zone| zone.to_utc(local));
        Some(TaskTime { local: user.to_local(utc), utc })
    }

    /// Returns the local time from which a recurrence is counted.
    fn anchor(&self) -> Option<i64> {
        local_time(&self.json["start"]).or_else(|| local_time(&self.json["due"]))
    }

    fn recurrence(&self) -> Option<Recurrence> {
        Recurrence::from_rule(&self.json["recurrenceRule"], self.anchor()?)
    }

    fn is_complete(&self) -> bool {
        self.json["progress"] == "completed"
    }

    /// Returns the key and the time of each alarm that is displayed.
    fn reminders(&self) -> Vec<(String, i64)> {
        let time = |trigger: &Value| {
            let offset: jiff::Span = text(&trigger["offset"]).parse().ok()?;
            let offset = offset.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).ok()?;
            let (start, due) = (self.time("start"), self.time("due"));
            let base = if trigger["relativeTo"] == "end" { due.or(start) } else { start.or(due) };
            Some(base?.utc + offset.as_secs())
        };
        let alerts = self.json["alerts"].as_object().into_iter().flatten();
        let displayed = alerts.filter(|(_, alert)| alert["action"] == "display");
        let reminder = |(key, alert): (&String, &Value)| {
            let trigger = &alert["trigger"];
            Some((key.clone(), local_time(&trigger["when"]).or_else(|| time(trigger))?))
        };
        displayed.filter_map(reminder).collect()
    }

    fn set_time(&mut self, name: &str, new: Option<TaskTime>) {
        let (old, user) = (self.time(name), self.zones.default_zone());
        let Some(mut new) = new else {
            self.json.as_object_mut().map(|all| all.remove(name));
            return;
        };
        // Many clients know only dates, so midnight keeps the stored time of day.
        if is_midnight(new.local) && old.is_none_or(|old| old.utc != new.utc) {
            new.local += old.map_or(0, |old| old.local.rem_euclid(DAY));
            new.utc = user.to_utc(new.local);
        }
        // A client in another time zone derives one of the two values from the other.
        if old.is_some_and(|old| old.local == new.local || old.utc == new.utc) {
            return;
        }
        if self.json["showWithoutTime"] == true || self.anchor().is_none() {
            let is_date = is_midnight(new.local);
            self.json["showWithoutTime"] = json!(is_date.then_some(true));
            self.json["timeZone"] = json!(self.zones.default_iana_name().filter(|_| !is_date));
        }
        let local = match self.json["timeZone"].as_str() {
            Some(zone) => self.zones.by_name(zone).map_or(new.utc, |zone| zone.to_local(new.utc)),
            None => new.local,
        };
        self.json[name] = format_local_time(local).into();
    }

    fn set_recurrence(&mut self, old: Option<Recurrence>, new: Option<Recurrence>) {
        // The rule of a regeneration may have been removed already.
        let old = old.filter(|_| !self.json["recurrenceRule"].is_null());
        match (old, new.zip(self.anchor())) {
            (None, None) => {}
            (Some(old), Some((new, start))) if old.is_equivalent(&new, start) => {}
            (_, new) => {
                self.json["recurrenceRule"] = json!(new.map(|(new, _)| new.to_rule()));
                self.regenerates = false;
            }
        }
    }

    /// Establishes what RFC 5545 requires and Exchange does not: a recurring task has a start, and
    /// no task is due before its start.
    fn repair_times(&mut self) {
        let due = self.json["due"].clone();
        match (local_time(&self.json["start"]), local_time(&due)) {
            (None, Some(_)) if !self.json["recurrenceRule"].is_null() => self.json["start"] = due,
            (Some(from), Some(to)) if to.div_euclid(DAY) < from.div_euclid(DAY) => {
                self.json["start"] = due;
            }
            (Some(from), Some(to)) if to < from => self.json["due"] = self.json["start"].clone(),
            _ => {}
        }
    }

    fn set_reminder(&mut self, new: Option<i64>) {
        let all = self.reminders();
        match (all.first(), new) {
            (Some((_, old)), Some(new)) if *old == new => {}
            (old, Some(new)) => {
                let alert = &mut self.json["alerts"][old.map_or("new", |(key, _)| key.as_str())];
                let trigger = json!({ "when": format_local_time(new) + "Z" });
                *alert = json!({ "action": "display", "trigger": trigger });
            }
            // A further alarm would otherwise reappear as the reminder that was turned off.
            (_, None) => all.iter().for_each(|(key, _)| self.json["alerts"][key] = Value::Null),
        }
    }
}

impl Task {
    pub fn read(content: &[u8], zones: &TimeZones) -> Result<Self, MergeError> {
        let calendar = Calendar::parse(content)?;
        let entry = CalendarEntry::new(&calendar, zones).ok_or(MergeError::InvalidObject)?;
        let record = Record::new(&entry, zones);
        let completed = entry.base_component().text("COMPLETED").filter(|_| record.is_complete());
        let completed = completed.and_then(|time| time.trim().trim_end_matches('Z').parse().ok());
        Ok(Self {
            subject: text(&record.json["title"]).to_owned(),
            notes: text(&record.json["description"]).to_owned(),
            categories: categories(&record.json),
            importance: importance(&record.json),
            sensitivity: sensitivity(&record.json),
            is_personal: record.is_personal && sensitivity(&record.json) == Sensitivity::Private,
            start: record.time("start"),
            due: record.time("due"),
            recurrence: record.recurrence(),
            regeneration: record.regeneration(),
            is_complete: record.is_complete(),
            status: record.status(),
            percent_complete: record.percent_complete(),
            completed: completed.map(|time: DateTime| utc::unix_seconds(time)),
            reminder: record.reminders().first().map(|(_, time)| *time),
        })
    }
}

impl TaskPatch {
    /// Returns a new iCalendar object with these values.
    pub fn create(&self, uid: &str, zones: &TimeZones, now: i64) -> Result<Vec<u8>, MergeError> {
        self.apply(&new_entry(ObjectKind::Task, uid, &json!({}), zones, now)?, zones, now)
    }

    /// Returns the changed object. If no value differs, these are the same bytes.
    pub fn apply(
        &self,
        content: &[u8],
        zones: &TimeZones,
        now: i64,
    ) -> Result<Vec<u8>, MergeError> {
        let calendar = Calendar::parse(content)?;
        let entry = CalendarEntry::new(&calendar, zones).ok_or(MergeError::InvalidObject)?;
        let old = Record::new(&entry, zones);
        let mut new = old.clone();
        self.write_details(&mut new);
        self.start.iter().for_each(|time| new.set_time("start", *time));
        self.due.iter().for_each(|time| new.set_time("due", *time));
        self.regeneration.iter().for_each(|rule| new.set_regeneration(old.regeneration(), *rule));
        self.recurrence.iter().for_each(|rule| new.set_recurrence(old.recurrence(), *rule));
        if ["start", "due", "recurrenceRule"].iter().any(|name| old.json[name] != new.json[name]) {
            new.repair_times();
        }
        // A relative alarm has moved with the times, so the reminder is compared last.
        self.reminder.iter().for_each(|time| new.set_reminder(*time));
        if new.json == old.json && new.extensions() == old.extensions() {
            return Ok(content.to_vec());
        }
        let mut content = entry.update(&new.json, now)?;
        for (name, value) in new.extensions().iter().filter(|one| !old.extensions().contains(one)) {
            let line = value.map(|value| format!("{name}:{value}"));
            content = replace_lines(&content, "VTODO", Some(name), line.as_slice());
        }
        let completed = self.completed.filter(|_| new.is_complete() && !old.is_complete());
        Ok(match completed.and_then(|time| utc::format(time, "COMPLETED:%Y%m%dT%H%M%SZ")) {
            Some(line) => replace_lines(&content, "VTODO", Some("COMPLETED"), &[line]),
            None => content,
        })
    }

    fn write_details(&self, record: &mut Record<'_>) {
        set_text(&mut record.json, "title", self.subject.as_deref());
        set_text(&mut record.json, "description", self.notes.as_deref());
        self.categories.iter().for_each(|all| set_categories(&mut record.json, all));
        set_importance(&mut record.json, self.importance);
        let keeps_sensitivity = self.sensitivity.is_none_or(|new| new == sensitivity(&record.json));
        record.is_personal = self.is_personal.unwrap_or(record.is_personal && keeps_sensitivity);
        set_sensitivity(&mut record.json, self.sensitivity);
        record.set_progress(self);
    }
}
