//! Selects the attributes and values that a search returns (RFC 4511 §4.5.1.8, RFC 3876).

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use ldap3_proto::proto::{
    LdapFilter, LdapPartialAttribute, LdapSearchRequest, LdapSearchResultEntry,
};
use posthouse_directory::AccountView;

use crate::{
    entry::EntryView,
    matched_values::MatchedValues,
    schema::{ATTRIBUTES, AttributeSpec, AttributeUsage, MatchingRule, attribute},
    tree::DirectoryTree,
};

const MAX_REQUESTED_ATTRIBUTES: usize = 256;
/// The maximum number of values of one attribute in a response. Clients fetch the rest by ranged
/// retrieval, as in Active Directory (MS-ADTS §3.1.1.3.1.3.3): `member;range=5000-*`.
pub(crate) const MAX_VALUES: usize = 5_000;

/// An attribute that the client requested by name.
#[derive(Clone, Debug)]
struct RequestedAttribute {
    /// The name in the client's spelling, without the range option.
    name: String,
    spec: &'static AttributeSpec,
    /// The 0-based indexes of the first and last requested value.
    range: Option<(usize, usize)>,
}

impl RequestedAttribute {
    /// Parses an attribute description. Returns `None` if the attribute or an option is unknown.
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(';');
        let mut name = parts.next()?.trim().to_owned();
        let spec = attribute(&name)?;
        let mut range = None;
        for option in parts {
            let option = option.trim().to_ascii_lowercase();
            // Binary attributes accept the `binary` option (RFC 4522). The option is allowed only
            // once, because the attribute name, with its options, is repeated in every returned
            // entry.
            let octets = matches!(spec.rule, MatchingRule::Guid | MatchingRule::Octets);
            if option == "binary" && octets && !name.contains(';') {
                name.push_str(";binary");
                continue;
            }
            let (first, last) = option.strip_prefix("range=")?.split_once('-')?;
            let last = if last == "*" { usize::MAX } else { last.parse().ok()? };
            range = Some((first.parse().ok()?, last));
        }
        Some(Self { name, spec, range })
    }
}

/// An attribute to return.
#[derive(Clone, Copy)]
struct SelectedAttribute<'a> {
    /// The name in the response.
    name: &'a str,
    spec: &'static AttributeSpec,
    /// The first and the last of the requested values.
    range: Option<(usize, usize)>,
}

/// The values of an entry that are not in memory.
#[derive(Debug, Default)]
pub(crate) struct LargeValues {
    pub(crate) photo: Option<Vec<u8>>,
    pub(crate) certificates: Vec<Vec<u8>>,
}

/// The attribute selection of a search.
#[derive(Debug, Default)]
pub(crate) struct AttributeSelection {
    user: bool,
    operational: bool,
    requested: Vec<RequestedAttribute>,
    /// The requested names that are not in the schema, which may be those of mapped attributes.
    other_names: Vec<String>,
    types_only: bool,
    /// The matched values filter, if the request has one.
    matched: Option<MatchedValues>,
}

impl AttributeSelection {
    pub(crate) fn new(
        request: &LdapSearchRequest,
        matched: Option<&[LdapFilter]>,
        tree: &DirectoryTree,
    ) -> Self {
        let mut selection = Self { types_only: request.typesonly, ..Self::default() };
        selection.user = request.attrs.is_empty();
        for name in request.attrs.iter().take(MAX_REQUESTED_ATTRIBUTES) {
            match name.as_str() {
                "*" => selection.user = true,
                "+" => selection.operational = true,
                _ => match RequestedAttribute::parse(name) {
                    Some(requested) => selection.requested.push(requested),
                    None => selection.other_names.push(name.clone()),
                },
            }
        }
        selection.matched = matched.map(|items| MatchedValues::new(items, tree));
        selection
    }

    /// Returns how many times each entry's photo is sent.
    pub(crate) fn photo_count(&self) -> usize {
        if self.matched.is_some() {
            return 0;
        }
        let names =
            self.requested.iter().map(|requested| requested.spec).filter(|spec| spec.is_photo());
        names.map(|spec| spec.oid).collect::<BTreeSet<_>>().len()
    }

