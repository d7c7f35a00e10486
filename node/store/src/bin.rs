//! The bin: what was deleted stays in its mailbox for a while, where no protocol sees it and no quota counts it.
//! See `docs/decisions/0025-the-bin-is-hidden-folders.md`.

use std::{fmt, str::FromStr};

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    BodyHash, EmailChange, Flags, FolderChange, FolderId, FolderUse, ObjectChange, Quota, Refusal,
    Request, StoreError, Summary, TrailPage, TrailQuestion, Uid, UidSet,
};

/// Milliseconds of a day.
pub(crate) const DAY: u64 = 24 * 3600 * 1000;

/// What the directory says about the bin of a mailbox.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keep {
    /// For how long it keeps things; 0: not at all.
    pub days: u32,
    /// A hold covers the mailbox: everything goes into the bin, and nothing is erased there.
    pub held: bool,
}

impl Keep {
    /// Most items in a bin. Beyond any of the bounds the oldest ones go before their time.
    pub const MAX_ITEMS: u64 = 1_000_000;
    /// Most deleted folders in a bin; every 500 deletions from one folder count as one, too.
    pub const MAX_FOLDERS: u64 = 10_000;
    /// Under a hold the bounds are so many times as high, and beyond them nothing can be deleted.
    pub const HELD: u64 = 10;

    /// Most bytes in the bin of a mailbox with this quota.
    pub fn max_bytes(quota: Quota) -> u64 {
        const LEAST: u64 = if cfg!(test) { 1000 } else { 1 << 30 };
        quota.bytes.map_or(50 << 30, |bytes| bytes.saturating_mul(2).max(LEAST))
    }

    pub(crate) fn keeps(self) -> bool {
        self.days > 0 || self.held
    }

    /// What was deleted up to then has had its time.
    pub(crate) fn over(self, now: Timestamp) -> Option<Timestamp> {
        (!self.held).then(|| Timestamp(now.0.saturating_sub(u64::from(self.days) * DAY)))
    }
}

/// An item in a bin; written `12-345`. Stays when the mailbox moves.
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

/// Which items of a bin: those of which all of this is true.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pick {
    /// These, [`Pick::MAX`] at most, replaced ones too. What is not in the bin is passed over.
    pub items: Option<Vec<BinId>>,
    /// From the folder of this name or title, or from a deleted one below it.
    pub folder: Option<String>,
    /// Deleted then or later.
    pub since: Option<Timestamp>,
    /// Also drafts that a newer one has replaced, and objects that are in another folder now.
    pub replaced: bool,
}

impl Pick {
    /// Most items that are named, or listed, at once.
    pub const MAX: usize = 1000;
}

/// The folder that something was deleted from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// Its full name, for [`Pick::folder`]: the present one, or the last one.
    pub name: String,
    /// What people call it: of a folder of mail the same.
    pub title: String,
    /// What it is for.
    pub purpose: FolderUse,
    /// It was deleted itself.
    pub is_gone: bool,
}

/// An item in a bin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binned {
    /// Its id.
    pub id: BinId,
    /// Where it was.
    pub from: Origin,
    /// When it was deleted.
    pub deleted: Timestamp,
    /// By whom: [`crate::Actor::name`].
    pub by: String,
    /// See [`Pick::replaced`].
    pub is_replaced: bool,
    /// The flags that it comes back with.
    pub flags: Flags,
    /// INTERNALDATE.
    pub received: Timestamp,
    /// Size in bytes.
    pub size: u32,
    /// Its bytes.
    pub body: BodyHash,
    /// Of a message; empty for an object.
    pub summary: Summary,
}

/// What a bin has of one folder, without what was replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinFolder {
    /// The folder.
    pub from: Origin,
    /// Number of items.
    pub items: u64,
    /// Sum of their sizes in bytes.
    pub bytes: u64,
    /// When something was deleted last.
    pub deleted: Timestamp,
}

/// A page of a bin, what was deleted last first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinPage {
    /// The items. A search may give few or none and still go on.
    pub items: Vec<Binned>,
    /// There may be more behind this place.
    pub next: Option<(Timestamp, BinId)>,
}

/// What [`Request::Bin`] asks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BinQuestion {
    /// → [`BinAnswer::Items`].
    Items {
        /// Which.
        pick: Pick,
        /// Only those with this in subject, sender or Message-ID, or anywhere in a small object.
        text: String,
        /// [`BinPage::next`].
        after: Option<(Timestamp, BinId)>,
        /// At most so many, up to [`Pick::MAX`].
        limit: u32,
    },
    /// → [`BinAnswer::Folders`].
    Folders,
    /// → [`BinAnswer::Trail`].
    Trail(TrailQuestion),
    /// Items that are known to have been in a folder of mail since then → [`BinAnswer::Entered`].
    EnteredBefore {
        /// Where.
        folder: FolderId,
        /// Since when.
        before: Timestamp,
    },
}

/// What [`Request::ChangeBin`] does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BinChange {
    /// Takes a portion out of the bin and puts it back → [`BinAnswer::Taken`].
    Recover {
        /// Which.
        pick: Pick,
        /// Not where they were: messages into the folder of this name, which is made if need be; objects into the folder of
        /// their kind with this title, if there is one.
        to: Option<String>,
    },
    /// Erases a portion → [`BinAnswer::Taken`].
    Erase(Pick),
    /// Erases a portion of what has had its time, of the trail too → [`crate::Response::More`].
    Expire,
    /// Notes that all items of these folders are in them by now; none: of all folders.
    NoteEntries(Vec<FolderId>),
    /// Removes a folder of mail; [`Refusal::FolderInUse`] unless it is empty.
    RemoveEmpty(FolderId),
}

/// What has left a bin.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Taken {
    /// Number of items.
    pub items: u64,
    /// Titles of the folders that they went to, the first [`Taken::NAMED`].
    pub folders: Vec<String>,
    /// Objects that stay in the bin, as their folder has another one with their UID by now.
    pub in_the_way: u64,
    /// The rest stays in the bin: the mailbox is full.
    pub is_full: bool,
    /// Nothing is erased: a hold covers the mailbox.
    pub is_held: bool,
    /// Ask again.
    pub more: bool,
}

impl Taken {
    /// Most folders that are named.
    pub const NAMED: usize = 20;

    pub(crate) fn went_to(&mut self, title: String) {
        if self.folders.len() < Self::NAMED && !self.folders.contains(&title) {
            self.folders.push(title);
        }
    }
}

/// Items that have been in a folder for some time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entered {
    /// Which.
    pub uids: UidSet,
    /// Sum of their sizes in bytes.
    pub bytes: u64,
}

/// Answers about a bin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BinAnswer {
    /// Items.
    Items(BinPage),
    /// Folders by name.
    Folders(Vec<BinFolder>),
    /// Who moved or deleted.
    Trail(TrailPage),
    /// Old items.
    Entered(Entered),
    /// What has left.
    Taken(Taken),
}

/// Why there is no answer about a bin.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BinError {
    /// The level of the cluster is below [`Request::BIN_LEVEL`].
    #[error("there is no bin until all nodes run a release that knows it: update them")]
    TooEarly,
    /// See there.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// See there.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Request {
    /// Level of the cluster from which on there are a bin and a trail.
    pub const BIN_LEVEL: u32 = 12;

    /// The request itself, without what is wrapped around it.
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

    /// Whether it may put something into the bin.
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

    /// Whether it matters who asks for it, and what the bin keeps.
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
