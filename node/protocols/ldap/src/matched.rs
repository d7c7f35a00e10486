//! The matched values control (RFC 3876), which returns only the attribute values that match a
//! filter.
//!
//! Groups can have very many values. The filter items are therefore resolved and normalised once
//! per attribute, and each value is normalised once, however many items the client sends.

use std::collections::{BTreeMap, HashSet};

use ldap3_proto::proto::LdapFilter;
use posthouse_directory::AccountId;

use crate::{
    compile::{Filter, Test, normal, single},
    schema::{ATTRIBUTES, AttributeSpec, Rule},
    tree::Tree,
};

/// The value filter for each attribute, by OID. Other attributes return no values.
#[derive(Debug, Default)]
pub(crate) struct Matched(BTreeMap<&'static str, Wanted>);

/// Selects the values of one attribute.
#[derive(Debug, Default)]
pub(crate) struct Wanted {
    /// Whether all values are selected.
    all: bool,
    /// The selected values, spelled exactly as the tree returns them.
    written: HashSet<String>,
    /// The selected values, in normalised form.
    equal: HashSet<String>,
    /// Further assertions, any of which selects a value.
    tests: Vec<Test>,
}

impl Matched {
    pub(crate) fn new(items: &[LdapFilter], tree: &Tree) -> Self {
        let mut matched = Self::default();
        items.iter().for_each(|item| matched.add(single(item, tree), tree));
        matched
    }

    fn add(&mut self, filter: Filter, tree: &Tree) {
        match filter {
            Filter::Item(spec, test) => self.0.entry(spec.oid).or_default().add(spec, test, tree),
            Filter::Any(rule, value) => {
                for spec in ATTRIBUTES.iter().filter(|spec| spec.rule == rule) {
                    self.0.entry(spec.oid).or_default().equal.insert(value.clone());
                }
            }
            Filter::WithDn(inner) => self.add(*inner, tree),
            // These are not simple items, or no entry has such a value.
            Filter::And(_)
            | Filter::Or(_)
            | Filter::Not(_)
            | Filter::Kinds(_)
            | Filter::Undefined => {}
        }
    }

    /// Returns the filter for an attribute. `None` means that no values are selected, so they need
    /// not be read.
    pub(crate) fn of(&self, attribute: &AttributeSpec) -> Option<&Wanted> {
        self.0.get(attribute.oid)
    }
}

impl Wanted {
    fn add(&mut self, spec: &AttributeSpec, test: Test, tree: &Tree) {
        match test {
            Test::Present => self.all = true,
            Test::Equal(value) => _ = self.equal.insert(value),
            Test::Account(id) => self.written.extend(written(spec, id, tree)),
            test => self.tests.push(test),
        }
    }

    pub(crate) fn has(&self, rule: Rule, value: &str, tree: &Tree) -> bool {
        if self.all || self.written.contains(value) {
            return true;
        }
        if self.equal.is_empty() && self.tests.is_empty() {
            return false;
        }
        tree.steps.count(self.tests.len());
        let own = normal(rule, value);
        own.as_ref().is_some_and(|own| self.equal.contains(own))
            || self.tests.iter().any(|test| test.holds(value, own.as_deref()))
    }
}

/// Returns the value that represents an account in an attribute that refers to accounts.
fn written(spec: &AttributeSpec, id: AccountId, tree: &Tree) -> Option<String> {
    let entry = tree.directory.entry(id)?;
    Some(match spec.rule {
        Rule::Dn => tree.dn(&entry.view()),
        Rule::Uuid | Rule::Guid => id.0.to_string(),
        _ => tree.unique_name(&entry.view()),
    })
}
