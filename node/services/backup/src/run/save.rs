//! Saves one mailbox incrementally, reading only what has changed since the previous restore point.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use posthouse_store::{
    BodyHash, Folder, FolderState, FolderUse, MailboxState, MovedEmail, MovedItem, ObjectRow, Uid,
    UidSet,
};

use super::{Run, label};
use crate::{
    Address, BackupError, Piece, Result, SavedFolder, SavedItem, SavedMailbox, Whose,
    file::of_point::portions,
    mailbox::{Changes, Index, Source},
    repository::{
        pack::{Blob, PackId, Sort},
        point::{MailboxList, TrailPart, each_once},
    },
};

/// The age after which stores have deleted a row of the mailbox audit log.
const TRAIL: u64 = (posthouse_store::Trace::DAYS + 2) * 86_400_000;

/// The new and changed items of one folder segment.
#[derive(Default)]
struct News {
    items: Vec<MovedItem>,
    objects: Vec<ObjectRow>,
    emails: Vec<MovedEmail>,
}

/// The previous restore point is unreadable or inconsistent with the store, so the mailbox must be
/// read in full.
struct Unfit;

/// Returns a hash that stays the same as long as the mailbox is unchanged.
fn print(state: &MailboxState, folders: &[&FolderState]) -> Result<[u8; 32]> {
    let bytes = postcard::to_stdvec(&(state, folders)).map_err(BackupError::storage)?;
    Ok(*blake3::hash(&bytes).as_bytes())
}

