//! Server-side sorting (RFC 2891) and the positioning of virtual list views.

use std::cmp::{Ordering, Reverse};

use crate::{
    collation::{Collation, ordering_rule_language},
    controls::{SortError, SortKey, VlvRequest, VlvTarget},
    entry::{EntryView, TreeEntry},
    normalize::normalize,
    schema::{AttributeSpec, MatchingRule, attribute, is_absent_attribute},
    search::DEADLINE_CHECK_ENTRIES,
    tree::DirectoryTree,
};

struct ResolvedSortKey {
    spec: &'static AttributeSpec,
    reverse: bool,
    /// The collation for text values. Other values are compared in normalised form.
    collation: Option<Collation>,
}

/// The resolved sort keys of a search.
pub(crate) struct SortOrder(Vec<ResolvedSortKey>);

/// A comparable attribute value. Entries without the attribute sort last in either direction
/// (RFC 2891 §2.2).
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum SortValue {
    Ascending(Vec<u8>),
    Descending(Reverse<Vec<u8>>),
    Missing,
}

impl SortOrder {
    /// Resolves the sort keys. `default` is the language for keys that specify none. A key on a
    /// known attribute that no entry has is ignored.
    pub(crate) fn new(keys: &[SortKey], default: &str) -> Result<Self, SortError> {
        let is_absent = |name: &str| attribute(name).is_none() && is_absent_attribute(name);
        let keys = keys.iter().filter(|key| !is_absent(key.attribute.trim()));
        keys.map(|key| ResolvedSortKey::new(key, default)).collect::<Result<_, _>>().map(Self)
    }

    /// Sorts entries, breaking ties by id so that the order is reproducible. Returns `None` if
    /// `should_stop` interrupted the sort.
    pub(crate) fn sort(
        &self,
        entries: Vec<TreeEntry>,
        tree: &DirectoryTree,
        should_stop: &dyn Fn() -> bool,
    ) -> Option<Vec<TreeEntry>> {
        let mut keyed = Vec::with_capacity(entries.len());
        for (at, entry) in entries.into_iter().enumerate() {
            if at % DEADLINE_CHECK_ENTRIES == 0 && should_stop() {
                return None;
            }
            let entry_view = entry.view();
            let values: Vec<SortValue> =
                self.0.iter().map(|key| key.entry_value(&entry_view, tree)).collect();
            keyed.push(((values, entry.id()), entry));
        }
        keyed.sort_by(|(a, _), (b, _)| a.cmp(b));
        Some(keyed.into_iter().map(|(_, entry)| entry).collect())
    }

    /// Returns the window of a sorted list that a VLV request selects, or `None` if the offset
    /// is 0.
    pub(crate) fn vlv_window(
        &self,
        list: &[TreeEntry],
        view: &VlvRequest,
        tree: &DirectoryTree,
    ) -> Option<VlvWindow> {
        let total = u32::try_from(list.len()).unwrap_or(u32::MAX);
        let position = match &view.target {
            VlvTarget::Offset { offset: 0, .. } => return None,
            VlvTarget::Offset { offset, count } => scale_offset(*offset, *count, total),
            VlvTarget::Value(value) => self.first_at_or_after(list, value, tree),
        };
        let first = position.saturating_sub(view.before).max(1);
        let last = position.saturating_add(view.after).min(total);
        let from = (first as usize - 1).min(list.len());
        Some(VlvWindow { from, to: (last as usize).max(from), position, total })
    }

    /// Returns the 1-based position of the first entry whose primary key is not before `value`, or
    /// the position after the last entry.
    fn first_at_or_after(&self, list: &[TreeEntry], value: &str, tree: &DirectoryTree) -> u32 {
        let Some(key) = self.0.first() else { return 1 };
        let target = key.sort_value(value);
        let before =
            |entry: &TreeEntry| key.entry_value(&entry.view(), tree).cmp(&target) == Ordering::Less;
        u32::try_from(list.partition_point(before)).unwrap_or(u32::MAX).saturating_add(1)
    }
}

