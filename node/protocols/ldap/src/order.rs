//! Sorting what was found (RFC 2891), and places in sorted lists.

use std::cmp::{Ordering, Reverse};

use crate::{
    collation::{Collation, language},
    compile::normal,
    controls::{SortKey, Target, Unsorted, View},
    schema::{AttributeSpec, Rule, attribute, is_known},
    search::STRIDE,
    tree::{Entry, Shown, Tree},
};

/// One key that is sorted by.
struct Key {
    spec: &'static AttributeSpec,
    reverse: bool,
    /// For texts in a language; other values are compared in their normal form.
    collation: Option<Collation>,
}

/// What entries are sorted by, looked up.
pub(crate) struct Order(Vec<Key>);

/// A value as it is compared. Entries without the attribute come last, whatever the direction (RFC 2891 §2.2).
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Up(Vec<u8>),
    Down(Reverse<Vec<u8>>),
    Nowhere,
}

impl Order {
    /// Looks keys up. `default` is the language of texts for which none is asked. By what nobody has, all are equal.
    pub(crate) fn new(keys: &[SortKey], default: &str) -> Result<Self, Unsorted> {
        let nobodys = |name: &str| attribute(name).is_none() && is_known(name);
        let keys = keys.iter().filter(|key| !nobodys(key.attribute.trim()));
        keys.map(|key| Key::new(key, default)).collect::<Result<_, _>>().map(Self)
    }

    /// Sorts entries; those that are equal by their id, so that the order is the same every time. `None`: `late` ended
    /// it.
    pub(crate) fn sort(
        &self,
        entries: Vec<Entry>,
        tree: &Tree,
        late: &dyn Fn() -> bool,
    ) -> Option<Vec<Entry>> {
        let mut keyed = Vec::with_capacity(entries.len());
        for (at, entry) in entries.into_iter().enumerate() {
            if at % STRIDE == 0 && late() {
                return None;
            }
            let shown = entry.shown();
            let places: Vec<Place> = self.0.iter().map(|key| key.place_of(&shown, tree)).collect();
            keyed.push(((places, entry.id()), entry));
        }
        keyed.sort_by(|(a, _), (b, _)| a.cmp(b));
        Some(keyed.into_iter().map(|(_, entry)| entry).collect())
    }

    /// Which entries of a sorted list a client sees: from and to, and the position of the target, counted from 1.
    /// `None`: positions begin with 1.
    pub(crate) fn view(&self, list: &[Entry], view: &View, tree: &Tree) -> Option<Part> {
        let total = u32::try_from(list.len()).unwrap_or(u32::MAX);
        let position = match &view.target {
            Target::Offset { offset: 0, .. } => return None,
            Target::Offset { offset, count } => place_among(*offset, *count, total),
            Target::Value(value) => self.first_from(list, value, tree),
        };
        let first = position.saturating_sub(view.before).max(1);
        let last = position.saturating_add(view.after).min(total);
        let from = (first as usize - 1).min(list.len());
        Some(Part { from, to: (last as usize).max(from), position, total })
    }

    /// Position of the first entry that is not before `value` by the first key; one beyond the last if all are.
    fn first_from(&self, list: &[Entry], value: &str, tree: &Tree) -> u32 {
        let Some(key) = self.0.first() else { return 1 };
        let wanted = key.place(value);
        let before =
            |entry: &Entry| key.place_of(&entry.shown(), tree).cmp(&wanted) == Ordering::Less;
        u32::try_from(list.partition_point(before)).unwrap_or(u32::MAX).saturating_add(1)
    }
}

/// A part of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) position: u32,
    pub(crate) total: u32,
}

/// The position in a list of `total` that is as far along as `offset` is in what the client takes for `count` entries
/// (draft-ietf-ldapext-ldapv3-vlv-09 §6.1.1). Beyond the last: one more than there are.
fn place_among(offset: u32, count: u32, total: u32) -> u32 {
    let beyond = total.saturating_add(1);
    if count == 0 || count == total || offset == 1 {
        return offset.min(beyond);
    }
    if offset >= count {
        return total.max(1);
    }
    let scaled = u64::from(total) * u64::from(offset) / u64::from(count);
    u32::try_from(scaled).unwrap_or(u32::MAX).max(1)
}

