//! The sites of users and rooms.
//!
//! An account's site says where its mailbox belongs. It selects the store of a new mailbox. The
//! site of a mapped account is computed from the rules of its source when it is needed, so it cannot
//! become stale.

mod placer;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

pub use placer::MailboxPlacer;

use crate::{AccountId, Document, DocumentSpace, RuleSet, RuleSubject};

/// The site that an administrator has given to a user or room. It takes precedence over
/// [`crate::AccountRules`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountSite {
    pub site: String,
}

impl Document for AccountSite {
    const SPACE: DocumentSpace = DocumentSpace::AccountSite;
    type Key = AccountId;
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
    /// Among the rules that set a site, the one with this index is the first that matches.
    Rule(usize),
    /// No rule matches, and the source has a default site.
    Default,
}

impl RuleSet {
    /// Returns the site of an account, or `None` if no rule matches and there is no default.
    pub(crate) fn site_of(&self, subject: RuleSubject<'_>) -> Option<SiteAssignment> {
        let (stored, matching) = (self.stored(), self.matching(subject));
        let rules = stored.rules.iter().enumerate();
        let sites = rules.filter_map(|(index, rule)| Some((index, rule.site.as_ref()?)));
        let found = sites.enumerate().find(|(_, (index, _))| matching.contains(index));
        let (site, reason) = match found {
            Some((position, (_, site))) => (site, SiteReason::Rule(position)),
            None => (stored.default_site.as_ref()?, SiteReason::Default),
        };
        Some(SiteAssignment { site: site.clone(), reason })
    }
}
