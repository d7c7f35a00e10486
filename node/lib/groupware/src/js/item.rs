//! Converts one calendar component, without its recurrence properties, to and from JSCalendar.

use ical::tree::cst::IcalCst;
use serde_json::{Value, json};

use super::{
    Fit, Unfit, about, alerts,
    parts::{
        Keyed, Pairs, edit, entries, put, read_keywords, read_others, read_word, say, set, text,
        uri, write_keywords, write_others, write_word,
    },
    people,
    times::{self, stamp, written_moment},
};
use crate::{
    lines::{Component, Edit, escaped, put_parameter},
    when::{Reader, utc},
    zones::Zones,
};

/// The JSCalendar properties that map to iCalendar properties or are set by the server.
#[rustfmt::skip]
const KNOWN: &[&str] = &[
    "@type", "id", "uid", "created", "updated", "sequence", "method", "prodId", "calendarIds", "taskListId", "notebookId", "baseEventId",
    "isOrigin", "isDraft", "utcStart", "utcEnd", "title", "description", "color", "privacy", "priority", "status", "freeBusyStatus",
    "progress", "percentComplete", "keywords", "locations", "virtualLocations", "links", "alerts", "participants", people::ORGANIZER,
    "start", "due", "duration", "timeZone", "showWithoutTime", "recurrenceRule", "recurrenceOverrides", "recurrenceId",
    "recurrenceIdTimeZone", "excluded",
];

enum Form {
    Text,
    Word(Pairs),
    UpTo(u64),
}

const STATUS: Pairs =
    &[("confirmed", "CONFIRMED"), ("tentative", "TENTATIVE"), ("cancelled", "CANCELLED")];
const PROGRESS: Pairs = &[
    ("needs-action", "NEEDS-ACTION"),
    ("in-process", "IN-PROCESS"),
    ("completed", "COMPLETED"),
    ("cancelled", "CANCELLED"),
    ("failed", "FAILED"),
];
const PRIVACY: Pairs = &[("public", "PUBLIC"), ("private", "PRIVATE"), ("secret", "CONFIDENTIAL")];

/// The properties that map to a single iCalendar value, each with the component type to which it is
/// restricted, if any.
const PLAIN: [(&str, &str, Form, Option<&str>); 9] = [
    ("title", "SUMMARY", Form::Text, None),
    ("description", "DESCRIPTION", Form::Text, None),
    ("color", "COLOR", Form::Text, None),
    ("privacy", "CLASS", Form::Word(PRIVACY), None),
    ("priority", "PRIORITY", Form::UpTo(9), None),
    ("status", "STATUS", Form::Word(STATUS), Some("VEVENT")),
    (
        "freeBusyStatus",
        "TRANSP",
        Form::Word(&[("busy", "OPAQUE"), ("free", "TRANSPARENT")]),
        Some("VEVENT"),
    ),
    ("progress", "STATUS", Form::Word(PROGRESS), Some("VTODO")),
    ("percentComplete", "PERCENT-COMPLETE", Form::UpTo(100), Some("VTODO")),
];

/// The iCalendar properties that duplicate a JSCalendar property and become stale when it changes.
const ECHOES: [(&str, &str); 3] = [
    ("description", "X-ALT-DESC"),
    ("freeBusyStatus", "X-MICROSOFT-CDO-BUSYSTATUS"),
    ("progress", "COMPLETED"),
];

const KEYED: [Keyed; 2] = [
    Keyed {
        property: "virtualLocations",
        lines: &["CONFERENCE"],
        read: |line| {
            let mut place = json!({ "@type": "VirtualLocation", "uri": line.value() });
            say(&mut place, "name", line.parameter("LABEL"));
            Some(place)
        },
        write: |line, _, new| {
            set(line, uri(&new["uri"])?);
            put_parameter(line, "VALUE", "URI");
            put_parameter(line, "LABEL", text(&new["name"])?);
            Ok(())
        },
    },
    Keyed {
        property: "links",
        lines: &["URL", "ATTACH"],
        read: |line| {
            if line.parameter("ENCODING").is_some() || line.value().trim().is_empty() {
                return None;
            }
            let mut link = json!({ "@type": "Link", "href": line.value() });
            say(&mut link, "rel", line.is("ATTACH").then_some("enclosure"));
            say(&mut link, "contentType", line.parameter("FMTTYPE"));
            Some(link)
        },
        write: |line, _, new| {
            set(line, uri(&new["href"])?);
            line.name = if new["rel"] == "enclosure" { "ATTACH" } else { "URL" }.into();
            put_parameter(line, "FMTTYPE", text(&new["contentType"])?);
            Ok(())
        },
    },
];

