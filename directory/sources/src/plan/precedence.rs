//! Decides which entry receives an address that several entries of a source list.
//!
//! The kind of address decides ([`AddressKind`]). The planner omits the address from the entries that lose, and records it in
//! [`posthouse_directory::SourceAttributes::outranked`] so that they are read again when the winner changes. The state machine decides
//! all other conflicts: addresses of the same kind, login names, and conflicts with local accounts or other sources.

use std::collections::{HashMap, HashSet};

use posthouse_directory::{AccountEntry, AccountId, AccountOriginView, AccountView, name};

use super::{EntryRef, KnownAccounts, PlanConfig, SyncPlan, is_removed, source_key, source_state};
use crate::{
    entries::ListedEntry,
    mapped::{AddressKind, MappedEntry, MappedKind},
    packed_list::PackedList,
};

/// The strongest claims to an address.
#[derive(Clone, Copy, Default)]
struct StrongestClaims {
    overall: AddressKind,
    /// The strongest claim of an entry that is in use. Disabled entries are excluded, because the
    /// state machine gives their addresses to accounts that are in use.
    in_use: AddressKind,
}

/// The strongest claims among the entries of one sync.
pub(super) struct AddressPrecedence<'a> {
    config: &'a PlanConfig,
    /// The key is the address and whether groups claim it. A group and a user may share an address, so they do not compete.
    claims: HashMap<(String, bool), StrongestClaims>,
}

impl<'a> AddressPrecedence<'a> {
    pub(super) fn new(
        config: &'a PlanConfig,
        list: &PackedList<MappedEntry>,
        found: &[EntryRef<'_>],
    ) -> Self {
        let mut claims: HashMap<_, StrongestClaims> = HashMap::new();
        for entry in found.iter().filter_map(|found| list.get(found.index)) {
            let in_use = source_state(&entry).is_in_use();
            for (address, kind) in config.proxy_claims(&entry) {
                let strongest = claims.entry((address, is_group(&entry))).or_default();
                strongest.overall = strongest.overall.max(kind);
                if in_use {
                    strongest.in_use = strongest.in_use.max(kind);
                }
            }
        }
        Self { config, claims }
    }

    /// Returns the addresses of an entry to which another entry has a stronger claim.
    pub(super) fn outranked(&self, entry: &MappedEntry) -> Vec<String> {
        let own = self.config.proxy_claims(entry);
        let in_use = source_state(entry).is_in_use();
        let loses = |address: &&String| {
            let Some(address) = self.config.canonical(address) else { return false };
            let kind = own.get(&address).copied().unwrap_or_default();
            let strongest = self.claims.get(&(address, is_group(entry)));
            strongest.is_some_and(|best| kind < if in_use { best.in_use } else { best.overall })
        };
        entry.addresses.iter().filter(loses).cloned().collect()
    }
}

fn is_group(entry: &MappedEntry) -> bool {
    matches!(entry.kind, MappedKind::Group { .. })
}

impl PlanConfig {
    /// Returns the address with the main name of its domain, or `None` if the domain is not hosted here.
    fn canonical(&self, address: &str) -> Option<String> {
        let (local, host) =
            name::split(self.renames.renamed(address).as_deref().unwrap_or(address))?;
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
pub(super) fn unread_competitors(
    config: &PlanConfig,
    previous: &KnownAccounts,
    (list, found): (&PackedList<MappedEntry>, &[EntryRef<'_>]),
    plan: &SyncPlan,
) -> Vec<ListedEntry> {
    if found.is_empty() && plan.disables.is_empty() {
        return Vec::new();
    }
    let claimed = |account: &AccountView<'_>| -> Vec<String> {
        let outranked = previous
            .source_mail
            .get(&account.id)
            .into_iter()
            .flat_map(|source_mail| &source_mail.outranked);
        let held = account.addresses().filter_map(|address| config.canonical(address));
        held.chain(outranked.filter_map(|address| config.canonical(address))).collect()
    };
    let read: HashSet<&[u8]> = found.iter().map(|found| found.header.key).collect();
    let disabled: HashSet<AccountId> = plan.disables.iter().map(|(id, _)| *id).collect();
    let is_affected = |account: &AccountView<'_>| {
        disabled.contains(&account.id) || source_key(account).is_some_and(|key| read.contains(key))
    };
    let known = || previous.accounts.iter().map(AccountEntry::view);
    let listed = found.iter().filter_map(|found| list.get(found.index)).flat_map(|e| e.addresses);
    let mut affected: HashSet<String> = listed.filter_map(|a| config.canonical(&a)).collect();
    affected.extend(known().filter(is_affected).flat_map(|account| claimed(&account)));
    let others = || known().filter(|account| !is_affected(account) && !is_removed(account));
    let competes =
        |account: &AccountView<'_>| claimed(account).iter().any(|a| affected.contains(a));
    if !others().any(|account| competes(&account)) {
        return Vec::new();
    }
    // Accounts with a collision are read too. Such an account may be waiting for the address, and
    // the state machine would assign the address to it once it is free.
    others()
        .filter(|account| previous.collisions.contains_key(&account.id) || competes(account))
        .filter_map(|account| match account.origin {
            AccountOriginView::Mapped { key, dn, .. } => {
                Some(ListedEntry { key: key.to_vec(), dn: dn.to_owned() })
            }
            AccountOriginView::Local => None,
        })
        .collect()
}
