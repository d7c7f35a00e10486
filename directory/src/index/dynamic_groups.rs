//! Derives the members of dynamic groups. A changed user is tested against each condition. All
//! users are tested only when a condition changes, or something on which their sites depend.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use posthouse_cluster::Timestamp;

use super::{Index, names::ByName, sites::SiteLookup};
use crate::{
    AccountEntry, AccountId, AccountKindView, AccountView, DocumentKey, DocumentSpace, DynamicGroup,
};

impl Index {
    pub(crate) fn is_dynamic(&self, group: AccountId) -> bool {
        self.conditions.contains_key(&group)
    }

    /// Returns the members of a group who receive its mail. A user who has expired counts as
    /// disabled in a dynamic group, but is still listed, because no change marks an expiry.
    pub(crate) fn current_members(
        &self,
        group: &AccountView<'_>,
        now: Timestamp,
    ) -> Vec<AccountId> {
        let mut members: Vec<AccountId> = group.members().collect();
        if self.is_dynamic(group.id) {
            members.retain(|id| self.view(*id).is_some_and(|user| !user.has_left(now)));
        }
        members
    }

    /// See [`crate::Directory::users_matching`].
    pub(crate) fn users_matching(&self, condition: &DynamicGroup) -> Vec<AccountId> {
        let sites = self.site_lookup();
        let users = self.sorted_entries().filter(|user| self.is_selected(user, condition, &sites));
        users.map(AccountEntry::id).collect()
    }

    fn is_selected(
        &self,
        user: &AccountEntry,
        condition: &DynamicGroup,
        sites: &SiteLookup,
    ) -> bool {
        condition.matches_attributes(&user.view())
            && condition.site.as_deref().is_none_or(|site| self.is_in_site(user, site, sites))
    }

    /// Derives the members of all dynamic groups of a new index.
    pub(crate) fn build_dynamic_groups(&mut self) {
        let groups = self.conditions.keys().copied().collect();
        self.refresh_dynamic_groups(&groups, &BTreeSet::new());
    }

    /// Updates the members after these accounts and documents have been put into the index, and
    /// returns the groups whose members have changed.
    pub(crate) fn refresh_dynamic_groups(
        &mut self,
        accounts: &BTreeSet<AccountId>,
        documents: &BTreeSet<(DocumentSpace, Vec<u8>)>,
    ) -> Vec<AccountId> {
        if self.conditions.is_empty() {
            return Vec::new();
        }
        let sites_changed = self.refresh_sites(accounts);
        let relocated = documents.iter().filter(|(space, _)| {
            matches!(space, DocumentSpace::AccountSite | DocumentSpace::SourceAttributes)
        });
        let relocated = relocated.filter_map(|(_, key)| AccountId::decode(key));
        let changed: BTreeSet<AccountId> = accounts.iter().copied().chain(relocated).collect();
        let mut updates = BTreeMap::new();
        for (&group, condition) in &self.conditions {
            let members = match condition {
                None => Some(Vec::new()),
                // A group that was put into the index has its stored members, which do not count.
                Some(condition)
                    if accounts.contains(&group) || (sites_changed && condition.site.is_some()) =>
                {
                    let mut members = self.users_matching(condition);
                    members.sort_unstable();
                    Some(members)
                }
                Some(condition) => self.updated_members(group, condition, &changed),
            };
            updates.extend(members.map(|members| (group, members)));
        }
        updates.retain(|group, members| self.set_members(*group, members));
        updates.into_keys().collect()
    }

    /// Updates [`Index::sites`], and returns whether the site of any user may have changed although
    /// the user has not.
    fn refresh_sites(&mut self, accounts: &BTreeSet<AccountId>) -> bool {
        if self.conditions.values().flatten().all(|condition| condition.site.is_none()) {
            return false;
        }
        let sites = self.site_lookup();
        // An account that is gone may have been a group.
        let may_be_group = |id: &AccountId| {
            self.view(*id).is_none_or(|account| matches!(account.kind, AccountKindView::Group(_)))
        };
        let changed =
            sites != self.sites || (sites.tests_groups() && accounts.iter().any(may_be_group));
        self.sites = sites;
        changed
    }

    /// Returns the sorted members of a group if any of the `changed` accounts joins or leaves it.
    fn updated_members(
        &self,
        group: AccountId,
        condition: &DynamicGroup,
        changed: &BTreeSet<AccountId>,
    ) -> Option<Vec<AccountId>> {
        let differs = |id: &&AccountId| {
            let is_selected =
                self.entry(**id).is_some_and(|user| self.is_selected(user, condition, &self.sites));
            is_selected != self.groups_of.get(id).contains(&group)
        };
        let mut toggled = changed.iter().filter(differs).peekable();
        toggled.peek()?;
        let mut members: Vec<AccountId> = self.view(group)?.members().collect();
        for id in toggled {
            match members.binary_search(id) {
                Ok(position) => _ = members.remove(position),
                Err(position) => members.insert(position, *id),
            }
        }
        Some(members)
    }

    /// Replaces the members of a group with a sorted list, and returns whether they differ.
    fn set_members(&mut self, group: AccountId, members: &[AccountId]) -> bool {
        let Some(before) = self.entries.get(&group).cloned() else { return false };
        let view = before.view();
        if !matches!(view.kind, AccountKindView::Group(_))
            || view.members().eq(members.iter().copied())
        {
            return false;
        }
        let mut former = view.members().peekable();
        for member in members {
            while let Some(left) = former.next_if(|id| id < member) {
                self.groups_of.remove(&left, group);
            }
            if former.next_if_eq(member).is_none() {
                self.groups_of.add(*member, group);
            }
        }
        former.for_each(|left| self.groups_of.remove(&left, group));
        let after = before.with_members(members);
        self.by_name.replace(ByName(after.clone()));
        self.entries.insert(group, after);
        true
    }
}
