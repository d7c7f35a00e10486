//! Applies changes in the source to messages that have already been imported. Each step is
//! idempotent, so it is recorded in the ledger after it has been applied.

use std::collections::{BTreeMap, HashMap};

use posthouse_import::Entry;
use posthouse_store::{FlagChange, Flags, FolderId, Request, Response, Uid, UidSet};

use super::{Mail, Missing, There, flags};
use crate::{
    here::{Fault, refusal},
    ledger::{Brought, Hash, Note, short},
    run::FEW,
};

/// Maximum number of messages in one store request.
const PORTION: usize = 1000;

/// Returns the flags that `one` has and `other` lacks.
fn beyond(one: &Flags, other: &Flags) -> (u8, Vec<String>) {
    let is_new = |word: &&String| !other.keywords.iter().any(|it| it.eq_ignore_ascii_case(word));
    (one.system & !other.system, one.keywords.iter().filter(is_new).cloned().collect())
}

impl Mail<'_> {
    /// Applies flag changes from the source. Only the difference is applied, so that local flag
    /// changes are preserved.
    pub(super) async fn follow_flags<'e>(
        &mut self,
        shelf: Hash,
        entries: impl IntoIterator<Item = &'e Entry>,
    ) -> Result<(), Fault> {
        let (run, mut notes) = (self.visit.run, Vec::new());
        let mut changes = BTreeMap::<_, Vec<Uid>>::new();
        for entry in entries {
            let Some(before) = self.known(shelf, entry).filter(|it| it.is_ours) else { continue };
            let (now, (folder, uid)) = (flags(entry), before.place);
            if now == before.flags {
                continue;
            }
            for (adds, which) in
                [(false, beyond(&before.flags, &now)), (true, beyond(&now, &before.flags))]
            {
                if which != (0, Vec::new()) && self.ours.contains_key(&folder) {
                    changes.entry((adds, folder, which)).or_default().push(uid);
                }
            }
            let brought = Brought { flags: now, ..before.clone() };
            notes.push(Note::Message(shelf, entry.key.clone(), Some(brought)));
        }
        for ((adds, folder, (system, keywords)), uids) in changes {
            for uids in uids.chunks(PORTION) {
                let request = Request::SetFlags {
                    mailbox: run.here.mailbox,
                    folder: FolderId(folder),
                    uids: UidSet::from_uids(uids.iter().copied()),
                    change: if adds { FlagChange::Add } else { FlagChange::Remove },
                    flags: Flags { system, keywords: keywords.clone() },
                    unchanged_since: None,
                };
                run.pace.store(0, run.here.ask(request)).await?;
            }
        }
        run.tally.followed(notes.len());
        for note in notes {
            self.ledger.note(note);
            self.ledger.ease().await?;
        }
        Ok(())
    }

    /// Removes and returns a missing message with this content hash, preferably one from the same
    /// folder.
    pub(super) fn turns_up(&mut self, shelf: Hash, hash: Hash) -> Option<Missing> {
        let all = self.missing.get_mut(&hash)?;
        let same = all.iter().rposition(|missing| missing.shelf == shelf);
        let found = all.swap_remove(same.or_else(|| all.iter().rposition(|it| it.is_sure))?);
        if all.is_empty() {
            self.missing.remove(&hash);
        }
        Some(found)
    }

    /// Handles messages that have a new key in the source. They are also moved locally, unless they
    /// were already moved or deleted locally.
    pub(super) async fn follow_moves(
        &mut self,
        there: &There<'_>,
        mut moved: Vec<(&Entry, Missing)>,
    ) -> Result<(), Fault> {
        let run = self.visit.run;
        let goes = |it: &Missing| run.follows && it.brought.is_ours && it.shelf != there.shelf;
        let mut from = BTreeMap::<u64, Vec<Uid>>::new();
        for (_, missing) in moved.iter().filter(|(_, missing)| goes(missing)) {
            from.entry(missing.brought.place.0).or_default().push(missing.brought.place.1);
        }
        let mut places = HashMap::new();
        for (folder, uids) in from {
            let target = self.target(there).await?;
            if folder == target.id.0 || !self.ours.contains_key(&folder) {
                continue;
            }
            // The target's messages are loaded before the move, or the moved messages would be
            // mistaken for messages from another source.
            self.others(target.id.0).await?;
            let (mailbox, uids) = (run.here.mailbox, UidSet::from_uids(uids));
            let request =
                Request::Move { mailbox, folder: FolderId(folder), uids, to: target.name };
            if let Response::Copied { uids, .. } = run.pace.store(0, run.here.ask(request)).await? {
                run.tally.followed(uids.len());
                places
                    .extend(uids.into_iter().map(|(old, new)| ((folder, old), (target.id.0, new))));
            }
        }
        for (entry, missing) in &mut moved {
            let target = self.linked(there.shelf).map(|ours| ours.id.0).filter(|_| goes(missing));
            let brought = &mut missing.brought;
            if let Some(place) = places.get(&brought.place) {
                brought.place = *place;
            } else if let Some(target) = target.filter(|target| *target != brought.place.0) {
                // An earlier run may have moved the message and ended before it could record that.
                let uid = self.others(target).await?.get_mut(&brought.hash).and_then(Vec::pop);
                brought.place = uid.map_or(brought.place, |uid| (target, uid));
            }
            self.ledger.note(Note::Message(missing.shelf, missing.key.clone(), None));
            self.ledger.note(Note::Message(there.shelf, entry.key.clone(), Some(brought.clone())));
        }
        if run.follows {
            let entries: Vec<&Entry> = moved.iter().map(|(entry, _)| *entry).collect();
            self.follow_flags(there.shelf, entries).await?;
        }
        Ok(())
    }

    /// Excludes from deletion the folders that have lost all their messages. Such a folder may be
    /// temporarily unavailable on the source server, and after the final run nothing would import
    /// it again.
    fn spare_emptied(&self, gone: &mut Vec<Missing>) {
        let mut emptied = BTreeMap::<Hash, usize>::new();
        gone.iter().for_each(|missing| *emptied.entry(missing.shelf).or_default() += 1);
        emptied.retain(|shelf, count| {
            let had = self.ledger.shelves.get(shelf).map(|it| it.messages.len());
            *count > FEW && had == Some(*count) && !self.bins.contains(shelf)
        });
        for (shelf, count) in &emptied {
            let folder = self.linked(*shelf).map_or("", |ours| &ours.name);
            let why = "they are gone there, but stay here: a last run empties no folder";
            self.visit.run.tally.remark(folder, &format!("all {count} messages"), why);
        }
        gone.retain(|missing| !emptied.contains_key(&missing.shelf));
    }

    /// Deletes the local copies of the messages that were not found in any source folder.
    pub(super) async fn remove_missing(&mut self) -> Result<(), Fault> {
        let (visit, run) = (self.visit, self.visit.run);
        let mut gone: Vec<_> = std::mem::take(&mut self.missing).into_values().flatten().collect();
        gone.retain(|missing| missing.may_go && !self.unread.contains(&missing.brought.size));
        let shelves = self.ledger.shelves.iter();
        let kept =
            shelves.filter(|(id, it)| it.link.origin == visit.origin && !self.bins.contains(id));
        let of = kept.map(|(_, shelf)| shelf.messages.len()).sum();
        let count = gone.iter().filter(|missing| !self.bins.contains(&missing.shelf)).count();
        if visit.is_too_much(count, of, "messages") {
            return Ok(());
        }
        if run.is_last {
            self.spare_emptied(&mut gone);
        }
        gone.sort_unstable_by_key(|missing| missing.brought.place);
        let folders = gone.chunk_by(|a, b| a.brought.place.0 == b.brought.place.0);
        for portion in folders.flat_map(|all| all.chunks(PORTION)).collect::<Vec<_>>() {
            let ours = portion.iter().map(|it| &it.brought).filter(|it| it.is_ours);
            let hashes: HashMap<Uid, Hash> = ours.map(|it| (it.place.1, it.hash)).collect();
            let folder = portion.first().map(|missing| FolderId(missing.brought.place.0));
            if let Some(folder) = folder.filter(|folder| self.ours.contains_key(&folder.0)) {
                // The hash is verified, so that no other message is deleted, whatever has happened
                // to the mailbox.
                let mut items =
                    run.here.items(folder, &UidSet::from_uids(hashes.keys().copied())).await?;
                items.retain(|item| hashes.get(&item.uid) == Some(&short(item.body)));
                let uids = UidSet::from_uids(items.iter().map(|item| item.uid));
                let request = Request::Remove { mailbox: run.here.mailbox, folder, uids };
                if refusal(run.pace.store(0, run.here.ask(request)).await)?.is_ok() {
                    run.tally.followed(items.len());
                }
            }
            for missing in portion {
                self.ledger.note(Note::Message(missing.shelf, missing.key.clone(), None));
            }
            self.ledger.ease().await?;
        }
        Ok(())
    }
}
