//! Tasks, notes and journal entries.

use jiff::Unit;
use posthouse_exchange::{
    appointment::Sensitivity,
    note::Note,
    task::{Task, TaskStatus},
};
use posthouse_groupware::TimeZones;

use super::*;

fn task() -> TestItem {
    TestItem::new("IPM.Task", "Report").with(F::DueDate, time("2026-03-02T00:00"))
}

fn read(item: TestItem) -> Task {
    Task::read(&Imported::items(&[item]).contents[0], &TimeZones::default()).unwrap()
}

#[test]
fn task_keeps_its_dates_progress_and_privacy() {
    let open = task()
        .with(F::StartDate, time("4501-01-01T00:00"))
        .with(F::TaskStatus, 3)
        .with(F::PercentComplete, Value::Float(0.25))
        .with(F::Sensitivity, 2)
        .with(F::IsReminderSet, true)
        .with(F::ReminderTime, time("2026-03-02T07:00"));
    let open = read(open);
    assert_eq!(
        (open.start, open.due.unwrap().local, open.reminder),
        (None, seconds("2026-03-02"), Some(seconds("2026-03-02T07:00")))
    );
    assert_eq!(
        (open.status, open.percent_complete, open.sensitivity),
        (TaskStatus::WaitingOnOthers, 25, Sensitivity::Private)
    );
    let done =
        read(task().with(F::IsComplete, true).with(F::CompleteDate, time("2026-03-01T00:00")));
    assert_eq!((done.is_complete, done.completed), (true, Some(seconds("2026-03-01"))));
    let lossy = task()
        .with(F::TotalWork, 60)
        .with(F::ActualWork, 0)
        .with_attachment(TestItem::file("a.txt", b"a"));
    Imported::items(&[lossy]).assert_notes(&["\"a.txt\" was left out", "\"Total work\""]);
}

#[test]
fn task_recurs_or_regenerates_unless_it_is_a_past_occurrence() {
    let weekly = task().with(tags::TASK_RECURRENCE, MONDAYS.to_bytes());
    assert!(read(weekly.clone()).recurrence.is_some());
    assert!(read(weekly.with(tags::IS_LAST_OCCURRENCE, true)).recurrence.is_none());
    let sliding = PatternFields { is_sliding: true, kind: 0, specific: &[], ..MONDAYS };
    for (pattern, expected) in [
        (PatternFields { frequency: 0x200a, period: 3 * 1440, ..sliding }, (Unit::Day, 3)),
        (PatternFields { period: 14 * 1440, ..sliding }, (Unit::Week, 2)),
        (
            PatternFields { frequency: 0x200c, kind: 2, specific: &[2], period: 2, ..sliding },
            (Unit::Month, 2),
        ),
        (
            PatternFields { frequency: 0x200d, kind: 2, specific: &[2], period: 12, ..sliding },
            (Unit::Year, 1),
        ),
    ] {
        let found =
            read(task().with(tags::TASK_RECURRENCE, pattern.to_bytes())).regeneration.unwrap();
        assert_eq!((found.unit, found.interval), expected);
    }
}

#[test]
fn note_and_journal_entry_become_notes() {
    let entry = TestItem::new("IPM.Activity", "Call")
        .with(Id(PropertySet::Common, 0x8516), time("2026-03-02T09:00"));
    let imported = Imported::items(&[
        TestItem::new("IPM.StickyNote", "Milk").with(F::Body, "Milk\r\nEggs"),
        entry,
    ]);
    let note = Note::read(&imported.contents[0], &TimeZones::default()).unwrap();
    assert_eq!((&*note.subject, &*note.text), ("Milk", "Milk\nEggs"));
    assert_contains(
        &imported.text(1),
        &["BEGIN:VJOURNAL", "SUMMARY:Call", "DTSTART:20260302T090000Z"],
    );
}
