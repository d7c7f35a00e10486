//! Addresses that lead nowhere, and whose they were.

use std::collections::HashMap;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Directory, DomainId, name};

/// Why mail for an address of ours does not get where it once did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadEnd {
    /// The domain of the address.
    pub domain: DomainId,
    /// The kept mailbox of the user who had it, and when that user was removed. `None`: nobody is known to have had it.
    pub kept: Option<(AccountId, Timestamp)>,
}

impl DeadEnd {
    /// What an administrator reads.
    pub fn words(&self) -> &'static str {
        match self.kept {
            Some(_) => "this user was removed; the mailbox is kept, and gets no mail",
            None => "nobody has this address: it is misspelt, or its user was removed",
        }
    }
}

/// The addresses that removed users had.
pub struct Former<'a> {
    directory: &'a Directory,
    had: HashMap<(DomainId, String), (AccountId, Timestamp)>,
}

/// An address of ours by its domain, under whichever of its names.
fn place(directory: &Directory, address: &str) -> Option<(DomainId, String)> {
    let (local, host) = name::split(address)?;
    Some((directory.domain_named(&host)?.id, local))
}

impl<'a> Former<'a> {
    /// As things stand. Reads all kept mailboxes: make one for a whole list.
    pub fn new(directory: &'a Directory) -> Self {
        let mut all = directory.kept_mailboxes();
        // who had an address last counts
        all.sort_by_key(|(_, kept)| kept.removed);
        let mut had = HashMap::new();
        for (id, kept) in all {
            let (Some(domain), Some(removed)) = (kept.domain, kept.removed) else { continue };
            let places = kept.addresses.iter().filter_map(|address| place(directory, address));
            had.extend(places.chain([(domain, kept.name)]).map(|place| (place, (id, removed))));
        }
        Self { directory, had }
    }

    /// Whether an address is one of ours that nobody has. That of a removed user is, even where a pattern catches its mail.
    pub fn dead_end(&self, address: &str) -> Option<DeadEnd> {
        let place = place(self.directory, address)?;
        if !self.directory.with_address(address).is_empty() {
            return None;
        }
        let (domain, kept) = (place.0, self.had.get(&place).copied());
        let named = self.directory.named(domain, &place.1);
        // an alias of the user's own name only made copies
        let is_taken = |entry: &posthouse_directory::PersonEntry| {
            kept.is_none() || !self.only_copies(entry, address)
        };
        if named.iter().any(is_taken) {
            return None;
        }
        (kept.is_some() || self.directory.resolve(address).targets.is_empty())
            .then_some(DeadEnd { domain, kept })
    }

    /// Whether this is an alias that names its own address among its targets.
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
