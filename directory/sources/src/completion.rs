//! Completes the entries that were read, before they are planned. It leaves out system accounts,
//! gives groups their indirect members, and directs contacts to the accounts that they stand for.
//! Whatever it cannot resolve is noted.

mod accounts;
mod contacts;
mod groups;

use std::collections::HashMap;

use posthouse_directory::{
    AccountId, ExchangeDynamicGroup, SkippedAccount, SyncOmissions, UnresolvedMembers,
};

pub(crate) use accounts::{ClusterAccounts, Reference};
use contacts::HostedContacts;
use groups::MemberGraph;

use crate::{
    SourceError,
    entries::{KeySet, MappedEntries},
    mapped::{EntryHeader, MappedEntry, MappedKind, Purpose},
    packed_list::PackedList,
    plan::ReadResult,
    reader::SourceReader,
};

/// Groups that every domain with its own DNS has, although they are not marked as built-in. They would
/// conflict between two domains.
const DNS_GROUPS: [&str; 2] = ["DnsAdmins", "DnsUpdateProxy"];

/// What the completion has found out about one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EntryNote {
    pub(crate) skipped: Option<SkippedAccount>,
    pub(crate) unresolved: Vec<UnresolvedMembers>,
    /// The accounts on which the result depends, as they were resolved.
    pub(crate) references: Vec<(Reference, Option<AccountId>)>,
    /// Whether the result can change although the entry does not.
    pub(crate) is_indirect: bool,
}

/// The notes by the key of their entry. Most entries have none.
pub(crate) type EntryNotes = HashMap<Vec<u8>, EntryNote>;

/// Completes all entries that one sync or preview reads.
pub(crate) struct Completion<'a> {
    pub(crate) accounts: ClusterAccounts<'a>,
    /// The keys of the entries that were read, except the skipped ones.
    pub(crate) accepted: KeySet,
    pub(crate) notes: EntryNotes,
}

impl<'a> Completion<'a> {
    pub(crate) fn new(accounts: ClusterAccounts<'a>) -> Self {
        Self { accounts, accepted: KeySet::new(), notes: EntryNotes::new() }
    }

    /// Completes the entries of a further search, and adds those that `result` does not have yet.
    pub(crate) async fn merge(
        &mut self,
        reader: &mut SourceReader,
        more: MappedEntries,
        result: &mut ReadResult,
    ) -> Result<(), SourceError> {
        let new = more.mapped.drain().filter(|entry| !self.accepted.contains(&entry.key)).collect();
        for entry in self.complete(reader, new).await?.drain() {
            // This cannot fail, because the entry has already been packed once.
            let _ = result.entries.push(&entry);
        }
        Ok(())
    }

    pub(crate) async fn complete(
        &mut self,
        reader: &mut SourceReader,
        entries: PackedList<MappedEntry>,
    ) -> Result<PackedList<MappedEntry>, SourceError> {
        let accepted = entries.drain().filter_map(|entry| self.accept(entry));
        let entries: PackedList<_> = accepted.collect();
        let contacts = HostedContacts::new(&entries, &self.accounts);
        let is_mapped = |key: &[u8]| self.accepted.contains(key) || self.accounts.is_mapped(key);
        let graph = match reader {
            SourceReader::ActiveDirectory(reader) => {
                Some(MemberGraph::read(reader, &entries, &is_mapped).await?)
            }
            SourceReader::Ldap(_) => None,
        };
        let completed = entries.drain().map(|mut entry| {
            let note = match (&entry.kind, &graph) {
                (MappedKind::Group { .. }, Some(graph)) => {
                    graph.complete(&mut entry, &|reference| self.accounts.find(reference))
                }
                (MappedKind::Contact(_), _) => contacts.complete(&mut entry, &self.accounts),
                _ => None,
            };
            self.notes.extend(note.map(|note| (entry.key.clone(), note)));
            entry
        });
        Ok(completed.collect())
    }

    /// Returns the entry unless it is skipped.
    fn accept(&mut self, mut entry: MappedEntry) -> Option<MappedEntry> {
        match (entry.mail.purpose, &entry.kind) {
            (Purpose::Other(reason), MappedKind::User(user))
                if !self.accounts.needs_mailbox(&entry) =>
            {
                let skipped = Some(SkippedAccount { reason, name: user.account_name.clone() });
                self.notes.insert(entry.key.clone(), EntryNote { skipped, ..EntryNote::default() });
                // An account that exists must go on following its entry.
                if entry.mail.purpose != Purpose::ADMINISTRATION
                    && !self.accounts.has_account(&entry)
                {
                    return None;
                }
                entry.mail.purpose = Purpose::ADMINISTRATION;
                entry.mail.hidden = true;
                entry.addresses.clear();
                entry.proxy_addresses.clear();
            }
            (_, MappedKind::Group { name, .. })
                if entry.addresses.is_empty()
                    && DNS_GROUPS.iter().any(|group| name.eq_ignore_ascii_case(group))
                    && !self.accounts.has_account(&entry) =>
            {
                return None;
            }
            _ => entry.mail.purpose = Purpose::Mail,
        }
        self.accepted.insert(entry.key.clone());
        Some(entry)
    }
}

/// Decodes the entries whose header satisfies `is_wanted`.
fn entries_where(
    entries: &PackedList<MappedEntry>,
    is_wanted: fn(&EntryHeader<'_>) -> bool,
) -> impl Iterator<Item = MappedEntry> {
    let wanted = move |index: &usize| entries.header(*index).is_some_and(|one| is_wanted(&one));
    (0..entries.len()).filter(wanted).filter_map(|index| entries.get(index))
}

/// Reads the dynamic distribution groups, which only Active Directory has.
pub(crate) async fn read_dynamic_groups(
    reader: &mut SourceReader,
) -> Result<Vec<ExchangeDynamicGroup>, SourceError> {
    match reader {
        SourceReader::ActiveDirectory(reader) => reader.read_dynamic_groups().await,
        SourceReader::Ldap(_) => Ok(Vec::new()),
    }
}

/// Collects the skipped accounts and the unresolved members. `receives_mail` returns `None` for the
/// key of a group that is not mapped, because it is not selected.
pub(crate) fn omissions_in(
    notes: &EntryNotes,
    receives_mail: impl Fn(&[u8]) -> Option<bool>,
) -> SyncOmissions {
    let mut omissions = SyncOmissions::default();
    for (key, note) in notes {
        omissions.skipped_accounts.extend(note.skipped.clone());
        if !note.unresolved.is_empty()
            && let Some(receives_mail) = receives_mail(key)
        {
            let all = note.unresolved.iter().cloned();
            omissions
                .unresolved_members
                .extend(all.map(|one| UnresolvedMembers { receives_mail, ..one }));
        }
    }
    omissions
}
