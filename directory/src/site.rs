//! The sites of users and rooms.
//!
//! An account's site says where its mailbox belongs. It selects the store of a new mailbox, and a
//! later change never moves a mailbox. The site of a mapped account is computed from the rules of
//! its source when it is needed, so it cannot become stale.

mod placer;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

pub use placer::MailboxPlacer;

use crate::{
    Account, AccountId, AccountKind, AccountOrigin, Document, DocumentSpace, SourceId,
    dn::{self, Rdn},
    name,
};

/// The site that an administrator has given to a user or room. It takes precedence over
/// [`SiteRules`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountSite {
    pub site: String,
}

impl Document for AccountSite {
    const SPACE: DocumentSpace = DocumentSpace::AccountSite;
    type Key = AccountId;
}

/// The rules that give the accounts of a source their sites.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SiteRules {
    /// The site of the accounts that match no rule.
    pub default_site: Option<String>,
    /// The first rule that matches applies.
    pub rules: Vec<SiteRule>,
}

impl Document for SiteRules {
    const SPACE: DocumentSpace = DocumentSpace::SiteRules;
    type Key = SourceId;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteRule {
    pub condition: SiteCondition,
    pub site: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SiteCondition {
    /// The entry lies anywhere below this distinguished name.
    OrganisationalUnit(String),
    /// The account is a direct or nested member of this group.
    Group(AccountId),
    /// The attribute matches a pattern with the wildcards `*` and `?`, ignoring case.
    Attribute { attribute: SiteAttribute, pattern: String },
}

/// A mapped field that a rule can test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SiteAttribute {
    /// A user's office, or a room's location.
    Office,
    Department,
    Company,
    PostalAddress,
    /// [`crate::SourceAttributes::site_attribute`].
    Custom,
}

/// What the rules know about an account, which need not be stored yet.
#[derive(Clone, Copy, Debug)]
pub struct SiteSubject<'a> {
    pub account: &'a Account,
    /// The groups that contain the account, directly or through nesting.
    pub groups: &'a [AccountId],
    /// See [`crate::SourceAttributes::site_attribute`].
    pub site_attribute: &'a str,
}

/// The site of an account, and the reason for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteAssignment {
    pub site: String,
    pub reason: SiteReason,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SiteReason {
    /// The account has an [`AccountSite`].
    Account,
    /// The rule with this index is the first that matches.
    Rule(usize),
    /// No rule matches, and the source has a default site.
    Default,
}

impl SiteRules {
    /// Returns the site of an account, or `None` if no rule matches and there is no default.
    pub fn evaluate(&self, subject: SiteSubject<'_>) -> Option<SiteAssignment> {
        let mut rules = self.rules.iter().enumerate();
        let (site, reason) = match rules.find(|(_, rule)| rule.condition.matches(subject)) {
            Some((index, rule)) => (&rule.site, SiteReason::Rule(index)),
            None => (self.default_site.as_ref()?, SiteReason::Default),
        };
        Some(SiteAssignment { site: site.clone(), reason })
    }

    /// Returns the groups that the rules test.
    pub fn groups(&self) -> impl Iterator<Item = AccountId> {
        self.rules.iter().filter_map(|rule| match rule.condition {
            SiteCondition::Group(group) => Some(group),
            SiteCondition::OrganisationalUnit(_) | SiteCondition::Attribute { .. } => None,
        })
    }

    /// Replaces a site wherever it occurs.
    pub(crate) fn rename_site(&mut self, from: &str, to: &str) {
        let sites = self.rules.iter_mut().map(|rule| &mut rule.site).chain(&mut self.default_site);
        for site in sites.filter(|site| site.as_str() == from) {
            to.clone_into(site);
        }
    }
}

impl SiteCondition {
    fn matches(&self, subject: SiteSubject<'_>) -> bool {
        match self {
            Self::OrganisationalUnit(unit) => match &subject.account.origin {
                AccountOrigin::Mapped { dn, .. } => is_below(dn, unit),
                AccountOrigin::Local => false,
            },
            Self::Group(group) => subject.groups.contains(group),
            Self::Attribute { attribute, pattern } => {
                let value = name::fold_whitespace(attribute.value(subject));
                !value.is_empty() && name::matches(&name::fold_whitespace(pattern), &value)
            }
        }
    }
}

impl SiteAttribute {
    fn value(self, subject: SiteSubject<'_>) -> &str {
        match (self, &subject.account.kind) {
            (Self::Custom, _) => subject.site_attribute,
            (Self::Office, AccountKind::Resource(room)) => &room.place,
            (Self::Office, AccountKind::User(user)) => &user.person.office,
            (Self::Department, AccountKind::User(user)) => &user.person.department,
            (Self::Company, AccountKind::User(user)) => &user.person.company,
            (Self::PostalAddress, AccountKind::User(user)) => &user.person.postal_address,
            _ => "",
        }
    }
}

fn is_below(entry: &str, unit: &str) -> bool {
    let fold = |text: &str| -> Vec<Rdn> {
        let rdns = dn::parse(text).unwrap_or_default().into_iter();
        rdns.map(|rdn| Rdn { value: name::fold(&rdn.value), ..rdn }).collect()
    };
    let unit = fold(unit);
    !unit.is_empty() && fold(entry).ends_with(&unit)
}
