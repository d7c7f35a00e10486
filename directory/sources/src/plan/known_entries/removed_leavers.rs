//! Recognises the entries of the users whom the leaver policy has removed.

use std::collections::HashMap;

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, Departure, Directory, MailboxTransfer, RetainedMailbox, SourceId,
};

use super::is_same_entry;
use crate::{
    mapped::{MappedEntry, MappedKind},
    packed_list::PackedList,
    plan::{EntryRef, has_left},
};

/// The removed leavers of one source and of removed sources, by key.
#[derive(Clone, Debug, Default)]
pub(crate) struct RemovedLeavers(pub(crate) HashMap<Vec<u8>, RemovedLeaver>);

#[derive(Clone, Debug)]
pub(crate) struct RemovedLeaver {
    pub(crate) dn: String,
    /// Whether the account belonged to the source that is being synchronised.
    pub(crate) is_own: bool,
    /// The former account, if its mailbox is still retained.
    pub(crate) mailbox: Option<AccountId>,
}

impl RemovedLeavers {
    pub(super) fn load(directory: &Directory, source: SourceId) -> Self {
        let sources = directory.sources();
        let leaver = |(id, departure): (AccountId, Departure)| {
            let entry = departure.removal.filter(|_| directory.entry(id).is_none())?.entry;
            let is_own = entry.source == source;
            let is_foreign = !is_own && sources.iter().any(|other| other.id == entry.source);
            let is_retained = directory.contains::<RetainedMailbox>(id)
                && !directory.contains::<MailboxTransfer>(id);
            let leaver = RemovedLeaver { dn: entry.dn, is_own, mailbox: is_retained.then_some(id) };
            (!is_foreign).then_some((entry.key, leaver))
        };
        Self(directory.get_all().into_iter().filter_map(leaver).collect())
    }

    /// Drops the `entries` of removed leavers who are still away, and returns the former account of
    /// each one who is back. `ids` has the entries that have an account.
    pub(in crate::plan) fn sort_out<'a>(
        &self,
        (read, entries): (&PackedList<MappedEntry>, &mut Vec<EntryRef<'a>>),
        ids: &HashMap<&[u8], AccountId>,
        now: Timestamp,
    ) -> Vec<(&'a [u8], AccountId)> {
        let mut returned = Vec::new();
        entries.retain(|EntryRef { index, header }| {
            let leaver = self.0.get(header.key).filter(|_| !ids.contains_key(header.key));
            let Some(leaver) = leaver else { return true };
            let is_same = is_same_entry(header.key, &leaver.dn, header.dn);
            let user = read.get(*index).filter(|entry| matches!(entry.kind, MappedKind::User(_)));
            let Some(is_away) = user.map(|user| has_left(&user, now)) else { return true };
            if is_same && !is_away {
                returned.extend(leaver.mailbox.map(|id| (header.key, id)));
            }
            !(is_away && (is_same || leaver.is_own))
        });
        returned
    }
}