impl Key {
    fn new(key: &SortKey, default: &str) -> Result<Self, Unsorted> {
        let unknown = || Unsorted::Attribute(key.attribute.clone());
        let spec = attribute(key.attribute.trim()).ok_or_else(unknown)?;
        let language = match &key.rule {
            Some(rule) if is_own(rule, spec.rule) => None,
            Some(rule) => {
                let language = language(rule, default).filter(|_| spec.rule == Rule::CaseIgnore);
                Some(language.ok_or_else(|| Unsorted::Rule(key.attribute.clone()))?)
            }
            None => (spec.rule == Rule::CaseIgnore).then_some(default),
        };
        // names have no order (RFC 4517 §4.2), and those of members are many
        if matches!(spec.rule, Rule::Octets | Rule::Dn) {
            return Err(Unsorted::Rule(key.attribute.clone()));
        }
        // a setting that is no language tag must not keep anybody from sorting
        let collation = language.and_then(|tag| Collation::new(tag).or_else(|| Collation::new("")));
        Ok(Self { spec, reverse: key.reverse, collation })
    }

    fn place_of(&self, entry: &Shown<'_>, tree: &Tree) -> Place {
        let values = entry.values(self.spec, tree);
        values.first().map_or(Place::Nowhere, |value| self.place(value))
    }

    fn place(&self, value: &str) -> Place {
        let bytes = match &self.collation {
            Some(collation) => Some(collation.key(value)),
            None => normal(self.spec.rule, value).map(String::into_bytes),
        };
        match (bytes, self.reverse) {
            (None, _) => Place::Nowhere,
            (Some(bytes), false) => Place::Up(bytes),
            (Some(bytes), true) => Place::Down(Reverse(bytes)),
        }
    }
}

/// Whether an ordering rule is the one that an attribute without a language has (RFC 4517 §4.2).
fn is_own(rule: &str, own: Rule) -> bool {
    let known: &[&str] = match own {
        Rule::Time => &["generalizedtimeorderingmatch", "2.5.13.28"],
        Rule::Uuid => &["uuidorderingmatch", "1.3.6.1.1.16.3"],
        Rule::Integer => &["integerorderingmatch", "2.5.13.15"],
        Rule::CaseIgnore
        | Rule::Telephone
        | Rule::Dn
        | Rule::ObjectIdentifier
        | Rule::Guid
        | Rule::Octets => &[],
    };
    known.contains(&rule.to_ascii_lowercase().as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nobody_has_sorts_nothing_and_what_nobody_knows_is_an_error() {
        for (name, want) in [("sn", Some(1)), ("ipPhone", Some(0)), ("nothing", None)] {
            let key = SortKey { attribute: name.into(), rule: None, reverse: false };
            assert_eq!(Order::new(&[key], "").ok().map(|order| order.0.len()), want, "{name}");
        }
    }

    #[test]
    fn a_place_is_scaled_to_what_there_is() {
        for (offset, count, total, want) in [
            (1, 0, 100, 1),
            (50, 0, 100, 50),
            (50, 100, 100, 50),
            (100, 100, 100, 100),
            (500, 0, 100, 101),
            // the client believes that there are 200
            (1, 200, 100, 1),
            (100, 200, 100, 50),
            (200, 200, 100, 100),
            (300, 200, 100, 100),
            (2, 1_000, 100, 1),
            // nothing there
            (1, 0, 0, 1),
            (5, 10, 0, 1),
            (u32::MAX, u32::MAX - 1, u32::MAX, u32::MAX),
        ] {
            assert_eq!(place_among(offset, count, total), want, "{offset} of {count} in {total}");
        }
    }
}
