//! Divides a component into fields, the units in which edits are merged.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use ical::tree::{
    cst::{IcalCst, IcalItem},
    leaf::IcalLeaf,
    wire::IcalWire,
};

use super::{Merged, Versions};
use crate::{
    Component, Property, content_line::EditProperties, date_time::TimeReader, email_address,
    timing::start_and_duration,
};

/// The properties that are only consistent together. The first one names the field.
const COMPOUNDS: [&[&str]; 6] = [
    &["DTSTART", "DTEND", "DURATION", "DUE", "RRULE", "RDATE", "X-MICROSOFT-CDO-ALLDAYEVENT"],
    &["DESCRIPTION", "X-ALT-DESC"],
    &["LOCATION", "GEO", "X-APPLE-STRUCTURED-LOCATION"],
    &["STATUS", "COMPLETED", "PERCENT-COMPLETE", "X-POSTHOUSE-STATUS"],
    &["TRANSP", "X-MICROSOFT-CDO-BUSYSTATUS"],
    &["N", "FN"],
];
/// The properties of which each value is a field, and which users add and remove.
const SETS: [&str; 4] = ["ATTACH", "EXDATE", "MEMBER", "X-ADDRESSBOOKSERVER-MEMBER"];
/// The properties of which each value is a field, and which users also edit in place.
const LISTS: [&str; 7] = ["TEL", "EMAIL", "ADR", "URL", "IMPP", "X-ABDATE", "X-ABRELATEDNAMES"];
/// The properties that describe the other property of their group.
const LABELS: [&str; 2] = ["X-ABLABEL", "X-ABADR"];
/// The properties that belong to no field, and keep their current values.
const IGNORED: [&str; 6] = ["UID", "RECURRENCE-ID", "DTSTAMP", "SEQUENCE", "PRODID", "VERSION"];
/// The modification times, which belong to no field and follow any change.
const TIMESTAMPS: [&str; 2] = ["LAST-MODIFIED", "REV"];

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FieldKey {
    name: String,
    /// Identifies an attendee, or an entry of a set or a list.
    entry: String,
}

impl FieldKey {
    fn named(name: &str) -> Self {
        Self { name: name.trim().to_ascii_uppercase(), entry: String::new() }
    }

    /// Returns the key of the start, the end and the recurrence.
    pub(super) fn time() -> Self {
        Self::named("DTSTART")
    }

    fn of(line: Property<'_>) -> Option<Self> {
        if is_any(line, &IGNORED) || is_any(line, &TIMESTAMPS) {
            return None;
        }
        let compound = COMPOUNDS.into_iter().find(|names| is_any(line, names));
        let name = compound.and_then(|names| names.first().copied());
        let mut key = Self::named(name.unwrap_or(line.name()));
        if line.is("ATTENDEE") {
            key.entry = email_address(line).unwrap_or_else(|| line.value().into_owned());
        } else if is_any(line, &SETS) || is_any(line, &LISTS) {
            key.entry = digest(line.text().trim().as_bytes());
        }
        Some(key)
    }
}

fn is_any(line: Property<'_>, names: &[&str]) -> bool {
    names.iter().any(|name| line.is(name))
}

fn digest(bytes: &[u8]) -> String {
    blake3::hash(bytes).to_hex().to_string()
}

/// Returns the group of a vCard property in lower case, such as `item1`.
fn group_of(line: Property<'_>) -> Option<String> {
    line.0.name.get().rsplit_once('.').map(|(group, _)| group.to_ascii_lowercase())
}

#[derive(Default, PartialEq)]
struct Field {
    /// What the user has entered. Only changes of this can conflict.
    value: BTreeSet<String>,
    /// The lines with their parameters, which replies change and clients rewrite.
    lines: BTreeSet<String>,
}

