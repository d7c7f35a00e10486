//! Finds the accounts for which the rules may decide differently after directory updates.

use std::collections::{BTreeSet, HashMap, HashSet};

use tokio::sync::broadcast::{Receiver, error::TryRecvError};

use crate::{
    AccountId, Directory, DirectoryUpdate, DocumentSpace, DomainId, SourceId, index::StoredRules,
};

/// The accounts whose rules must be evaluated again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AffectedAccounts {
    All,
    Only(BTreeSet<AccountId>),
}

impl Default for AffectedAccounts {
    fn default() -> Self {
        Self::Only(BTreeSet::new())
    }
}

impl Extend<AccountId> for AffectedAccounts {
    fn extend<I: IntoIterator<Item = AccountId>>(&mut self, accounts: I) {
        if let Self::Only(known) = self {
            known.extend(accounts);
        }
    }
}

impl AffectedAccounts {
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Only(accounts) if accounts.is_empty())
    }
}

/// What the rules of all accounts depend on.
#[derive(PartialEq, Eq)]
struct Basis {
    rules: StoredRules,
    source_domains: Vec<(SourceId, DomainId)>,
    domain_names: Vec<(String, Vec<String>)>,
}

impl Basis {
    fn of(directory: &Directory) -> Self {
        let domains = directory.domains().into_iter();
        Self {
            rules: directory.read(|index| index.rules.clone()),
            source_domains: directory.sources().iter().map(|one| (one.id, one.domain)).collect(),
            domain_names: domains.map(|one| (one.name.clone(), one.aliases.clone())).collect(),
        }
    }
}

/// Follows the updates of the directory. It remembers the members of the groups that rules test,
/// because an update of a group does not say who has joined or left it.
pub struct RuleWatch {
    directory: Directory,
    updates: Receiver<DirectoryUpdate>,
    basis: Basis,
    /// The direct members of the tested groups and of the groups nested in them.
    members: HashMap<AccountId, BTreeSet<AccountId>>,
    affected: AffectedAccounts,
}

impl RuleWatch {
    /// Starts to watch. At first, all accounts count as affected.
    pub fn new(directory: &Directory) -> Self {
        let updates = directory.updates();
        let basis = Basis::of(directory);
        let tested = basis.rules.readable().filter(|rules| rules.sets_user_values());
        let groups: Vec<_> = tested.flat_map(|rules| rules.groups()).collect();
        let mut watch = Self {
            directory: directory.clone(),
            updates,
            basis,
            members: HashMap::new(),
            affected: AffectedAccounts::All,
        };
        watch.track(groups);
        watch
    }

    /// Returns whether an update can affect an account.
    pub fn is_relevant(update: &DirectoryUpdate) -> bool {
        matches!(
            update,
            DirectoryUpdate::Account(_)
                | DirectoryUpdate::Configuration
                | DirectoryUpdate::Document(DocumentSpace::SiteRules | DocumentSpace::Template)
        )
    }

    /// Returns the accounts that have changed or were affected since the last call.
    pub fn take_affected(&mut self) -> AffectedAccounts {
        loop {
            match self.updates.try_recv() {
                Ok(DirectoryUpdate::Account(id)) => self.note_account(id),
                Ok(update)
                    if !Self::is_relevant(&update) || Basis::of(&self.directory) == self.basis => {}
                Ok(_) | Err(TryRecvError::Lagged(_)) => *self = Self::new(&self.directory),
                Err(TryRecvError::Empty | TryRecvError::Closed) => {
                    return std::mem::take(&mut self.affected);
                }
            }
        }
    }

    fn note_account(&mut self, id: AccountId) {
        self.affected.extend([id]);
        let Some(known) = self.members.get_mut(&id) else { return };
        let present = BTreeSet::from_iter(self.directory.direct_members(id).unwrap_or_default());
        let toggled: Vec<_> = known.symmetric_difference(&present).copied().collect();
        *known = present;
        self.track(toggled.clone());
        for member in toggled {
            let direct =
                |group: AccountId| self.members.get(&group).map(|it| it.iter().copied().collect());
            let nested = nested_members(member, direct);
            self.affected.extend(nested.into_iter().chain([member]));
        }
    }

    /// Records the members of those of the `pending` accounts that are groups and not yet known.
    fn track(&mut self, mut pending: Vec<AccountId>) {
        while let Some(id) = pending.pop() {
            let is_new = !self.members.contains_key(&id);
            if let Some(members) = is_new.then(|| self.directory.direct_members(id)).flatten() {
                pending.extend(&members);
                self.members.insert(id, members.into_iter().collect());
            }
        }
    }
}

/// Returns all members of a group. `direct` returns the direct members of an account that is a group.
pub fn nested_members(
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
