//! Converts one calendar component, without its recurrence properties, to and from JSCalendar.

use ical::tree::cst::IcalCst;
use serde_json::{Value, json};

use super::{
    PropertyError, ValueResult, alerts, attachments,
    convert::{
        EnumMapping, MapProperty, edit_property, entries, read_enum, read_jsprops, read_keywords,
        set_non_empty, set_or_remove, set_value, text, uri, write_enum, write_jsprops,
        write_keywords,
    },
    in_property, participants,
    show_as::SHOW_AS,
    times::{self, format_utc_time, utc_property},
};
use crate::{
    content_line::{Component, EditProperties, escape_text, set_parameter},
    date_time::{TimeReader, format_utc},
    time_zone::TimeZones,
};

/// The JSCalendar properties that map to iCalendar properties or are set by the server.
#[rustfmt::skip]
const MAPPED_PROPERTIES: &[&str] = &[
    "@type", "id", "uid", "created", "updated", "sequence", "method", "prodId", "calendarIds", "taskListId", "notebookId", "baseEventId",
    "isOrigin", "isDraft", "nextOccurrence", "utcStart", "utcEnd", "title", "description", "color", "privacy", "priority", "status", "freeBusyStatus",
    "progress", "percentComplete", "keywords", "locations", "virtualLocations", "links", "alerts", "participants", participants::ORGANIZER,
    "start", "due", "duration", "timeZone", "endTimeZone", "showWithoutTime", "recurrenceRule", "recurrenceOverrides", "recurrenceId",
    "recurrenceIdTimeZone", "excluded", "timeProposals", SHOW_AS,
];

enum ValueType {
    Text,
    Enumerated(EnumMapping),
    Integer(u64),
}

const STATUS: EnumMapping =
    &[("confirmed", "CONFIRMED"), ("tentative", "TENTATIVE"), ("cancelled", "CANCELLED")];
const PROGRESS: EnumMapping = &[
    ("needs-action", "NEEDS-ACTION"),
    ("in-process", "IN-PROCESS"),
    ("completed", "COMPLETED"),
    ("cancelled", "CANCELLED"),
    ("failed", "FAILED"),
];
pub(super) const PRIVACY: EnumMapping =
    &[("public", "PUBLIC"), ("private", "PRIVATE"), ("secret", "CONFIDENTIAL")];

/// The properties that map to a single iCalendar value, each with the component type to which it is
/// restricted, if any.
const SIMPLE_PROPERTIES: [(&str, &str, ValueType, Option<&str>); 9] = [
    ("title", "SUMMARY", ValueType::Text, None),
    ("description", "DESCRIPTION", ValueType::Text, None),
    ("color", "COLOR", ValueType::Text, None),
    ("privacy", "CLASS", ValueType::Enumerated(PRIVACY), None),
    ("priority", "PRIORITY", ValueType::Integer(9), None),
    ("status", "STATUS", ValueType::Enumerated(STATUS), Some("VEVENT")),
    (
        "freeBusyStatus",
        "TRANSP",
        ValueType::Enumerated(&[("busy", "OPAQUE"), ("free", "TRANSPARENT")]),
        Some("VEVENT"),
    ),
    ("progress", "STATUS", ValueType::Enumerated(PROGRESS), Some("VTODO")),
    ("percentComplete", "PERCENT-COMPLETE", ValueType::Integer(100), Some("VTODO")),
];

/// Pairs of a JSCalendar property and a second iCalendar property that repeats its information.
/// That second property is removed when the JSCalendar property changes, because it would be stale.
const REDUNDANT_PROPERTIES: [(&str, &str); 3] = [
    ("description", "X-ALT-DESC"),
    ("freeBusyStatus", "X-MICROSOFT-CDO-BUSYSTATUS"),
    ("progress", "COMPLETED"),
];

const MAP_PROPERTIES: [MapProperty; 2] = [
    MapProperty {
        property: "virtualLocations",
        lines: &["CONFERENCE"],
        read: |line| {
            let mut location = json!({ "@type": "VirtualLocation", "uri": line.value() });
            set_non_empty(&mut location, "name", line.parameter("LABEL"));
            Some(location)
        },
        write: |line, _, new| {
            set_value(line, uri(&new["uri"])?);
            set_parameter(line, "VALUE", "URI");
            set_parameter(line, "LABEL", text(&new["name"])?);
            Ok(())
        },
    },
    MapProperty {
        property: "links",
        lines: &["URL", "ATTACH"],
        read: |line| {
            if line.parameter("ENCODING").is_some() || line.value().trim().is_empty() {
                return None;
            }
            let mut link = json!({ "@type": "Link", "href": line.value() });
            set_non_empty(&mut link, "rel", line.is("ATTACH").then_some("enclosure"));
            set_non_empty(&mut link, "contentType", line.parameter("FMTTYPE"));
            Some(link)
        },
        write: |line, _, new| {
            set_value(line, uri(&new["href"])?);
            line.name = if new["rel"] == "enclosure" { "ATTACH" } else { "URL" }.into();
            set_parameter(line, "FMTTYPE", text(&new["contentType"])?);
            Ok(())
        },
    },
];

