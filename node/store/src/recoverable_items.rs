//! Recoverable items: deleted items stay in their mailbox for a retention period, hidden from all
//! protocols and exempt from the quota. See `docs/decisions/0025-the-bin-is-hidden-folders.md`.

use std::{fmt, str::FromStr};

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    AuditLogPage, AuditLogQuery, BodyHash, Flags, FolderId, FolderUse, Message, MessageSummary,
    Quota, Uid, UidSet, api::DAY_MILLIS,
};

/// The retention settings for the recoverable items of a mailbox, as configured in the directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedItemRetention {
    /// The retention period. 0 disables retention.
    pub days: u32,
    /// The mailbox is on hold: every deleted item is retained and nothing is purged.
    pub on_hold: bool,
}

impl DeletedItemRetention {
    /// The maximum number of recoverable items. When any limit is exceeded, the oldest items are
    /// purged early.
    pub const MAX_ITEMS: u64 = 1_000_000;
    /// The maximum number of recovery folders. Each deleted folder takes one, and so do every 500
    /// deletions from one folder.
    pub const MAX_FOLDERS: u64 = 10_000;
    /// The factor by which a hold raises the limits. Beyond the raised limits, deletions are
    /// refused.
    pub const HOLD_LIMIT_FACTOR: u64 = 10;

    /// Returns the maximum total size of the recoverable items in a mailbox with this quota.
    pub fn max_bytes(quota: Quota) -> u64 {
        const MIN_BYTES: u64 = if cfg!(test) { 1000 } else { 1 << 30 };
        quota.bytes.map_or(50 << 30, |bytes| bytes.saturating_mul(2).max(MIN_BYTES))
    }

    pub(crate) fn retains_items(self) -> bool {
        self.days > 0 || self.on_hold
    }

    /// Returns the time up to which deleted items have expired, or `None` if the mailbox is on
    /// hold.
    pub(crate) fn expiry_cutoff(self, now: Timestamp) -> Option<Timestamp> {
        (!self.on_hold).then(|| Timestamp(now.0.saturating_sub(u64::from(self.days) * DAY_MILLIS)))
    }
}

/// Identifies a recoverable item, written as `12-345`. The id survives a mailbox move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RecoverableItemId {
    pub(crate) recovery_folder: FolderId,
    pub(crate) uid: Uid,
}

impl fmt::Display for RecoverableItemId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.recovery_folder.0, self.uid)
    }
}

impl FromStr for RecoverableItemId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (recovery_folder, uid) = text.split_once('-').unwrap_or((text, ""));
        Ok(Self { recovery_folder: FolderId(recovery_folder.parse()?), uid: uid.parse()? })
    }
}

/// Selects the recoverable items that meet all of these conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoverableFilter {
    /// Selects these items, including replaced ones. At most [`RecoverableFilter::MAX_ITEMS`] may
    /// be given, and unknown ids are skipped.
    pub items: Option<Vec<RecoverableItemId>>,
    /// Selects items from the folder with this name or title, and from its deleted subfolders.
    pub folder: Option<String>,
    /// Selects items deleted at or after this time.
    pub since: Option<Timestamp>,
    /// Includes drafts that a newer version replaced, and objects that are now in another folder.
    pub include_replaced: bool,
}

impl RecoverableFilter {
    /// The maximum number of items that one request selects by id or lists.
    pub const MAX_ITEMS: usize = 1000;
}

/// The classes of items that a listing covers. Only ordinary items can be recovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecoverableScope {
    /// The items that the users of the mailbox may see.
    Ordinary,
    /// The items that [`RecoverableChange::SetRestricted`] has withheld from users.
    Restricted,
    /// Ordinary and restricted items.
    Deleted,
    /// Deleted items, and those that only a hold has preserved. The latter count as replaced.
    All,
}

/// The folder from which an item was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OriginalFolder {
    /// The current or last full name, for use in [`RecoverableFilter::folder`].
    pub name: String,
    /// The display name. For a mail folder it equals `name`.
    pub title: String,
    /// The special use.
    pub purpose: FolderUse,
    /// The folder itself has been deleted.
    pub is_deleted: bool,
}

/// A deleted item that can be recovered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoverableItem {
    pub id: RecoverableItemId,
    pub from: OriginalFolder,
    /// The time of the deletion.
    pub deleted: Timestamp,
    /// The [`crate::Actor::name`] of the actor who deleted the item.
    pub by: String,
    /// See [`RecoverableFilter::include_replaced`].
    pub is_replaced: bool,
    /// The flags that the item has after recovery.
    pub flags: Flags,
    /// INTERNALDATE.
    pub received: Timestamp,
    /// Size in bytes.
    pub size: u32,
    pub body: BodyHash,
    /// The summary of a message. It is empty for an object.
    pub summary: MessageSummary,
}

