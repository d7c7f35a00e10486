//! Which values of an entry are shown where a client asks for matching ones only (RFC 3876).
//!
//! Groups have very many values. So all that is asked of an attribute is looked up and brought into normal form once, and
//! each value once, however many items the client sends.

use std::collections::{BTreeMap, HashSet};

use ldap3_proto::proto::LdapFilter;
use posthouse_directory::AccountId;

use crate::{
    compile::{Filter, Test, normal, single},
    schema::{ATTRIBUTES, AttributeSpec, Rule},
    tree::Tree,
};

/// What is wanted of each attribute, by OID; of others nothing is.
#[derive(Debug, Default)]
pub(crate) struct Matched(BTreeMap<&'static str, Wanted>);

/// The wanted values of one attribute.
#[derive(Debug, Default)]
pub(crate) struct Wanted {
    /// All of them.
    all: bool,
    /// These, as the tree writes them.
    written: HashSet<String>,
    /// Those with one of these normal forms.
    equal: HashSet<String>,
    /// Those that pass one of these.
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
            // no simple items, or nobody has such a value
            Filter::And(_)
            | Filter::Or(_)
            | Filter::Not(_)
            | Filter::Kinds(_)
            | Filter::Undefined => {}
        }
    }

    /// What is wanted of an attribute. `None`: nothing, so that its values need not be read.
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

    /// Whether a value is one of them.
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

/// How the tree writes an account in an attribute whose values are accounts.
fn written(spec: &AttributeSpec, id: AccountId, tree: &Tree) -> Option<String> {
    let entry = tree.directory.entry(id)?;
    Some(match spec.rule {
        Rule::Dn => tree.dn(&entry.view()),
        Rule::Uuid | Rule::Guid => id.0.to_string(),
        _ => tree.unique_name(&entry.view()),
    })
}
