//! Splits an iCalendar file into objects.

use std::collections::{BTreeMap, HashMap};

use ical::tree::{cst::IcalCst, line::IcalLine};

use super::{
    FILE_LIMIT_FACTOR, MAX_FILE_SIZE,
    definition::{Definition, period},
    properties::CalendarProperties,
    repair, used_tzids,
};
use crate::{
    calendar::{BOM, InvalidObjectError, parse_trees},
    clean::clean_calendar,
    content_line::{Component, EditProperties, join_split_characters},
    date_time::parse_date_time,
    duplicates::{canonical_content, distinct},
    file::{FileWarning, SplitFile, group_by, trimmed_text},
    object_kind,
    time_zone::{MAX_DEFINITION_SIZE, TimeZones},
};

/// One VCALENDAR of a file. A concatenated file has several.
struct SourceCalendar<'c> {
    root: Component<'c>,
    /// The VTIMEZONE components, by TZID.
    definitions: HashMap<String, Definition>,
}

/// A repaired VEVENT, VTODO or VJOURNAL.
struct Item<'c> {
    tree: IcalCst<'c>,
    source: &'c SourceCalendar<'c>,
}

impl Item<'_> {
    fn component(&self) -> Component<'_> {
        Component(&self.tree)
    }

    fn has(&self, name: &str) -> bool {
        self.component().text(name).is_some()
    }
}

impl<'c> SourceCalendar<'c> {
    fn new(root: Component<'c>) -> Self {
        let zones = root.components().filter(|part| part.is("VTIMEZONE"));
        let definitions = zones.map(|zone| (trimmed_text(zone, "TZID"), Definition::new(zone)));
        Self { root, definitions: definitions.collect() }
    }

    fn items(&'c self, zones: &TimeZones, warnings: &mut Vec<FileWarning>) -> Vec<Item<'c>> {
        // Google and Apple exports name their default time zone in this property.
        let zone = self.root.text("X-WR-TIMEZONE").and_then(|name| zones.by_name(name.trim()));
        let mut items = Vec::new();
        for part in self.root.components().filter(|part| !part.is("VTIMEZONE")) {
            if object_kind(&part.name()).is_none() {
                let reason = "the component was skipped, because it is not an event, task or note";
                warnings.push(FileWarning::new(&part.name(), reason));
                continue;
            }
            let mut tree = part.to_editable();
            repair::repair(&mut tree, zone.as_deref());
            items.push(Item { tree, source: self });
        }
        items
    }
}

/// Splits a file into events, tasks and notes that can each be stored separately, and returns the
/// properties of its first calendar.
///
/// An item whose UID is missing, or is shared with a different item, gets the one that `derive_uid`
/// computes from its content.
pub fn read(
    text: &[u8],
    zones: &TimeZones,
    mut derive_uid: impl FnMut(&[u8]) -> String,
) -> Result<(SplitFile, CalendarProperties), InvalidObjectError> {
    let text = join_split_characters(text.strip_prefix(BOM).unwrap_or(text));
    let trees = parse_trees(&text, FILE_LIMIT_FACTOR)?;
    let roots = trees.iter().map(Component).filter(|root| root.is("VCALENDAR"));
    let sources: Vec<_> = roots.map(SourceCalendar::new).collect();
    let first = sources.first().ok_or(InvalidObjectError::NotICalendar)?;
    let (mut file, mut size) = (SplitFile::default(), 0);
    let items = sources.iter().flat_map(|source| source.items(zones, &mut file.warnings)).collect();
    // The kind is part of the key because some clients give a task the UID of its event.
    let key = |item: &Item<'_>| {
        (object_kind(&item.component().name()), trimmed_text(item.component(), "UID"))
    };
    for group in group_by(items, key) {
        for items in separate(group, &mut derive_uid, &mut file.warnings) {
            let object = build_object(items, zones, &mut file.warnings);
            // Each object gets its own copy of the time zones, so the output can be much larger
            // than the file.
            size += object.len();
            if size > MAX_FILE_SIZE + 3 * text.len() {
                return Err(InvalidObjectError::TooLarge);
            }
            file.objects.push(object);
        }
    }
    Ok((file, CalendarProperties::read(first.root)))
}

/// Distributes the items of one UID to objects that each have at most one recurrence set (RFC 4791
/// §4.1).
fn separate<'c>(
    items: Vec<Item<'c>>,
    derive_uid: &mut impl FnMut(&[u8]) -> String,
    warnings: &mut Vec<FileWarning>,
) -> Vec<Vec<Item<'c>>> {
    let (overrides, masters): (Vec<_>, Vec<_>) =
        items.into_iter().partition(|item| item.has("UID") && item.has("RECURRENCE-ID"));
    let mut masters = distinct(masters, Item::component, warnings);
    // Among different items, only a series with overrides keeps the UID. A UID such as `none` would
    // otherwise match an unrelated item of the next file.
    let owner = match masters.as_slice() {
        [only] => only.has("UID").then_some(0),
        _ if overrides.is_empty() => None,
        all => all.iter().position(|item| item.has("RRULE") || item.has("RDATE")),
    };
    let mut series: Vec<_> = owner.map(|index| masters.remove(index)).into_iter().collect();
    for versions in group_by(overrides, |item| trimmed_text(item.component(), "RECURRENCE-ID")) {
        series.extend(distinct(versions, Item::component, warnings));
    }
    let others = masters.into_iter().map(|mut item| {
        let uid = derive_uid(&canonical_content(item.component()));
        item.tree.remove_property("UID");
        item.tree.set_property("UID", &uid);
        vec![item]
    });
    std::iter::once(series).filter(|series| !series.is_empty()).chain(others).collect()
}

/// Builds an object from the items of one UID and the time zones that they use.
fn build_object(
    items: Vec<Item<'_>>,
    zones: &TimeZones,
    warnings: &mut Vec<FileWarning>,
) -> Vec<u8> {
    let mut definitions = BTreeMap::new();
    for item in &items {
        for name in used_tzids(std::slice::from_ref(&item.tree)) {
            definitions.extend(item.source.definitions.get_key_value(name.trim()));
        }
        let is_known = |name: &str| {
            item.source.definitions.contains_key(name) || zones.by_name(name).is_some()
        };
        let defects = repair::defects(item.component(), is_known);
        warnings.extend(defects.map(|reason| FileWarning::about(item.component(), reason)));
    }
    let mut tree = IcalCst::v2();
    let product = items.first().and_then(|item| item.source.root.property("PRODID"));
    let product = product.map_or_else(|| crate::PRODID.into(), |line| line.value().into_owned());
    tree.push_line(IcalLine::text("PRODID", product));
    for definition in definitions.values() {
        let text = definition.for_period(period(items.iter().map(Item::component)));
        if let Some(Ok(zone)) = (text.len() <= MAX_DEFINITION_SIZE).then(|| IcalCst::parse(&text)) {
            tree.push_component(zone.into_static());
        }
    }
    let start = items.first().and_then(|item| item.component().property("DTSTART"));
    let start = start.and_then(|line| parse_date_time(&line.value())).map_or(0, |(at, ..)| at);
    for item in items {
        tree.push_component(item.tree);
    }
    zones.add_missing_vtimezones(&mut tree, start);
    // This comes last, because UIDs are derived from the content as it was written.
    clean_calendar(&mut tree);
    tree.to_bytes()
}
