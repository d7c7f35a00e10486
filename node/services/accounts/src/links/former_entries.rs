//! Lists the entries from which accounts were unlinked, and links the accounts to them again.

use std::{collections::BTreeSet, sync::Arc};

use posthouse_api_types::{FormerEntryView, LinkInput, LinkPair, LinkResult, RelinkInput};
use posthouse_directory::{
    Account, AccountId, AccountOrigin, Change, Directory, FormerEntry, SourceId,
};
use posthouse_sources::plan::is_same_entry;
use uuid::Uuid;

use super::{check_permitted, link, source_name, view};
use crate::{AccountError, AdminContext, Conflict};

/// Returns the former entries of one account, or of all.
pub fn former_entries(
    context: &AdminContext,
    account: Option<Uuid>,
) -> Result<Vec<FormerEntryView>, AccountError> {
    check_permitted(context)?;
    let directory = &context.directory;
    let prefix = account.map(|id| id.as_bytes().to_vec()).unwrap_or_default();
    let describe = |((account, id), entry): ((Uuid, Uuid), FormerEntry)| {
        let account = directory.account(AccountId(account))?;
        Some(FormerEntryView {
            account: view(directory, &account),
            is_local: account.origin == AccountOrigin::Local,
            id,
            connection: source_name(directory, entry.source).unwrap_or_default(),
            dn: entry.dn,
        })
    };
    Ok(directory.get_prefixed::<FormerEntry>(&prefix).into_iter().filter_map(describe).collect())
}

/// A link to former entries that is in progress.
///
/// Without their records, a full sync creates an account for each entry, to which the former account
/// is then linked. If this is interrupted, those accounts remain as proposed matches.
pub struct Relink {
    entries: Vec<(AccountId, FormerEntry)>,
    /// The sources that the caller must synchronise before [`Self::finish`].
    pub sources: Vec<SourceId>,
}

impl Relink {
    /// Removes the records, and makes the next sync of their sources a full one.
    pub async fn begin(context: &AdminContext, input: &RelinkInput) -> Result<Self, AccountError> {
        check_permitted(context)?;
        let directory = &context.directory;
        if input.entries.len() > LinkInput::MAX_PAIRS {
            let text = format!("specify at most {} entries", LinkInput::MAX_PAIRS);
            return Err(AccountError::invalid("entries", text));
        }
        let (mut entries, mut changes) = (Vec::new(), Vec::new());
        for id in &input.entries {
            context.caller.check_not_token_owner(AccountId(id.account))?;
            let entry = directory.get::<FormerEntry>((id.account, id.id))?;
            let entry = entry.ok_or_else(|| AccountError::unknown("former entry", "entries"))?;
            entries.push((AccountId(id.account), entry));
            changes.push(Change::remove::<FormerEntry>((id.account, id.id)));
        }
        // A user who was deleted and created again has several entries of one DN, of which one exists.
        let dns = BTreeSet::from_iter(entries.iter().map(|(id, it)| (*id, it.dn.to_lowercase())));
        if BTreeSet::from_iter(dns.iter().map(|(id, _)| id)).len() < dns.len() {
            return Err(AccountError::invalid("entries", "specify one entry for each account"));
        }
        // Any connection may be the successor of one that was removed.
        let has_orphans = entries.iter().any(|(_, it)| source_name(directory, it.source).is_none());
        let mut sources = directory.ldap_sources();
        sources.retain(|source| {
            source.enabled && (has_orphans || entries.iter().any(|(_, it)| it.source == source.id))
        });
        if sources.is_empty() {
            return Err(AccountError::conflict(
                Conflict::Mapped,
                "no enabled directory connection can read these entries",
                "Add or enable the connection first. With SCIM, delete and provision the user again.",
            ));
        }
        changes.extend(sources.iter().map(|source| Change::SourceProgress {
            source: source.id,
            watermark: Some(Vec::new()),
            problem: source.problem.clone(),
        }));
        directory.change(context.caller.actor.clone(), Change::All(changes)).await?;
        Ok(Self { entries, sources: sources.iter().map(|source| source.id).collect() })
    }

    /// Links the accounts whose entries the sync has found, and restores the other records.
    pub async fn finish(self, context: &AdminContext) -> Result<Vec<LinkResult>, AccountError> {
        let directory = &context.directory;
        directory.catch_up().await?;
        let (mut found, mut restored) = (Vec::new(), Vec::new());
        for (account, entry) in &self.entries {
            match self.new_account(directory, entry) {
                Some(new) => found.push((*account, new)),
                None => restored
                    .push(Change::put(FormerEntry::document_key(*account, &entry.key), entry)),
            }
        }
        if !restored.is_empty() {
            directory.change(context.caller.actor.clone(), Change::All(restored)).await?;
        }
        if found.is_empty() {
            return Err(AccountError::conflict(
                Conflict::Mapped,
                "the synchronisation did not find the former entries",
                "Check that the connection works, and that its search base and filter include them.",
            ));
        }
        found.sort_by_key(|(_, new)| new.user().is_none());
        let pair = |(keep, new): &(AccountId, Arc<Account>)| LinkPair {
            keep: keep.0,
            other: new.id.0,
            takes_entry: true,
        };
        let pairs = found.iter().map(pair).collect();
        link(context, &LinkInput { pairs, dry_run: false }).await
    }

    fn new_account(&self, directory: &Directory, entry: &FormerEntry) -> Option<Arc<Account>> {
        let mut mapped =
            self.sources.iter().filter_map(|id| directory.mapped_account(*id, &entry.key));
        mapped.find(|account| match &account.origin {
            AccountOrigin::Mapped { source, dn, .. } => {
                *source == entry.source || is_same_entry(&entry.key, &entry.dn, dn)
            }
            AccountOrigin::Local => false,
        })
    }
}
