//! Decides which rules an account matches.

use std::cell::{LazyCell, OnceCell};

use super::{AccountRule, AccountRules, RuleAttribute, RuleCondition};
use crate::{
    Account, AccountId, AccountKind, AccountOrigin,
    dn::{self, Rdn},
    name,
};

/// What the rules know about an account, which need not be stored yet.
#[derive(Clone, Copy, Debug)]
pub struct RuleSubject<'a> {
    pub account: &'a Account,
    /// The groups that contain the account, directly or through nesting.
    pub groups: &'a [AccountId],
    /// See [`crate::SourceAttributes::site_attribute`].
    pub site_attribute: &'a str,
}

/// Rules whose conditions are parsed, so that they can be tested against many accounts.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct RuleSet {
    stored: AccountRules,
    tests: Vec<Test>,
}

/// A condition with its text folded.
#[derive(Debug, PartialEq, Eq)]
enum Test {
    Everyone,
    /// The present and former names of a unit.
    Unit(Vec<Vec<Rdn>>),
    Group(AccountId),
    Equals(RuleAttribute, String),
    Pattern(RuleAttribute, String),
}

impl From<AccountRules> for RuleSet {
    fn from(stored: AccountRules) -> Self {
        let tests = stored.rules.iter().map(Test::new).collect();
        Self { stored, tests }
    }
}

impl RuleSet {
    pub fn stored(&self) -> &AccountRules {
        &self.stored
    }

    /// Returns the groups that the rules test.
    pub fn groups(&self) -> impl Iterator<Item = AccountId> {
        self.stored.rules.iter().filter_map(AccountRule::group)
    }

    pub(crate) fn sets_user_values(&self) -> bool {
        self.stored.rules.iter().any(AccountRule::sets_user_values)
    }

    /// Returns the indexes of the rules whose conditions an account meets.
    pub(crate) fn matching(&self, subject: RuleSubject<'_>) -> Vec<usize> {
        let entry = LazyCell::new(|| match &subject.account.origin {
            AccountOrigin::Mapped { dn, .. } => folded_rdns(dn),
            AccountOrigin::Local => Vec::new(),
        });
        let values = [const { OnceCell::<String>::new() }; RuleAttribute::COUNT];
        let value = |attribute: RuleAttribute| {
            let fold = || name::fold_whitespace(attribute.value(subject));
            let value = values.get(attribute as usize)?.get_or_init(fold);
            (!value.is_empty()).then_some(value)
        };
        let is_met = |test: &Test| match test {
            Test::Everyone => true,
            Test::Unit(names) => names.iter().any(|name| !name.is_empty() && entry.ends_with(name)),
            Test::Group(group) => subject.groups.contains(group),
            Test::Equals(attribute, text) => value(*attribute) == Some(text),
            Test::Pattern(attribute, pattern) => {
                value(*attribute).is_some_and(|value| name::matches(pattern, value))
            }
        };
        let tests = self.tests.iter().enumerate();
        tests.filter_map(|(index, test)| is_met(test).then_some(index)).collect()
    }
}

impl Test {
    fn new(rule: &AccountRule) -> Self {
        match &rule.condition {
            RuleCondition::Everyone => Self::Everyone,
            RuleCondition::OrganisationalUnit(unit) => {
                let names = std::iter::once(unit).chain(rule.former_unit_names());
                Self::Unit(names.map(|name| folded_rdns(name)).collect())
            }
            RuleCondition::Group(group) => Self::Group(*group),
            RuleCondition::Attribute { attribute, pattern } => {
                let pattern = name::fold_whitespace(pattern);
                match pattern.contains(['*', '?']) {
                    true => Self::Pattern(*attribute, pattern),
                    false => Self::Equals(*attribute, pattern),
                }
            }
        }
    }
}

impl RuleAttribute {
    const COUNT: usize = Self::Title as usize + 1;

    fn value(self, subject: RuleSubject<'_>) -> &str {
        match (self, &subject.account.kind) {
            (Self::Custom, _) => subject.site_attribute,
            (Self::Office, AccountKind::Resource(room)) => &room.place,
            (Self::Office, AccountKind::User(user)) => &user.person.office,
            (Self::Department, AccountKind::User(user)) => &user.person.department,
            (Self::Company, AccountKind::User(user)) => &user.person.company,
            (Self::PostalAddress, AccountKind::User(user)) => &user.person.postal_address,
            (Self::Title, AccountKind::User(user)) => &user.person.title,
            _ => "",
        }
    }
}

pub(super) fn folded_rdns(text: &str) -> Vec<Rdn> {
    let rdns = dn::parse(text).unwrap_or_default().into_iter();
    rdns.map(|rdn| Rdn { value: name::fold(&rdn.value), ..rdn }).collect()
}
