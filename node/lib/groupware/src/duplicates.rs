//! Distinguishes repeats, versions and different items among the components of a file that share a
//! UID.

use std::{collections::HashSet, hash::Hash};

use ical::tree::cst::IcalItem;

use crate::{
    content_line::{Component, Property},
    file::FileWarning,
    revision::latest_revision,
};

/// The properties that can differ between two exports of an unchanged item.
const VOLATILE_PROPERTIES: [&str; 5] = ["DTSTAMP", "CREATED", "LAST-MODIFIED", "REV", "PRODID"];

/// Returns a canonical form of a component. It does not depend on folding, on the order of
/// properties or on the time of the export.
pub fn canonical_content(part: Component<'_>) -> Vec<u8> {
    let canonical = |item: &IcalItem<'_>| match item {
        IcalItem::Prop(line) => canonical_line(Property(line)),
        IcalItem::Component(child) => Some(canonical_content(Component(child))),
        IcalItem::Opaque(text) => Some(text.trim_ascii().to_vec()),
    };
    let mut lines: Vec<Vec<u8>> = part.0.items.iter().filter_map(canonical).collect();
    lines.sort_unstable();
    lines.insert(0, format!("BEGIN:{}", part.name().trim().to_ascii_uppercase()).into_bytes());
    lines.push(b"END".to_vec());
    lines.join(&b'\n')
}

fn canonical_line(line: Property<'_>) -> Option<Vec<u8>> {
    let mut head = line.0.name.get().to_ascii_uppercase();
    if VOLATILE_PROPERTIES.contains(&head.as_str()) || head.starts_with("X-MOZ-") {
        return None;
    }
    for node in &line.0.params {
        let values: Vec<&str> = node.values.iter().map(|value| value.get()).collect();
        head += &format!(";{}={}", node.name.get().to_ascii_uppercase(), values.join(","));
    }
    Some([head.as_bytes(), b":", &line.0.raw_value()].concat())
}

/// Reduces items with the same UID to those that are different items. Repeats are dropped silently,
/// and outdated versions with a warning.
pub(crate) fn distinct<T>(
    mut items: Vec<T>,
    component: fn(&T) -> Component<'_>,
    warnings: &mut Vec<FileWarning>,
) -> Vec<T> {
    if items.len() > 1 {
        let mut seen = HashSet::new();
        items.retain(|item| seen.insert(canonical_content(component(item))));
    }
    if items.len() > 1 && are_versions(&items.iter().map(component).collect::<Vec<_>>()) {
        let rank = |part: Component<'_>| (part.integer("SEQUENCE"), latest_revision([part]));
        items.sort_by_cached_key(|item| rank(component(item)));
        let reason = "this version was skipped, because the file contains a later one";
        let outdated = items.drain(..items.len() - 1);
        warnings.extend(outdated.map(|item| FileWarning::about(component(&item), reason)));
    }
    items
}

/// Returns whether the components are versions of one item. Timetables give one UID to unrelated
/// events, so the UID alone does not show this.
fn are_versions(parts: &[Component<'_>]) -> bool {
    let Some(first) = parts.first().filter(|first| first.text("UID").is_some()) else {
        return false;
    };
    let all_share = |name: &str| {
        let value = first.text(name);
        value.is_some() && parts.iter().all(|part| part.text(name) == value)
    };
    let is_revised = || are_unique(parts, |part| latest_revision([part]));
    if first.is("VCARD") {
        return all_share("FN") && is_revised();
    }
    let (same_title, same_start) = (all_share("SUMMARY"), all_share("DTSTART"));
    all_share("RECURRENCE-ID")
        || ((same_title || same_start) && are_unique(parts, |part| part.integer("SEQUENCE")))
        || (same_title && same_start && is_revised())
}

fn are_unique<K: Eq + Hash>(parts: &[Component<'_>], key: impl Fn(Component<'_>) -> K) -> bool {
    parts.iter().map(|part| key(*part)).collect::<HashSet<_>>().len() == parts.len()
}
