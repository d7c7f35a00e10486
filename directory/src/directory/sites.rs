//! Reads the sites of accounts.

use std::{collections::HashSet, sync::Arc};

use crate::{
    Account, AccountId, AccountOrigin, Directory, MailboxPlacer, RuleSet, SiteAssignment, SourceId,
};

impl Directory {
    /// Returns the site of the store that holds an account's mailbox.
    pub fn mailbox_site(&self, account: AccountId) -> Option<String> {
        self.store_site(self.store_of(account)?)
    }

    /// Returns the rules that decide the sites of a source's accounts. Unreadable rules count as
    /// none, which is safe because no mailbox is then considered misplaced.
    pub fn site_rules(&self, source: SourceId) -> Arc<RuleSet> {
        self.account_rules(source).unwrap_or_default()
    }

    /// Returns the site in which the mailbox of a user or room belongs, or `None` if it may be in
    /// any site.
    pub fn assigned_site(&self, account: &Account) -> Option<SiteAssignment> {
        let rules = match account.origin {
            AccountOrigin::Mapped { source, .. } => self.site_rules(source),
            AccountOrigin::Local => Arc::default(),
        };
        self.site_under(account, &rules)
    }

    /// Works like [`Self::assigned_site`], with `rules` in place of those of the account's source.
    pub fn site_under(&self, account: &Account, rules: &RuleSet) -> Option<SiteAssignment> {
        self.read(|index| index.site_under(account, rules))
    }

    /// Returns the users who are assigned to a site, and those without an assignment whose mailbox
    /// is there.
    pub fn users_in_site(&self, site: &str) -> HashSet<AccountId> {
        self.read(|index| index.users_in_site(site))
    }

    pub fn mailbox_placer(&self) -> MailboxPlacer {
        self.read(MailboxPlacer::new)
    }
}
