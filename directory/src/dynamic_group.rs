//! Groups whose members are the users who match a condition.
//!
//! Only the condition is replicated. Each node derives the members in its index, where readers find
//! them like those of any other group. A dynamic group never confers an administrative role, because
//! whoever can edit a user's department controls its membership.

use std::collections::HashSet;

use serde::{Deserialize, Serialize};

use crate::{
    AccountId, AccountStateView, AccountView, Directory, Document, DocumentSpace, DomainId, name,
};

/// The condition of a dynamic group. A user must match every field that is set. The texts are
/// patterns with the wildcards `*` and `?`, and ignore case.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
// Ignoring a field would widen the group.
#[serde(default, deny_unknown_fields)]
pub struct DynamicGroup {
    pub domain: Option<DomainId>,
    /// The user's assigned site, or else the site of the mailbox. It is not a pattern.
    pub site: Option<String>,
    pub department: Option<String>,
    pub company: Option<String>,
    pub office: Option<String>,
    pub title: Option<String>,
}

impl Document for DynamicGroup {
    const SPACE: DocumentSpace = DocumentSpace::DynamicGroup;
    type Key = AccountId;
}

impl DynamicGroup {
    /// Returns whether the account is an enabled person who matches all fields except the site.
    pub(crate) fn matches_attributes(&self, account: &AccountView<'_>) -> bool {
        let Some(user) = account.user() else { return false };
        let is_person =
            matches!(account.state, AccountStateView::Enabled | AccountStateView::LinkedMailbox);
        is_person
            && self.domain.is_none_or(|domain| domain == account.domain)
            && matches_pattern(self.department.as_deref(), user.person.department)
            && matches_pattern(self.company.as_deref(), user.person.company)
            && matches_pattern(self.office.as_deref(), user.person.office)
            && matches_pattern(self.title.as_deref(), user.person.title)
    }
}

fn matches_pattern(pattern: Option<&str>, value: &str) -> bool {
    pattern.is_none_or(|pattern| {
        let value = name::fold_whitespace(value);
        !value.is_empty() && name::matches(&name::fold_whitespace(pattern), &value)
    })
}

impl Directory {
    /// Returns whether a group has a condition, even an unreadable one.
    pub fn is_dynamic_group(&self, group: AccountId) -> bool {
        self.read(|index| index.is_dynamic(group))
    }

    /// Returns the direct members of a group, except the expired users of a dynamic group.
    pub fn current_members(&self, group: &AccountView<'_>) -> Vec<AccountId> {
        let now = self.environment().clock.now();
        self.read(|index| index.current_members(group, now))
    }

    /// Returns the users who match a condition, sorted by name.
    pub fn users_matching(&self, condition: &DynamicGroup) -> Vec<AccountId> {
        self.read(|index| index.users_matching(condition))
    }

    /// Returns the given accounts together with their direct and nested members.
    pub fn with_nested_members(&self, accounts: &[AccountId]) -> HashSet<AccountId> {
        self.read(|index| {
            let mut found = HashSet::new();
            let mut pending = accounts.to_vec();
            while let Some(id) = pending.pop() {
                if found.insert(id) {
                    pending.extend(index.view(id).iter().flat_map(AccountView::members));
                }
            }
            found
        })
    }
}
