//! Server-side sorting (RFC 2891) and the positioning of virtual list views.

use std::cmp::{Ordering, Reverse};

use crate::{
    collation::{Collation, language},
    compile::normal,
    controls::{SortKey, Target, Unsorted, View},
    schema::{AttributeSpec, Rule, attribute, is_known},
    search::STRIDE,
    tree::{Entry, Shown, Tree},
};

struct Key {
    spec: &'static AttributeSpec,
    reverse: bool,
    /// The collation for text values. Other values are compared in normalised form.
    collation: Option<Collation>,
}

/// The resolved sort keys of a search.
pub(crate) struct Order(Vec<Key>);

/// A comparable attribute value. Entries without the attribute sort last in either direction
/// (RFC 2891 §2.2).
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Up(Vec<u8>),
    Down(Reverse<Vec<u8>>),
    Nowhere,
}

impl Order {
    /// Resolves the sort keys. `default` is the language for keys that specify none. A key on a
    /// known attribute that no entry has is ignored.
    pub(crate) fn new(keys: &[SortKey], default: &str) -> Result<Self, Unsorted> {
        let nobodys = |name: &str| attribute(name).is_none() && is_known(name);
        let keys = keys.iter().filter(|key| !nobodys(key.attribute.trim()));
        keys.map(|key| Key::new(key, default)).collect::<Result<_, _>>().map(Self)
    }

    /// Sorts entries, breaking ties by id so that the order is reproducible. Returns `None` if
    /// `should_stop` interrupted the sort.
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

    /// Returns the window of a sorted list that a VLV request selects, or `None` if the offset
    /// is 0.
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

    /// Returns the 1-based position of the first entry whose primary key is not before `value`, or
    /// the position after the last entry.
    fn first_from(&self, list: &[Entry], value: &str, tree: &Tree) -> u32 {
        let Some(key) = self.0.first() else { return 1 };
        let wanted = key.place(value);
        let before =
            |entry: &Entry| key.place_of(&entry.shown(), tree).cmp(&wanted) == Ordering::Less;
        u32::try_from(list.partition_point(before)).unwrap_or(u32::MAX).saturating_add(1)
    }
}

/// A range of a sorted list, with the 1-based position of the target and the list size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) position: u32,
    pub(crate) total: u32,
}

/// Scales `offset` from the client's estimate of `count` entries to the actual `total`
/// (draft-ietf-ldapext-ldapv3-vlv-09 §6.1.1). An offset beyond the end gives `total` + 1.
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
        // DNs have no ordering (RFC 4517 §4.2), and a group has many member DNs.
        if matches!(spec.rule, Rule::Octets | Rule::Dn) {
            return Err(Unsorted::Rule(key.attribute.clone()));
        }
        // An invalid language setting must not prevent sorting.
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

/// Returns whether `rule` is the standard ordering rule of an attribute that is not text
/// (RFC 4517 §4.2).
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
            // The client estimates 200 entries.
            (1, 200, 100, 1),
            (100, 200, 100, 50),
            (200, 200, 100, 100),
            (300, 200, 100, 100),
            (2, 1_000, 100, 1),
            // The list is empty.
            (1, 0, 0, 1),
            (5, 10, 0, 1),
            (u32::MAX, u32::MAX - 1, u32::MAX, u32::MAX),
        ] {
            assert_eq!(place_among(offset, count, total), want, "{offset} of {count} in {total}");
        }
    }
}
