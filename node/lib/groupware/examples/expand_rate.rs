//! Measures how many objects are parsed per second, and how long one week of free/busy time takes
//! to compute for 5,000 events.

use std::time::Instant;

use posthouse_groupware::{Calendar, TimeZones, extract_metadata, filter::TimeRange, free_busy};

const EVENTS: usize = 5_000;
const WEEK: i64 = 7 * 86_400;
/// 1 June 2026, in seconds since the Unix epoch.
const FROM: i64 = 1_780_272_000;

fn event(number: usize) -> String {
    let (month, day, hour) = (number % 12 + 1, number % 28 + 1, number % 10 + 8);
    let rule = match number % 5 {
        0 => "RRULE:FREQ=WEEKLY;BYDAY=MO,WE\r\n",
        1 => "RRULE:FREQ=MONTHLY;COUNT=30\r\n",
        _ => "",
    };
    format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//Example//EN\r\nBEGIN:VEVENT\r\nUID:{number}\r\n\
         DTSTAMP:20260101T000000Z\r\nSUMMARY:Meeting {number}\r\nLOCATION:Room 4\r\n\
         DTSTART;TZID=Europe/Berlin:2026{month:02}{day:02}T{hour:02}0000\r\nDURATION:PT1H\r\n{rule}\
         ATTENDEE;CN=Anna;PARTSTAT=ACCEPTED:mailto:anna@example.org\r\nDESCRIPTION:{}\r\n\
         END:VEVENT\r\nEND:VCALENDAR\r\n",
        "What is to be talked about. ".repeat(20)
    )
}

fn main() {
    let zones = TimeZones::default().with_default("Europe/Berlin").unwrap_or_default();
    let events: Vec<String> = (0..EVENTS).map(event).collect();
    let started = Instant::now();
    let parsed = events.iter().filter(|text| {
        let calendar = Calendar::parse(text.as_bytes());
        calendar.is_ok_and(|calendar| extract_metadata(&calendar, &zones).is_ok())
    });
    let parsed = parsed.count();
    let took = started.elapsed();
    println!("read with facts: {:.0} objects a second", parsed as f64 / took.as_secs_f64());

    let span = TimeRange { from: FROM, to: FROM + WEEK };
    let started = Instant::now();
    let mut times = Vec::new();
    for text in &events {
        if let Ok(calendar) = Calendar::parse(text.as_bytes()) {
            times.extend(free_busy::periods(&calendar, &zones, span, &[]));
        }
    }
    let count = times.len();
    let merged = free_busy::merge(times).len();
    println!(
        "a week of {EVENTS} events: {:?}, {count} dates, {merged} busy times",
        started.elapsed()
    );
}