impl Run<'_> {
    /// Saves a mailbox. Returns `None` if it does not exist.
    pub(super) async fn save(
        &mut self,
        source: &Source<'_>,
        whose: &Whose,
        before: Option<&SavedMailbox>,
    ) -> Result<Option<SavedMailbox>> {
        if let Some(before) = before {
            let Some((state, folders)) = source.outline().await? else { return Ok(None) };
            let now = print(&state, &folders.iter().collect::<Vec<_>>())?;
            if before.print == Some(now) && !self.is_hurt(&before.packs) {
                return Ok(Some(SavedMailbox { whose: whose.clone(), ..before.clone() }));
            }
            if let Ok(folders) = self.read_list(before.list).await?
                && let Ok(saved) = self.save_changes(source, whose, folders).await?
            {
                return Ok(saved);
            }
        }
        let saved = self.save_changes(source, whose, MailboxList::default()).await?;
        saved.map_err(|Unfit| BackupError::unavailable("its lists contradict each other"))
    }

    fn is_hurt(&self, packs: &[PackId]) -> bool {
        packs.iter().any(|pack| self.hurt.contains(pack))
    }

    async fn read_list<T: serde::de::DeserializeOwned>(
        &mut self,
        list: Address,
    ) -> Result<Result<T, Unfit>> {
        match self.repository.read_list(list).await {
            Ok(list) => Ok(Ok(list)),
            Err(BackupError::Lost(_)) => {
                // Otherwise an identical manifest would be deduplicated against the damaged one.
                self.packer.known.forget(list.pack).await?;
                if !self.hurt.contains(&list.pack) {
                    self.repository.note_damage(list.pack);
                }
                Ok(Err(Unfit))
            }
            Err(error) => Err(error),
        }
    }

    async fn save_changes(
        &mut self,
        source: &Source<'_>,
        whose: &Whose,
        MailboxList { folders: before, trail }: MailboxList,
    ) -> Result<Result<Option<SavedMailbox>, Unfit>> {
        let known = before.iter().map(|one| (one.state.folder.id, one.state.folder.clone()));
        let known = known.collect();
        let Some(Index { state, folders }) = source.index(&known).await? else {
            return Ok(Ok(None));
        };
        let mut before: HashMap<_, _> =
            before.into_iter().map(|one| (one.state.folder.id, one)).collect();
        let (mut saved, mut is_all) = (Vec::new(), true);
        for (state, changes) in folders {
            let is_new = changes.as_ref().is_some_and(|changes| changes.since.is_none());
            let before = before.remove(&state.folder.id).filter(|_| !is_new);
            let (properties, pieces) =
                before.map(|one| (one.properties, one.pieces)).unwrap_or_default();
            let properties =
                changes.as_ref().map_or(properties, |new| new.objects.properties.clone());
            let Ok(pieces) =
                self.save_folder(source, whose, &state.folder, changes, pieces).await?
            else {
                return Ok(Err(Unfit));
            };
            let count: u32 = pieces.iter().map(|piece| piece.count).sum();
            let bytes: u64 = pieces.iter().map(|piece| piece.bytes).sum();
            if (count, bytes) != (state.folder.exists, state.folder.size) {
                if !is_new {
                    return Ok(Err(Unfit));
                }
                is_all = false;
            }
            saved.push(SavedFolder { state, properties, pieces });
        }
        let trail = self.save_trail(source, trail).await?;
        let whole = MailboxList { folders: saved, trail };
        let (list, saved) = (self.packer.list(&whole).await?, &whole.folders);
        let own = whole.trail.iter().map(|part| part.list.pack).chain([list.pack]);
        let pieces = || saved.iter().flat_map(|folder| &folder.pieces);
        let now = print(&state, &saved.iter().map(|one| &one.state).collect::<Vec<_>>())?;
        Ok(Ok(Some(SavedMailbox {
            id: source.mailbox,
            whose: whose.clone(),
            messages: pieces().map(|piece| u64::from(piece.count)).sum(),
            bytes: pieces().map(|piece| piece.bytes).sum(),
            state,
            list,
            print: is_all.then_some(now),
            packs: each_once(pieces().flat_map(|one| one.packs.iter().copied()).chain(own)),
        })))
    }

    /// Returns the unexpired chunks of the audit log, followed by newly saved ones.
    async fn save_trail(
        &mut self,
        source: &Source<'_>,
        mut parts: Vec<TrailPart>,
    ) -> Result<Vec<TrailPart>> {
        if parts.iter().any(|part| self.hurt.contains(&part.list.pack)) {
            parts.clear();
        }
        let (mut after, mut until) = (parts.last().map_or(0, |part| part.last.0), None);
        parts.retain(|part| part.last.1.0.saturating_add(TRAIL) > self.order.start.at.0);
        while let Some(rows) = source.trail(&mut after, &mut until).await? {
            let newest = rows.iter().map(|row| row.at).max().unwrap_or_default();
            parts.push(TrailPart { list: self.packer.list(&rows).await?, last: (after, newest) });
        }
        Ok(parts)
    }

    async fn save_folder(
        &mut self,
        source: &Source<'_>,
        whose: &Whose,
        folder: &Folder,
        changes: Option<Changes>,
        before: Vec<Piece>,
    ) -> Result<Result<Vec<Piece>, Unfit>> {
        let mut pieces: BTreeMap<_, _> = before.into_iter().map(|one| (one.span, one)).collect();
        let mut news: BTreeMap<u32, News> = BTreeMap::new();
        for piece in pieces.values().filter(|piece| self.is_hurt(&piece.packs)) {
            news.entry(piece.span).or_default();
        }
        let mut there = None;
        if let Some(changes) = changes {
            let mut counts: BTreeMap<u32, u32> = BTreeMap::new();
            for uid in changes.there.iter() {
                *counts.entry(Piece::of(uid)).or_default() += 1;
            }
            pieces.retain(|span, _| counts.contains_key(span));
            // A changed item count is the only sign of a deletion.
            for piece in
                pieces.values().filter(|piece| counts.get(&piece.span) != Some(&piece.count))
            {
                news.entry(piece.span).or_default();
            }
            let mut after = changes.beginning();
            while let Some(emails) = source.emails(folder, &mut after).await? {
                for email in emails {
                    news.entry(Piece::of(email.uid)).or_default().emails.push(email);
                }
            }
            for item in changes.items.into_values() {
                news.entry(Piece::of(item.uid)).or_default().items.push(item);
            }
            for row in changes.objects.rows {
                news.entry(Piece::of(row.uid)).or_default().objects.push(row);
            }
            there = Some(changes.there);
        }
        for (span, news) in news {
            let mut old: Vec<SavedItem> = match pieces.remove(&span) {
                Some(piece) => match self.read_list(piece.list).await? {
                    Ok(items) => items,
                    Err(unfit) => return Ok(Err(unfit)),
                },
                None => Vec::new(),
            };
            old.retain(|one| there.as_ref().is_none_or(|there| there.contains(one.item.uid)));
            let items = self.save_items(source, whose, folder, old, news).await?;
            if !items.is_empty() {
                let list = self.packer.list(&items).await?;
                let packs = each_once(items.iter().map(|one| one.pack).chain([list.pack]));
                let bytes = items.iter().map(|one| u64::from(one.item.size)).sum();
                pieces.insert(span, Piece { span, count: items.len() as u32, bytes, list, packs });
            }
        }
        Ok(Ok(pieces.into_values().collect()))
    }

    /// Returns the current items of a segment after storing their bodies in packs. Items that were
    /// deleted in the meantime are omitted.
    async fn save_items(
        &mut self,
        source: &Source<'_>,
        whose: &Whose,
        folder: &Folder,
        old: Vec<SavedItem>,
        news: News,
    ) -> Result<Vec<SavedItem>> {
        let mut all: BTreeMap<Uid, SavedItem> =
            old.into_iter().map(|one| (one.item.uid, one)).collect();
        let mut new = BTreeSet::new();
        for item in news.items {
            match all.get_mut(&item.uid).filter(|old| old.item.body == item.body) {
                Some(old) => old.item = item,
                None => {
                    let (from, subject, pack) = (String::new(), String::new(), PackId(0));
                    new.insert(item.uid);
                    all.insert(
                        item.uid,
                        SavedItem { item, from, subject, object: None, email: None, pack },
                    );
                }
            }
        }
        for row in news.objects {
            all.entry(row.uid).and_modify(|one| one.object = Some(row));
        }
        for email in news.emails {
            all.entry(email.uid).and_modify(|one| one.email = Some(email));
        }
        let envelopes = match folder.purpose.is_mail() && !new.is_empty() {
            true => source.envelopes(folder.id, UidSet::from_uids(new.iter().copied())).await,
            false => HashMap::new(),
        };
        let is_open =
            |one: &&SavedItem| new.contains(&one.item.uid) || self.hurt.contains(&one.pack);
        let open: Vec<_> = all.values().filter(is_open).map(|one| one.item.clone()).collect();
        let mut found = self.packer.find(open.iter().map(|item| item.body).collect()).await?;
        for some in portions(&open, |item| item.size) {
            // Recoverable items cannot be browsed in a restore point, so they need no label.
            let is_shown = folder.purpose != FolderUse::Bin;
            let lacks_label =
                |uid: Uid| is_shown && new.contains(&uid) && !envelopes.contains_key(&uid);
            let wanted =
                some.iter().filter(|one| !found.contains_key(&one.body) || lacks_label(one.uid));
            let wanted: HashSet<BodyHash> = wanted.map(|item| item.body).collect();
            let (bodies, damaged) = source.bodies(&wanted).await?;
            if let Some(error) = damaged {
                self.miss(&format!("{}, {}: {error}", whose.shown(), folder.name));
            }
            self.count_read(bodies.values().map(|body| body.0.len() as u64).sum());
            let mut mended: BTreeMap<PackId, Vec<Blob>> = BTreeMap::new();
            for MovedItem { uid, body: hash, .. } in some {
                let Some(one) = all.get_mut(uid) else { continue };
                let body = bodies.get(hash).map(|body| body.0.clone());
                if new.contains(uid) {
                    let label = envelopes.get(uid).map(label::of_envelope);
                    let label = label.or_else(|| body.as_deref().map(label::of_body));
                    (one.from, one.subject) = label.unwrap_or_default();
                }
                match (found.get(hash), body) {
                    (Some(pack), _) => one.pack = *pack,
                    (None, Some(body)) => {
                        match new.contains(uid) {
                            true => one.pack = self.packer.add(Sort::Bodies, *hash, body).await?,
                            false => mended.entry(one.pack).or_default().push((*hash, body)),
                        }
                        found.insert(*hash, one.pack);
                    }
                    (None, None) => drop(all.remove(uid)),
                }
            }
            for (pack, blobs) in mended {
                self.packer.send(pack, blobs).await?;
            }
        }
        Ok(all.into_values().collect())
    }
}
