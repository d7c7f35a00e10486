//! Splits and joins iCalendar files with many objects, for import and export.

use std::collections::HashMap;

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};

use posthouse_mime::ObjectKind;

use crate::{
    calendar::{BOM, Calendar, InvalidObjectError, MAX_SIZE, parse_trees},
    content_line::{Component, EditProperties, Property, escape_text, set_parameter},
    date_time::{format_date_time, parse_date_time},
    time_zone::{MAX_DEFINITION_SIZE, TimeZone, TimeZones},
};

/// An imported file may be this many times as large as a single object, so that it admits ten years
/// of a busy calendar (11 MB) or an address book with photos (40 MB).
pub(crate) const FILE_LIMIT_FACTOR: usize = 3;
/// The maximum size of an imported file, in bytes.
pub const MAX_FILE_SIZE: usize = FILE_LIMIT_FACTOR * MAX_SIZE;
/// The properties to which the file's default time zone applies.
const TIME_PROPERTIES: [&str; 5] = ["DTSTART", "DTEND", "RECURRENCE-ID", "RDATE", "EXDATE"];

/// Splits a file into events, tasks and notes that can each be stored separately. Components
/// without a UID get one from `uid`.
pub fn split(
    text: &[u8],
    zones: &TimeZones,
    mut uid: impl FnMut() -> String,
) -> Result<Vec<Vec<u8>>, InvalidObjectError> {
    let trees = parse_trees(text.strip_prefix(BOM).unwrap_or(text), FILE_LIMIT_FACTOR)?;
    let mut calendars = trees.iter().filter(|tree| Component(tree).is("VCALENDAR")).peekable();
    if calendars.peek().is_none() {
        return Err(InvalidObjectError::NotICalendar);
    }
    let (mut objects, mut size) = (Vec::new(), 0);
    for calendar in calendars {
        let root = Component(calendar);
        // Google and Apple exports name their default time zone in this property.
        let zone = root.text("X-WR-TIMEZONE").and_then(|name| zones.by_name(name.trim()));
        let definitions: HashMap<String, &IcalCst<'_>> = (root.components())
            .filter(|part| part.is("VTIMEZONE"))
            .filter_map(|part| Some((part.text("TZID")?.trim().to_owned(), part.0)))
            .collect();
        // The kind is part of the key because some clients give a task the UID of its event.
        let mut found: HashMap<(ObjectKind, String), usize> = HashMap::new();
        let mut grouped: Vec<Vec<IcalCst<'_>>> = Vec::new();
        for item in root.components() {
            let Some(kind) = crate::object_kind(&item.name()) else { continue };
            let mut part = item.to_editable();
            let name = item.text("UID").map(|uid| uid.trim().to_owned()).unwrap_or_else(|| {
                let new = uid();
                part.remove_property("UID");
                part.set_property("UID", &new);
                new
            });
            if let Some(zone) = &zone {
                apply_zone(&mut part, zone);
            }
            let index = *found.entry((kind, name)).or_insert(grouped.len());
            match grouped.get_mut(index) {
                Some(parts) => parts.push(part),
                None => grouped.push(vec![part]),
            }
        }
        for parts in grouped {
            let object = build_object(root, &definitions, parts, zones);
            // Each object gets its own copy of the time zones, so the output can be much larger
            // than the file.
            size += object.len();
            if size > 4 * MAX_FILE_SIZE {
                return Err(InvalidObjectError::TooLarge);
            }
            objects.push(object);
        }
    }
    Ok(objects)
}

/// Builds an object from the components of one UID and the time zones that they use.
fn build_object<'c>(
    root: Component<'c>,
    definitions: &HashMap<String, &IcalCst<'c>>,
    parts: Vec<IcalCst<'c>>,
    zones: &TimeZones,
) -> Vec<u8> {
    let mut tree = IcalCst::v2();
    let product = root.property("PRODID").map(|line| line.value().into_owned());
    tree.push_line(IcalLine::text("PRODID", product.unwrap_or_else(|| crate::PRODID.into())));
    for name in used_tzids(&parts) {
        let definition = definitions.get(name.trim()).map(|definition| definition.to_bytes());
        let definition = definition.filter(|text| text.len() <= MAX_DEFINITION_SIZE);
        if let Some(Ok(definition)) = definition.as_deref().map(IcalCst::parse) {
            tree.push_component(definition.into_static());
        }
    }
    let first = parts
        .first()
        .and_then(|part| parse_date_time(&Component(part).property("DTSTART")?.value()));
    for part in parts {
        tree.push_component(part);
    }
    zones.add_missing_vtimezones(&mut tree, first.map_or(0, |(at, ..)| at));
    tree.to_bytes()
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

/// Assigns `zone` to floating times. The UTC times of a recurring component are converted too,
/// because its instances would otherwise shift by an hour with daylight saving time.
fn apply_zone(part: &mut IcalCst<'_>, zone: &TimeZone) {
    let repeats = Component(part).property("RRULE").is_some();
    let lines = part.items.iter_mut().filter_map(|item| match item {
        IcalItem::Prop(line) => Some(line),
        _ => None,
    });
    for line in lines {
        let property = Property(line);
        let value = property.value().trim().to_owned();
        let is_time = TIME_PROPERTIES.iter().any(|name| property.is(name))
            && property.parameter("TZID").is_none();
        let times: Option<Vec<_>> = value.split(',').map(parse_date_time).collect();
        let Some(times) = times.filter(|times| is_time && times.iter().all(|(_, day, _)| !day))
        else {
            continue;
        };
        let is_utc = times.iter().any(|(.., utc)| *utc);
        if is_utc && !repeats {
            continue;
        }
        let local = |(at, _, utc): (i64, bool, bool)| {
            format_date_time(if utc { zone.to_local(at) } else { at }, false)
        };
        let value = times.into_iter().map(local).collect::<Vec<_>>().join(",");
        line.value = IcalLine::text("", value).value;
        set_parameter(line, "TZID", zone.name());
    }
}

/// Joins objects into one file, for a calendar subscription or an export.
pub fn join<'c>(
    objects: impl IntoIterator<Item = &'c Calendar<'c>>,
    name: &str,
    zones: &TimeZones,
    now: i64,
) -> Vec<u8> {
    let mut head = IcalCst::v2();
    head.push_line(IcalLine::text("PRODID", crate::PRODID));
    for line in ["NAME", "X-WR-CALNAME"] {
        head.push_line(IcalLine::text(line, escape_text(name)));
    }
    // Time zones are written first because some clients parse a file in a single pass.
    let (mut defined, mut items) = (HashMap::<String, Vec<u8>>::new(), Vec::new());
    for calendar in objects {
        let parts: Vec<IcalCst<'_>> = calendar.items().map(|item| item.to_editable()).collect();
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

fn rename_tzids(part: &mut IcalCst<'_>, names: &HashMap<String, String>) {
    for item in &mut part.items {
        let IcalItem::Prop(line) = item else { continue };
        let name = Property(line).parameter("TZID").and_then(|name| names.get(&*name));
        if let Some(name) = name {
            set_parameter(line, "TZID", name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{extract_metadata, filter::TimeRange, instances};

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
        let file = join(&calendars, "Mine, all mine", &zones, 1_780_272_000);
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