/// The totals of the recoverable items from one folder, excluding replaced items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoverableFolder {
    pub from: OriginalFolder,
    pub items: u64,
    /// The total size of the items in bytes.
    pub bytes: u64,
    /// The time of the most recent deletion.
    pub deleted: Timestamp,
}

/// A page of recoverable items, most recently deleted first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoverablePage {
    /// The items. A search may return few or none even if more pages follow.
    pub items: Vec<RecoverableItem>,
    /// The cursor for the next page, if there may be one.
    pub next: Option<(Timestamp, RecoverableItemId)>,
}

/// The operations of [`crate::Request::Recoverable`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RecoverableQuery {
    /// Lists ordinary recoverable items. Returns [`RecoverableResponse::Items`].
    Items {
        filter: RecoverableFilter,
        /// Restricts the list to items with this text in the subject, sender or Message-ID, or
        /// anywhere in a small object.
        text: String,
        /// The [`RecoverablePage::next`] of the previous page.
        after: Option<(Timestamp, RecoverableItemId)>,
        /// The page size, capped at [`RecoverableFilter::MAX_ITEMS`].
        limit: u32,
    },
    /// Lists the folders that have ordinary recoverable items. Returns
    /// [`RecoverableResponse::Folders`].
    Folders,
    /// Reads the audit log. Returns [`RecoverableResponse::AuditLog`].
    AuditLog(AuditLogQuery),
    /// Finds the items that are known to have been in a mail folder since `before`. Returns
    /// [`RecoverableResponse::AgedItems`].
    ArrivedBefore { folder: FolderId, before: Timestamp },
    /// Like [`Self::Items`], for any class of items.
    ItemsIn {
        scope: RecoverableScope,
        filter: RecoverableFilter,
        text: String,
        after: Option<(Timestamp, RecoverableItemId)>,
        limit: u32,
    },
}

/// The operations of [`crate::Request::ChangeRecoverable`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RecoverableChange {
    /// Recovers a batch of ordinary items. Returns [`RecoverableResponse::Processed`].
    Recover {
        filter: RecoverableFilter,
        /// An alternative destination. Messages go to the folder with this name, which is created
        /// if necessary. Objects go to the folder of their kind with this title, if one exists.
        to: Option<String>,
    },
    /// Purges a batch of items of any class. Returns [`RecoverableResponse::Processed`].
    Purge(RecoverableFilter),
    /// Purges a batch of expired items and audit records. Returns [`crate::Response::More`].
    Expire,
    /// Records that all current items of these folders have arrived by now. An empty list selects
    /// all folders.
    RecordArrivals(Vec<FolderId>),
    /// Deletes a mail folder. Refused with [`crate::Refusal::FolderInUse`] unless the folder is empty.
    RemoveEmpty(FolderId),
    /// Replaces the arrival and deletion times that lie in the future with the time of the call.
    ResetFutureStamps,
    /// Keeps a message that no folder receives, for a hold. A repetition has no effect.
    Preserve {
        /// The special use of the folder under which the message is listed. INBOX stands in for a
        /// missing folder.
        origin: FolderUse,
        message: Message,
    },
    /// Withholds up to [`RecoverableFilter::MAX_ITEMS`] items from users, or makes them ordinary
    /// again.
    SetRestricted { items: Vec<RecoverableItemId>, is_restricted: bool },
}

/// The result of recovering or purging items.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryResult {
    /// The number of items recovered or purged.
    pub items: u64,
    /// The titles of the first [`RecoveryResult::MAX_FOLDERS`] destination folders.
    pub folders: Vec<String>,
    /// The number of objects that were not recovered because their folder now has another object
    /// with the same UID.
    pub conflicts: u64,
    /// The remaining items were not recovered because the mailbox is over quota.
    pub is_over_quota: bool,
    /// Nothing was purged because the mailbox is on hold.
    pub is_on_hold: bool,
    /// More items remain, so the caller must repeat the request.
    pub more: bool,
}

impl RecoveryResult {
    /// The maximum number of folders that a result lists.
    pub const MAX_FOLDERS: usize = 20;

    /// Adds the result of the next batch.
    pub(crate) fn followed_by(mut self, mut batch: Self) -> Self {
        std::mem::take(&mut batch.folders).into_iter().for_each(|title| self.add_folder(title));
        Self { items: self.items + batch.items, folders: self.folders, ..batch }
    }

    pub(crate) fn add_folder(&mut self, title: String) {
        if self.folders.len() < Self::MAX_FOLDERS && !self.folders.contains(&title) {
            self.folders.push(title);
        }
    }
}

/// The items that arrived in a folder before a given time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgedItems {
    pub uids: UidSet,
    /// The total size of the items in bytes.
    pub bytes: u64,
}

/// The response to a request about recoverable items or the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecoverableResponse {
    Items(RecoverablePage),
    /// The folders, sorted by name.
    Folders(Vec<RecoverableFolder>),
    AuditLog(AuditLogPage),
    AgedItems(AgedItems),
    Processed(RecoveryResult),
}
