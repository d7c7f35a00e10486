//! Compares a folder in a restore point with the live folder.

use std::collections::{HashMap, VecDeque};

use posthouse_cluster::Timestamp;
use posthouse_store::{BodyHash, Flags, FolderId, ModSeq, Uid};

use super::RestoreMode;
use crate::SavedItem;

/// A message, event or contact in a live folder.
#[derive(Clone, Debug)]
pub(super) struct LiveItem {
    pub(super) uid: Uid,
    pub(super) modseq: ModSeq,
    pub(super) flags: Flags,
    pub(super) received: Timestamp,
    pub(super) size: u32,
    pub(super) body: BodyHash,
    /// The name and UID of an item that is not mail.
    pub(super) object: Option<(String, String)>,
}

/// The action required for a saved item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ItemAction {
    Same,
    Add,
    /// The item at this index of [`FolderDiff::live`] is reverted to the saved version.
    Change(usize),
}

/// The identity by which saved and live items are matched.
#[derive(PartialEq, Eq, Hash)]
enum ItemKey<'a> {
    Message(BodyHash, u64),
    Object(&'a str),
}

impl LiveItem {
    fn key(&self) -> ItemKey<'_> {
        match &self.object {
            Some((_, ident)) => ItemKey::Object(ident),
            None => ItemKey::Message(self.body, self.received.0),
        }
    }
}

fn key(saved: &SavedItem) -> ItemKey<'_> {
    match &saved.object {
        Some(row) => ItemKey::Object(&row.facts.ident),
        None => ItemKey::Message(saved.item.body, saved.item.received.0),
    }
}

/// The folders in which the live mailbox has each item. An item that was moved is not missing.
#[derive(Default)]
pub(super) struct Whereabouts(HashMap<Content, Vec<FolderId>>);

/// A client that moves a message by uploading it again does not keep its exact arrival time.
#[derive(PartialEq, Eq, Hash)]
enum Content {
    Message(BodyHash),
    Object(String),
}

impl Whereabouts {
    pub(super) fn add(&mut self, folder: FolderId, items: Vec<LiveItem>) {
        for LiveItem { object, body, .. } in items {
            let content = object.map_or(Content::Message(body), |(_, uid)| Content::Object(uid));
            self.0.entry(content).or_default().push(folder);
        }
    }

    /// Returns whether a folder other than `own` has the item.
    pub(super) fn is_elsewhere(&self, saved: &SavedItem, own: Option<FolderId>) -> bool {
        let content = match &saved.object {
            Some(row) => Content::Object(row.facts.ident.clone()),
            None => Content::Message(saved.item.body),
        };
        self.0.get(&content).is_some_and(|all| all.iter().any(|folder| Some(*folder) != own))
    }
}

pub(super) struct FolderDiff {
    pub(super) saved: Vec<SavedItem>,
    pub(super) live: Vec<LiveItem>,
    /// One action for each element of `saved`.
    pub(super) actions: Vec<ItemAction>,
    /// Whether each element of `live` must be removed.
    to_remove: Vec<bool>,
}

impl FolderDiff {
    /// Matches saved items with live items. Both lists must be in ascending UID order.
    ///
    /// `watermark` is the mailbox's highest modseq before the preview. Items that changed after it
    /// are neither modified nor removed, and nothing is removed unless `saved` is the whole folder.
    /// Duplicate messages are restored as duplicates. The earlier duplicate is matched first, so a
    /// resumed job finds the same items missing.
    pub(super) fn new(
        saved: Vec<SavedItem>,
        live: Vec<LiveItem>,
        (mode, is_whole_folder): (RestoreMode, bool),
        watermark: ModSeq,
    ) -> Self {
        let mut matched = vec![false; live.len()];
        // Items are matched by UID first, so that duplicates keep their own flags.
        let match_by_uid = |one: &SavedItem| {
            let at = live.binary_search_by_key(&one.item.uid, |live| live.uid).ok()?;
            live.get(at).filter(|live| live.modseq <= watermark && live.key() == key(one))?;
            *matched.get_mut(at)? = true;
            Some(at)
        };
        let mut partners: Vec<_> = saved.iter().map(match_by_uid).collect();
        let comparable = |key| match key {
            // A message that a client has moved away and back may have another arrival time.
            ItemKey::Message(body, _) if mode == RestoreMode::Missing => ItemKey::Message(body, 0),
            key => key,
        };
        let mut unmatched: HashMap<ItemKey<'_>, VecDeque<usize>> = HashMap::new();
        for (at, (one, _)) in
            live.iter().zip(&matched).enumerate().filter(|(_, (_, matched))| !**matched)
        {
            unmatched.entry(comparable(one.key())).or_default().push_back(at);
        }
        for (one, partner) in saved.iter().zip(&mut partners).filter(|(_, at)| at.is_none()) {
            *partner = unmatched.get_mut(&comparable(key(one))).and_then(VecDeque::pop_front);
            if let Some(matched) = partner.and_then(|at| matched.get_mut(at)) {
                *matched = true;
            }
        }
        let may_modify = |live: &LiveItem| mode == RestoreMode::Replace && live.modseq <= watermark;
        let action = |(one, partner): (&SavedItem, Option<usize>)| match partner
            .and_then(|at| Some((at, live.get(at)?)))
        {
            None => ItemAction::Add,
            Some((at, live)) if may_modify(live) && differs(one, live) => ItemAction::Change(at),
            Some(_) => ItemAction::Same,
        };
        let actions = saved.iter().zip(partners).map(action).collect();
        let to_remove =
            |(one, matched): (&LiveItem, bool)| is_whole_folder && !matched && may_modify(one);
        let to_remove = live.iter().zip(matched).map(to_remove).collect();
        drop(unmatched);
        Self { saved, live, actions, to_remove }
    }

    /// Returns the live items that are to be moved to recoverable items.
    pub(super) fn extra(&self) -> impl Iterator<Item = &LiveItem> {
        self.live
            .iter()
            .zip(&self.to_remove)
            .filter(|(_, to_remove)| **to_remove)
            .map(|(live, _)| live)
    }
}

fn differs(saved: &SavedItem, live: &LiveItem) -> bool {
    if saved.object.is_some() {
        return saved.item.body != live.body;
    }
    let keywords = |flags: &Flags| {
        let mut keywords: Vec<_> =
            flags.keywords.iter().map(|word| word.to_ascii_lowercase()).collect();
        keywords.sort_unstable();
        keywords
    };
    saved.item.flags.system != live.flags.system
        || keywords(&saved.item.flags) != keywords(&live.flags)
}