impl Field {
    fn add_property(&mut self, line: Property<'_>) {
        let name = line.name().to_ascii_uppercase();
        let value = match line.is("ATTENDEE") {
            true => line.has_parameter("ROLE", "OPT-PARTICIPANT").to_string(),
            false => digest(line.text().trim().as_bytes()),
        };
        // Clients differ in whether they write empty properties.
        if !line.value().trim().is_empty() {
            self.value.insert(format!("{name}:{value}"));
        }
        let mut parameters = BTreeSet::new();
        for node in &line.0.params {
            parameters.extend(node.values.iter().map(|value| (node.name.get(), value.get())));
        }
        self.lines.insert(format!("{name}{parameters:?}{}", digest(line.value().as_bytes())));
    }

    fn add_component(&mut self, part: Component<'_>) {
        let text = digest(&part.0.to_bytes());
        self.value.insert(part.text("TRIGGER").map_or_else(|| text.clone(), Cow::into_owned));
        self.lines.insert(text);
    }
}

/// A component and its fields.
pub(super) struct Fields<'c> {
    tree: IcalCst<'c>,
    /// The field to which each item of the tree belongs.
    keys: Vec<Option<FieldKey>>,
    fields: BTreeMap<FieldKey, Field>,
}

impl<'c> Fields<'c> {
    pub(super) fn new(tree: IcalCst<'c>) -> Self {
        let labelled = Component(&tree).properties().filter(|line| !is_any(*line, &LABELS));
        let groups: BTreeMap<String, FieldKey> =
            labelled.filter_map(|line| Some((group_of(line)?, FieldKey::of(line)?))).collect();
        let mut fields = BTreeMap::<FieldKey, Field>::new();
        let mut keys = Vec::new();
        for item in &tree.items {
            keys.push(match item {
                IcalItem::Prop(line) => {
                    let line = Property(line);
                    let grouped = group_of(line).and_then(|group| groups.get(&group).cloned());
                    let key = grouped.or_else(|| FieldKey::of(line));
                    if let Some(key) = &key {
                        fields.entry(key.clone()).or_default().add_property(line);
                    }
                    key
                }
                IcalItem::Component(part) => {
                    let key = FieldKey::named(&Component(part).name());
                    fields.entry(key.clone()).or_default().add_component(Component(part));
                    Some(key)
                }
                IcalItem::Opaque(_) => None,
            });
        }
        Self { tree, keys, fields }
    }

    /// Like [`Self::new`], but compares times as instants, in whichever form they are written.
    pub(super) fn with_times(tree: IcalCst<'c>, reader: &TimeReader<'_>) -> Self {
        let mut all = Self::new(tree);
        let part = Component(&all.tree);
        if let Some((start, length)) = start_and_duration(part, reader)
            && let Some(field) = all.fields.get_mut(&FieldKey::time())
        {
            let from = reader.to_utc(&start);
            let to = length.end_from(start.local, from, &start.base, reader.zones);
            field.value = BTreeSet::from([format!("{from} {to} {}", start.is_date)]);
            for line in part.properties().filter(|line| is_any(*line, &["RRULE", "RDATE"])) {
                field.value.extend(line.value().split(';').map(str::to_ascii_uppercase));
            }
        }
        all
    }

    fn value(&self, key: &FieldKey) -> Option<&BTreeSet<String>> {
        self.fields.get(key).map(|field| &field.value).filter(|value| !value.is_empty())
    }

    pub(super) fn differs_in(&self, other: &Self, key: &FieldKey) -> bool {
        self.value(key) != other.value(key)
    }

    /// Returns the fields that differ in any way.
    pub(super) fn changed_since(&self, base: &Self) -> BTreeSet<FieldKey> {
        let keys = self.fields.keys().chain(base.fields.keys());
        keys.filter(|key| self.fields.get(*key) != base.fields.get(*key)).cloned().collect()
    }

