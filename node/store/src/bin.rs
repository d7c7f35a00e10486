//! Recoverable items: deleted items stay in their mailbox for a retention period, hidden from all
//! protocols and exempt from the quota. See `docs/decisions/0025-the-bin-is-hidden-folders.md`.

use std::{fmt, str::FromStr};

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    BodyHash, EmailChange, Flags, FolderChange, FolderId, FolderUse, ObjectChange, Quota, Refusal,
    Request, StoreError, Summary, TrailPage, TrailQuestion, Uid, UidSet,
};

pub(crate) const DAY: u64 = 24 * 3600 * 1000;

/// The retention settings for the recoverable items of a mailbox, as configured in the directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keep {
    /// The retention period. 0 disables retention.
    pub days: u32,
    /// The mailbox is on hold: every deleted item is retained and nothing is purged.
    pub held: bool,
}

impl Keep {
    /// The maximum number of recoverable items. When any limit is exceeded, the oldest items are
    /// purged early.
    pub const MAX_ITEMS: u64 = 1_000_000;
    /// The maximum number of recovery folders. Each deleted folder takes one, and so do every 500
    /// deletions from one folder.
    pub const MAX_FOLDERS: u64 = 10_000;
    /// The factor by which a hold raises the limits. Beyond the raised limits, deletions are
    /// refused.
    pub const HELD: u64 = 10;

    /// Returns the maximum total size of the recoverable items in a mailbox with this quota.
    pub fn max_bytes(quota: Quota) -> u64 {
        const LEAST: u64 = if cfg!(test) { 1000 } else { 1 << 30 };
        quota.bytes.map_or(50 << 30, |bytes| bytes.saturating_mul(2).max(LEAST))
    }

    pub(crate) fn keeps(self) -> bool {
        self.days > 0 || self.held
    }

    /// Returns the time up to which deleted items have expired, or `None` if the mailbox is on
    /// hold.
    pub(crate) fn over(self, now: Timestamp) -> Option<Timestamp> {
        (!self.held).then(|| Timestamp(now.0.saturating_sub(u64::from(self.days) * DAY)))
    }
}

/// Identifies a recoverable item, written as `12-345`. The id survives a mailbox move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BinId {
    pub(crate) sack: FolderId,
    pub(crate) uid: Uid,
}

impl fmt::Display for BinId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.sack.0, self.uid)
    }
}

impl FromStr for BinId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (sack, uid) = text.split_once('-').unwrap_or((text, ""));
        Ok(Self { sack: FolderId(sack.parse()?), uid: uid.parse()? })
    }
}

/// Selects the recoverable items that meet all of these conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pick {
    /// Selects these items, including replaced ones. At most [`RecoverableFilter::MAX_ITEMS`] may
    /// be given, and unknown ids are skipped.
    pub items: Option<Vec<BinId>>,
    /// Selects items from the folder with this name or title, and from its deleted subfolders.
    pub folder: Option<String>,
    /// Selects items deleted at or after this time.
    pub since: Option<Timestamp>,
    /// Includes drafts that a newer version replaced, and objects that are now in another folder.
    pub replaced: bool,
}

impl Pick {
    /// The maximum number of items that one request selects by id or lists.
    pub const MAX: usize = 1000;
}

/// The folder from which an item was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The current or last full name, for use in [`RecoverableFilter::folder`].
    pub name: String,
    /// The display name. For a mail folder it equals `name`.
    pub title: String,
    /// The special use.
    pub purpose: FolderUse,
    /// The folder itself has been deleted.
    pub is_gone: bool,
}

/// A deleted item that can be recovered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binned {
    pub id: BinId,
    pub from: Origin,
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
    pub summary: Summary,
}

/// The totals of the recoverable items from one folder, excluding replaced items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinFolder {
    pub from: Origin,
    pub items: u64,
    /// The total size of the items in bytes.
    pub bytes: u64,
    /// The time of the most recent deletion.
    pub deleted: Timestamp,
}

/// A page of recoverable items, most recently deleted first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinPage {
    /// The items. A search may return few or none even if more pages follow.
    pub items: Vec<Binned>,
    /// The cursor for the next page, if there may be one.
    pub next: Option<(Timestamp, BinId)>,
}

/// The operations of [`Request::Recoverable`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BinQuestion {
    /// Lists recoverable items. Returns [`RecoverableResponse::Items`].
    Items {
        pick: Pick,
        /// Restricts the list to items with this text in the subject, sender or Message-ID, or
        /// anywhere in a small object.
        text: String,
        /// The [`RecoverablePage::next`] of the previous page.
        after: Option<(Timestamp, BinId)>,
        /// The page size, capped at [`RecoverableFilter::MAX_ITEMS`].
        limit: u32,
    },
    /// Lists the folders that have recoverable items. Returns [`RecoverableResponse::Folders`].
    Folders,
    /// Reads the audit log. Returns [`RecoverableResponse::AuditLog`].
    Trail(TrailQuestion),
    /// Finds the items that are known to have been in a mail folder since `before`. Returns
    /// [`RecoverableResponse::AgedItems`].
    EnteredBefore { folder: FolderId, before: Timestamp },
}

