//! The Tasks class (MS-ASTASK).

use posthouse_exchange::{
    appointment::Sensitivity,
    message::Importance,
    recurrence::{Recurrence, date_of, midnight},
    task::{Task, TaskPatch, TaskTime},
};

use super::{
    ObjectContext, ObjectEdit, StoredObject,
    recurrence::TASKS,
    text_fields::{edited_list, edited_text, list},
};
use crate::{
    dates,
    error::{Error, Result},
    wbxml::{Element, Tag, tags::tasks as tag},
};

/// The tags of a time in UTC and in local time.
const START: [Tag; 2] = [tag::UtcStartDate, tag::StartDate];
const DUE: [Tag; 2] = [tag::UtcDueDate, tag::DueDate];

/// Returns the children of `ApplicationData`.
pub(crate) fn render(context: &ObjectContext, object: &StoredObject<'_>) -> Result<Vec<Element>> {
    let task = Task::read(object.content, &context.zones).map_err(Error::conversion)?;
    let at = |tag: Tag, time| tag.text(dates::extended(time));
    let importance = match task.importance {
        Importance::Low => 0,
        Importance::Normal => 1,
        Importance::High => 2,
    };
    let sensitivity = match task.sensitivity {
        Sensitivity::Normal => 0,
        Sensitivity::Private => 2,
        Sensitivity::Confidential => 3,
    };
    let mut fields = vec![
        context.options.text_preference().body(task.notes.as_bytes()),
        tag::Subject.text(&task.subject),
        tag::Importance.text(importance),
    ];
    for ([utc, local], time) in [(START, task.start), (DUE, task.due)] {
        fields.extend(time.into_iter().flat_map(|time| [at(utc, time.utc), at(local, time.local)]));
    }
    fields
        .extend(list([tag::Categories, tag::Category], task.categories.iter().map(String::as_str)));
    if let Some((recurrence, first)) = task.recurrence.zip(task.start.or(task.due)) {
        let mut pattern = TASKS.render(&recurrence, context.version, midnight).children().to_vec();
        // The schema places Start after Type.
        pattern.insert(pattern.len().min(1), at(tag::Start, midnight(date_of(first.local))));
        fields.push(tag::Recurrence.of(pattern));
    }
    fields.push(tag::Complete.flag(task.is_complete));
    let completed = task.is_complete.then(|| task.completed.unwrap_or(object.modified));
    fields.extend(completed.map(|time| at(tag::DateCompleted, time)));
    fields.push(tag::Sensitivity.text(sensitivity));
    fields.extend(task.reminder.map(|time| at(tag::ReminderTime, time)));
    fields.push(tag::ReminderSet.flag(task.reminder.is_some()));
    Ok(fields)
}

/// Returns the content after the edit. An edit that changes nothing returns the same bytes.
pub(crate) fn apply(context: &ObjectContext, edit: &ObjectEdit<'_>) -> Result<Vec<u8>> {
    let (data, zones) = (edit.data.ok_or(Error::Malformed)?, &context.zones);
    let stored = edit.existing.map(|content| Task::read(content, zones)).transpose();
    let patch = parse(context, data, stored.map_err(Error::conversion)?.as_ref())?;
    let content = match edit.existing {
        Some(content) => patch.apply(content, zones, context.now),
        None => patch.create(edit.new_uid, zones, context.now),
    };
    content.map_err(Error::conversion)
}

/// Reads a client's task. Missing dates and a missing recurrence are erased, unless the client has
/// sent only some fields, as the lack of a subject shows. All other missing fields are kept, because
/// many clients do not have them.
fn parse(context: &ObjectContext, data: &Element, stored: Option<&Task>) -> Result<TaskPatch> {
    let (notes, categories) = stored.map_or(("", &[][..]), |task| (&task.notes, &task.categories));
    let (mut start, due) = (task_time(context, data, START)?, task_time(context, data, DUE)?);
    if let Some(pattern) = data.child(tag::Recurrence).filter(|_| start.or(due).is_none()) {
        start = task_time(context, pattern, [tag::UtcStartDate, tag::Start])?;
    }
    let recurrence = recurrence(data, start.or(due))?;
    let is_whole = data.has(tag::Subject);
    Ok(TaskPatch {
        subject: data.text_of(tag::Subject).map(str::to_owned),
        notes: edited_text(data, notes, context.options.text_preference()),
        categories: data.child(tag::Categories).map(|all| edited_list(all, categories)),
        importance: data.parse(tag::Importance).map(|number: u8| match number {
            0 => Importance::Low,
            1 => Importance::Normal,
            _ => Importance::High,
        }),
        sensitivity: data.parse(tag::Sensitivity).map(|number: u8| match number {
            0 => Sensitivity::Normal,
            1 | 2 => Sensitivity::Private,
            _ => Sensitivity::Confidential,
        }),
        start: (is_whole || start.is_some()).then_some(start),
        due: (is_whole || due.is_some()).then_some(due),
        recurrence: (is_whole || recurrence.is_some()).then_some(recurrence),
        is_complete: data.flag_of(tag::Complete),
        completed: time(data, tag::DateCompleted)?,
        reminder: match data.flag_of(tag::ReminderSet) {
            Some(false) => Some(None),
            _ => time(data, tag::ReminderTime)?.map(Some),
        },
        ..TaskPatch::default()
    })
}

