//! Maps vCard 4 properties to the entries of JSContact maps.

use ical::tree::line::IcalLine;
use serde_json::{Value, json};

use super::{
    ValueResult,
    convert::{
        EnumMapping, MapProperty, list, read_enum, set_keys, set_non_empty, set_value, text,
        to_set, uri,
    },
};
use crate::{
    content_line::{Property, escape_text, set_parameter, split_unescaped, unescape_text},
    vcard_date::PartialDate,
    vcard_version::{convert_to_v4, set_type_parameters, type_parameters},
};

/// vCard has a `LABEL` parameter only for postal addresses.
const LABEL: &str = "X-LABEL";
const CONTEXTS: (&str, EnumMapping) = ("contexts", &[("work", "WORK"), ("private", "HOME")]);
const FEATURES: (&str, EnumMapping) = (
    "features",
    &[
        ("mobile", "CELL"),
        ("voice", "VOICE"),
        ("fax", "FAX"),
        ("pager", "PAGER"),
        ("text", "TEXT"),
        ("video", "VIDEO"),
    ],
);

/// The component kinds in display order, each with its position in the structured value.
pub(super) type Layout = &'static [(&'static str, usize)];
pub(super) const NAME: Layout =
    &[("title", 3), ("given", 1), ("given2", 2), ("surname", 0), ("credential", 4)];
const ADDRESS: Layout = &[
    ("name", 2),
    ("apartment", 1),
    ("postOfficeBox", 0),
    ("locality", 3),
    ("region", 4),
    ("postcode", 5),
    ("country", 6),
];

