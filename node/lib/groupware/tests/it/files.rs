//! Tests calendar and contact files in the forms that other applications export.

use posthouse_groupware::{
    Calendar, Card, TimeZones, VCardVersion, ics_file, js, parse_cards, split_cards,
};
use serde_json::{Value, json};

fn event(lines: &str) -> String {
    format!("BEGIN:VEVENT\r\n{}\r\nEND:VEVENT\r\n", lines.replace('|', "\r\n"))
}

fn calendar(events: &[&str]) -> String {
    let events: String = events.iter().map(|lines| event(lines)).collect();
    format!("BEGIN:VCALENDAR\r\nVERSION:2.0\r\n{events}END:VCALENDAR\r\n")
}

fn split(file: &[u8]) -> Vec<Vec<u8>> {
    let mut number = 0;
    let uid = || {
        number += 1;
        format!("new-{number}")
    };
    ics_file::split(file, &TimeZones::default(), uid).expect("the file is valid")
}

/// Returns the UID and the summaries of each object.
fn outline(file: &str) -> Vec<String> {
    let describe = |text: &Vec<u8>| {
        let object = Calendar::parse(text).expect("the object is valid");
        let summaries: Vec<_> = object.items().filter_map(|item| item.text("SUMMARY")).collect();
        format!("{} {}", object.uid().unwrap_or_default(), summaries.join("+"))
    };
    split(file.as_bytes()).iter().map(describe).collect()
}

const MATHS: &str = "UID:x|DTSTART:20270105T080000Z|SUMMARY:Maths";
const FRENCH: &str = "UID:x|DTSTART:20270106T080000Z|SUMMARY:French";
const SERIES: &str = "UID:x|DTSTART:20270104T080000Z|RRULE:FREQ=DAILY|SUMMARY:Series";
const MOVED: &str = "UID:x|RECURRENCE-ID:20270105T080000Z|DTSTART:20270105T090000Z|SUMMARY:Moved";

#[test]
fn different_events_with_one_uid_are_separated() {
    let later = MATHS.replace("0105", "0112");
    for (events, expected) in [
        (&[MATHS, FRENCH, &later][..], &["new-1 Maths", "new-2 French", "new-3 Maths"][..]),
        (&[MATHS, FRENCH, MATHS], &["new-1 Maths", "new-2 French"]),
        (&[MATHS, MOVED, SERIES], &["x Series+Moved", "new-1 Maths"]),
    ] {
        assert_eq!(outline(&calendar(events)), expected);
    }
}

#[test]
fn repeated_event_is_stored_once() {
    let stamped = format!("DTSTAMP:20270101T000000Z|LAST-MODIFIED:20270101T000000Z|{MATHS}");
    let renamed = format!("{MATHS} II|SEQUENCE:1");
    let moved_again = format!("{MOVED} again|SEQUENCE:2");
    let anonymous = "DTSTART:20270105T080000Z|SUMMARY:Maths";
    for (events, expected) in [
        (&[MATHS, MATHS][..], "x Maths"),
        (&[MATHS, &stamped], "x Maths"),
        (&[&renamed, MATHS], "x Maths II"),
        (&[SERIES, MOVED, SERIES, MOVED], "x Series+Moved"),
        (&[SERIES, &moved_again, MOVED], "x Series+Moved again"),
        (&[anonymous, anonymous], "new-1 Maths"),
    ] {
        assert_eq!(outline(&calendar(events)), [expected]);
    }
}

#[test]
fn series_is_collected_from_concatenated_calendars() {
    assert_eq!(outline(&(calendar(&[SERIES]) + &calendar(&[MOVED]))), ["x Series+Moved"]);
}

#[test]
fn overrides_without_their_series_stay_together() {
    let other = MOVED.replace("0105", "0106");
    assert_eq!(outline(&calendar(&[MOVED, &other])), ["x Moved+Moved"]);
}

