//! What a synchronisation has left out. It is replicated, so that every node can report it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Directory, Document, DocumentSpace, SourceId};

/// The maximum length of each list. With [`MAX_NAME_BYTES`], it keeps the document within its size
/// limit.
const MAX_LISTED: usize = 100;
const MAX_EXAMPLES: usize = 5;
const MAX_NAME_BYTES: usize = 128;

/// The addresses, accounts and group members of a source that have no counterpart here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SyncOmissions {
    /// The number of addresses in each domain that is not hosted here.
    pub skipped_domains: BTreeMap<String, usize>,
    pub skipped_accounts: Vec<SkippedAccount>,
    /// The number of skipped accounts that exceed the length of the list.
    pub unlisted_accounts: usize,
    pub unresolved_members: Vec<UnresolvedMembers>,
    pub dynamic_groups: Vec<ExchangeDynamicGroup>,
    /// The number of items that exceed the length of the two lists of groups.
    pub unlisted_groups: usize,
}

impl Document for SyncOmissions {
    const SPACE: DocumentSpace = DocumentSpace::SyncOmissions;
    type Key = SourceId;
}

/// An account of the source that gets no mailbox.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SkippedAccount {
    pub reason: SkipReason,
    pub name: String,
}

/// Why an account gets no mailbox. The reasons that can apply to a person sort first, so that a
/// truncated list still names those accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SkipReason {
    /// The account is synchronised, but can only sign in to administer.
    Administrator,
    Service,
    BuiltIn,
    Exchange,
}

impl SkipReason {
    pub const fn label(self) -> &'static str {
        match self {
            Self::Administrator => "administrator account, for the admin console only",
            Self::Service => "service account",
            Self::BuiltIn => "built-in account",
            Self::Exchange => "system account of Exchange",
        }
    }
}

/// The members of one group that are missing for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnresolvedMembers {
    pub group: String,
    pub reason: UnresolvedReason,
    pub count: usize,
    /// The names of the first few members.
    pub examples: Vec<String>,
    /// Whether the group has an address, or is nested in a group that has one.
    pub receives_mail: bool,
}

/// Why a group member has no account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UnresolvedReason {
    /// The member is in another domain or forest, and no connection provides it.
    OtherDomain,
    /// The search base or the user filter excludes the member.
    OutOfScope,
    /// The member is a dynamic distribution group or a public folder of Exchange.
    ExchangeRecipient,
    /// The member is a special identity, such as Authenticated Users, which lists no members.
    SpecialIdentity,
    /// The bind account may not read the member.
    Unreadable,
}

/// A dynamic distribution group, whose members only Exchange can compute.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExchangeDynamicGroup {
    pub name: String,
    pub address: String,
}

/// A group that does not reach all the members that it has in the source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupProblem {
    pub message: String,
    pub remedy: &'static str,
    /// Whether an administrator is alerted. A scope is meant to exclude accounts, so that matters
    /// only where they miss mail.
    pub is_finding: bool,
}

impl UnresolvedMembers {
    fn is_finding(&self) -> bool {
        self.receives_mail || self.reason != UnresolvedReason::OutOfScope
    }

    fn problem(&self) -> GroupProblem {
        let (members, remedy) = match self.reason {
            UnresolvedReason::OtherDomain => (
                "members from another Active Directory domain",
                "Add a connection for that domain whose search base and filter include them. \
                 Remove members that were deleted there, and replace a built-in group of that \
                 domain, such as Domain Users, with an ordinary group.",
            ),
            UnresolvedReason::OutOfScope => (
                "members outside the search base or the filter",
                "Extend the search base or the filter of the connection, or remove these members \
                 from the group.",
            ),
            UnresolvedReason::ExchangeRecipient => (
                "dynamic groups or public folders of Exchange",
                "Create a group with the same address under Accounts › Groups. It then becomes a \
                 member.",
            ),
            UnresolvedReason::SpecialIdentity => (
                "special identities of Windows",
                "In Active Directory, add Domain Users or another group instead.",
            ),
            UnresolvedReason::Unreadable => (
                "members that the bind account may not read",
                "Allow the bind account, or the computer account of Posthouse, to read these \
                 entries.",
            ),
        };
        let Self { group, count, examples, .. } = self;
        let more = if *count > examples.len() { "; …" } else { "" };
        let message =
            format!("the group {group} lacks {members} ({count}): {}{more}", examples.join("; "));
        GroupProblem { message, remedy, is_finding: self.is_finding() }
    }
}

impl ExchangeDynamicGroup {
    fn problem(&self) -> GroupProblem {
        let Self { name, address } = self;
        GroupProblem {
            message: format!(
                "Exchange's dynamic distribution group {name} is not synchronised, so {address} \
                 has no recipients"
            ),
            remedy: "Create a dynamic group with this address under Accounts › Groups, or with \
                     posthouse group add --address and posthouse group dynamic.",
            is_finding: true,
        }
    }
}

