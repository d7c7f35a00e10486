//! Quota accounting and enforcement: tracks the usage of a mailbox, and refuses items that would
//! exceed its limits.

use std::collections::{HashMap, hash_map::Entry};

use super::{ApplyContext, OperationError};
use crate::{
    Refusal, Request,
    rows::{FolderRow, ItemRow, MailboxRow},
};

impl ApplyContext<'_> {
    pub(super) fn check_quota(
        &self,
        mailbox: &MailboxRow,
        bytes: u64,
        items: u64,
    ) -> Result<(), OperationError> {
        if mailbox.would_exceed_quota(bytes, items) {
            return Err(Refusal::OverQuota(vec![mailbox.id]).into());
        }
        Ok(())
    }

    pub(super) fn check_items_quota(
        &self,
        mailbox: &MailboxRow,
        items: &[ItemRow],
    ) -> Result<(), OperationError> {
        let size = items.iter().map(|item| u64::from(item.size)).sum();
        self.check_quota(mailbox, size, items.len() as u64)
    }

    /// Like [`Self::check_items_quota`], for messages that are already in the mailbox. Their bodies
    /// are stored once, so a mailbox that is over quota is limited by the number of copies instead.
    pub(super) fn check_copy_quota(
        &self,
        mailbox: &MailboxRow,
        items: &[ItemRow],
    ) -> Result<(), OperationError> {
        if self.check_items_quota(mailbox, items).is_ok() {
            return Ok(());
        }
        let mut copies = HashMap::new();
        for item in items {
            let copies = match copies.entry(item.body) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(self.mailbox_references(mailbox.row, item.body)?),
            };
            *copies += 1;
            if *copies > i64::from(Request::MAX_COPIES) {
                return Err(Refusal::OverQuota(vec![mailbox.id]).into());
            }
        }
        Ok(())
    }
}

impl MailboxRow {
    /// Adds items of a folder to the quota usage, unless the folder is hidden.
    pub(crate) fn add_usage(&mut self, folder: &FolderRow, bytes: u64, items: u64) {
        if !folder.folder.purpose.is_hidden() {
            self.usage.bytes += bytes;
            self.usage.items += items;
        }
    }

    /// Subtracts items of a folder from the quota usage, unless the folder is hidden.
    pub(crate) fn subtract_usage(&mut self, folder: &FolderRow, bytes: u64, items: u64) {
        if !folder.folder.purpose.is_hidden() {
            self.usage.bytes = self.usage.bytes.saturating_sub(bytes);
            self.usage.items = self.usage.items.saturating_sub(items);
        }
    }

    /// Returns whether the additional bytes and items would exceed the quota.
    pub(crate) fn would_exceed_quota(&self, bytes: u64, items: u64) -> bool {
        let above = |limit: Option<u64>, sum: u64| limit.is_some_and(|limit| sum > limit);
        above(self.quota.bytes, self.usage.bytes.saturating_add(bytes))
            || above(self.quota.items, self.usage.items.saturating_add(items))
    }
}