#[test]
fn nonstandard_values_are_rewritten() {
    for (written, expected) in [
        ("DTSTART:2027-01-05T08:00:00Z", "DTSTART:20270105T080000Z"),
        ("DTSTART:2027-01-05T08:00:00.000Z", "DTSTART:20270105T080000Z"),
        ("DTSTART:20270105", "DTSTART;VALUE=DATE:20270105"),
        ("DTSTART;VALUE=DATE:2027-01-05", "DTSTART;VALUE=DATE:20270105"),
        ("SUMMARY;ENCODING=QUOTED-PRINTABLE:K=C3=B6ln=0D=0A=|Dom", "SUMMARY:Köln\\nDom"),
    ] {
        let objects = split(calendar(&[&format!("UID:1|{written}")]).as_bytes());
        let text = String::from_utf8_lossy(&objects[0]);
        assert!(text.contains(&format!("\r\n{expected}\r\n")), "{expected}: {text}");
    }
}

#[test]
fn what_clients_cannot_parse_is_removed() {
    let alarm = "BEGIN:VALARM|ACTION:DISPLAY|TRIGGER:-PT5M|END:VALARM";
    let clean = calendar(&[&format!("UID:1|DTSTART;VALUE=DATE:20270401|RRULE:FREQ=DAILY|{alarm}")]);
    for written in [
        clean.replace("\r\n", " \r\n"),
        clean.replace("UID:1\r\n", "UID:1\r\nno colon\r\n"),
        clean.replace("DAILY", "DAILY;COUNT=-1"),
        clean.replace("UID:1\r\n", "UID:1\r\nRRULE:FREQ=NEVER\r\n"),
    ] {
        assert_eq!(split(written.as_bytes()), split(clean.as_bytes()), "{written}");
    }
}

#[test]
fn imported_card_is_trimmed_and_its_address_members_are_named() {
    let clean = card("4.0", "KIND:group|MEMBER:mailto:bo@example.test");
    let written = clean.replace("\r\n", " \r\n");
    let file = split_cards(parse_cards(written.as_bytes()).unwrap(), |_| String::new());
    assert_eq!(String::from_utf8_lossy(&file.objects[0]), clean);
    assert!(file.warnings[0].reason.contains("only email addresses"));
}

#[test]
fn character_that_is_split_by_a_fold_is_joined() {
    let file = b"BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nSUMMARY:K\xc3\r\n \xb6ln\r\n\
        LOCATION:\xe2\n\t\x82\n \xac\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
    let text = String::from_utf8(split(file).remove(0)).unwrap();
    assert!(text.contains("SUMMARY:Köln\r\nLOCATION:€\r\n"), "{text}");
}

fn card(version: &str, lines: &str) -> String {
    let lines = lines.replace('|', "\r\n");
    format!("BEGIN:VCARD\r\nVERSION:{version}\r\nUID:1\r\nFN:Ida\r\n{lines}\r\nEND:VCARD\r\n")
}

fn record(card: &str) -> Value {
    js::card_to_json(&Card::parse(card.as_bytes()).expect("the card is valid"))
}

fn assert_converted(card: &str, version: VCardVersion, expected: &str) {
    let text = Card::parse(card.as_bytes()).expect("the card is valid").to_version(version);
    let text = String::from_utf8_lossy(&text).replace("\r\n ", "");
    assert!(text.contains(&format!("\r\n{expected}\r\n")), "{expected}: {text}");
    assert!(!text.contains("\r\n\r\n"), "{text}");
}

#[test]
fn birthday_without_a_year_keeps_month_and_day() {
    let expected = json!({ "@type": "PartialDate", "month": 5, "day": 9 });
    for line in [
        "BDAY:--0509",
        "BDAY:--05-09",
        "BDAY;value=date:1604-05-09",
        "BDAY:0000-05-09",
        "BDAY;X-APPLE-OMIT-YEAR=2000:2000-05-09",
    ] {
        for version in ["2.1", "3.0", "4.0"] {
            let date = &record(&card(version, line))["anniversaries"]["1"]["date"];
            assert_eq!(date, &expected, "{version} {line}");
        }
        assert_converted(&card("3.0", line), VCardVersion::V4, "BDAY:--0509");
        let apple = "BDAY;X-APPLE-OMIT-YEAR=1604:1604-05-09";
        assert_converted(&card("4.0", line), VCardVersion::V3, apple);
    }
}

#[test]
fn other_dates_keep_their_meaning() {
    for (written, expected) in [
        ("BDAY:1980-05-09T10:30:00-05:00", "BDAY:19800509T103000-0500"),
        ("BDAY:1980-05", "BDAY:1980-05"),
        ("BDAY;VALUE=text:mid-May", "BDAY;VALUE=text:mid-May"),
        ("X-ANNIVERSARY:2001-06-30", "ANNIVERSARY:20010630"),
    ] {
        assert_converted(&card("3.0", written), VCardVersion::V4, expected);
    }
    assert_eq!(record(&card("4.0", "BDAY:---09"))["anniversaries"], Value::Null);
}

