//! The Tasks class (MS-ASTASK).

use jiff::{Unit, civil::Date};
use posthouse_exchange::{
    appointment::Sensitivity,
    formatted_notes,
    message::Importance,
    recurrence::{MonthDay, Pattern, Recurrence, Weekdays, date_of, midnight},
    task::{Regeneration, Task, TaskPatch, TaskTime},
};

use super::{
    ObjectContext, ObjectEdit, StoredObject,
    recurrence::TASKS,
    text_fields::{edited_list, edited_text, list, with_formatting},
};
use crate::{
    dates,
    error::{Error, Result},
    wbxml::{Element, Tag, tags::tasks as tag},
};

/// The value of `Sensitivity` that refines "private".
const PERSONAL: u8 = 1;
/// The tags of a time in UTC and in local time.
pub(super) const START: [Tag; 2] = [tag::UtcStartDate, tag::StartDate];
pub(super) const DUE: [Tag; 2] = [tag::UtcDueDate, tag::DueDate];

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
        Sensitivity::Private if task.is_personal => PERSONAL,
        Sensitivity::Private => 2,
        Sensitivity::Confidential => 3,
    };
    let mut fields = vec![
        context.options.notes(&task.notes, || formatted_notes::read(object.content, &task.notes)),
        tag::Subject.text(&task.subject),
        tag::Importance.text(importance),
    ];
    for ([utc, local], time) in [(START, task.start), (DUE, task.due)] {
        fields.extend(time.into_iter().flat_map(|time| [at(utc, time.utc), at(local, time.local)]));
    }
    fields
        .extend(list([tag::Categories, tag::Category], task.categories.iter().map(String::as_str)));
    let first = task.start.or(task.due);
    let regenerating =
        task.regeneration.zip(first).map(|(rule, first)| as_recurrence(rule, date_of(first.local)));
    if let Some((recurrence, first)) = regenerating.or(task.recurrence).zip(first) {
        let mut pattern = TASKS.render(&recurrence, context.version, midnight).children().to_vec();
        // The schema places Start after Type.
        pattern.insert(pattern.len().min(1), at(tag::Start, midnight(date_of(first.local))));
        pattern.extend(regenerating.map(|_| tag::Regenerate.flag(true)));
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
    Ok(with_formatting(content.map_err(Error::conversion)?, data, patch.notes.as_deref()))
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
    let zone = context.zones.default_zone();
    let today = date_of(zone.to_local(context.now));
    let first = start.or(due).or_else(|| stored.and_then(|task| task.start.or(task.due)));
    let recurrence = recurrence(data, first.map_or(today, |time| date_of(time.local)))?;
    // iCalendar counts a recurrence from a date.
    if recurrence.is_some() && start.or(due).is_none() {
        start =
            first.or(Some(TaskTime { local: midnight(today), utc: zone.to_utc(midnight(today)) }));
    }
    let regenerates = data.child(tag::Recurrence).and_then(|one| one.flag_of(tag::Regenerate));
    let regeneration = recurrence.filter(|_| regenerates == Some(true)).map(as_regeneration);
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
            PERSONAL | 2 => Sensitivity::Private,
            _ => Sensitivity::Confidential,
        }),
        is_personal: data.parse(tag::Sensitivity).map(|number: u8| number == PERSONAL),
        start: (is_whole || start.is_some()).then_some(start),
        due: (is_whole || due.is_some()).then_some(due),
        recurrence: ((is_whole || recurrence.is_some()) && regeneration.is_none())
            .then_some(recurrence),
        regeneration: regenerates.map(|_| regeneration),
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
pub(super) fn time(parent: &Element, tag: Tag) -> Result<Option<i64>> {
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

fn as_regeneration(Recurrence { pattern, interval, end, .. }: Recurrence) -> Regeneration {
    let unit = match pattern {
        Pattern::Daily => Unit::Day,
        Pattern::Weekly(_) => Unit::Week,
        Pattern::Monthly(_) => Unit::Month,
        Pattern::Yearly { .. } => Unit::Year,
    };
    Regeneration { unit, interval, end }
}

/// The schema requires the days of a pattern, although a regenerating task has none.
fn as_recurrence(rule: Regeneration, first: Date) -> Recurrence {
    let day = MonthDay::Absolute(first.day());
    let pattern = match rule.unit {
        Unit::Week => Pattern::Weekly(Weekdays::from_iter([first.weekday()])),
        Unit::Month => Pattern::Monthly(day),
        Unit::Year => Pattern::Yearly { month: first.month(), day },
        _ => Pattern::Daily,
    };
    Recurrence { pattern, ..rule.as_daily() }
}

fn recurrence(data: &Element, first: Date) -> Result<Option<Recurrence>> {
    // DeadOccur marks the copy that a client leaves behind for a completed occurrence.
    let is_live =
        |one: &&Element| !one.children().is_empty() && one.flag_of(tag::DeadOccur) != Some(true);
    let Some(pattern) = data.child(tag::Recurrence).filter(is_live) else { return Ok(None) };
    TASKS.parse(pattern, first, date_of).map(Some)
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
    fn every_sensitivity_comes_back() {
        let mut stored = applied(None, &weekly_task());
        for number in [1, 2, 1, 3, 1, 0] {
            stored = applied(Some(&stored), &ApplicationData.of([tag::Sensitivity.text(number)]));
            assert_eq!(rendered(&stored).parse(tag::Sensitivity), Some(number));
        }
    }

    #[test]
    fn regenerating_task_stays_one() {
        for kind in [0, 1, 2, 5] {
            let task = |regenerates| {
                let rule = [
                    tag::Type.text(kind),
                    tag::Interval.text(2),
                    tag::Regenerate.flag(regenerates),
                ];
                ApplicationData
                    .of([tag::DueDate.text("2027-01-31T00:00:00.000Z"), tag::Recurrence.of(rule)])
            };
            let rule = |stored: &str| {
                let rule = rendered(stored).child(tag::Recurrence).unwrap().clone();
                (rule.parse(tag::Type), rule.parse(tag::Interval), rule.has(tag::Regenerate))
            };
            let stored = applied(None, &task(true));
            assert_eq!(rule(&stored), (Some(kind), Some(2), true));
            assert_eq!(applied(Some(&stored), &rendered(&stored)), stored);
            assert_eq!(rule(&applied(Some(&stored), &task(false))), (Some(kind), Some(2), false));
        }
    }

    #[test]
    fn recurring_task_without_any_date_starts_today() {
        let data = ApplicationData.of([tag::Recurrence.of([tag::Type.text(0)])]);
        let back = rendered(&applied(None, &data));
        assert_eq!(
            back.at(&[tag::Recurrence, tag::Start]).unwrap().as_text(),
            "2027-01-15T00:00:00.000Z"
        );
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
