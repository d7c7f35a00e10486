//! The results of the typed client. The variants of [`crate::Response`] document their fields.

use std::sync::Arc;

use crate::{FolderId, Item, ItemFlags, ModSeq, Object, ObjectId, Quota, Uid, UidSet, Usage};

/// The content of [`crate::Response::Quota`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaUsage {
    pub usage: Usage,
    pub quota: Quota,
}

/// The content of [`crate::Response::Uids`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FolderUids {
    pub uids: UidSet,
    pub modseq: ModSeq,
}

/// The content of [`crate::Response::Items`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemPage {
    pub items: Vec<Item>,
    pub more: bool,
}

impl ItemPage {
    /// Returns the UID after which the next page starts, or `None` on the last page.
    pub fn continues_after(&self) -> Option<Uid> {
        self.items.last().filter(|_| self.more).map(|item| item.uid)
    }
}

/// The content of [`crate::Response::Flags`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlagsPage {
    pub items: Vec<ItemFlags>,
    pub keyword_sets: Arc<Vec<Vec<String>>>,
    pub more: bool,
}

/// The content of [`crate::Response::Changes`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemChanges {
    pub changed: Vec<Item>,
    pub vanished: UidSet,
    pub modseq: ModSeq,
}

/// The content of [`crate::Response::Found`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchMatches {
    pub uids: UidSet,
    pub modseq: ModSeq,
}

/// The content of [`crate::Response::Appended`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Appended {
    pub folder: FolderId,
    pub uid_validity: u32,
    pub uids: Vec<Uid>,
}

/// The content of [`crate::Response::Flagged`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flagged {
    pub changed: Vec<Item>,
    pub conflicting: UidSet,
}

/// The content of [`crate::Response::Copied`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copied {
    pub uid_validity: u32,
    pub uids: Vec<(Uid, Uid)>,
}

/// The content of [`crate::Response::Expunged`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expunged {
    pub uids: UidSet,
    pub modseq: ModSeq,
}

/// The content of [`crate::Response::Objects`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectPage {
    pub objects: Vec<Object>,
    pub more: bool,
}

impl ObjectPage {
    /// Returns the name after which the next page starts, or `None` on the last page.
    pub fn continues_after(&self) -> Option<String> {
        self.objects.last().filter(|_| self.more).map(|object| object.row.name.clone())
    }
}

/// The content of [`crate::Response::ObjectChanges`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectChangePage {
    pub changed: Vec<Object>,
    pub removed: Vec<String>,
    pub modseq: ModSeq,
    pub more: bool,
}

/// The content of [`crate::Response::Stored`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredObject {
    pub id: ObjectId,
    pub modseq: ModSeq,
    pub schedule: ModSeq,
    pub is_new: bool,
}