pub(super) const MAP_PROPERTIES: [MapProperty; 11] = [
    MapProperty {
        property: "nicknames",
        lines: &["NICKNAME"],
        read: |line| single_value(line, "name"),
        write: |line, _, new| write_text(line, &new["name"]),
    },
    MapProperty {
        property: "organizations",
        lines: &["ORG"],
        read: |line| {
            let (value, mut found) = (line.value(), json!({}));
            let mut names = split_unescaped(&value, ';').map(unescape_text);
            set_non_empty(&mut found, "name", names.next());
            let units = names.filter(|name| !name.is_empty()).map(|name| json!({ "name": name }));
            set_non_empty(&mut found, "units", units.collect::<Vec<_>>());
            (found != json!({})).then_some(found)
        },
        write: |line, _, new| {
            let names = [new].into_iter().chain(list(&new["units"])?);
            let names = names.map(|one| text(&one["name"]).map(escape_text));
            set_value(line, names.collect::<ValueResult<Vec<_>>>()?.join(";"));
            Ok(())
        },
    },
    MapProperty {
        property: "titles",
        lines: &["TITLE", "ROLE"],
        read: |line| {
            Some(with_kind(
                single_value(line, "name")?,
                if line.is("ROLE") { "role" } else { "title" },
            ))
        },
        write: |line, old, new| {
            rename_for_kind(line, (old, new), ("role", "ROLE"), "TITLE");
            write_text(line, &new["name"])
        },
    },
    MapProperty {
        property: "emails",
        lines: &["EMAIL"],
        read: |line| Some(with_types(line, labelled_value(line, "address")?, &[CONTEXTS])),
        write: |line, old, new| {
            set_value(line, escape_text(uri(&new["address"])?));
            set_parameter(line, LABEL, text(&new["label"])?);
            write_types(line, (old, new), &[CONTEXTS])
        },
    },
    MapProperty {
        property: "phones",
        lines: &["TEL"],
        read: |line| Some(with_types(line, labelled_value(line, "number")?, &[CONTEXTS, FEATURES])),
        write: |line, old, new| {
            if old["number"] != new["number"] {
                write_text(line, &new["number"])?;
                set_parameter(line, "VALUE", "");
            }
            set_parameter(line, LABEL, text(&new["label"])?);
            write_types(line, (old, new), &[CONTEXTS, FEATURES])
        },
    },
    MapProperty {
        property: "addresses",
        lines: &["ADR"],
        read: |line| {
            let mut address = json!({});
            set_non_empty(&mut address, "components", read_components(&line.value(), ADDRESS));
            set_non_empty(&mut address, "full", line.parameter("LABEL"));
            (address != json!({})).then(|| with_types(line, address, &[CONTEXTS]))
        },
        write: |line, old, new| {
            if old.is_null() || old["components"] != new["components"] {
                set_value(line, join_components(&new["components"], ADDRESS)?);
            }
            set_parameter(line, "LABEL", text(&new["full"])?);
            write_types(line, (old, new), &[CONTEXTS])
        },
    },
    MapProperty {
        property: "anniversaries",
        lines: &["BDAY", "ANNIVERSARY", "X-MS-ANNIVERSARY", "X-EVOLUTION-ANNIVERSARY"],
        read: |line| {
            let kind = if line.is("BDAY") { "birth" } else { "wedding" };
            Some(json!({ "kind": kind, "date": read_date(line)? }))
        },
        write: |line, old, new| {
            rename_for_kind(line, (old, new), ("birth", "BDAY"), "ANNIVERSARY");
            set_value(
                line,
                format_date(&new["date"]).ok_or("must have a month and a day, or a year")?,
            );
            Ok(())
        },
    },
    MapProperty {
        property: "links",
        lines: &["URL"],
        read: |line| Some(with_types(line, labelled_value(line, "uri")?, &[CONTEXTS])),
        write: write_link,
    },
    MapProperty {
        property: "onlineServices",
        lines: &["IMPP"],
        read: |line| Some(with_types(line, labelled_value(line, "uri")?, &[CONTEXTS])),
        write: write_link,
    },
    MapProperty {
        property: "notes",
        lines: &["NOTE"],
        read: |line| single_value(line, "note"),
        write: |line, _, new| write_text(line, &new["note"]),
    },
    MapProperty {
        property: "media",
        lines: &["PHOTO", "LOGO"],
        read: |line| {
            // Some clients use the inline encoding of vCard 3 in vCard 4.
            let mut converted = line.0.clone();
            convert_to_v4(&mut converted);
            let mut media = with_kind(
                single_value(Property(&converted), "uri")?,
                if line.is("LOGO") { "logo" } else { "photo" },
            );
            let inside = media["uri"].as_str()?.strip_prefix("data:");
            let kind = inside.and_then(|data| Some(data.split_once([';', ','])?.0.to_owned()));
            set_non_empty(&mut media, "mediaType", kind);
            Some(media)
        },
        write: |line, old, new| {
            rename_for_kind(line, (old, new), ("logo", "LOGO"), "PHOTO");
            // The parameters are removed because they describe the image that is being replaced.
            line.params.clear();
            set_value(line, uri(&new["uri"])?);
            Ok(())
        },
    },
];

fn single_value(line: Property<'_>, name: &str) -> Option<Value> {
    Some(line.text()).filter(|text| !text.trim().is_empty()).map(|text| json!({ name: text }))
}

fn labelled_value(line: Property<'_>, name: &str) -> Option<Value> {
    let mut entry = single_value(line, name)?;
    set_non_empty(&mut entry, "label", line.parameter(LABEL));
    Some(entry)
}

fn with_kind(mut entry: Value, kind: &str) -> Value {
    entry["kind"] = json!(kind);
    entry
}