/// Converts a component to a record. `object_id` begins the blob ids of its attachments.
pub(super) fn read(item: Component<'_>, reader: &TimeReader<'_>, object_id: &str) -> Value {
    let kinds = [("VTODO", "Task"), ("VJOURNAL", "Note")];
    let kind = kinds.iter().find(|(name, _)| item.is(name)).map_or("Event", |(_, kind)| kind);
    let mut record = json!({ "@type": kind, "uid": item.text("UID").unwrap_or_default().trim() });
    for (property, name, value_type, only) in &SIMPLE_PROPERTIES {
        let line = item.property(name).filter(|_| only.is_none_or(|only| item.is(only)));
        let Some(value) = line.map(|line| line.text()) else { continue };
        let value = match value_type {
            ValueType::Text => json!(value),
            ValueType::Enumerated(pairs) => json!(read_enum(pairs, &value)),
            ValueType::Integer(max) => {
                json!(value.trim().parse::<u64>().ok().filter(|is| is <= max))
            }
        };
        set_non_empty(&mut record, property, value);
    }
    if item.is("VTODO") && record["progress"].is_null() {
        let is_done = item.text("COMPLETED").is_some();
        record["progress"] = json!(if is_done { "completed" } else { "needs-action" });
    }
    set_non_empty(
        &mut record,
        "sequence",
        item.property("SEQUENCE").map(|_| item.integer("SEQUENCE").max(0)),
    );
    set_non_empty(&mut record, "created", utc_property(item, "CREATED").map(format_utc_time));
    let updated = utc_property(item, "LAST-MODIFIED").max(utc_property(item, "DTSTAMP"));
    set_non_empty(&mut record, "updated", updated.map(format_utc_time));
    set_non_empty(&mut record, "keywords", read_keywords(item));
    let location = |name| json!({ "1": { "@type": "Location", "name": name } });
    set_non_empty(&mut record, "locations", item.text("LOCATION").map(location));
    set_non_empty(&mut record, "alerts", alerts::read(item));
    MAP_PROPERTIES.iter().for_each(|keyed| keyed.read_into(item, &mut record));
    attachments::read(item, object_id, &mut record);
    participants::read(item, &mut record);
    if !item.is("VJOURNAL") {
        times::read(item, reader, &mut record);
    }
    read_jsprops(item, MAPPED_PROPERTIES, &mut record);
    record
}

/// Updates a component whose record is `old` so that its record becomes `new`.
pub(super) fn write(
    part: &mut IcalCst<'_>,
    (old, new): (&Value, &Value),
    zones: &TimeZones,
    now: i64,
) -> Result<(), PropertyError> {
    let differs = |name: &str| old[name] != new[name];
    for (property, name, value_type, only) in &SIMPLE_PROPERTIES {
        if differs(property) && only.is_none_or(|only| Component(part).is(only)) {
            set_or_remove(part, name, &in_property(property, value_type.encode(&new[*property]))?);
            REDUNDANT_PROPERTIES
                .iter()
                .filter(|(of, _)| of == property)
                .for_each(|(_, redundant)| part.remove_property(redundant));
        }
    }
    if differs("description") && Component(part).property("DESCRIPTION").is_some() {
        edit_property(part, "DESCRIPTION", |line| set_parameter(line, "ALTREP", ""));
    }
    if differs("progress") && new["progress"] == "completed" && Component(part).is("VTODO") {
        set_or_remove(part, "COMPLETED", &format_utc(now));
    }
    if differs("keywords") {
        in_property("keywords", write_keywords(part, &new["keywords"]))?;
    }
    if differs("locations") {
        set_or_remove(
            part,
            "LOCATION",
            &escape_text(&in_property("locations", join_locations(&new["locations"]))?),
        );
    }
    if differs("alerts") {
        in_property("alerts", alerts::write(part, &old["alerts"], &new["alerts"]))?;
    }
    let [virtual_locations, links] = &MAP_PROPERTIES;
    virtual_locations.update(part, old, new)?;
    if differs("links") {
        links.update(part, &attachments::other_links(old), &attachments::other_links(new))?;
        in_property("links", attachments::write(part, &new["links"]))?;
    }
    if participants::differ(old, new) {
        participants::write(part, old, new)?;
    }
    if !Component(part).is("VJOURNAL") {
        times::write(part, (old, new), zones)?;
    }
    write_jsprops(part, MAPPED_PROPERTIES, (old, new))
}

/// Takes over the `sequence` of `record` if it is higher. An attendee's client sets it when it
/// stores a version that it has received from the organizer.
pub(super) fn raise_sequence(part: &mut IcalCst<'_>, record: &Value) {
    let allowed = Component(part).integer("SEQUENCE").saturating_add(1)..=i64::from(i32::MAX);
    if let Some(sequence) = record["sequence"].as_i64().filter(|one| allowed.contains(one)) {
        part.set_property("SEQUENCE", &sequence.to_string());
    }
}

/// Joins the location names, because a component has only one LOCATION property.
fn join_locations(all: &Value) -> ValueResult<String> {
    let names = entries(all)?.into_iter().map(|(_, location)| text(&location["name"]));
    let mut names = names.collect::<ValueResult<Vec<_>>>()?;
    names.retain(|name| !name.is_empty());
    Ok(names.join(", "))
}

impl ValueType {
    fn encode(&self, value: &Value) -> ValueResult<String> {
        match self {
            Self::Text => text(value).map(escape_text),
            Self::Enumerated(pairs) => write_enum(pairs, value).map(str::to_owned),
            Self::Integer(_) if value.is_null() => Ok(String::new()),
            Self::Integer(max) => {
                let number = value.as_u64().filter(|number| number <= max);
                number.map(|number| number.to_string()).ok_or("is out of range")
            }
        }
    }
}