#[test]
fn anniversaries_of_outlook_and_evolution_are_read() {
    let date = json!({ "@type": "PartialDate", "year": 2001, "month": 6, "day": 30 });
    for line in ["X-MS-ANNIVERSARY:20010630", "X-EVOLUTION-ANNIVERSARY:2001-06-30"] {
        let found = &record(&card("3.0", line))["anniversaries"]["1"];
        assert_eq!(found, &json!({ "kind": "wedding", "date": date }), "{line}");
    }
}

#[test]
fn inline_photo_becomes_a_data_uri_of_its_real_type() {
    let (jpeg, png) = ("data:image/jpeg;base64,/9j/4AAQ", "data:image/png;base64,iVBORw0KGgoA");
    for (line, expected) in [
        ("PHOTO;BASE64:|  /9j/|  4AAQ", jpeg),
        ("PHOTO;ENCODING=b;TYPE=image/jpeg:/9j/4AAQ", jpeg),
        ("PHOTO;TYPE=\"X-EVOLUTION-UNKNOWN\";ENCODING=b:/9j/4AAQ", jpeg),
        ("PHOTO;ENCODING=BASE64;JPG:/9j/4AAQ|", jpeg),
        ("PHOTO;ENCODING=b;TYPE=JPEG;VALUE=binary:iVBORw0KGgoA", png),
        ("PHOTO;ENCODING=b:data:image/png;base64,iVBORw0KGgoA", png),
        ("PHOTO;ENCODING=b;TYPE=image/avif:AAAA", "data:image/avif;base64,AAAA"),
    ] {
        for version in ["2.1", "3.0", "4.0"] {
            assert_eq!(record(&card(version, line))["media"]["1"]["uri"], expected, "{line}");
        }
        assert_converted(&card("3.0", line), VCardVersion::V4, &format!("PHOTO:{expected}"));
    }
    let escaped = card("4.0", "PHOTO:data:image/jpeg;base64\\,/9j/4AAQ");
    assert_converted(&escaped, VCardVersion::V3, "PHOTO;TYPE=JPEG;ENCODING=b:/9j/4AAQ");
}

#[test]
fn vcard_21_values_survive_conversion() {
    for (written, expected) in [
        ("PHOTO;BASE64:/9j/|4AAQ|Nk==|", "PHOTO;ENCODING=b:/9j/4AAQNk=="),
        ("NOTE;QUOTED-PRINTABLE:C:=5Cnew", "NOTE:C:\\\\new"),
        ("NOTE:one\\, two, three", "NOTE:one\\, two\\, three"),
        ("ORG;QUOTED-PRINTABLE:A=3BB;Sales", "ORG:A\\;B;Sales"),
        ("CATEGORIES:Golf,Work", "CATEGORIES:Golf,Work"),
        ("GEO:52.5,13.4", "GEO:52.5;13.4"),
    ] {
        assert_converted(&card("2.1", written), VCardVersion::V3, expected);
    }
}

#[test]
fn soft_line_break_inside_a_character_is_removed() {
    let text = card("2.1", "NOTE;CHARSET=UTF-8;ENCODING=QUOTED-PRINTABLE:=D0=9E=D0=|=BB=D1=8F=|");
    assert_eq!(record(&text)["notes"]["1"]["note"], "Оля");
}

#[test]
fn vcard_21_syntax_is_read_in_vcard_3_and_survives_an_update() {
    let lines = "NOTE;CHARSET=ISO-8859-1;ENCODING=QUOTED-PRINTABLE:J=F6rg|TEL;CELL:1";
    let text = card("3.0", lines);
    let mut found = record(&text);
    assert_eq!(found["notes"]["1"]["note"], "Jörg");
    assert_eq!(found["phones"]["1"]["features"], json!({ "mobile": true }));
    found["name"]["full"] = json!("Ida Holm");
    let updated = js::update_card(&Card::parse(text.as_bytes()).unwrap(), &found, 0).unwrap();
    assert!(String::from_utf8(updated).unwrap().contains(&lines.replace('|', "\r\n")));
}