/// The operations of [`Request::ChangeRecoverable`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BinChange {
    /// Recovers a batch of items. Returns [`RecoverableResponse::Processed`].
    Recover {
        pick: Pick,
        /// An alternative destination. Messages go to the folder with this name, which is created
        /// if necessary. Objects go to the folder of their kind with this title, if one exists.
        to: Option<String>,
    },
    /// Purges a batch of items. Returns [`RecoverableResponse::Processed`].
    Erase(Pick),
    /// Purges a batch of expired items and audit records. Returns [`crate::Response::More`].
    Expire,
    /// Records that all current items of these folders have arrived by now. An empty list selects
    /// all folders.
    NoteEntries(Vec<FolderId>),
    /// Deletes a mail folder. Refused with [`Refusal::FolderInUse`] unless the folder is empty.
    RemoveEmpty(FolderId),
}

/// The result of recovering or purging items.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Taken {
    /// The number of items recovered or purged.
    pub items: u64,
    /// The titles of the first [`RecoveryResult::MAX_FOLDERS`] destination folders.
    pub folders: Vec<String>,
    /// The number of objects that were not recovered because their folder now has another object
    /// with the same UID.
    pub in_the_way: u64,
    /// The remaining items were not recovered because the mailbox is over quota.
    pub is_full: bool,
    /// Nothing was purged because the mailbox is on hold.
    pub is_held: bool,
    /// More items remain, so the caller must repeat the request.
    pub more: bool,
}

impl Taken {
    /// The maximum number of folders that a result lists.
    pub const NAMED: usize = 20;

    pub(crate) fn went_to(&mut self, title: String) {
        if self.folders.len() < Self::NAMED && !self.folders.contains(&title) {
            self.folders.push(title);
        }
    }
}

/// The items that arrived in a folder before a given time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entered {
    pub uids: UidSet,
    /// The total size of the items in bytes.
    pub bytes: u64,
}

/// The response to a request about recoverable items or the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BinAnswer {
    Items(BinPage),
    /// The folders, sorted by name.
    Folders(Vec<BinFolder>),
    Trail(TrailPage),
    Entered(Entered),
    Taken(Taken),
}

/// An error from an operation on recoverable items or the audit log.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BinError {
    /// The cluster level is below [`Request::RECOVERABLE_ITEMS_LEVEL`].
    #[error("there is no bin until all nodes run a release that knows it: update them")]
    TooEarly,
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Request {
    /// The minimum cluster level for recoverable items and the audit log.
    pub const BIN_LEVEL: u32 = 12;

    /// Returns the innermost request, without the audit and archive wrappers.
    pub fn inner(&self) -> &Self {
        match self {
            Self::Act { request, .. } | Self::Archived { request, .. } => request.inner(),
            request => request,
        }
    }

    pub(crate) fn inner_mut(&mut self) -> &mut Self {
        match self {
            Self::Act { request, .. } | Self::Archived { request, .. } => request.inner_mut(),
            request => request,
        }
    }

    /// Returns whether the request may create recoverable items.
    pub(crate) fn deletes(&self) -> bool {
        match self {
            Self::Expunge { .. } | Self::Remove { .. } | Self::DiscardFolder { .. } => true,
            Self::ChangeFolder { change, .. } => matches!(change, FolderChange::Discard { .. }),
            Self::ChangeEmails { change: EmailChange::Edit { edits, .. }, .. } => {
                edits.iter().any(|(_, edit)| matches!(edit, crate::Edit::Destroy))
            }
            Self::ChangeObjects { change, .. } => matches!(
                change,
                ObjectChange::Remove { .. }
                    | ObjectChange::Discard { .. }
                    | ObjectChange::Move { replace: true, .. }
            ),
            _ => false,
        }
    }

    /// Returns whether the request needs the actor and the retention settings.
    pub fn is_act(&self) -> bool {
        let moves = |edit: &crate::Edit| matches!(edit, crate::Edit::Update { to: Some(_), .. });
        self.deletes()
            || match self {
                Self::Move { .. } | Self::ChangeBin { .. } => true,
                Self::ChangeFolder { change, .. } => matches!(change, FolderChange::Rename { .. }),
                Self::ChangeEmails { change: EmailChange::Edit { edits, .. }, .. } => {
                    edits.iter().any(|(_, edit)| moves(edit))
                }
                _ => false,
            }
    }
}
