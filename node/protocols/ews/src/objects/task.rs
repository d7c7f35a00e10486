//! The properties of tasks. As in Exchange, the start and the due date have no time of day.

use jiff::civil::Date;
use posthouse_ews_types::task::{
    self, IMPORTANCES, ParsedTask, REGENERATIONS, STATUSES, task_time,
};
use posthouse_exchange::{
    formatted_notes,
    recurrence::date_of,
    task::{Task, TaskPatch, TaskTime},
};
use posthouse_items::ObjectFolder;

use super::{
    Change, Context, Target,
    common::{self, BodyChange, Common, enumerated},
};
use crate::{
    calendar::recurrence,
    edit::Edit,
    error::{Error, Result},
    lookup::ObjectItem,
    messages::mime_content,
    shape::Shape,
    xml::{Xml, t},
};

#[rustfmt::skip]
const FIELDS: &[&str] = &[
    "Importance", "ReminderIsSet", "ReminderDueBy", "StartDate", "DueDate", "Recurrence", "Status",
    "PercentComplete", "IsComplete", "CompleteDate", "ReminderNextTime", "ActualWork", "TotalWork",
    "Owner", "Companies", "Contacts", "Mileage", "BillingInformation", "ReminderMinutesBeforeStart",
];
const NO_REMINDER_TIME: Error =
    Error::of("ErrorInvalidPropertySet", "A reminder needs a time or a task with a date.");

pub(super) fn render(
    context: &Context,
    item: &ObjectItem,
    content: &[u8],
    shape: &Shape,
) -> Result<Vec<Xml>> {
    let task = Task::read(content, &context.zones)?;
    let html = formatted_notes::read(content, &task.notes);
    let common = Common {
        subject: &task.subject,
        text: &task.notes,
        html: html.as_deref(),
        categories: &task.categories,
        sensitivity: task.sensitivity,
        has_attachments: false,
    };
    let date = |name: &'static str, time: Option<TaskTime>| {
        Some(t(name).text(context.client.task_time(date_of(time?.local))))
    };
    let completed = task.completed.unwrap_or_else(|| common::modified(&item.object));
    let recurrence = render_recurrence(&task);
    let always = [
        t("ReminderIsSet").text(task.reminder.is_some()),
        t("ReminderMinutesBeforeStart").text(0),
        t("IsComplete").text(task.is_complete),
        t("IsRecurring").text(recurrence.is_some()),
        t("PercentComplete").text(task.percent_complete),
    ];
    let optional = [
        shape.wants("MimeContent").then(|| mime_content(content)),
        enumerated("Importance", &IMPORTANCES, task.importance),
        enumerated("Status", &STATUSES, task.status),
        task.reminder.map(|time| t("ReminderDueBy").time(time)),
        task.reminder.map(|time| t("ReminderNextTime").time(time)),
        task.is_complete.then(|| t("CompleteDate").time(completed)),
        date("StartDate", task.start),
        date("DueDate", task.due),
        recurrence,
    ];
    Ok(optional.into_iter().flatten().chain(always).chain(common.render(shape)).collect())
}

fn render_recurrence(task: &Task) -> Option<Xml> {
    let first = date_of(task.start.or(task.due)?.local);
    let Some(rule) = task.regeneration else {
        return Some(recurrence::render(&task.recurrence?, first));
    };
    // A regenerating pattern has the same content as the daily one.
    let mut element = recurrence::render(&rule.as_daily(), first);
    let (name, _) = REGENERATIONS.into_iter().find(|(_, unit)| *unit == rule.unit)?;
    element.children.first_mut()?.name = name.into();
    Some(element)
}

/// A change of a task, with the parts that depend on the stored one.
struct TaskChange {
    patch: TaskPatch,
    body: Option<BodyChange>,
    /// The iCalendar object that replaces the stored one.
    replacement: Option<Vec<u8>>,
    /// The first date of a recurrence, which becomes the start of a task without dates.
    first: Option<Date>,
    needs_reminder: bool,
}

pub(super) fn parse(context: &Context, folder: &ObjectFolder, edit: &Edit<'_>) -> Result<Change> {
    edit.count_unsupported(&[common::FIELDS, FIELDS].concat());
    let ParsedTask { mut patch, first, is_reminder_set } =
        task::parse(edit, &context.client, &context.zones)?;
    // What a user who does not see the reminders sends back must not remove them.
    let manages_alarms = folder.view.manages_alarms();
    patch.reminder = patch.reminder.filter(|_| manages_alarms);
    let change = TaskChange {
        patch,
        body: BodyChange::parse(edit),
        replacement: common::parse_mime_content(edit)?,
        first,
        needs_reminder: manages_alarms && is_reminder_set,
    };
    Ok(Box::new(|context, target| change.apply(context, target)))
}

impl TaskChange {
    fn apply(self, context: &Context, target: Target) -> Result<Vec<u8>> {
        let (mut patch, Context { zones, now, .. }) = (self.patch, context);
        let empty = || TaskPatch::default().create(&target.new_uid, zones, *now);
        let content = self.replacement.or(target.content).map_or_else(empty, Ok)?;
        let old = Task::read(&content, zones)?;
        let notes = self.body.map(|body| body.into_notes(&content, &old.notes));
        patch.notes = notes.as_ref().map(|notes| notes.text.clone());
        let date = patch.due.unwrap_or(old.due).or(patch.start.unwrap_or(old.start));
        if let (None, Some(first)) = (date, self.first) {
            patch.start = Some(Some(task_time(zones, first)));
        }
        // The schema approximates some patterns, and their return is not a change.
        let sent = patch.recurrence.flatten().zip(self.first);
        if sent.is_some_and(|(rule, first)| {
            render_recurrence(&old) == Some(recurrence::render(&rule, first))
        }) {
            patch.recurrence = None;
        }
        if self.needs_reminder && patch.reminder.unwrap_or(old.reminder).is_none() {
            patch.reminder = Some(Some(date.ok_or(NO_REMINDER_TIME)?.utc));
        }
        let content = common::with_formatting(patch.apply(&content, zones, *now)?, notes);
        // EWS clients leave it to the server to move a recurring task to its next occurrence.
        let new = Task::read(&content, zones)?;
        let is_completed_now = new.is_complete && !old.is_complete;
        match is_completed_now.then(|| new.next_occurrence(zones.default_zone())).flatten() {
            Some(next) => Ok(next.apply(&content, zones, *now)?),
            None => Ok(content),
        }
    }
}