/// Reads a time that may be missing or empty, but not invalid.
fn time(parent: &Element, tag: Tag) -> Result<Option<i64>> {
    let text = parent.text_of(tag).filter(|text| !text.trim().is_empty());
    text.map(|text| dates::parse(text).ok_or(Error::Malformed)).transpose()
}

fn task_time(
    context: &ObjectContext,
    parent: &Element,
    [utc, local]: [Tag; 2],
) -> Result<Option<TaskTime>> {
    let zone = context.zones.default_zone();
    Ok(match (time(parent, local)?, time(parent, utc)?) {
        (Some(local), utc) => {
            Some(TaskTime { local, utc: utc.unwrap_or_else(|| zone.to_utc(local)) })
        }
        (None, utc) => utc.map(|utc| TaskTime { local: zone.to_local(utc), utc }),
    })
}

fn recurrence(data: &Element, first: Option<TaskTime>) -> Result<Option<Recurrence>> {
    // DeadOccur marks the copy that a client leaves behind for a completed occurrence.
    let is_live =
        |one: &&Element| !one.children().is_empty() && one.flag_of(tag::DeadOccur) != Some(true);
    let Some(pattern) = data.child(tag::Recurrence).filter(is_live) else { return Ok(None) };
    TASKS.parse(pattern, date_of(first.ok_or(Error::Malformed)?.local), date_of).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        items::text_fields::tests::{context, edit},
        wbxml::tags::air_sync::ApplicationData,
    };

    fn applied(stored: Option<&str>, data: &Element) -> String {
        String::from_utf8(apply(&context(), &edit(stored, data)).unwrap()).unwrap()
    }

    fn rendered(stored: &str) -> Element {
        let object = StoredObject { content: stored.as_bytes(), modified: 0 };
        ApplicationData.of(render(&context(), &object).unwrap())
    }

    fn weekly_task() -> Element {
        ApplicationData.of([
            tag::Subject.text("Report"),
            tag::Importance.text(2),
            tag::UtcDueDate.text("2027-06-06T22:00:00.000Z"),
            tag::DueDate.text("2027-06-07T00:00:00.000Z"),
            tag::Categories.of([tag::Category.text("Work")]),
            tag::Recurrence.of([
                tag::Type.text(1),
                tag::Start.text("2027-06-07T00:00:00.000Z"),
                tag::Interval.text(2),
                tag::Until.text("2027-08-30T00:00:00.000Z"),
                tag::DayOfWeek.text(2),
            ]),
            tag::Complete.text(0),
            tag::Sensitivity.text(2),
            tag::ReminderTime.text("2027-06-07T06:00:00.000Z"),
            tag::ReminderSet.text(1),
        ])
    }

    #[test]
    fn added_task_returns_as_it_was_sent() {
        let (sent, stored) = (weekly_task(), applied(None, &weekly_task()));
        assert!(stored.contains("DUE;VALUE=DATE:20270607\r\n"), "{stored}");
        let back = rendered(&stored);
        for field in sent.children() {
            let found = back.child(field.tag).unwrap();
            assert_eq!(found.as_text(), field.as_text(), "{field:?}");
            assert!(found.children().starts_with(field.children()), "{found:?}");
        }
        assert_eq!([applied(Some(&stored), &sent), applied(Some(&stored), &back)], [&*stored; 2]);
    }

    #[test]
    fn missing_dates_are_erased_only_by_a_whole_task() {
        let stored = applied(None, &weekly_task());
        let done = "2027-06-08T10:00:00.000Z";
        let partial = ApplicationData.of([tag::Complete.text(1), tag::DateCompleted.text(done)]);
        let back = rendered(&applied(Some(&stored), &partial));
        assert!(back.has(tag::DueDate) && back.has(tag::Recurrence));
        assert_eq!(back.text_of(tag::DateCompleted), Some(done));
        let back =
            rendered(&applied(Some(&stored), &ApplicationData.of([tag::Subject.text("Report")])));
        let dates =
            [tag::StartDate, tag::DueDate, tag::UtcDueDate, tag::DateCompleted, tag::Recurrence];
        assert!(!dates.iter().any(|one| back.has(*one)), "{back:?}");
        assert!(back.has(tag::Categories) && back.has(tag::ReminderTime));
    }
}
