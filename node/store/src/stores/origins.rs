//! Finds out from which folder a message was moved to Trash. The audit log has the moves of every
//! client, so nothing else needs to be stored.

use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use super::{RecoverableItemsError, Stores};
use crate::{
    AuditAction, AuditLogQuery, AuditRecord, FolderUse, MailboxId, MessageSummary,
    RecoverableChange, RecoverableFilter, RecoverableScope, RecoveryResult,
};

/// A message and the current name of the folder that holds it, or from which it was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FiledMessage {
    pub folder: String,
    pub summary: MessageSummary,
}

/// The state of a search through the audit log, from its newest record to its oldest.
struct OriginSearch<'a> {
    origins: HashMap<&'a FiledMessage, Option<String>>,
    /// The old and new names of the folders that were renamed after the current record, newest
    /// first.
    renames: Vec<(String, String)>,
}

impl OriginSearch<'_> {
    fn current_name(&self, name: String) -> String {
        self.renames.iter().rev().fold(name, |name, (old, new)| match name.strip_prefix(old) {
            Some(below) if below.is_empty() || below.starts_with('/') => format!("{new}{below}"),
            _ => name,
        })
    }

    fn read(&mut self, record: AuditRecord) {
        match (record.action, record.to, record.message) {
            (AuditAction::FolderMoved, Some(to), _) => self.renames.push((record.from, to)),
            (AuditAction::Moved, Some(to), Some(summary)) if to != record.from => {
                let moved = FiledMessage { folder: self.current_name(to), summary };
                let from = self.current_name(record.from);
                if let Some(origin @ None) = self.origins.get_mut(&moved) {
                    *origin = Some(from);
                }
            }
            _ => {}
        }
    }
}

impl Stores {
    /// Returns for each message the current name of the folder from which it was last moved to its
    /// folder, unless the audit log has no such move. That folder may have been deleted since.
    pub async fn origins(
        &self,
        mailbox: MailboxId,
        messages: &[FiledMessage],
    ) -> Result<Vec<Option<String>>, RecoverableItemsError> {
        let origins = messages.iter().map(|message| (message, None)).collect();
        let (mut search, mut after) = (OriginSearch { origins, renames: Vec::new() }, None);
        while search.origins.values().any(Option::is_none) {
            let query = AuditLogQuery { after, limit: u32::MAX, ..AuditLogQuery::default() };
            let page = self.audit_log(mailbox, query).await?;
            page.records.into_iter().for_each(|record| search.read(record));
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        Ok(messages.iter().map(|message| search.origins.get(message).cloned().flatten()).collect())
    }

    /// Like [`Self::recover_or_purge`] without a destination, but a message that was deleted from
    /// Trash returns to its origin, if that is known. `filter` must select items by id.
    pub async fn recover_to_origins(
        &self,
        mailbox: MailboxId,
        filter: RecoverableFilter,
        time_limit: Duration,
    ) -> Result<RecoveryResult, RecoverableItemsError> {
        let selected =
            self.all_recoverable_items(mailbox, RecoverableScope::Ordinary, &filter).await?;
        let (ids, messages): (Vec<_>, Vec<_>) = selected
            .into_iter()
            .filter(|item| item.from.purpose == FolderUse::Trash)
            .map(|item| (item.id, FiledMessage { folder: item.from.name, summary: item.summary }))
            .unzip();
        let mut by_origin = BTreeMap::<_, Vec<_>>::new();
        for (id, origin) in ids.into_iter().zip(self.origins(mailbox, &messages).await?) {
            if let Some(origin) = origin {
                by_origin.entry(origin).or_default().push(id);
            }
        }
        let mut changes = Vec::new();
        for (origin, ids) in by_origin {
            let filter = RecoverableFilter { items: Some(ids), ..RecoverableFilter::default() };
            changes.push(RecoverableChange::Recover { filter, to: Some(origin) });
        }
        changes.push(RecoverableChange::Recover { filter, to: None });
        let mut all = RecoveryResult::default();
        for change in changes {
            all = all.followed_by(self.recover_or_purge(mailbox, change, time_limit).await?);
            if all.more || all.is_over_quota {
                break;
            }
        }
        Ok(all)
    }
}
