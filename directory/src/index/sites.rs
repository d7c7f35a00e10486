//! The sites of stores and accounts.

use super::Index;
use crate::{Account, AccountSite, SiteAssignment, SiteReason, SiteRules, SiteSubject, StoreId};

impl Index {
    /// Returns the site to which a store belongs.
    pub(crate) fn store_site(&self, store: StoreId) -> Option<&str> {
        let store = self.configuration.stores.iter().find(|known| known.id == store)?;
        let home = self.configuration.nodes.iter().find(|node| node.id == store.home)?;
        Some(&home.site)
    }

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
