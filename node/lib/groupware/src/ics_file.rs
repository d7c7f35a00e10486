//! Splits and joins iCalendar files with many objects, for import and export.

mod definition;
mod properties;
mod repair;
mod split;

use std::collections::HashMap;

use ical::tree::{cst::IcalCst, line::IcalLine};

pub use self::{properties::CalendarProperties, split::read};
use crate::{
    calendar::{Calendar, InvalidObjectError, MAX_SIZE},
    content_line::{Component, EditProperties},
    time_zone::{TimeZones, rename_tzids},
};

/// An imported file may be this many times as large as a single object, so that it admits ten years
/// of a busy calendar (11 MB) or an address book with photos (40 MB).
pub(crate) const FILE_LIMIT_FACTOR: usize = 3;
/// The maximum size of an imported file, in bytes.
pub const MAX_FILE_SIZE: usize = FILE_LIMIT_FACTOR * MAX_SIZE;

/// Returns only the objects that [`read`] finds. Items that need a UID get one from `uid`.
pub fn split(
    text: &[u8],
    zones: &TimeZones,
    mut uid: impl FnMut() -> String,
) -> Result<Vec<Vec<u8>>, InvalidObjectError> {
    Ok(read(text, zones, |_| uid())?.0.objects)
}

/// Returns the distinct TZID parameters of the components.
fn used_tzids(parts: &[IcalCst<'_>]) -> Vec<String> {
    let lines = parts.iter().flat_map(|part| Component(part).properties());
    let mut names: Vec<String> =
        lines.filter_map(|line| Some(line.parameter("TZID")?.into_owned())).collect();
    names.sort();
    names.dedup();
    names
}

/// Joins objects into one file, for a calendar subscription or an export.
pub fn join<'c>(
    objects: impl IntoIterator<Item = &'c Calendar<'c>>,
    properties: &CalendarProperties,
    zones: &TimeZones,
    now: i64,
) -> Vec<u8> {
    let mut head = IcalCst::v2();
    head.push_line(IcalLine::text("PRODID", crate::PRODID));
    properties.write(&mut head);
    // Time zones are written first because some clients parse a file in a single pass.
    let (mut defined, mut items) = (HashMap::<String, Vec<u8>>::new(), Vec::new());
    for calendar in objects {
        let parts = calendar.components().filter(|part| !part.is("VTIMEZONE"));
        let parts: Vec<IcalCst<'_>> = parts.map(|part| part.to_editable()).collect();
        let mut names = HashMap::new();
        for used in used_tzids(&parts) {
            // A TZID that the server knows always gets the server's definition, so it is written
            // only once.
            let is_known = zones.by_name(&used).is_some();
            if is_known && defined.contains_key(&used) {
                continue;
            }
            let own = calendar.components().find(|part| {
                part.is("VTIMEZONE")
                    && part.text("TZID").is_some_and(|name| name.trim() == used.trim())
            });
            let text = match (is_known, own) {
                (false, Some(own)) => own.0.to_bytes(),
                _ => zones.vtimezone(&used, now).unwrap_or_default().into_bytes(),
            };
            // Different zones can share a TZID, because each client has its own "Customized Time
            // Zone". Append a number to make the TZID unique.
            let mut name = used.clone();
            for number in 2..100 {
                if defined.get(&name).is_none_or(|known| *known == text) {
                    break;
                }
                name = format!("{used} {number}");
            }
            defined.entry(name.clone()).or_insert(text);
            if name != used {
                names.insert(used, name);
            }
        }
        for mut part in parts {
            if !names.is_empty() {
                rename_tzids(&mut part, &names);
            }
            items.extend(part.to_bytes());
        }
    }
    let end = head.end.take();
    let mut text = head.to_bytes();
    let mut defined: Vec<_> = defined.into_iter().collect();
    defined.sort();
    for (name, definition) in defined {
        if let Ok(mut zone) = IcalCst::parse(&definition)
            && zone.begin.is_some()
        {
            zone.set_property("TZID", &name);
            text.extend(zone.to_bytes());
        }
    }
    text.extend(items);
    head.items.clear();
    (head.begin, head.end) = (None, end);
    text.extend(head.to_bytes());
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        date_time::{format_date_time, parse_date_time},
        extract_metadata,
        filter::TimeRange,
        instances,
    };

    fn starts(text: &[u8], zones: &TimeZones) -> Vec<String> {
        let calendar = Calendar::parse(text).unwrap();
        extract_metadata(&calendar, zones).unwrap();
        let span = TimeRange {
            from: parse_date_time("20260601").unwrap().0,
            to: parse_date_time("20261231").unwrap().0,
        };
        instances(&calendar, zones, span)
            .iter()
            .map(|date| format_date_time(date.start, false))
            .collect()
    }

    const OWN: &str = "BEGIN:VTIMEZONE\r\nTZID:Own\r\nBEGIN:STANDARD\r\nDTSTART:19700101T000000\r\n\
                       TZOFFSETFROM:+0300\r\nTZOFFSETTO:+0300\r\nEND:STANDARD\r\nEND:VTIMEZONE\r\n";

    #[test]
    fn file_is_split_into_objects() {
        let file = format!(
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nMETHOD:PUBLISH\r\nX-WR-TIMEZONE:Europe/Berlin\r\n{OWN}\
             BEGIN:VEVENT\r\nUID:1\r\nDTSTART:20260928T070000Z\r\nRRULE:FREQ=MONTHLY;COUNT=3\r\nEND:VEVENT\r\n\
             BEGIN:VEVENT\r\nDTSTART;TZID=Own:20260601T120000\r\nEND:VEVENT\r\n\
             BEGIN:VEVENT\r\nUID:1\r\nRECURRENCE-ID:20261028T080000Z\r\nDTSTART:20261029T080000Z\r\nEND:VEVENT\r\n\
             BEGIN:VEVENT\r\nUID:2\r\nDTSTART:20260601T120000\r\nEND:VEVENT\r\n\
             END:VCALENDAR\r\nBEGIN:VCALENDAR\r\nBEGIN:VTODO\r\nUID:3\r\nDUE:20260601T120000Z\r\nEND:VTODO\r\nEND:VCALENDAR\r\n"
        );
        let zones = TimeZones::default();
        let objects = split(file.as_bytes(), &zones, || "new".into()).unwrap();
        let found: Vec<_> = objects.iter().map(|text| starts(text, &zones)).collect();
        // The event is at 09:00 in Berlin, in winter too.
        let series = ["20260928T070000", "20261029T080000", "20261128T080000"].map(str::to_owned);
        let single = |time: &str| vec![time.to_owned()];
        assert_eq!(
            found,
            [
                series.to_vec(),
                single("20260601T090000"),
                single("20260601T100000"),
                single("20260601T120000"),
            ]
        );
        let text = String::from_utf8_lossy(&objects[0]);
        assert!(text.contains("TZID:Europe/Berlin") && !text.contains("TZID:Own"), "{text}");
        assert!(!text.contains("METHOD"), "{text}");
        assert_eq!(split(b"x", &zones, String::new), Err(InvalidObjectError::NotICalendar));
    }

    #[test]
    fn joined_objects_keep_their_times() {
        let object = |uid: &str, zone: &str, definition: &str| {
            format!(
                "BEGIN:VCALENDAR\r\n{definition}BEGIN:VEVENT\r\nUID:{uid}\r\n\
                 DTSTART;TZID={zone}:20260601T120000\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
            )
        };
        let texts = [
            object("1", "Own", OWN),
            object("2", "Own", &OWN.replace("+03", "+04")),
            object("3", "Own", OWN),
            object("4", "Europe/Berlin", ""),
        ];
        let calendars = texts.each_ref().map(|text| Calendar::parse(text.as_bytes()).unwrap());
        let zones = TimeZones::default();
        let file =
            join(&calendars, &CalendarProperties::named("Mine, all mine"), &zones, 1_780_272_000);
        let text = String::from_utf8_lossy(&file);
        assert_eq!(text.matches("BEGIN:VTIMEZONE").count(), 3, "{text}");
        assert!(text.contains("X-WR-CALNAME:Mine\\, all mine\r\n"), "{text}");
        let again = split(&file, &zones, String::new).unwrap();
        let found: Vec<_> = again.iter().flat_map(|text| starts(text, &zones)).collect();
        assert_eq!(
            found,
            ["20260601T090000", "20260601T080000", "20260601T090000", "20260601T100000"]
        );
    }
}
