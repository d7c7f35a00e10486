//! Converts tasks (MS-OXOTASK), notes (MS-OXONOTE) and journal entries.

use posthouse_exchange::{
    formatted_notes,
    mapi::ItemField,
    note::{NoteBody, NotePatch},
    task::{TaskPatch, TaskStatus, TaskTime},
};
use posthouse_mime::utc;

use super::{
    Converter, Loss, ZONES, categories, importance, is_personal, lines::Lines,
    recurrence::RecurrencePattern, sensitivity, time_zone::date_beginning_at,
};
use crate::{
    Result,
    cursor::Cursor,
    item::{Item, has_class},
    properties::{Properties, Value},
    tags,
};

/// The fields of a task that iCalendar lacks, with their names in Outlook.
const UNMAPPED: [(ItemField, &str); 5] = [
    (ItemField::ActualWork, "Actual work"),
    (ItemField::TotalWork, "Total work"),
    (ItemField::Mileage, "Mileage"),
    (ItemField::BillingInformation, "Billing information"),
    (ItemField::Companies, "Company"),
];

fn status(properties: &Properties) -> TaskStatus {
    match properties.integer(ItemField::TaskStatus) {
        _ if properties.is_true(ItemField::IsComplete) => TaskStatus::Completed,
        Some(1) => TaskStatus::InProgress,
        Some(2) => TaskStatus::Completed,
        Some(3) => TaskStatus::WaitingOnOthers,
        Some(4) => TaskStatus::Deferred,
        _ => TaskStatus::NotStarted,
    }
}

fn percent_complete(properties: &Properties) -> Option<u8> {
    let Value::Float(fraction) = properties.get(ItemField::PercentComplete)? else { return None };
    Some((fraction * 100.0).round().clamp(0.0, 100.0) as u8)
}

fn date(properties: &Properties, field: ItemField) -> Option<TaskTime> {
    let day = date_beginning_at(properties.time(field)?);
    Some(TaskTime { local: day, utc: day })
}

impl Converter<'_> {
    pub(super) fn task(&mut self, item: &Item, uid: &str) -> Result<Vec<u8>> {
        let properties = &item.properties;
        let body = self.body(properties);
        let notes = body.notes();
        let reminder = properties.time(ItemField::ReminderTime);
        let mut patch = TaskPatch {
            subject: Some(item.subject().to_owned()),
            notes: Some(notes.clone()),
            categories: Some(categories(properties)),
            importance: Some(importance(properties)),
            sensitivity: Some(sensitivity(properties)),
            is_personal: Some(is_personal(properties)),
            start: Some(date(properties, ItemField::StartDate)),
            due: Some(date(properties, ItemField::DueDate)),
            status: Some(status(properties)),
            percent_complete: percent_complete(properties),
            completed: properties.time(ItemField::CompleteDate),
            reminder: Some(reminder.filter(|_| properties.is_true(ItemField::IsReminderSet))),
            ..TaskPatch::default()
        };
        self.add_task_recurrence(properties, &mut patch);
        self.leave_out(&item.attachments);
        let is_set = |field| !properties.text(field).is_empty() || properties.has_bits(field, -1);
        self.losses.extend(
            UNMAPPED.iter().filter(|(field, _)| is_set(*field)).map(|(_, name)| Loss::Field(name)),
        );
        let content = patch.create(uid, &ZONES, item.modified())?;
        Ok(formatted_notes::write(content, &notes, body.html.as_deref()))
    }

    fn add_task_recurrence(&mut self, properties: &Properties, patch: &mut TaskPatch) {
        // A completed occurrence is a task of its own, which keeps the pattern of its series.
        let is_past = properties.is_true(tags::IS_LAST_OCCURRENCE);
        let Some(bytes) = properties.binary(tags::TASK_RECURRENCE).filter(|_| !is_past) else {
            return;
        };
        match RecurrencePattern::read(&mut Cursor(bytes)) {
            None => self.losses.push(Loss::Recurrence),
            Some(read) if read.regeneration.is_some() => {
                patch.regeneration = Some(read.regeneration)
            }
            Some(read) => {
                self.losses.extend(read.is_lunar.then_some(Loss::LunarCalendar));
                patch.recurrence = Some(Some(read.recurrence));
            }
        }
    }

    pub(super) fn note(&mut self, item: &Item, uid: &str) -> Result<Vec<u8>> {
        let properties = &item.properties;
        let body = self.body(properties);
        let text = NoteBody::Text(body.notes());
        let patch = NotePatch {
            subject: Some(item.subject().to_owned()),
            body: Some(body.html.map_or(text, NoteBody::Html)),
            categories: Some(categories(properties)),
            sensitivity: Some(sensitivity(properties)),
        };
        self.leave_out(&item.attachments);
        let mut lines = Lines::parse(&patch.create(uid, &ZONES, item.modified())?);
        let start =
            properties.time(ItemField::Start).filter(|_| has_class(properties, "IPM.Activity"));
        if let Some(line) = start.and_then(|start| utc::format(start, "DTSTART:%Y%m%dT%H%M%SZ")) {
            lines.set("VJOURNAL", &line);
        }
        Ok(lines.into_bytes())
    }
}
