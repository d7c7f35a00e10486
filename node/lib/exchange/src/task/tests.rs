use super::*;

const TIMED: &str = "DTSTART;TZID=America/New_York:20270607T090000\r\n\
    DUE;TZID=America/New_York:20270609T110000\r\nPRIORITY:3\r\nSTATUS:IN-PROCESS\r\n\
    PERCENT-COMPLETE:40\r\nRRULE:FREQ=HOURLY\r\nX-APPLE-SORT-ORDER:7\r\n\
    BEGIN:VALARM\r\nACTION:DISPLAY\r\nTRIGGER;RELATED=END:-PT15M\r\nEND:VALARM\r\n\
    BEGIN:VALARM\r\nACTION:EMAIL\r\nTRIGGER:-P1D\r\nEND:VALARM\r\n";

fn zones() -> TimeZones {
    TimeZones::default().with_default("Europe/Berlin").unwrap()
}

fn todo(lines: &str) -> String {
    format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VTODO\r\nUID:t\r\nSUMMARY:Report\r\n{lines}\
         END:VTODO\r\nEND:VCALENDAR\r\n"
    )
}

fn read(content: &str) -> Task {
    Task::read(content.as_bytes(), &zones()).unwrap()
}

fn apply(content: &str, patch: TaskPatch) -> String {
    String::from_utf8(patch.apply(content.as_bytes(), &zones(), 1_800_000_000).unwrap()).unwrap()
}

/// Returns a time in Berlin's summer.
fn berlin(text: &str) -> TaskTime {
    let local = parse_local_time(text).unwrap();
    TaskTime { local, utc: local - 7200 }
}

fn returned(task: Task) -> TaskPatch {
    TaskPatch {
        subject: Some(task.subject),
        notes: Some(task.notes),
        categories: Some(task.categories),
        importance: Some(task.importance),
        sensitivity: Some(task.sensitivity),
        is_personal: Some(task.is_personal),
        start: Some(task.start),
        due: Some(task.due),
        recurrence: Some(task.recurrence),
        regeneration: Some(task.regeneration),
        is_complete: Some(task.is_complete),
        status: Some(task.status),
        percent_complete: Some(task.percent_complete),
        completed: task.completed,
        reminder: Some(task.reminder),
    }
}

#[test]
fn returned_task_changes_no_byte() {
    for lines in [
        "",
        TIMED,
        "DUE;VALUE=DATE:20270607\r\nRRULE:FREQ=MONTHLY;COUNT=3\r\nCLASS:CONFIDENTIAL\r\n",
        "DTSTART:20270607T220000Z\r\nDURATION:P1D\r\nCOMPLETED:20270608T100000Z\r\n",
        "DTSTART:20270609T090000\r\nDUE:20270607T090000\r\nSTATUS:CANCELLED\r\n",
    ] {
        let stored = todo(lines);
        assert_eq!(apply(&stored, returned(read(&stored))), stored);
    }
}

#[test]
fn times_are_shown_in_the_zone_of_the_user() {
    let (task, due) = (read(&todo(TIMED)), berlin("2027-06-09T17:00:00"));
    assert_eq!((task.due, task.reminder), (Some(due), Some(due.utc - 900)));
    assert_eq!((task.importance, task.recurrence), (Importance::High, None));
}

#[test]
fn client_with_only_dates_keeps_the_time_of_day() {
    let stored = todo(TIMED);
    let due = |text| TaskPatch { due: Some(Some(berlin(text))), ..TaskPatch::default() };
    assert_eq!(apply(&stored, due("2027-06-09T00:00:00")), stored);
    let moved = apply(&stored, due("2027-06-10T00:00:00"));
    assert!(
        moved.contains("DUE;TZID=America/New_York:20270610T110000\r\nPRIORITY:3\r\n"),
        "{moved}"
    );
    assert!(moved.contains("RRULE:FREQ=HOURLY\r\nX-APPLE-SORT-ORDER:7\r\n"));
    let early = read(&apply(&stored, due("2027-06-01T00:00:00")));
    assert_eq!([early.start, early.due], [Some(berlin("2027-06-01T17:00:00")); 2]);
}

#[test]
fn new_time_of_day_is_stored_with_a_zone() {
    let due = Some(Some(berlin("2027-06-09T17:30:00")));
    let stored =
        apply(&todo("DUE;VALUE=DATE:20270607\r\n"), TaskPatch { due, ..TaskPatch::default() });
    assert!(stored.contains("DUE;TZID=Europe/Berlin:20270609T173000\r\n"), "{stored}");
}

#[test]
fn turning_the_reminder_off_keeps_email_alarms() {
    let stored = apply(&todo(TIMED), TaskPatch { reminder: Some(None), ..TaskPatch::default() });
    assert!(!stored.contains("ACTION:DISPLAY") && stored.contains("ACTION:EMAIL"));
}

#[test]
fn completion_is_recorded_and_withdrawn() {
    let patch =
        |is| TaskPatch { is_complete: Some(is), completed: Some(60), ..TaskPatch::default() };
    let done = apply(&todo(TIMED), patch(true));
    assert!(done.contains("STATUS:COMPLETED\r\nPERCENT-COMPLETE:100\r\n"), "{done}");
    assert_eq!(read(&done).completed, Some(60));
    assert!(!apply(&done, patch(false)).contains("COMPLETE"));
}

#[test]
fn personal_lasts_until_the_sensitivity_changes() {
    let set = |new| TaskPatch { sensitivity: Some(new), ..TaskPatch::default() };
    let private = set(Sensitivity::Private);
    let personal = apply(&todo(""), TaskPatch { is_personal: Some(true), ..private.clone() });
    assert!(read(&personal).is_personal && personal.contains("CLASS:PRIVATE"), "{personal}");
    assert_eq!(apply(&personal, private.clone()), personal);
    assert!(!read(&apply(&apply(&personal, set(Sensitivity::Normal)), private)).is_personal);
    assert!(!read(&personal.replace("CLASS:PRIVATE", "CLASS:PUBLIC")).is_personal);
}
