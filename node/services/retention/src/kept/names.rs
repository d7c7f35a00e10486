//! Identifies local addresses without a recipient, and their former owners.

use std::collections::HashMap;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Directory, DomainId, name};

/// The reason why a local address does not reach its former recipient.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadEnd {
    /// The domain of the address.
    pub domain: DomainId,
    /// The former owner's retained mailbox and removal time, or `None` if no former owner is known.
    pub kept: Option<(AccountId, Timestamp)>,
}

impl DeadEnd {
    /// Returns the explanation for administrators.
    pub fn words(&self) -> &'static str {
        match self.kept {
            Some(_) => "this user was removed; the mailbox is kept, and gets no mail",
            None => "nobody has this address: it is misspelt, or its user was removed",
        }
    }
}

/// The addresses of removed users.
pub struct Former<'a> {
    directory: &'a Directory,
    had: HashMap<(DomainId, String), (AccountId, Timestamp)>,
}

/// Returns the domain id and local part of a local address, resolving domain aliases.
fn place(directory: &Directory, address: &str) -> Option<(DomainId, String)> {
    let (local, host) = name::split(address)?;
    Some((directory.domain_named(&host)?.id, local))
}

impl<'a> Former<'a> {
    /// Builds the index from all retained mailboxes. Reuse one instance for a whole list of
    /// addresses.
    pub fn new(directory: &'a Directory) -> Self {
        let mut all = directory.kept_mailboxes();
        // The most recent owner of an address takes precedence.
        all.sort_by_key(|(_, kept)| kept.removed);
        let mut had = HashMap::new();
        for (id, kept) in all {
            let (Some(domain), Some(removed)) = (kept.domain, kept.removed) else { continue };
            let places = kept.addresses.iter().filter_map(|address| place(directory, address));
            had.extend(places.chain([(domain, kept.name)]).map(|place| (place, (id, removed))));
        }
        Self { directory, had }
    }

    /// Returns the details if an address is local and has no owner. A removed user's address
    /// qualifies even if a catch-all pattern receives its mail.
    pub fn dead_end(&self, address: &str) -> Option<DeadEnd> {
        let place = place(self.directory, address)?;
        if !self.directory.with_address(address).is_empty() {
            return None;
        }
        let (domain, kept) = (place.0, self.had.get(&place).copied());
        let named = self.directory.named(domain, &place.1);
        // An alias with the user's own name only forwarded copies.
        let is_taken = |entry: &posthouse_directory::PersonEntry| {
            kept.is_none() || !self.only_copies(entry, address)
        };
        if named.iter().any(is_taken) {
            return None;
        }
        (kept.is_some() || self.directory.resolve(address).targets.is_empty())
            .then_some(DeadEnd { domain, kept })
    }

    /// Returns whether the entry is an alias that includes its own address among its targets.
    fn only_copies(&self, entry: &posthouse_directory::PersonEntry, address: &str) -> bool {
        let Some(account) = entry.account() else { return false };
        let posthouse_directory::Kind::Alias(alias) = &account.kind else { return false };
        let own = place(self.directory, address);
        alias
            .targets
            .iter()
            .any(|target| *target == account.name || place(self.directory, target) == own)
    }
}