impl SyncOmissions {
    /// Sorts the lists by importance, and limits their lengths and those of the names.
    pub fn into_bounded(mut self) -> Self {
        let mut domains = Vec::from_iter(self.skipped_domains);
        domains.retain(|(domain, _)| crate::name::domain(domain).is_some());
        domains.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        self.skipped_domains = domains.into_iter().take(MAX_LISTED).collect();

        self.skipped_accounts.sort_unstable();
        self.unlisted_accounts += truncate(&mut self.skipped_accounts);
        self.unresolved_members
            .sort_by_cached_key(|one| (!one.is_finding(), one.group.clone(), one.reason));
        self.dynamic_groups.sort_unstable();
        self.unlisted_groups +=
            truncate(&mut self.unresolved_members) + truncate(&mut self.dynamic_groups);

        self.skipped_accounts.iter_mut().for_each(|account| shorten(&mut account.name));
        self.dynamic_groups.iter_mut().for_each(|group| shorten(&mut group.name));
        for members in &mut self.unresolved_members {
            members.examples.truncate(MAX_EXAMPLES);
            members.examples.iter_mut().chain([&mut members.group]).for_each(shorten);
        }
        self
    }

    /// Removes what an administrator has remedied in `directory` since the source was read.
    pub fn remove_remedied(&mut self, directory: &Directory) {
        self.skipped_domains.retain(|domain, _| directory.domain_by_name(domain).is_none());
        self.dynamic_groups.retain(|group| directory.address_owner(&group.address).is_none());
    }

    /// Describes the groups that are incomplete or missing.
    pub fn group_problems(&self) -> Vec<GroupProblem> {
        let dynamic = self.dynamic_groups.iter().map(ExchangeDynamicGroup::problem);
        let unresolved = self.unresolved_members.iter().map(UnresolvedMembers::problem);
        let unlisted = (self.unlisted_groups > 0).then(|| GroupProblem {
            message: format!("{} more groups are incomplete", self.unlisted_groups),
            remedy: "They are listed once the others have been corrected.",
            is_finding: false,
        });
        dynamic.chain(unresolved).chain(unlisted).collect()
    }
}

/// Returns the number of items that were removed.
fn truncate<T>(items: &mut Vec<T>) -> usize {
    let excess = items.len().saturating_sub(MAX_LISTED);
    items.truncate(MAX_LISTED);
    excess
}

fn shorten(name: &mut String) {
    name.retain(|c| !c.is_control());
    name.truncate(name.floor_char_boundary(MAX_NAME_BYTES));
}

impl Directory {
    /// Returns what the synchronisation of a source currently leaves out. An unreadable document
    /// has a finding of its own, and the next synchronisation replaces it.
    pub fn sync_omissions(&self, source: SourceId) -> SyncOmissions {
        let mut omissions = self.get::<SyncOmissions>(source).ok().flatten().unwrap_or_default();
        omissions.remove_remedied(self);
        omissions
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Change,
        testing::{SOURCE, TestDirectory},
    };

    #[test]
    fn oversized_omissions_keep_what_matters_and_can_be_stored() {
        let long = |n: usize| format!("{n:04}{}", "ä\u{1}".repeat(600));
        let account = |reason, n| SkippedAccount { reason, name: long(n) };
        let members = |n: usize| UnresolvedMembers {
            group: long(n),
            reason: UnresolvedReason::OutOfScope,
            count: 300,
            examples: (0..300).map(long).collect(),
            receives_mail: n == 299,
        };
        let dynamic =
            |n| ExchangeDynamicGroup { name: long(n), address: format!("{n:0300}@example.test") };
        let exchange = (0..300).map(|n| account(SkipReason::Exchange, n));
        let bounded = SyncOmissions {
            skipped_domains: (0..300).map(|n| (format!("{n:060}.test"), n)).collect(),
            skipped_accounts: exchange.chain([account(SkipReason::Service, 300)]).collect(),
            unresolved_members: (0..300).map(members).collect(),
            dynamic_groups: (0..300).map(dynamic).collect(),
            ..SyncOmissions::default()
        }
        .into_bounded();
        assert_eq!(bounded.skipped_domains.values().min(), Some(&200));
        assert_eq!(bounded.skipped_accounts[0].reason, SkipReason::Service);
        assert!(bounded.unresolved_members[0].receives_mail);
        assert_eq!((bounded.unlisted_accounts, bounded.unlisted_groups), (201, 400));
        let findings = bounded.group_problems().into_iter().filter(|one| one.is_finding);
        assert_eq!(findings.count(), MAX_LISTED + 1);
        TestDirectory::new().ok(Change::put(SOURCE, &bounded));
    }
}