    /// Returns the entries of a list that neither of the other versions has.
    fn unique_entries(&self, name: &str, others: [&Self; 2]) -> Vec<FieldKey> {
        let is_unique = |key: &&FieldKey| {
            key.name == name && others.iter().all(|other| !other.fields.contains_key(*key))
        };
        self.fields.keys().filter(is_unique).cloned().collect()
    }

    /// Returns the component with the fields `taken` from `source`.
    fn replace(self, source: Self, taken: &BTreeSet<FieldKey>) -> IcalCst<'c> {
        let is_taken = |key: &Option<FieldKey>| key.as_ref().is_some_and(|key| taken.contains(key));
        let mut tree = self.tree;
        let mut keys = self.keys.iter();
        tree.items.retain(|_| !keys.next().is_some_and(is_taken));
        for line in Component(&source.tree).properties().filter(|line| is_any(*line, &TIMESTAMPS)) {
            tree.set_property(line.name(), &line.value());
        }
        // Both sides number their groups, so the same name can stand for different ones.
        let used: BTreeSet<String> = Component(&tree).properties().filter_map(group_of).collect();
        let mut free =
            (1..u32::MAX).map(|n| format!("item{n}")).filter(|name| !used.contains(name));
        let mut renamed = BTreeMap::<String, String>::new();
        let mut lines = Vec::new();
        let items = source.tree.items.into_iter().zip(source.keys);
        for (item, _) in items.filter(|(_, key)| is_taken(key)) {
            match item {
                IcalItem::Prop(mut line) => {
                    if let Some(group) = group_of(Property(&line)) {
                        let group =
                            renamed.entry(group).or_insert_with(|| free.next().unwrap_or_default());
                        let name = format!("{group}.{}", Property(&line).name());
                        line.name = IcalLeaf(Cow::Owned(name));
                        line.wire = IcalWire::default();
                    }
                    lines.push(IcalItem::Prop(line));
                }
                part => tree.items.push(part),
            }
        }
        let end = tree.items.iter().position(|item| matches!(item, IcalItem::Component(_)));
        let end = end.unwrap_or(tree.items.len());
        tree.items.splice(end..end, lines);
        tree
    }
}

/// The fields that each side has changed in a component itself. In an override, such a change takes
/// precedence over one that is inherited from the master component.
pub(super) struct OwnChanges {
    pub(super) edited: BTreeSet<FieldKey>,
    pub(super) current: BTreeSet<FieldKey>,
}

impl<'c> Versions<Fields<'c>> {
    /// Returns the merged component, or `None` if it equals the current one.
    pub(super) fn merge(
        self,
        own: Option<&OwnChanges>,
        merged: &mut Merged,
    ) -> Option<IcalCst<'c>> {
        let mut taken = self.competing_entries();
        merged.has_conflict |= !taken.is_empty();
        let Self { base, edited, current } = self;
        for key in edited.changed_since(&base) {
            if current.differs_in(&base, &key) {
                let is_different =
                    edited.differs_in(&base, &key) && edited.differs_in(&current, &key);
                if !is_different || own.is_some_and(|own| !own.edited.contains(&key)) {
                    continue;
                }
                // The user's own reply to an invitation also sets the free/busy status.
                merged.has_conflict |=
                    key.name != "TRANSP" && own.is_none_or(|own| own.current.contains(&key));
            }
            if edited.fields.get(&key) != current.fields.get(&key) {
                taken.insert(key);
            }
        }
        merged.changes += taken.len();
        (!taken.is_empty()).then(|| current.replace(edited, &taken))
    }

    /// Returns the current entries that replace one which the client has replaced differently.
    fn competing_entries(&self) -> BTreeSet<FieldKey> {
        let Self { base, edited, current } = self;
        let is_replaced = |name: &&str| {
            !base.unique_entries(name, [edited, current]).is_empty()
                && !edited.unique_entries(name, [base, current]).is_empty()
        };
        let lists = LISTS.into_iter().filter(is_replaced);
        lists.flat_map(|name| current.unique_entries(name, [base, edited])).collect()
    }
}
