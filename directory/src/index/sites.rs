//! The sites of accounts.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use super::Index;
use crate::{
    Account, AccountEntry, AccountId, AccountOrigin, AccountSite, RuleSet, SiteAssignment,
    SiteReason, SourceId, StoreId, cluster::store_of,
};

/// The decoded documents that are needed to determine the sites of many users.
#[derive(Default, PartialEq, Eq)]
pub(super) struct SiteLookup {
    rules: BTreeMap<SourceId, Arc<RuleSet>>,
    stores: BTreeMap<StoreId, String>,
}

impl SiteLookup {
    pub(super) fn tests_groups(&self) -> bool {
        self.rules.values().any(|rules| rules.groups().next().is_some())
    }
}

impl Index {
    pub(super) fn site_lookup(&self) -> SiteLookup {
        let sources = self.rules.sources.iter();
        let stores = self.configuration.stores.iter().map(|store| store.id);
        SiteLookup {
            rules: sources.filter_map(|(id, rules)| Some((*id, rules.clone().ok()?))).collect(),
            stores: stores.filter_map(|id| Some((id, self.store_site(id)?))).collect(),
        }
    }

    /// Returns whether the account is a user who is assigned to `site` or, without an assignment,
    /// has the mailbox there.
    pub(super) fn is_in_site(&self, entry: &AccountEntry, site: &str, sites: &SiteLookup) -> bool {
        let Some(account) = entry.account() else { return false };
        let Some(user) = account.user() else { return false };
        let rules = match &account.origin {
            AccountOrigin::Mapped { source, .. } => sites.rules.get(source).map(Arc::as_ref),
            AccountOrigin::Local => None,
        };
        match self.site_under(&account, rules.unwrap_or(&RuleSet::default())) {
            Some(assigned) => assigned.site == site,
            None => sites.stores.get(&store_of(user.store)).is_some_and(|own| own == site),
        }
    }

    /// See [`crate::Directory::users_in_site`].
    pub(crate) fn users_in_site(&self, site: &str) -> HashSet<AccountId> {
        let sites = self.site_lookup();
        let users = self.entries.values().filter(|entry| self.is_in_site(entry, site, &sites));
        users.map(AccountEntry::id).collect()
    }

    /// See [`crate::Directory::site_under`].
    pub(crate) fn site_under(&self, account: &Account, rules: &RuleSet) -> Option<SiteAssignment> {
        if let Ok(Some(AccountSite { site })) = self.get(account.id) {
            return Some(SiteAssignment { site, reason: SiteReason::Account });
        }
        self.with_subject(account, rules, |subject| rules.site_of(subject))
    }
}