    pub(crate) fn wants_certificates(&self) -> bool {
        self.matched.is_none() && self.requested.iter().any(|one| one.spec.is_certificate())
    }

    fn is_selected_by_wildcard(&self, spec: &AttributeSpec, entry: &EntryView<'_>) -> bool {
        let is_static = matches!(entry, EntryView::Static(_));
        match spec.usage {
            AttributeUsage::User => self.user,
            AttributeUsage::Detail => {
                self.user && matches!(entry, EntryView::Account(account) if account.has_details())
            }
            AttributeUsage::Operational if is_static => self.user || self.operational,
            AttributeUsage::Operational => self.operational,
            AttributeUsage::OnRequest => false,
        }
    }

    /// Builds the SearchResultEntry for an entry.
    pub(crate) fn render(
        &self,
        entry: &EntryView<'_>,
        mut large: LargeValues,
        tree: &DirectoryTree,
    ) -> LdapSearchResultEntry {
        let mut selected: BTreeMap<&str, SelectedAttribute<'_>> = BTreeMap::new();
        for requested in &self.requested {
            selected.entry(requested.spec.oid).or_insert(SelectedAttribute {
                name: &requested.name,
                spec: requested.spec,
                range: requested.range,
            });
        }
        for spec in ATTRIBUTES.iter().filter(|spec| self.is_selected_by_wildcard(spec, entry)) {
            selected.entry(spec.oid).or_insert(SelectedAttribute {
                name: spec.name(),
                spec,
                range: None,
            });
        }
        let mut attributes = Vec::with_capacity(selected.len());
        for attribute in selected.into_values() {
            let spec = attribute.spec;
            let (atype, values) = self.values(entry, attribute, tree);
            let mut vals: Vec<Vec<u8>> =
                values.into_iter().map(|value| encode_value(spec.rule, value)).collect();
            if spec.is_photo() && self.matched.is_none() {
                vals.extend(large.photo.clone());
            }
            if spec.is_certificate() {
                vals.append(&mut large.certificates);
            }
            if vals.is_empty() {
                continue;
            }
            if self.types_only {
                vals.clear();
            }
            attributes.push(LdapPartialAttribute { atype, vals });
        }
        if let (EntryView::Account(account), None) = (entry, &self.matched) {
            attributes.extend(self.mapped_attributes(account));
        }
        LdapSearchResultEntry { dn: entry.dn(tree), attributes }
    }

    /// Returns the selected attributes among those that the administrator has mapped. They cannot
    /// replace an attribute of the schema, on which devices rely to identify users.
    fn mapped_attributes(&self, account: &AccountView<'_>) -> Vec<LdapPartialAttribute> {
        let mut found: BTreeMap<&str, Vec<Vec<u8>>> = BTreeMap::new();
        for (name, value) in account.details().attributes {
            let requested = self.other_names.iter().find(|one| one.eq_ignore_ascii_case(name));
            if (self.user || requested.is_some()) && attribute(name).is_none() {
                let values = found.entry(requested.map_or(name, String::as_str)).or_default();
                values.extend((!self.types_only).then(|| value.into()));
            }
        }
        let attribute = |(name, vals): (&str, _)| LdapPartialAttribute { atype: name.into(), vals };
        found.into_iter().map(attribute).collect()
    }

    /// Returns the attribute description for the response, and the values to send.
    fn values(
        &self,
        entry: &EntryView<'_>,
        SelectedAttribute { name, spec, range }: SelectedAttribute<'_>,
        tree: &DirectoryTree,
    ) -> (String, Vec<String>) {
        if let (EntryView::Account(group), true, None) = (entry, spec.is_member(), &self.matched) {
            // A group may have very many members and building a DN is slow, so only those in the
            // range are built.
            let members = tree.member_entries(group);
            let (name, range) = value_range(name, members.len(), range);
            let members = members.get(range).unwrap_or_default();
            return (name, members.iter().map(|member| tree.dn(&member.view())).collect());
        }
        let mut values = match &self.matched {
            None => entry.values(spec, tree),
            Some(matched) => matched.for_attribute(spec).map_or_else(Vec::new, |filter| {
                let mut values = entry.values(spec, tree);
                values.retain(|value| filter.matches(spec.rule, value, tree));
                values
            }),
        };
        let (name, range) = value_range(name, values.len(), range);
        values.truncate(range.end);
        values.drain(..range.start);
        (name, values)
    }
}