/// A range of a sorted list, with the 1-based position of the target and the list size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct VlvWindow {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) position: u32,
    pub(crate) total: u32,
}

/// Scales `offset` from the client's estimate of `count` entries to the actual `total`
/// (draft-ietf-ldapext-ldapv3-vlv-09 §6.1.1). An offset beyond the end gives `total` + 1.
fn scale_offset(offset: u32, count: u32, total: u32) -> u32 {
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

impl ResolvedSortKey {
    fn new(key: &SortKey, default: &str) -> Result<Self, SortError> {
        let unknown = || SortError::NoSuchAttribute(key.attribute.clone());
        let spec = attribute(key.attribute.trim()).ok_or_else(unknown)?;
        let language = match &key.rule {
            Some(rule) if is_native_ordering(rule, spec.rule) => None,
            Some(rule) => {
                let language = ordering_rule_language(rule, default)
                    .filter(|_| spec.rule == MatchingRule::CaseIgnore);
                Some(
                    language
                        .ok_or_else(|| SortError::InappropriateMatching(key.attribute.clone()))?,
                )
            }
            None => (spec.rule == MatchingRule::CaseIgnore).then_some(default),
        };
        // Binary values and DNs cannot be sort keys. DNs have no ordering (RFC 4517 §4.2), and a
        // group has many member DNs.
        if matches!(spec.rule, MatchingRule::Octets | MatchingRule::Dn) {
            return Err(SortError::InappropriateMatching(key.attribute.clone()));
        }
        // An invalid language setting falls back to the root collation, so that sorting still
        // works.
        let collation = language.and_then(|tag| Collation::new(tag).or_else(|| Collation::new("")));
        Ok(Self { spec, reverse: key.reverse, collation })
    }

    fn entry_value(&self, entry: &EntryView<'_>, tree: &DirectoryTree) -> SortValue {
        let values = entry.values(self.spec, tree);
        values.first().map_or(SortValue::Missing, |value| self.sort_value(value))
    }

    fn sort_value(&self, value: &str) -> SortValue {
        let bytes = match &self.collation {
            Some(collation) => Some(collation.sort_key(value)),
            None => normalize(self.spec.rule, value).map(String::into_bytes),
        };
        match (bytes, self.reverse) {
            (None, _) => SortValue::Missing,
            (Some(bytes), false) => SortValue::Ascending(bytes),
            (Some(bytes), true) => SortValue::Descending(Reverse(bytes)),
        }
    }
}

/// Returns whether `rule` is the standard ordering rule of an attribute that is not text
/// (RFC 4517 §4.2).
fn is_native_ordering(rule: &str, own: MatchingRule) -> bool {
    let known: &[&str] = match own {
        MatchingRule::Time => &["generalizedtimeorderingmatch", "2.5.13.28"],
        MatchingRule::Uuid => &["uuidorderingmatch", "1.3.6.1.1.16.3"],
        MatchingRule::Integer => &["integerorderingmatch", "2.5.13.15"],
        MatchingRule::CaseIgnore
        | MatchingRule::Telephone
        | MatchingRule::Dn
        | MatchingRule::ObjectIdentifier
        | MatchingRule::Guid
        | MatchingRule::Octets => &[],
    };
    known.contains(&rule.to_ascii_lowercase().as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absent_sort_attribute_is_ignored_and_unknown_is_an_error() {
        for (name, want) in [("sn", Some(1)), ("pager", Some(0)), ("nothing", None)] {
            let key = SortKey { attribute: name.into(), rule: None, reverse: false };
            assert_eq!(SortOrder::new(&[key], "").ok().map(|order| order.0.len()), want, "{name}");
        }
    }

    #[test]
    fn vlv_offset_is_scaled_to_the_list_size() {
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
            assert_eq!(scale_offset(offset, count, total), want, "{offset} of {count} in {total}");
        }
    }
}
