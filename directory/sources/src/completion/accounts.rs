//! Looks up the accounts and domains that the cluster already has.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Directory, Feature, Sid,
    SourceId, SourceKind, SourceSpec,
};

use crate::{
    entries::KeySet,
    mapped::{MappedEntry, Purpose},
    options::EffectiveOptions,
    plan::is_removed,
};

/// Identifies an account that this source does not provide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reference {
    /// The `objectGUID` of an entry in the same forest.
    Key(Vec<u8>),
    /// The SID of a user or group in another forest.
    Sid(Sid),
    /// The address of an account other than a contact.
    Address(String),
}

/// The cluster as one source sees it.
pub(crate) struct ClusterAccounts<'a> {
    /// `None` before the cluster has been set up.
    pub(crate) directory: Option<&'a Directory>,
    source: SourceId,
    /// The other Active Directory connections.
    other_sources: Vec<SourceId>,
    selected: KeySet,
    /// The name of the domain into which the source is mapped.
    pub(crate) mail_domain: String,
    /// The names and aliases of all hosted domains.
    pub(crate) hosted_domains: BTreeSet<String>,
    /// The main name of the domain for each domain alias.
    pub(crate) domain_aliases: HashMap<String, String>,
}

impl<'a> ClusterAccounts<'a> {
    /// Describes a cluster that has nothing but `mail_domain`.
    pub(crate) fn none(spec: &SourceSpec, options: &EffectiveOptions, mail_domain: &str) -> Self {
        Self {
            directory: None,
            source: spec.id,
            other_sources: Vec::new(),
            selected: options.selected_keys().unwrap_or_default(),
            mail_domain: mail_domain.to_lowercase(),
            hosted_domains: [mail_domain.to_lowercase()].into(),
            domain_aliases: HashMap::new(),
        }
    }

    pub(crate) fn of(
        directory: &'a Directory,
        spec: &SourceSpec,
        options: &EffectiveOptions,
    ) -> Self {
        let domains = directory.domains();
        let own = domains.iter().find(|domain| domain.id == spec.domain);
        let names = domains.iter().flat_map(|one| one.aliases.iter().chain([&one.name]));
        let is_other = |other: &Arc<SourceSpec>| {
            other.kind == SourceKind::ActiveDirectory && other.id != spec.id
        };
        Self {
            directory: Some(directory),
            other_sources: directory.sources().into_iter().filter(is_other).map(|s| s.id).collect(),
            hosted_domains: names.cloned().collect(),
            domain_aliases: domains
                .iter()
                .flat_map(|one| one.aliases.iter().map(|alias| (alias.clone(), one.name.clone())))
                .collect(),
            ..Self::none(spec, options, own.map_or("", |domain| domain.name.as_str()))
        }
    }

    pub(super) fn is_hosted(&self, address: &str) -> bool {
        address.rsplit_once('@').is_some_and(|(_, domain)| self.hosted_domains.contains(domain))
    }

    /// Returns whether this source currently provides an account for the key.
    pub(super) fn is_mapped(&self, key: &[u8]) -> bool {
        let account = self.directory.and_then(|all| all.mapped_account(self.source, key));
        account.is_some_and(|account| self.is_current(&account))
    }

    /// Returns whether an entry gets a mailbox although it looks like a system account. An existing
    /// mailbox is never taken away, because it may be in use.
    pub(super) fn needs_mailbox(&self, entry: &MappedEntry) -> bool {
        let is_administrator = entry.mail.purpose == Purpose::ADMINISTRATION;
        if !is_administrator && self.selected.contains(&entry.key) {
            return true;
        }
        let Some(directory) = self.directory else { return false };
        match directory.mapped_account(self.source, &entry.key) {
            Some(account) => {
                !account.addresses.is_empty()
                    || !directory.source_attributes(account.id).without_mailbox
            }
            None => is_administrator && !directory.supports(Feature::UsersWithoutMailbox),
        }
    }

    pub(super) fn has_account(&self, entry: &MappedEntry) -> bool {
        self.directory
            .and_then(|directory| directory.mapped_account(self.source, &entry.key))
            .is_some()
    }

    /// Finds the account for a reference. If the scopes of two connections overlap, one of the two
    /// accounts is disabled by a conflict, so the enabled one is preferred.
    pub(crate) fn find(&self, reference: &Reference) -> Option<AccountId> {
        let directory = self.directory?;
        let is_from_other_source = |account: &Arc<Account>| matches!(&account.origin, AccountOrigin::Mapped { source, .. } if self.other_sources.contains(source));
        let candidates: Vec<Arc<Account>> = match reference {
            Reference::Key(key) => {
                let sources = self.other_sources.iter();
                sources.filter_map(|source| directory.mapped_account(*source, key)).collect()
            }
            Reference::Sid(sid) => {
                directory.accounts_by_sid(sid).into_iter().filter(is_from_other_source).collect()
            }
            Reference::Address(address) => recipients(directory, address),
        };
        let current = candidates.iter().filter(|account| self.is_current(account));
        current.min_by_key(|one| (one.state != AccountState::Enabled, one.id)).map(|one| one.id)
    }

    fn is_current(&self, account: &Account) -> bool {
        let entry = self.directory.and_then(|directory| directory.entry(account.id));
        entry.is_some_and(|entry| !is_removed(&entry.view()))
    }
}

/// Returns the accounts other than contacts that have this address, or would have it as their name
/// if no contact had taken it.
fn recipients(directory: &Directory, address: &str) -> Vec<Arc<Account>> {
    let mut owners = directory.accounts_by_address(address);
    owners.retain(|owner| !matches!(owner.kind, AccountKind::Contact(_)));
    if owners.is_empty()
        && let Some((name, domain)) = address.rsplit_once('@')
    {
        owners.extend(directory.user_by_name(name, domain));
    }
    owners
}
