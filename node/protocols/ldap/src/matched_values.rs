//! The matched values control (RFC 3876), which returns only the attribute values that match a
//! filter.
//!
//! Groups can have very many values. The filter items are therefore resolved and normalised once
//! per attribute, and each value is normalised once, however many items the client sends.

use std::collections::{BTreeMap, HashSet};

use ldap3_proto::proto::LdapFilter;
use posthouse_directory::AccountId;

use crate::{
    filter::{Assertion, CompiledFilter},
    filter_item::compile_item,
    normalize::normalize,
    schema::{ATTRIBUTES, AttributeSpec, MatchingRule},
    tree::DirectoryTree,
};

/// The value filter for each attribute, by OID. Other attributes return no values.
#[derive(Debug, Default)]
pub(crate) struct MatchedValues(BTreeMap<&'static str, ValueFilter>);

/// Selects the values of one attribute.
#[derive(Debug, Default)]
pub(crate) struct ValueFilter {
    /// Whether all values are selected.
    all: bool,
    /// The selected values, spelled exactly as the tree returns them.
    literals: HashSet<String>,
    /// The selected values, in normalised form.
    equal: HashSet<String>,
    /// Further assertions, any of which selects a value.
    assertions: Vec<Assertion>,
}

impl MatchedValues {
    pub(crate) fn new(items: &[LdapFilter], tree: &DirectoryTree) -> Self {
        let mut matched = Self::default();
        items.iter().for_each(|item| matched.add(compile_item(item, tree), tree));
        matched
    }

    fn add(&mut self, filter: CompiledFilter, tree: &DirectoryTree) {
        match filter {
            CompiledFilter::Item(spec, assertion) => {
                self.0.entry(spec.oid).or_default().add(spec, assertion, tree)
            }
            CompiledFilter::AnyAttribute(rule, value) => {
                for spec in ATTRIBUTES.iter().filter(|spec| spec.rule == rule) {
                    self.0.entry(spec.oid).or_default().equal.insert(value.clone());
                }
            }
            CompiledFilter::WithDn(inner) => self.add(*inner, tree),
            // These filters select no values, because they are not simple items or because no entry
            // has such a value.
            CompiledFilter::And(_)
            | CompiledFilter::Or(_)
            | CompiledFilter::Not(_)
            | CompiledFilter::Mapped(..)
            | CompiledFilter::Kinds(_)
            | CompiledFilter::Undefined => {}
        }
    }

    /// Returns the filter for an attribute. `None` means that no values are selected, so they need
    /// not be read.
    pub(crate) fn for_attribute(&self, attribute: &AttributeSpec) -> Option<&ValueFilter> {
        self.0.get(attribute.oid)
    }
}

impl ValueFilter {
    fn add(&mut self, spec: &AttributeSpec, assertion: Assertion, tree: &DirectoryTree) {
        match assertion {
            Assertion::Present => self.all = true,
            Assertion::Equal(value) => _ = self.equal.insert(value),
            Assertion::Account(id) => self.literals.extend(account_value(spec, id, tree)),
            assertion => self.assertions.push(assertion),
        }
    }

    pub(crate) fn matches(&self, rule: MatchingRule, value: &str, tree: &DirectoryTree) -> bool {
        if self.all || self.literals.contains(value) {
            return true;
        }
        if self.equal.is_empty() && self.assertions.is_empty() {
            return false;
        }
        tree.cost.charge(self.assertions.len());
        let normalized = normalize(rule, value);
        normalized.as_ref().is_some_and(|normalized| self.equal.contains(normalized))
            || self
                .assertions
                .iter()
                .any(|assertion| assertion.matches_value(value, normalized.as_deref()))
    }
}

/// Returns the value that represents an account in an attribute that refers to accounts.
fn account_value(spec: &AttributeSpec, id: AccountId, tree: &DirectoryTree) -> Option<String> {
    let entry = tree.directory.entry(id)?;
    Some(match spec.rule {
        MatchingRule::Dn => tree.dn(&entry.view()),
        MatchingRule::Uuid | MatchingRule::Guid => id.0.to_string(),
        _ => tree.unique_name(&entry.view()),
    })
}