fn encode_value(rule: MatchingRule, value: String) -> Vec<u8> {
    match uuid::Uuid::parse_str(&value) {
        Ok(uuid) if rule == MatchingRule::Guid => uuid.to_bytes_le().to_vec(),
        _ => value.into_bytes(),
    }
}

/// Returns the attribute description for the response, and the range of the `total` values to send.
fn value_range(name: &str, total: usize, range: Option<(usize, usize)>) -> (String, Range<usize>) {
    if range.is_none() && total <= MAX_VALUES {
        return (name.to_owned(), 0..total);
    }
    let (first, last) = range.unwrap_or((0, usize::MAX));
    let count = last.saturating_sub(first).saturating_add(1).min(MAX_VALUES);
    let start = first.min(total);
    let end = start.saturating_add(count).min(total);
    let last = if end >= total { "*".to_owned() } else { (end - 1).to_string() };
    (format!("{name};range={first}-{last}"), start..end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_attributes_are_returned_in_ranges() {
        let all = Some((0, usize::MAX));
        for (count, range, name, first, given) in [
            (3, None, "member", 0, 3),
            (MAX_VALUES, None, "member", 0, MAX_VALUES),
            (MAX_VALUES + 1, None, "member;range=0-4999", 0, MAX_VALUES),
            (MAX_VALUES + 1, Some((MAX_VALUES, usize::MAX)), "member;range=5000-*", MAX_VALUES, 1),
            (3, all, "member;range=0-*", 0, 3),
            (3, Some((1, 1)), "member;range=1-1", 1, 1),
            (3, Some((1, 9)), "member;range=1-*", 1, 2),
            (20_000, Some((0, 19_999)), "member;range=0-4999", 0, MAX_VALUES),
            (3, Some((2, 1)), "member;range=2-*", 2, 1),
            (3, Some((9, usize::MAX)), "member;range=9-*", 3, 0),
            (3, Some((usize::MAX, usize::MAX)), "member;range=18446744073709551615-*", 3, 0),
        ] {
            let (found, values) = value_range("member", count, range);
            assert_eq!((&*found, values.start, values.len()), (name, first, given), "{range:?}");
        }
    }

    #[test]
    fn a_photo_is_counted_as_often_as_it_is_sent() {
        for (names, want) in [
            (&["cn"][..], 0),
            (&["cn", "jpegPhoto"], 1),
            (&["jpegPhoto", "JPEGPHOTO"], 1),
            (&["jpegPhoto", "thumbnailPhoto"], 2),
        ] {
            let requested =
                names.iter().filter_map(|name| RequestedAttribute::parse(name)).collect();
            let selection = AttributeSelection { requested, ..AttributeSelection::default() };
            assert_eq!(selection.photo_count(), want, "{names:?}");
            let selection =
                AttributeSelection { matched: Some(MatchedValues::default()), ..selection };
            assert_eq!(selection.photo_count(), 0, "{names:?}");
        }
    }

    #[test]
    fn only_range_and_binary_options_are_supported() {
        for (text, want) in [
            ("member", Some(None)),
            ("MEMBER;Range=0-*", Some(Some((0, usize::MAX)))),
            ("member;range=5-9", Some(Some((5, 9)))),
            ("member;range=9", None),
            ("member;range=-1-5", None),
            ("cn;lang-de", None),
            ("userCertificate;binary", Some(None)),
            ("cn;binary", None),
            ("objectGUID;binary", Some(None)),
            (" thumbnailPhoto;Binary", Some(None)),
            ("thumbnailPhoto;binary;binary", None),
            ("", None),
        ] {
            assert_eq!(
                RequestedAttribute::parse(text).map(|requested| requested.range),
                want,
                "{text}"
            );
        }
    }
}
