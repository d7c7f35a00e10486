//! Follows what the source does not report as a change of an entry: the members of nested groups
//! that are not mapped, and the accounts of other sources. It also keeps the list of omissions.

use std::collections::BTreeMap;

use posthouse_directory::{
    AccountId, AccountKindView, AccountOrigin, AccountOriginView, Change, Directory,
    ExchangeDynamicGroup, Feature, SourceKind, SourceSpec, SyncOmissions,
};
use tokio::time::Instant;

use super::{LISTING_DELAY_FACTOR, actor};
use crate::{
    SourceError,
    completion::{self, ClusterAccounts, Completion, EntryNotes},
    entries::{KeySet, ListedEntry},
    plan::{self, ReadResult},
    reader::SourceReader,
};

/// The state that is kept between the syncs of one source. A node that lacks it reads all groups.
#[derive(Clone, Default)]
pub(super) struct IndirectState {
    notes: EntryNotes,
    /// Whether `notes` covers all entries of the source.
    is_complete: bool,
    /// The groups that contain a removed group, whose members must take its place.
    outdated_groups: KeySet,
    /// Whether the source has changed since the dependent entries were last read.
    is_pending: bool,
    /// Limits the share of time that reading them takes.
    not_before: Option<Instant>,
    dynamic_groups: Vec<ExchangeDynamicGroup>,
    skipped_domains: BTreeMap<String, usize>,
}

impl IndirectState {
    /// Allows the next sync to read the dependent entries, however recently they were read.
    pub(super) fn hurry(&mut self) {
        self.not_before = None;
    }

    /// Returns whether a domain with skipped addresses is now hosted. Only a full sync finds them.
    pub(super) fn has_gained_domain(&mut self, directory: &Directory, spec: &SourceSpec) -> bool {
        if !self.is_complete
            && let Ok(Some(stored)) = directory.get::<SyncOmissions>(spec.id)
        {
            self.skipped_domains = stored.skipped_domains;
        }
        self.skipped_domains.keys().any(|domain| directory.domain_by_name(domain).is_some())
    }

    /// Returns whether the dependent entries must be read although the source reports no change.
    pub(super) fn is_stale(&self, accounts: &ClusterAccounts<'_>) -> bool {
        let mut references = self.notes.values().flat_map(|note| &note.references);
        self.is_allowed()
            && (self.is_pending
                || references.any(|(reference, account)| accounts.find(reference) != *account))
    }

    fn is_allowed(&self) -> bool {
        self.not_before.is_none_or(|time| time <= Instant::now())
    }

    /// Completes the entries of a sync. After a key listing, it also reads the dependent entries.
    pub(super) async fn complete(
        &mut self,
        (directory, spec): (&Directory, &SourceSpec),
        reader: &mut SourceReader,
        completion: &mut Completion<'_>,
        result: &mut ReadResult,
    ) -> Result<(), SourceError> {
        result.entries = completion.complete(reader, std::mem::take(&mut result.entries)).await?;
        self.is_pending = !result.is_full && (result.listed_keys.is_none() || !self.is_allowed());
        if self.is_pending {
            return Ok(());
        }
        let started = Instant::now();
        self.dynamic_groups = completion::read_dynamic_groups(reader).await?;
        if result.is_full {
            return Ok(());
        }
        let mut wanted = self.dependent_entries(directory, spec);
        wanted.retain(|entry| !completion.accepted.contains(&entry.key));
        let entries = reader.read_accounts(&wanted).await?;
        completion.merge(reader, entries, result).await?;
        result.refetched.append(&mut wanted);
        self.not_before = Some(Instant::now() + started.elapsed() * LISTING_DELAY_FACTOR);
        Ok(())
    }

