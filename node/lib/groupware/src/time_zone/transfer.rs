//! Carries time zone definitions along with components that move to another calendar object.

use std::collections::{BTreeSet, HashMap};

use ical::tree::cst::{IcalCst, IcalItem};

use super::TimeZones;
use crate::{
    calendar::Calendar,
    content_line::{Component, EditProperties, Property, escape_text, set_parameter},
    date_time::MAX_CUSTOM_ZONES,
};

/// The time zones of a source object, under the names that they have in a target object.
///
/// Outlook calls every zone that it cannot name "Customized Time Zone", so two objects can define
/// one TZID differently. The source's zone then gets a number.
pub(crate) struct ZoneTransfer<'s> {
    /// The definitions by their TZID in the target.
    definitions: HashMap<String, Component<'s>>,
    /// The TZIDs that change.
    renamed: HashMap<String, String>,
}

fn named_definitions<'c>(
    calendar: &'c Calendar<'_>,
) -> impl Iterator<Item = (String, Component<'c>)> {
    let zones = calendar.components().filter(|part| part.is("VTIMEZONE"));
    zones.filter_map(|zone| Some((zone.text("TZID")?.trim().to_owned(), zone)))
}

impl<'s> ZoneTransfer<'s> {
    /// Keeps all names, for a target in which they mean the same zones as in `source`.
    pub(crate) fn from_source(source: &'s Calendar<'_>) -> Self {
        Self { definitions: named_definitions(source).collect(), renamed: HashMap::new() }
    }

    /// Renames the zones of `source` that `target` defines differently.
    pub(crate) fn new(source: &'s Calendar<'_>, target: &Calendar<'_>, zones: &TimeZones) -> Self {
        let mut transfer = Self::from_source(source);
        let existing: HashMap<_, _> = named_definitions(target).collect();
        // Resolving a definition is expensive, so the comparisons of all zones share one limit.
        let mut remaining = MAX_CUSTOM_ZONES;
        let mut fits = |name: &str, zone: Component<'_>| {
            let Some(other) = existing.get(name) else { return true };
            remaining = remaining.saturating_sub(1);
            remaining > 0 && is_same_zone(name, zone, *other, zones)
        };
        for (name, zone) in named_definitions(source).take(MAX_CUSTOM_ZONES) {
            if fits(&name, zone) {
                continue;
            }
            let mut numbered = (2..MAX_CUSTOM_ZONES).map(|number| format!("{name} {number}"));
            let free =
                numbered.find(|one| !transfer.definitions.contains_key(one) && fits(one, zone));
            if let Some(free) = free.filter(|_| zones.by_name(&name).is_none()) {
                transfer.definitions.remove(&name);
                transfer.definitions.insert(free.clone(), zone);
                transfer.renamed.insert(name, free);
            }
        }
        transfer
    }

    /// Makes a component of the source use the names of the target.
    pub(crate) fn rename(&self, part: &mut IcalCst<'_>) {
        rename_tzids(part, &self.renamed);
    }

    /// Adds the definitions that `target` refers to but lacks. This changes the positions of its
    /// components.
    pub(crate) fn define(&self, target: &mut Calendar<'_>) {
        let lines = target.items().flat_map(|item| item.properties());
        let mut missing: BTreeSet<String> =
            lines.filter_map(|line| Some(line.parameter("TZID")?.trim().to_owned())).collect();
        for (name, _) in named_definitions(target) {
            missing.remove(&name);
        }
        let added = missing.iter().filter_map(|name| {
            let mut zone = self.definitions.get(name)?.to_editable().into_static();
            if self.renamed.values().any(|new| new == name) {
                zone.set_property("TZID", &escape_text(name));
            }
            Some(IcalItem::Component(Box::new(zone)))
        });
        let items = &mut target.tree.items;
        let first = items.iter().position(|item| matches!(item, IcalItem::Component(_)));
        let first = first.unwrap_or(items.len());
        items.splice(first..first, added);
    }
}

/// Clients rewrite definitions, so their transitions are compared and not their text.
fn is_same_zone(name: &str, one: Component<'_>, other: Component<'_>, zones: &TimeZones) -> bool {
    let [one, other] = [one, other].map(|definition| zones.resolve(name, Some(definition)));
    one.as_ref().map(|zone| zone.transitions()) == other.as_ref().map(|zone| zone.transitions())
}

/// Replaces the TZID parameters that are keys of `names`.
pub(crate) fn rename_tzids(part: &mut IcalCst<'_>, names: &HashMap<String, String>) {
    for item in &mut part.items {
        let IcalItem::Prop(line) = item else { continue };
        let old = Property(line).parameter("TZID");
        if let Some(name) = old.and_then(|old| names.get(&*old).or_else(|| names.get(old.trim()))) {
            set_parameter(line, "TZID", name);
        }
    }
}
