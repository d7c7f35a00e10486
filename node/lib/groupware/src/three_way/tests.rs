//! In the tables, spaces separate content lines, and `|` separates components.

use super::*;

const WEEKLY: &str = "DTSTART:20900102T090000Z RRULE:FREQ=WEEKLY";
const LATER: &str = "DTSTART:20900102T100000Z RRULE:FREQ=WEEKLY";
const SECOND: &str = "RECURRENCE-ID:20900109T090000Z DTSTART:20900109T090000Z";

fn object(kind: &str, lines: &str) -> String {
    let lines = lines.replace("@weekly", WEEKLY).replace("@later", LATER);
    let lines = lines.replace("@second", SECOND).replace("@skip", "EXDATE:20900109T090000Z");
    let parts = lines.replace('|', &format!("END:{kind} BEGIN:{kind} UID:1"));
    let mut text = format!("BEGIN:{kind} UID:1 {parts} END:{kind}");
    if kind != "VCARD" {
        text = format!("BEGIN:VCALENDAR VERSION:2.0 {text} END:VCALENDAR");
    }
    text.split_whitespace().flat_map(|line| [line, "\r\n"]).collect()
}

fn components(text: &str) -> Vec<BTreeSet<&str>> {
    text.split("BEGIN:").map(|part| part.lines().collect()).collect()
}

/// Merges the edits in both orders. `None` expects a conflict.
fn check(kind: &str, [base, one, other]: [&str; 3], expected: Option<&str>) {
    for (edited, current) in [(one, other), (other, one)] {
        let merged = merge(kind, [base, edited, current]);
        let expected = expected.map(|lines| object(kind, lines));
        assert_eq!(
            merged.as_deref().map(components),
            expected.as_deref().map(components),
            "{kind}: {edited} into {current}"
        );
    }
}

fn merge(kind: &str, versions: [&str; 3]) -> Option<String> {
    let [base, edited, current] = versions.map(|lines| object(kind, lines));
    let texts =
        Versions { base: base.as_bytes(), edited: edited.as_bytes(), current: current.as_bytes() };
    let merged = match kind {
        "VCARD" => merge_cards(texts),
        _ => merge_calendars(texts, &TimeZones::default(), 0),
    };
    merged.filter(|one| !one.has_conflict).map(|one| String::from_utf8(one.text).unwrap())
}

#[test]
fn only_different_values_for_one_field_conflict() {
    for kind in ["VEVENT", "VTODO", "VJOURNAL", "VCARD"] {
        check(kind, ["X-A:1 X-B:1", "X-A:2 X-B:1", "X-A:1 X-B:2"], Some("X-A:2 X-B:2"));
        check(kind, ["X-A:1", "", "X-A:1 X-B:2"], Some("X-B:2"));
        check(kind, ["X-A:1", "X-A:2", "X-A:2"], Some("X-A:2"));
        check(kind, ["X-A:1", "X-A:2", "X-A;LANGUAGE=en:1"], Some("X-A:2"));
        check(kind, ["X-A:1", "X-A:2", "X-A:3"], None);
        check(kind, ["X-A:1", "X-A:2", ""], None);
    }
    check("VEVENT", ["@weekly", "@later", "@weekly DTEND:20900102T093000Z"], None);
}

#[test]
fn lists_merge_by_entry() {
    check("VCARD", ["TEL:1 TEL:2", "TEL:3 TEL:2", "TEL:1 TEL:4"], Some("TEL:3 TEL:4"));
    check("VCARD", ["TEL:1", "TEL:2", "TEL:3"], None);
    check("VEVENT", ["ATTACH:a", "ATTACH:b", "ATTACH:c"], Some("ATTACH:b ATTACH:c"));
    let invited = "ATTENDEE:mailto:a@b.test";
    let accepted = "ATTENDEE;PARTSTAT=ACCEPTED:mailto:a@b.test";
    let and_other = |line: &str| format!("{line} ATTENDEE:mailto:c@b.test");
    check("VEVENT", [invited, accepted, &and_other(invited)], Some(&and_other(accepted)));
    check("VEVENT", [invited, accepted, ""], Some(""));
}

#[test]
fn labels_stay_with_their_entries() {
    let current = "item1.TEL:1 item1.X-ABLabel:Boat";
    let merged = merge("VCARD", ["", "item1.TEL:2 item1.X-ABLabel:Car", current]);
    let expected = format!("{current} item2.TEL:2 item2.X-ABLabel:Car");
    assert_eq!(merged, Some(object("VCARD", &expected)));
}

#[test]
fn exceptions_merge_with_their_series() {
    let exception = "@weekly | @second X-A:1";
    for (other, expected) in [
        ("@weekly X-B:2", Some("@weekly X-B:2 | @second X-A:1 X-B:2")),
        ("@weekly | @second X-B:2", Some("@weekly | @second X-A:1 X-B:2")),
        ("@weekly X-A:2", Some("@weekly X-A:2 | @second X-A:1")),
        ("@weekly | @second X-A:2", None),
        ("@weekly @skip", None),
        ("@later", None),
    ] {
        check("VEVENT", ["@weekly", exception, other], expected);
    }
    check("VEVENT", ["@weekly", "@weekly @skip", "@weekly X-A:1"], Some("@weekly @skip X-A:1"));
    check("VEVENT", ["@weekly", "@weekly @skip", "@later"], None);
}

#[test]
fn reply_for_one_instance_does_not_prevent_rescheduling() {
    let base = "@weekly ATTENDEE:mailto:a@b.test";
    let moved = "@later ATTENDEE:mailto:a@b.test";
    let declined = format!("{base} | @second ATTENDEE;PARTSTAT=DECLINED:mailto:a@b.test");
    check("VEVENT", [base, moved, &declined], Some(moved));
}