    fn dependent_entries(&self, directory: &Directory, spec: &SourceSpec) -> Vec<ListedEntry> {
        let is_noted = |key: &[u8]| {
            let note = self.notes.get(key);
            note.is_some_and(|note| note.is_indirect || !note.references.is_empty())
                || self.outdated_groups.contains(key)
        };
        let may_need_note = |id: AccountId, kind: &AccountKindView<'_>| match kind {
            AccountKindView::Group(_) => spec.kind == SourceKind::ActiveDirectory,
            AccountKindView::Contact(_) => directory.source_attributes(id).forward.is_some(),
            _ => directory.source_attributes(id).without_mailbox,
        };
        let accounts = directory.accounts_of(spec.id);
        let current = accounts.iter().map(|one| one.view()).filter(|one| !plan::is_removed(one));
        let dependent = current.filter_map(|account| match account.origin {
            AccountOriginView::Mapped { key, dn, .. }
                if is_noted(key)
                    || (!self.is_complete && may_need_note(account.id, &account.kind)) =>
            {
                Some(ListedEntry { key: key.to_vec(), dn: dn.to_owned() })
            }
            _ => None,
        });
        dependent.collect()
    }

    /// Takes over what a sync has found, which is about to be written.
    pub(super) fn record(
        &mut self,
        directory: &Directory,
        completion: Completion<'_>,
        result: &ReadResult,
        plan: &plan::SyncPlan,
    ) {
        let is_gone =
            |key: &Vec<u8>| result.listed_keys.as_ref().is_some_and(|all| !all.contains(key));
        self.notes.retain(|key, _| {
            !result.is_full && !completion.accepted.contains(key) && !is_gone(key)
        });
        self.notes.extend(completion.notes);
        if result.is_full {
            self.skipped_domains.clear();
        }
        // An incremental sync sees only some of the addresses in a domain.
        for (domain, count) in &plan.skipped_domains {
            let known = self.skipped_domains.entry(domain.clone()).or_default();
            *known = (*known).max(*count);
        }
        if !self.is_pending {
            self.is_complete = true;
            self.outdated_groups.clear();
        }
        let removed_groups = plan.disables.iter().filter(|(id, _)| {
            let entry = directory.entry(*id);
            entry.is_some_and(|one| matches!(one.view().kind, AccountKindView::Group(_)))
        });
        for parent in removed_groups.flat_map(|(id, _)| directory.memberships(*id)) {
            if let Some(parent) = directory.account(parent)
                && let AccountOrigin::Mapped { key, .. } = &parent.origin
            {
                self.outdated_groups.insert(key.clone());
                self.is_pending = true;
            }
        }
    }

    /// Stores the omissions if they have changed. The accounts have been written by then, so a
    /// failure does not fail the sync.
    pub(super) async fn publish(&self, directory: &Directory, spec: &SourceSpec) {
        if !self.is_complete || !directory.supports(Feature::SyncOmissions) {
            return;
        }
        let omissions = self.omissions(directory, spec);
        let stored = directory.get::<SyncOmissions>(spec.id).map(Option::unwrap_or_default);
        if stored.is_ok_and(|stored| stored == omissions) {
            return;
        }
        let change = Change::put_unless_default(spec.id, &omissions);
        if let Err(error) = directory.change(actor(spec), change).await {
            tracing::warn!(target: "warning", source = spec.name, %error, "cannot save the list of skipped directory entries");
        }
    }

    fn omissions(&self, directory: &Directory, spec: &SourceSpec) -> SyncOmissions {
        let has_address = |group: &AccountId| !directory.addresses_of(*group).is_empty();
        let receives_mail = |key: &[u8]| {
            let group = directory.entry(directory.mapped_account(spec.id, key)?.id)?;
            let id = (!plan::is_removed(&group.view())).then_some(group.id())?;
            Some(has_address(&id) || directory.groups(id).iter().any(has_address))
        };
        SyncOmissions {
            skipped_domains: self.skipped_domains.clone(),
            dynamic_groups: self.dynamic_groups.clone(),
            ..completion::omissions_in(&self.notes, receives_mail)
        }
        .into_bounded()
    }
}
