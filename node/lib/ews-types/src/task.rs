//! The properties of tasks. As in Exchange, the start and the due date have no time of day.

use jiff::{Unit, civil::Date};
use posthouse_exchange::{
    message::Importance,
    recurrence::{RecurrenceEnd, midnight},
    task::{Regeneration, TaskPatch, TaskStatus, TaskTime},
};
use posthouse_groupware::TimeZones;

use crate::{
    common::parse_sensitivity,
    dates::ClientZone,
    edit::{Edit, changed, parse_enumerated, parse_strings},
    error::Result,
    recurrence,
    xml::{Element, ElementExt},
};

pub const IMPORTANCES: [(&str, Importance); 3] =
    [("Normal", Importance::Normal), ("Low", Importance::Low), ("High", Importance::High)];
pub const STATUSES: [(&str, TaskStatus); 5] = [
    ("NotStarted", TaskStatus::NotStarted),
    ("InProgress", TaskStatus::InProgress),
    ("Completed", TaskStatus::Completed),
    ("WaitingOnOthers", TaskStatus::WaitingOnOthers),
    ("Deferred", TaskStatus::Deferred),
];
pub const REGENERATIONS: [(&str, Unit); 4] = [
    ("DailyRegeneration", Unit::Day),
    ("WeeklyRegeneration", Unit::Week),
    ("MonthlyRegeneration", Unit::Month),
    ("YearlyRegeneration", Unit::Year),
];

/// The properties of a task other than its body.
pub struct ParsedTask {
    pub patch: TaskPatch,
    /// The first date of a recurrence, which becomes the start of a task without dates.
    pub first: Option<Date>,
    pub is_reminder_set: bool,
}

/// Reads a task for a folder whose zone is the default of `zones`.
pub fn parse(edit: &Edit<'_>, client: &ClientZone, zones: &TimeZones) -> Result<ParsedTask> {
    let time = |name| changed(edit, name, |value| client.parse_time(value));
    let date =
        |name| changed(edit, name, |value| Ok(task_time(zones, client.parse_task_date(value)?)));
    let flag = |name| {
        changed(edit, name, Element::bool_value).map(|flag| flag.map(Option::unwrap_or_default))
    };
    let (completed, reminder_is_set) = (time("CompleteDate")?, flag("ReminderIsSet")?);
    let reminder = if reminder_is_set == Some(false) { Some(None) } else { time("ReminderDueBy")? };
    let mut patch = TaskPatch {
        subject: edit.text("Subject"),
        categories: parse_strings(edit, "Categories"),
        importance: parse_enumerated(edit, "Importance", &IMPORTANCES)?,
        sensitivity: parse_sensitivity(edit)?,
        start: date("StartDate")?,
        due: date("DueDate")?,
        status: parse_enumerated(edit, "Status", &STATUSES)?,
        percent_complete: changed(edit, "PercentComplete", parse_percent)?
            .map(Option::unwrap_or_default),
        is_complete: flag("IsComplete")?.or(completed.map(|time| time.is_some())),
        completed: completed.flatten(),
        reminder,
        ..TaskPatch::default()
    };
    let first = changed(edit, "Recurrence", |value| parse_recurrence(value, &mut patch))?;
    if first == Some(None) {
        (patch.recurrence, patch.regeneration) = (Some(None), Some(None));
    }
    Ok(ParsedTask { patch, first: first.flatten(), is_reminder_set: reminder_is_set == Some(true) })
}

/// Reads a `Recurrence` into one of its two kinds, and returns its first date.
fn parse_recurrence(element: &Element, patch: &mut TaskPatch) -> Result<Date> {
    let regenerating = |(name, unit)| Some((element.child_named(name)?, unit));
    let Some((pattern, unit)) = REGENERATIONS.into_iter().find_map(regenerating) else {
        let (rule, first) = recurrence::parse(element)?;
        (patch.recurrence, patch.regeneration) = (Some(Some(rule)), Some(None));
        return Ok(first);
    };
    let range = element.children().find(|child| child.child_named("StartDate").is_some());
    let range = range.ok_or_else(|| element.invalid())?;
    let date = |date: &Element| {
        // An `xs:date` may end with an offset.
        date.text()
            .trim()
            .get(..10)
            .and_then(|text| text.parse().ok())
            .ok_or_else(|| date.invalid())
    };
    let end = match (range.child_named("EndDate"), range.child_named("NumberOfOccurrences")) {
        (Some(last), _) => RecurrenceEnd::Until(date(last)?),
        (_, Some(count)) => RecurrenceEnd::Count(count.value()?),
        _ => RecurrenceEnd::Never,
    };
    let rule = Regeneration { unit, interval: pattern.required("Interval")?.value()?, end };
    if !rule.as_daily().is_valid() {
        return Err(element.invalid());
    }
    patch.regeneration = Some(Some(rule));
    date(range.required("StartDate")?)
}

/// Returns the start of a day in the default zone.
pub fn task_time(zones: &TimeZones, date: Date) -> TaskTime {
    let local = midnight(date);
    TaskTime { local, utc: zones.default_zone().to_utc(local) }
}

fn parse_percent(element: &Element) -> Result<u8> {
    let percent = Some(element.value::<f64>()?).filter(|one| (0.0..=100.0).contains(one));
    percent.map(|percent| percent as u8).ok_or_else(|| element.invalid())
}
