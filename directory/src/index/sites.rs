//! The sites of accounts.

use super::Index;
use crate::{Account, AccountSite, SiteAssignment, SiteReason, SiteRules, SiteSubject};

impl Index {
    /// See [`crate::Directory::site_under`].
    pub(crate) fn site_under(
        &self,
        account: &Account,
        rules: &SiteRules,
    ) -> Option<SiteAssignment> {
        if let Ok(Some(AccountSite { site })) = self.get(account.id) {
            return Some(SiteAssignment { site, reason: SiteReason::Account });
        }
        let groups = match rules.groups().next() {
            Some(_) => Vec::from_iter(self.memberships(account.id)),
            None => Vec::new(),
        };
        let attributes = self.source_attributes.get(&account.id);
        let site_attribute = attributes.map_or("", |attributes| &attributes.site_attribute);
        rules.evaluate(SiteSubject { account, groups: &groups, site_attribute })
    }
}
