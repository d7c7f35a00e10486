//! Identifies local addresses without a recipient, and their former owners.

use std::collections::HashMap;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Directory, DomainId, name};

/// The reason why a local address does not reach its former recipient.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UndeliverableAddress {
    /// The domain of the address.
    pub domain: DomainId,
    /// The former owner's retained mailbox and removal time, or `None` if no former owner is known.
    pub retained: Option<(AccountId, Timestamp)>,
}

impl UndeliverableAddress {
    /// Returns the explanation for administrators.
    pub fn description(&self) -> &'static str {
        match self.retained {
            Some(_) => "this user was deleted; the mailbox is retained and receives no mail",
            None => "no account has this address: it is misspelt, or its user was deleted",
        }
    }
}

/// The addresses of removed users.
pub struct FormerAddresses<'a> {
    directory: &'a Directory,
    owners: HashMap<(DomainId, String), (AccountId, Timestamp)>,
}

/// Returns the domain id and local part of a local address, resolving domain aliases.
fn address_key(directory: &Directory, address: &str) -> Option<(DomainId, String)> {
    let (local, host) = name::split(address)?;
    Some((directory.domain_by_name(&host)?.id, local))
}

impl<'a> FormerAddresses<'a> {
    /// Builds the index from all retained mailboxes. Reuse one instance for a whole list of
    /// addresses.
    pub fn new(directory: &'a Directory) -> Self {
        let mut all = directory.retained_mailboxes();
        // The most recent owner of an address takes precedence.
        all.sort_by_key(|(_, retained)| retained.removed);
        let mut owners = HashMap::new();
        for (id, retained) in all {
            let (Some(domain), Some(removed)) = (retained.domain, retained.removed) else {
                continue;
            };
            let keys =
                retained.addresses.iter().filter_map(|address| address_key(directory, address));
            owners.extend(keys.chain([(domain, retained.name)]).map(|key| (key, (id, removed))));
        }
        Self { directory, owners }
    }

    /// Returns the details if an address is local and has no owner. A removed user's address
    /// qualifies even if a catch-all pattern receives its mail.
    pub fn undeliverable(&self, address: &str) -> Option<UndeliverableAddress> {
        let key = address_key(self.directory, address)?;
        if !self.directory.accounts_by_address(address).is_empty() {
            return None;
        }
        let (domain, retained) = (key.0, self.owners.get(&key).copied());
        let named = self.directory.entries_by_name(domain, &key.1);
        // An alias with the removed user's own name does not count as a new owner of the address,
        // because it only forwarded copies of that user's mail.
        let is_taken = |entry: &posthouse_directory::AccountEntry| {
            retained.is_none() || !self.is_copy_alias(entry, address)
        };
        if named.iter().any(is_taken) {
            return None;
        }
        (retained.is_some() || self.directory.resolve(address).targets.is_empty())
            .then_some(UndeliverableAddress { domain, retained })
    }

    /// Returns whether the entry is an alias that includes its own address among its targets.
    fn is_copy_alias(&self, entry: &posthouse_directory::AccountEntry, address: &str) -> bool {
        let Some(account) = entry.account() else { return false };
        let posthouse_directory::AccountKind::Alias(alias) = &account.kind else { return false };
        let own = address_key(self.directory, address);
        alias
            .targets
            .iter()
            .any(|target| *target == account.name || address_key(self.directory, target) == own)
    }
}