pub(super) fn read(item: Component<'_>, reader: &Reader<'_>) -> Value {
    let kinds = [("VTODO", "Task"), ("VJOURNAL", "Note")];
    let kind = kinds.iter().find(|(name, _)| item.is(name)).map_or("Event", |(_, kind)| kind);
    let mut record = json!({ "@type": kind, "uid": item.text("UID").unwrap_or_default().trim() });
    for (property, name, form, only) in &PLAIN {
        let line = item.first(name).filter(|_| only.is_none_or(|only| item.is(only)));
        let Some(value) = line.map(|line| line.text()) else { continue };
        let value = match form {
            Form::Text => json!(value),
            Form::Word(pairs) => json!(read_word(pairs, &value)),
            Form::UpTo(most) => json!(value.trim().parse::<u64>().ok().filter(|is| is <= most)),
        };
        say(&mut record, property, value);
    }
    if item.is("VTODO") && record["progress"].is_null() {
        let is_done = item.text("COMPLETED").is_some();
        record["progress"] = json!(if is_done { "completed" } else { "needs-action" });
    }
    say(&mut record, "sequence", item.first("SEQUENCE").map(|_| item.number("SEQUENCE").max(0)));
    say(&mut record, "created", stamp(item, "CREATED").map(written_moment));
    let updated = stamp(item, "LAST-MODIFIED").max(stamp(item, "DTSTAMP"));
    say(&mut record, "updated", updated.map(written_moment));
    say(&mut record, "keywords", read_keywords(item));
    let place = |name| json!({ "1": { "@type": "Location", "name": name } });
    say(&mut record, "locations", item.text("LOCATION").map(place));
    say(&mut record, "alerts", alerts::read(item));
    KEYED.iter().for_each(|keyed| keyed.tell(item, &mut record));
    people::read(item, &mut record);
    if !item.is("VJOURNAL") {
        times::read(item, reader, &mut record);
    }
    read_others(item, KNOWN, &mut record);
    record
}

/// Updates a component whose record is `old` so that its record becomes `new`.
pub(super) fn write(
    part: &mut IcalCst<'_>,
    (old, new): (&Value, &Value),
    zones: &Zones,
    now: i64,
) -> Result<(), Unfit> {
    let differs = |name: &str| old[name] != new[name];
    for (property, name, form, only) in &PLAIN {
        if differs(property) && only.is_none_or(|only| Component(part).is(only)) {
            put(part, name, &about(property, form.written(&new[*property]))?);
            ECHOES.iter().filter(|(of, _)| of == property).for_each(|(_, echo)| part.drop(echo));
        }
    }
    if differs("description") && Component(part).first("DESCRIPTION").is_some() {
        edit(part, "DESCRIPTION", |line| put_parameter(line, "ALTREP", ""));
    }
    if differs("progress") && new["progress"] == "completed" && Component(part).is("VTODO") {
        put(part, "COMPLETED", &utc(now));
    }
    if differs("keywords") {
        about("keywords", write_keywords(part, &new["keywords"]))?;
    }
    if differs("locations") {
        put(part, "LOCATION", &escaped(&about("locations", places(&new["locations"]))?));
    }
    if differs("alerts") {
        about("alerts", alerts::write(part, &old["alerts"], &new["alerts"]))?;
    }
    KEYED.iter().try_for_each(|keyed| keyed.change(part, old, new))?;
    if people::differ(old, new) {
        people::write(part, old, new)?;
    }
    if !Component(part).is("VJOURNAL") {
        times::write(part, (old, new), zones)?;
    }
    write_others(part, KNOWN, (old, new))
}

/// Joins the location names, because a component has only one LOCATION property.
fn places(all: &Value) -> Fit<String> {
    let names = entries(all)?.into_iter().map(|(_, place)| text(&place["name"]));
    let mut names = names.collect::<Fit<Vec<_>>>()?;
    names.retain(|name| !name.is_empty());
    Ok(names.join(", "))
}

impl Form {
    fn written(&self, value: &Value) -> Fit<String> {
        match self {
            Self::Text => text(value).map(escaped),
            Self::Word(pairs) => write_word(pairs, value).map(str::to_owned),
            Self::UpTo(_) if value.is_null() => Ok(String::new()),
            Self::UpTo(most) => {
                let number = value.as_u64().filter(|number| number <= most);
                number.map(|number| number.to_string()).ok_or("is out of its range")
            }
        }
    }
}
