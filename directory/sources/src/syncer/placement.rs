//! Chooses the domains and stores for the new users and rooms of a sync.

use std::collections::{HashMap, HashSet};

use posthouse_directory::{
    Account, AccountId, AccountKind, Change, Directory, MailboxPlacer, RuleSet, RuleSubject,
    SourceId, StoreId, nested_members,
};

use crate::plan::{MailChange, SyncPlan};

/// Where the rules put a new account.
pub(super) struct Placement {
    /// `None` if no store is known.
    pub(super) store: Option<StoreId>,
    /// The change that selects another domain than that of the source.
    pub(super) domain: Option<Change>,
}

/// Applies the rules of a source to accounts that are not stored yet.
pub(super) struct NewMailboxes {
    directory: Directory,
    placer: MailboxPlacer,
    rules: RuleSet,
    /// The direct and nested members that each group of the rules has after the sync.
    members: HashMap<AccountId, HashSet<AccountId>>,
}

impl NewMailboxes {
    pub(super) fn new(directory: &Directory, source: SourceId, plan: &SyncPlan) -> Self {
        // A new account has the present name of its unit, and another unit may have a former one.
        let mut rules = directory.site_rules(source).stored().clone();
        rules.forget_former_unit_names();
        let rules = RuleSet::from(rules);
        let mut members = HashMap::new();
        if !plan.new.is_empty() && rules.groups().next().is_some() {
            let planned: HashMap<_, _> =
                plan.changed.iter().filter_map(|one| Some((one.id, members_of(&one)?))).collect();
            let direct = |group: AccountId| {
                planned.get(&group).cloned().or_else(|| directory.direct_members(group))
            };
            members.extend(rules.groups().map(|group| (group, nested_members(group, direct))));
        }
        Self { directory: directory.clone(), placer: directory.mailbox_placer(), rules, members }
    }

    /// Places a new account. Returns `None` if it has no mailbox.
    pub(super) fn place(
        &mut self,
        account: &Account,
        mail: Option<&MailChange>,
    ) -> Option<Placement> {
        if !matches!(account.kind, AccountKind::User(_) | AccountKind::Resource(_)) {
            return None;
        }
        let groups = self.members.iter().filter(|(_, members)| members.contains(&account.id));
        let groups: Vec<AccountId> = groups.map(|(group, _)| *group).collect();
        let site_attribute = mail.map_or("", |mail| &mail.source_mail.site_attribute);
        let subject = RuleSubject { account, groups: &groups, site_attribute };
        Some(Placement {
            store: self.placer.place_mapped(&self.rules, subject),
            domain: self.directory.initial_addressing(&self.rules, subject),
        })
    }
}

fn members_of(account: &Account) -> Option<Vec<AccountId>> {
    match &account.kind {
        AccountKind::Group(group) => Some(group.members.clone()),
        _ => None,
    }
}
