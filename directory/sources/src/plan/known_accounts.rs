//! Loads the local state with which the entries of a sync are compared.

use std::collections::{HashMap, HashSet};

use posthouse_directory::{
    AccountEntry, AccountId, AccountStates, Directory, Feature, SourceId, SyncScope,
};

use super::{KnownAccounts, KnownEntries, PlanConfig, ReadResult, scope::scope_of, source_key};

impl KnownAccounts {
    /// Loads the accounts on which the plan for `read` depends.
    pub(crate) fn load(directory: &Directory, config: &PlanConfig, read: &ReadResult) -> Self {
        match scope_of(config, read) {
            Some(scope) => Self::load_scope(directory, config.source, &scope),
            None => Self::load_all(directory, config.source),
        }
    }

    pub(crate) fn load_all(directory: &Directory, source: SourceId) -> Self {
        let has_states = directory.supports(Feature::AccountStates);
        Self {
            states: has_states.then(|| directory.get_all().into_iter().collect()),
            domains: directory.assigned_domains(),
            entries: KnownEntries::load(directory, source),
            accounts: directory.accounts_of(source),
            source_mail: directory.all_source_attributes(),
            extra_addresses: directory.all_extra_addresses(),
            collisions: collisions(directory),
        }
    }

    fn load_scope(directory: &Directory, source: SourceId, scope: &SyncScope) -> Self {
        let accounts = directory.accounts_in_scope(source, scope);
        let mapped: HashSet<&[u8]> =
            accounts.iter().filter_map(|account| source_key(&account.view())).collect();
        let mut keys = scope.read_keys.iter().chain(&scope.referenced_keys);
        // The planner consults them only for a key that has no account.
        let entries = match keys.all(|key| mapped.contains(key.as_slice())) {
            true => KnownEntries::default(),
            false => KnownEntries::load(directory, source),
        };
        let retained = entries.removed_leavers.0.values().filter_map(|leaver| leaver.mailbox);
        let stored = accounts.iter().chain(&entries.disconnected).map(AccountEntry::id);
        let ids: Vec<AccountId> = stored.chain(retained).collect();
        let domains = directory.domains();
        let states = |id| directory.get::<AccountStates>(id).ok().flatten();
        let domain = |id| {
            let assigned = directory.addressing(id).domain();
            assigned.filter(|assigned| domains.iter().any(|domain| domain.id == *assigned))
        };
        Self {
            states: directory.supports(Feature::AccountStates).then(|| by_id(&ids, states)),
            domains: by_id(&ids, domain),
            entries,
            accounts,
            source_mail: by_id(&ids, |id| Some(directory.source_attributes(id))),
            extra_addresses: by_id(&ids, |id| Some(directory.extra_addresses(id))),
            collisions: collisions(directory),
        }
    }
}

fn by_id<T>(ids: &[AccountId], read: impl Fn(AccountId) -> Option<T>) -> HashMap<AccountId, T> {
    ids.iter().filter_map(|id| Some((*id, read(*id)?))).collect()
}

fn collisions(directory: &Directory) -> HashMap<AccountId, Vec<String>> {
    let all = directory.collisions().into_iter();
    all.map(|collision| (collision.account, collision.problems)).collect()
}