/// Sets the property name that corresponds to the entry's `kind`.
fn rename_for_kind(
    line: &mut IcalLine<'_>,
    (old, new): (&Value, &Value),
    (kind, name): (&str, &'static str),
    other: &'static str,
) {
    if old["kind"] != new["kind"] {
        line.name = if new["kind"] == kind { name } else { other }.into();
    }
}

fn write_text(line: &mut IcalLine<'_>, value: &Value) -> ValueResult {
    set_value(line, escape_text(value.as_str().ok_or("must be a string")?));
    Ok(())
}

fn write_link(line: &mut IcalLine<'_>, old: &Value, new: &Value) -> ValueResult {
    set_value(line, uri(&new["uri"])?);
    set_parameter(line, LABEL, text(&new["label"])?);
    write_types(line, (old, new), &[CONTEXTS])
}

fn with_types(line: Property<'_>, mut entry: Value, sets: &[(&str, EnumMapping)]) -> Value {
    let kinds = type_parameters(line.0);
    for (name, pairs) in sets {
        set_non_empty(
            &mut entry,
            name,
            to_set(kinds.iter().filter_map(|kind| read_enum(pairs, kind))),
        );
    }
    set_non_empty(
        &mut entry,
        "pref",
        line.parameter("PREF").and_then(|rank| rank.parse::<u8>().ok()),
    );
    entry
}

fn write_types(
    line: &mut IcalLine<'_>,
    (old, new): (&Value, &Value),
    sets: &[(&str, EnumMapping)],
) -> ValueResult {
    for (name, pairs) in sets.iter().filter(|(name, _)| old[*name] != new[*name]) {
        let (mut kinds, wanted) = (type_parameters(line), set_keys(&new[*name])?);
        kinds.retain(|kind| read_enum(pairs, kind).is_none());
        let known = pairs.iter().filter(|(word, _)| wanted.contains(word));
        kinds.extend(known.map(|(_, kind)| (*kind).to_owned()));
        set_type_parameters(line, &kinds);
    }
    let rank = new["pref"].as_u64().filter(|rank| (1..=100).contains(rank));
    set_parameter(line, "PREF", &rank.map(|rank| rank.to_string()).unwrap_or_default());
    Ok(())
}

pub(super) fn read_components(value: &str, layout: Layout) -> Vec<Value> {
    let all: Vec<_> = split_unescaped(value, ';').collect();
    let component = |(kind, at): &(&str, usize)| {
        let value = unescape_text(all.get(*at).filter(|piece| !piece.trim().is_empty())?);
        Some(json!({ "kind": kind, "value": value }))
    };
    layout.iter().filter_map(component).collect()
}

/// Builds the semicolon-separated value of N or ADR from JSContact components. A component for
/// which vCard has no field is added to the surname or the street.
pub(super) fn join_components(components: &Value, layout: Layout) -> ValueResult<String> {
    let mut all = vec![Vec::new(); layout.len()];
    for component in list(components)?.iter().filter(|one| one["kind"] != "separator") {
        let at = layout.iter().find(|(kind, _)| component["kind"] == *kind).map(|(_, at)| *at);
        let slot = all.get_mut(at.unwrap_or(if layout == NAME { 0 } else { 2 }));
        let value = escape_text(text(&component["value"])?);
        slot.into_iter().for_each(|slot| slot.push(value.clone()));
    }
    Ok(all.iter().map(|words| words.join(" ")).collect::<Vec<_>>().join(";"))
}

fn read_date(line: Property<'_>) -> Option<Value> {
    let PartialDate { year, month, day, .. } = PartialDate::parse(line)?;
    let mut date = json!({ "@type": "PartialDate" });
    for (name, number) in [("year", year), ("month", month), ("day", day)] {
        set_non_empty(&mut date, name, number);
    }
    Some(date)
}

fn format_date(date: &Value) -> Option<String> {
    let part = |name: &str, limit: u64| match &date[name] {
        Value::Null => Some(None),
        value => value.as_u64().filter(|number| (1..=limit).contains(number)).map(Some),
    };
    match (part("year", 9999)?, part("month", 12)?, part("day", 31)?) {
        (Some(year), Some(month), Some(day)) => Some(format!("{year:04}{month:02}{day:02}")),
        (None, Some(month), Some(day)) => Some(format!("--{month:02}{day:02}")),
        (Some(year), Some(month), None) => Some(format!("{year:04}-{month:02}")),
        (Some(year), None, None) => Some(format!("{year:04}")),
        _ => None,
    }
}
