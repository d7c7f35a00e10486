//! Directs the contacts whose address is hosted here. Such a contact usually stands for a colleague
//! in another forest, whose own account must have the addresses and the address book entry.

use std::collections::HashSet;

use super::{ClusterAccounts, EntryNote, Reference, entries_where};
use crate::{
    mapped::{EntryHeaderKind, ForwardTarget, MappedEntry, MappedKind},
    packed_list::PackedList,
};

pub(super) struct HostedContacts {
    /// The addresses of contacts that other entries of the same read list too. Those entries may
    /// have no accounts yet.
    listed_by_others: HashSet<String>,
}

impl HostedContacts {
    pub(super) fn new(entries: &PackedList<MappedEntry>, accounts: &ClusterAccounts<'_>) -> Self {
        let contacts =
            entries_where(entries, |one| matches!(one.kind, EntryHeaderKind::Contact(_)));
        let wanted: HashSet<String> = contacts
            .filter(|contact| hosted_destination(contact, accounts).is_some())
            .flat_map(|contact| contact.addresses.into_iter().chain(contact.mail.target_address))
            .collect();
        if wanted.is_empty() {
            return Self { listed_by_others: wanted };
        }
        let others = entries.iter().filter(|entry| !matches!(entry.kind, MappedKind::Contact(_)));
        let listed = others.flat_map(|entry| entry.addresses);
        Self { listed_by_others: listed.filter(|address| wanted.contains(address)).collect() }
    }

    /// Returns a note if the contact stands for a hosted address.
    pub(super) fn complete(
        &self,
        contact: &mut MappedEntry,
        accounts: &ClusterAccounts<'_>,
    ) -> Option<EntryNote> {
        let destination = hosted_destination(contact, accounts)?;
        let mut note = EntryNote::default();
        let mut has_owner = |address: &String| {
            let reference = Reference::Address(address.clone());
            let owner = accounts.find(&reference);
            note.references.push((reference, owner));
            owner.is_some() || self.listed_by_others.contains(address)
        };
        contact.mail.hidden |= has_owner(&destination);
        contact.addresses.retain(|address| !has_owner(address));
        contact.proxy_addresses.retain(|address, _| contact.addresses.contains(address));
        contact.mail.forward = Some(ForwardTarget::Address(destination));
        Some(note)
    }
}

/// Returns the address to which a contact's mail goes, if it is hosted here. A contact that also has
/// an external address uses its hosted ones as aliases, unless `targetAddress` says otherwise.
fn hosted_destination(contact: &MappedEntry, accounts: &ClusterAccounts<'_>) -> Option<String> {
    let external = || contact.addresses.iter().find(|address| !accounts.is_hosted(address));
    let target = contact.mail.target_address.as_ref();
    let destination = target.or_else(external).or(contact.addresses.first())?;
    accounts.is_hosted(destination).then(|| destination.clone())
}
