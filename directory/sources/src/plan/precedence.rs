//! Decides which entry receives an address that several entries of a source list.
//!
//! The kind of address decides ([`AddressKind`]). The planner omits the address from the entries that lose, and records it in
//! [`posthouse_directory::SourceAttributes::outranked`] so that they are read again when the winner changes. The state machine decides
//! all other conflicts: addresses of the same kind, login names, and conflicts with local accounts or other sources.

use std::collections::{HashMap, HashSet};

use posthouse_directory::{AccountId, AccountView, OriginView, PersonEntry, name};

use super::{Found, Mapping, Plan, Previous, is_gone, key_of, state};
use crate::{
    mapped::{AddressKind, MappedEntry, MappedKind},
    reader::Listed,
    spool::Spool,
};

/// The strongest claims to an address.
#[derive(Clone, Copy, Default)]
struct Strongest {
    of_all: AddressKind,
    /// Disabled entries do not count here: the state machine gives their addresses to accounts that are in use.
    in_use: AddressKind,
}

/// The strongest claims among the entries of one sync.
pub(super) struct Precedence<'a> {
    mapping: &'a Mapping,
    /// The key is the address and whether groups claim it. A group and a user may share an address, so they do not compete.
    claims: HashMap<(String, bool), Strongest>,
}

impl<'a> Precedence<'a> {
    pub(super) fn of(
        mapping: &'a Mapping,
        spool: &Spool<MappedEntry>,
        found: &[Found<'_>],
    ) -> Self {
        let mut claims: HashMap<_, Strongest> = HashMap::new();
        // Below the level of `FromSource` there is nowhere to record an omitted address.
        let found = if mapping.mail_facts { found } else { &[] };
        for entry in found.iter().filter_map(|found| spool.get(found.at)) {
            let in_use = state(&entry).is_in_use();
            for (address, kind) in mapping.proxy_claims(&entry) {
                let strongest = claims.entry((address, is_group(&entry))).or_default();
                strongest.of_all = strongest.of_all.max(kind);
                if in_use {
                    strongest.in_use = strongest.in_use.max(kind);
                }
            }
        }
        Self { mapping, claims }
    }

    /// Returns the addresses of an entry to which another entry has a stronger claim.
    pub(super) fn outranked(&self, entry: &MappedEntry) -> Vec<String> {
        let own = self.mapping.proxy_claims(entry);
        let in_use = state(entry).is_in_use();
        let loses = |address: &&String| {
            let Some(address) = self.mapping.canonical(address) else { return false };
            let kind = own.get(&address).copied().unwrap_or_default();
            let strongest = self.claims.get(&(address, is_group(entry)));
            strongest.is_some_and(|best| kind < if in_use { best.in_use } else { best.of_all })
        };
        entry.addresses.iter().filter(loses).cloned().collect()
    }
}

fn is_group(entry: &MappedEntry) -> bool {
    matches!(entry.kind, MappedKind::Group { .. })
}

impl Mapping {
    /// Returns the address with the main name of its domain, or `None` if the domain is not hosted here.
    fn canonical(&self, address: &str) -> Option<String> {
        let (local, host) = name::split(address)?;
        let host = self.domain_aliases.get(&host).unwrap_or(&host);
        self.mail_domains.contains(host).then(|| format!("{local}@{host}"))
    }

    /// Returns the entry's strongest claim to each of its canonical proxy addresses.
    fn proxy_claims(&self, entry: &MappedEntry) -> HashMap<String, AddressKind> {
        let mut claims: HashMap<String, AddressKind> = HashMap::new();
        for (address, kind) in &entry.proxy_addresses {
            if let Some(address) = self.canonical(address) {
                let strongest = claims.entry(address).or_default();
                *strongest = (*strongest).max(*kind);
            }
        }
        claims
    }
}

/// Returns the accounts that an incremental sync has not read although they compete for an address with an account that it has
/// read or disables.
pub(super) fn rivals(
    mapping: &Mapping,
    previous: &Previous,
    (spool, found): (&Spool<MappedEntry>, &[Found<'_>]),
    plan: &Plan,
) -> Vec<Listed> {
    if found.is_empty() && plan.disables.is_empty() {
        return Vec::new();
    }
    let claimed = |account: &AccountView<'_>| -> Vec<String> {
        let outranked = previous.said.get(&account.id).into_iter().flat_map(|said| &said.outranked);
        let held = account.addresses().filter_map(|address| mapping.canonical(address));
        held.chain(outranked.filter_map(|address| mapping.canonical(address))).collect()
    };
    let read: HashSet<&[u8]> = found.iter().map(|found| found.head.key).collect();
    let disabled: HashSet<AccountId> = plan.disables.iter().map(|(id, _)| *id).collect();
    let is_affected = |account: &AccountView<'_>| {
        disabled.contains(&account.id) || key_of(account).is_some_and(|key| read.contains(key))
    };
    let known = || previous.accounts.iter().map(PersonEntry::view);
    let listed = found.iter().filter_map(|found| spool.get(found.at)).flat_map(|e| e.addresses);
    let mut affected: HashSet<String> = listed.filter_map(|a| mapping.canonical(&a)).collect();
    affected.extend(known().filter(is_affected).flat_map(|account| claimed(&account)));
    let others = || known().filter(|account| !is_affected(account) && !is_gone(account));
    let competes =
        |account: &AccountView<'_>| claimed(account).iter().any(|a| affected.contains(a));
    if !others().any(|account| competes(&account)) {
        return Vec::new();
    }
    // An account with a collision may be waiting for the address; the state machine would give it the address once it is free.
    others()
        .filter(|account| previous.collided.contains_key(&account.id) || competes(account))
        .filter_map(|account| match account.origin {
            OriginView::Mapped { key, dn, .. } => {
                Some(Listed { key: key.to_vec(), dn: dn.to_owned() })
            }
            OriginView::Local => None,
        })
        .collect()
}
