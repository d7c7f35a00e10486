//! Chooses the stores for the new users and rooms of a sync.

use std::collections::{HashMap, HashSet};

use posthouse_directory::{
    Account, AccountId, AccountKind, Directory, MailboxPlacer, SiteRules, SiteSubject, SourceId,
    StoreId,
};

use crate::plan::{MailChange, SyncPlan};

/// Applies the site rules of a source to accounts that are not stored yet.
pub(super) struct NewMailboxes {
    placer: MailboxPlacer,
    rules: SiteRules,
    /// The direct and nested members that each group of the rules has after the sync.
    members: HashMap<AccountId, HashSet<AccountId>>,
}

impl NewMailboxes {
    pub(super) fn new(directory: &Directory, source: SourceId, plan: &SyncPlan) -> Self {
        let rules = directory.site_rules(source);
        let mut members = HashMap::new();
        if !plan.new.is_empty() && rules.groups().next().is_some() {
            let planned: HashMap<_, _> =
                plan.changed.iter().filter_map(|one| Some((one.id, members_of(&one)?))).collect();
            let direct = |group: AccountId| {
                planned.get(&group).cloned().or_else(|| members_of(&*directory.account(group)?))
            };
            members.extend(rules.groups().map(|group| (group, nested_members(group, direct))));
        }
        Self { placer: directory.mailbox_placer(), rules, members }
    }

    /// Returns the store for a new account, or `None` if it has no mailbox or no store is known.
    pub(super) fn place(
        &mut self,
        account: &Account,
        mail: Option<&MailChange>,
    ) -> Option<StoreId> {
        if !matches!(account.kind, AccountKind::User(_) | AccountKind::Resource(_)) {
            return None;
        }
        let groups = self.members.iter().filter(|(_, members)| members.contains(&account.id));
        let groups: Vec<AccountId> = groups.map(|(group, _)| *group).collect();
        let site_attribute = mail.map_or("", |mail| &mail.source_mail.site_attribute);
        let subject = SiteSubject { account, groups: &groups, site_attribute };
        self.placer.place_mapped(&self.rules, subject)
    }
}

fn members_of(account: &Account) -> Option<Vec<AccountId>> {
    match &account.kind {
        AccountKind::Group(group) => Some(group.members.clone()),
        _ => None,
    }
}

/// Returns all members of a group. `direct` returns the direct members of an account that is a group.
fn nested_members(
    group: AccountId,
    direct: impl Fn(AccountId) -> Option<Vec<AccountId>>,
) -> HashSet<AccountId> {
    let mut found = HashSet::new();
    let mut pending = vec![group];
    while let Some(group) = pending.pop() {
        pending.extend(direct(group).into_iter().flatten().filter(|member| found.insert(*member)));
    }
    found
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn nested_and_cyclic_groups_are_expanded() {
        let id = |number: u128| AccountId(Uuid::from_u128(number));
        let groups =
            HashMap::from([(1, vec![2, 10]), (2, vec![11]), (3, vec![4]), (4, vec![3, 12])]);
        let direct = |group: AccountId| {
            Some(groups.get(&group.0.as_u128())?.iter().copied().map(id).collect())
        };
        for (group, expected) in [(1, &[2, 10, 11][..]), (2, &[11]), (3, &[3, 4, 12]), (9, &[])] {
            let expected: HashSet<_> = expected.iter().copied().map(id).collect();
            assert_eq!(nested_members(id(group), direct), expected, "{group}");
        }
    }
}
