//! Converts Exchange's form of an all-day event, which has midnights and a marker, to dates. CalDAV
//! clients do not know the marker.

use posthouse_groupware::{Calendar, fold_lines};

const MARKER: &str = "X-MICROSOFT-CDO-ALLDAYEVENT";
const TIMES: [&str; 5] = ["DTSTART", "DTEND", "RECURRENCE-ID", "EXDATE", "RDATE"];

/// Returns the object with dates, or `None` unless every component is such an event. The end of a
/// series must not be a time either, because its day is ambiguous.
pub(super) fn with_dates(calendar: &Calendar<'_>) -> Option<Vec<u8>> {
    let has_end_time = |rule: &str| {
        rule.split(';').any(|part| part.strip_prefix("UNTIL=").is_some_and(|end| end.contains('T')))
    };
    let is_convertible = calendar.items().all(|item| {
        item.has_value(MARKER, "TRUE")
            && item.properties_named("RRULE").all(|rule| !has_end_time(&rule.value()))
    });
    if !is_convertible {
        return None;
    }
    let text = String::from_utf8(calendar.to_bytes()).ok()?.replace("\r\n", "\n");
    let mut is_in_event = false;
    let mut lines = Vec::new();
    for line in text.replace("\n ", "").replace("\n\t", "").lines() {
        let name = line.split([';', ':']).next()?.to_ascii_uppercase();
        let value = line.rsplit(':').next()?;
        if value.eq_ignore_ascii_case("VEVENT") && (name == "BEGIN" || name == "END") {
            is_in_event = name == "BEGIN";
        }
        if is_in_event && TIMES.contains(&name.as_str()) {
            let dates = value.split(',').map(|time| time.trim().strip_suffix("T000000"));
            lines.push(format!(
                "{name};VALUE=DATE:{}",
                dates.collect::<Option<Vec<_>>>()?.join(",")
            ));
        } else {
            lines.push(line.to_owned());
        }
    }
    Some(fold_lines(&lines).into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(lines: &str) -> String {
        format!(
            "BEGIN:VCALENDAR\nBEGIN:VTIMEZONE\nTZID:Z\nBEGIN:STANDARD\nDTSTART:16010101T030000\n\
             END:STANDARD\nEND:VTIMEZONE\nBEGIN:VEVENT\nUID:a\n{lines}\nEND:VEVENT\nEND:VCALENDAR\n"
        )
        .replace('\n', "\r\n")
    }

    #[test]
    fn only_marked_midnights_become_dates() {
        let marker = format!("{MARKER}:TRUE");
        let start = "DTSTART;TZID=\"(UTC+01:00) Z\":20400301T000000";
        let series = "RRULE:FREQ=DAILY\nEXDATE;TZID=Z:20400302T000000,\n 20400303T000000";
        let dates =
            "DTSTART;VALUE=DATE:20400301\nRRULE:FREQ=DAILY\nEXDATE;VALUE=DATE:20400302,20400303";
        for (lines, expected) in [
            (format!("{marker}\n{start}\n{series}"), Some(format!("{marker}\n{dates}"))),
            (start.to_owned(), None),
            (format!("{marker}\nDTSTART:20400301T000000Z"), None),
            (format!("{marker}\n{start}\nDTEND;TZID=Z:20400301T120000"), None),
            (format!("{marker}\n{start}\nRRULE:FREQ=DAILY;UNTIL=20400309T230000Z"), None),
        ] {
            let text = object(&lines);
            let converted = with_dates(&Calendar::parse(text.as_bytes()).unwrap());
            let converted = converted.map(|bytes| String::from_utf8(bytes).unwrap());
            assert_eq!(converted, expected.as_deref().map(object), "{lines}");
        }
    }
}
