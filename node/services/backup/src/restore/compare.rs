//! Compares a folder in a restore point with the live folder.

use std::collections::{HashMap, VecDeque};

use posthouse_cluster::Timestamp;
use posthouse_store::{BodyHash, Flags, ModSeq, Uid};

use super::Way;
use crate::SavedItem;

/// A message, event or contact in a live folder.
#[derive(Clone, Debug)]
pub(super) struct Here {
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
pub(super) enum Fate {
    Same,
    Add,
    /// The item at this index of [`FolderDiff::live`] is reverted to the saved version.
    Change(usize),
}

/// The identity by which saved and live items are matched.
#[derive(PartialEq, Eq, Hash)]
enum Key<'a> {
    Message(BodyHash, u64),
    Object(&'a str),
}

impl Here {
    fn key(&self) -> Key<'_> {
        match &self.object {
            Some((_, ident)) => Key::Object(ident),
            None => Key::Message(self.body, self.received.0),
        }
    }
}

fn key(saved: &SavedItem) -> Key<'_> {
    match &saved.object {
        Some(row) => Key::Object(&row.facts.ident),
        None => Key::Message(saved.item.body, saved.item.received.0),
    }
}

pub(super) struct Both {
    pub(super) saved: Vec<SavedItem>,
    pub(super) here: Vec<Here>,
    /// One action for each element of `saved`.
    pub(super) fates: Vec<Fate>,
    /// Whether each element of `live` must be removed.
    goes: Vec<bool>,
}

impl Both {
    /// Matches saved items with live items. Both lists must be in ascending UID order.
    ///
    /// Items that changed after `watermark` are neither modified nor removed, and nothing is
    /// removed unless `saved` is the whole folder. Duplicate messages are restored as duplicates.
    /// The earlier duplicate is matched first, so a resumed job finds the same items missing.
    pub(super) fn of(
        saved: Vec<SavedItem>,
        here: Vec<Here>,
        (way, is_whole): (Way, bool),
        mark: ModSeq,
    ) -> Self {
        let mut taken = vec![false; here.len()];
        // Items are matched by UID first, so that duplicates keep their own flags.
        let itself = |one: &SavedItem| {
            let at = here.binary_search_by_key(&one.item.uid, |here| here.uid).ok()?;
            here.get(at).filter(|here| here.modseq <= mark && here.key() == key(one))?;
            *taken.get_mut(at)? = true;
            Some(at)
        };
        let mut partners: Vec<_> = saved.iter().map(itself).collect();
        let mut free: HashMap<Key<'_>, VecDeque<usize>> = HashMap::new();
        for (at, (one, _)) in here.iter().zip(&taken).enumerate().filter(|(_, (_, taken))| !**taken)
        {
            free.entry(one.key()).or_default().push_back(at);
        }
        for (one, partner) in saved.iter().zip(&mut partners).filter(|(_, at)| at.is_none()) {
            *partner = free.get_mut(&key(one)).and_then(VecDeque::pop_front);
            if let Some(taken) = partner.and_then(|at| taken.get_mut(at)) {
                *taken = true;
            }
        }
        let may_touch = |here: &Here| way == Way::Replace && here.modseq <= mark;
        let fate = |(one, partner): (&SavedItem, Option<usize>)| match partner
            .and_then(|at| Some((at, here.get(at)?)))
        {
            None => Fate::Add,
            Some((at, here)) if may_touch(here) && differs(one, here) => Fate::Change(at),
            Some(_) => Fate::Same,
        };
        let fates = saved.iter().zip(partners).map(fate).collect();
        let goes = |(one, taken): (&Here, bool)| is_whole && !taken && may_touch(one);
        let goes = here.iter().zip(taken).map(goes).collect();
        drop(free);
        Self { saved, here, fates, goes }
    }

    /// Returns the live items that are to be moved to recoverable items.
    pub(super) fn extra(&self) -> impl Iterator<Item = &Here> {
        self.here.iter().zip(&self.goes).filter(|(_, goes)| **goes).map(|(here, _)| here)
    }
}

fn differs(saved: &SavedItem, here: &Here) -> bool {
    if saved.object.is_some() {
        return saved.item.body != here.body;
    }
    let words = |flags: &Flags| {
        let mut words: Vec<_> =
            flags.keywords.iter().map(|word| word.to_ascii_lowercase()).collect();
        words.sort_unstable();
        words
    };
    saved.item.flags.system != here.flags.system || words(&saved.item.flags) != words(&here.flags)
}
