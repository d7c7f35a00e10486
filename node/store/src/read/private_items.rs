//! Remembers which items of a mailbox are private. A message never changes and UIDs ascend, so each
//! item is classified once. Only a scheduling message can become private later, with its event.

use std::{collections::BTreeMap, sync::Arc};

use posthouse_mime::privacy::may_have_private_part;
use rusqlite::{Connection, params};

use super::{
    LruCache,
    private_events::{EventKey, PrivateEvents},
};
use crate::{
    Flags, Folder, FolderId, FolderScope, MailboxId, MessageStructure, ModSeq, Uid, UidSet,
    error::OperationError,
    rows::{FolderRow, ItemRow, cached, signed},
    stored_body::StoredBody,
    stored_structure,
};

/// The memory for the classifications of all mailboxes.
const CACHE_BYTES: usize = 16 << 20;
/// The approximate memory for one folder, without its UIDs.
const FOLDER_BYTES: usize = 100;
/// The number of messages that are classified together.
const BATCH_SIZE: usize = 128;

/// The classifications of recently read mailboxes. Cheap to clone.
#[derive(Clone)]
pub(crate) struct PrivateItemCache(pub(crate) LruCache<MailboxId, Arc<PrivateItems>>);

impl Default for PrivateItemCache {
    fn default() -> Self {
        Self(LruCache::new(CACHE_BYTES))
    }
}

/// The classification of one mailbox.
#[derive(Clone, Default)]
pub(crate) struct PrivateItems {
    /// The key is the folder's id and UIDVALIDITY.
    folders: BTreeMap<(FolderId, u32), ClassifiedItems>,
    events: PrivateEvents,
}

#[derive(Clone, Default)]
struct ClassifiedItems {
    /// All items up to this UID have been classified.
    last: Uid,
    /// The private items, including those that have been expunged since.
    private: UidSet,
    /// The other items that concern an event.
    scheduling: Vec<(Uid, EventKey)>,
    /// Those of `scheduling` whose event is private, with the modseq of the event.
    hidden_by_events: Vec<(Uid, ModSeq)>,
}

/// What the content of a message says about its privacy.
pub(crate) enum Classification {
    Private,
    /// The message is private only if one of these events is.
    Open(Vec<EventKey>),
}

/// What must be recorded before a request can be executed.
pub(crate) enum Pending {
    Items(UnclassifiedBatch),
    Events(PrivateEvents),
}

/// The next items of a folder that have not been classified.
pub(crate) struct UnclassifiedBatch {
    pub(crate) folder: Folder,
    /// The UID up to which the folder is classified after this batch.
    pub(crate) last: Uid,
    pub(crate) items: Vec<UnclassifiedItem>,
}

pub(crate) struct UnclassifiedItem {
    pub(crate) uid: Uid,
    pub(crate) body: StoredBody,
    /// The header alone decides whether the message is private.
    pub(crate) is_header_enough: bool,
}

impl PrivateItems {
    fn get(&self, folder: &Folder) -> Option<&ClassifiedItems> {
        self.folders.get(&(folder.id, folder.uid_validity))
    }

    fn last_classified(&self, folder: &Folder) -> Uid {
        self.get(folder).map_or(0, |known| known.last)
    }

    /// Returns the UIDs that are private or have not been classified.
    pub(crate) fn hidden(&self, folder: &Folder) -> UidSet {
        let private = self.get(folder).into_iter().flat_map(|known| &known.private.0);
        let by_events = self.hidden_by_events(folder).iter().map(|(uid, _)| (*uid, *uid));
        let unclassified = (self.last_classified(folder).saturating_add(1), Uid::MAX);
        UidSet::from_ranges(private.copied().chain(by_events).chain([unclassified]))
    }

    /// Returns the hidden items that a viewer may have received earlier, each with a modseq by
    /// which it was hidden.
    pub(crate) fn hidden_by_events(&self, folder: &Folder) -> &[(Uid, ModSeq)] {
        self.get(folder).map(|known| known.hidden_by_events.as_slice()).unwrap_or_default()
    }

    /// Returns the highest modseq of a folder, counting the hiding of an item as a change.
    pub(crate) fn highest_modseq(&self, folder: &Folder) -> ModSeq {
        let hidden = self.hidden_by_events(folder).iter().map(|(_, modseq)| *modseq);
        hidden.fold(folder.highest_modseq, ModSeq::max)
    }

    /// Records the result of a batch. A concurrent request may already have done so.
    pub(crate) fn record(&mut self, folder: &Folder, last: Uid, items: Vec<(Uid, Classification)>) {
        let known = self.folders.entry((folder.id, folder.uid_validity)).or_default();
        let (classified, first_new) = (known.last, known.scheduling.len());
        for (uid, class) in items.into_iter().filter(|(uid, _)| *uid > classified) {
            match class {
                Classification::Private => known.private.push(uid),
                Classification::Open(events) => {
                    known.scheduling.extend(events.into_iter().map(|event| (uid, event)));
                }
            }
        }
        known.match_events(first_new, &self.events);
        known.last = classified.max(last);
    }

    pub(crate) fn record_events(&mut self, events: PrivateEvents) {
        for known in self.folders.values_mut() {
            known.hidden_by_events.clear();
            known.match_events(0, &events);
        }
        self.events = events;
    }

    pub(crate) fn size(&self) -> usize {
        let of_folder = |known: &ClassifiedItems| {
            FOLDER_BYTES
                + size_of_val(known.private.0.as_slice())
                + size_of_val(known.scheduling.as_slice())
        };
        self.folders.values().map(of_folder).sum::<usize>() + self.events.size()
    }

    /// Returns `None` if all items in these folders have been classified, and the events on which
    /// they depend are current.
    pub(crate) fn pending(
        &self,
        db: &Connection,
        mailbox: MailboxId,
        scope: &FolderScope,
    ) -> Result<Option<Pending>, OperationError> {
        let rows = FolderRow::all(db, &super::mailbox(db, mailbox)?)?.into_iter();
        let folders: Vec<Folder> = rows.map(|row| row.folder).filter(Folder::is_present).collect();
        let mut needs_events = false;
        for folder in folders.iter().filter(|one| one.purpose.is_mail() && scope.contains(one.id)) {
            let classified = self.last_classified(folder);
            let highest = folder.uid_next.saturating_sub(1);
            if classified < highest {
                let items = items_after(db, folder.id, classified)?;
                let last = items.get(BATCH_SIZE - 1).map_or(highest, |item| item.uid);
                let batch = UnclassifiedBatch { folder: folder.clone(), last, items };
                return Ok(Some(Pending::Items(batch)));
            }
            needs_events |= self.get(folder).is_some_and(|known| !known.scheduling.is_empty());
        }
        Ok(if needs_events { self.events.reload(db, &folders)?.map(Pending::Events) } else { None })
    }

    /// Subtracts the hidden items from the counters of a folder.
    pub(crate) fn subtract_from(
        &self,
        db: &Connection,
        folder: &mut Folder,
    ) -> Result<(), OperationError> {
        let columns = ItemRow::COLUMNS;
        let sql = format!("SELECT {columns} FROM items WHERE folder = ? AND uid BETWEEN ? AND ?");
        let mut statement = cached(db, &sql)?;
        let id = signed(folder.id.0);
        folder.highest_modseq = self.highest_modseq(folder);
        for (first, last) in self.hidden(folder).0 {
            for item in statement.query_map(params![id, first, last], ItemRow::read)? {
                let item = item?;
                folder.exists = folder.exists.saturating_sub(1);
                folder.unseen = folder.unseen.saturating_sub(u32::from(!item.has(Flags::SEEN)));
                folder.deleted = folder.deleted.saturating_sub(u32::from(item.has(Flags::DELETED)));
                folder.size = folder.size.saturating_sub(u64::from(item.size));
            }
        }
        Ok(())
    }
}

impl ClassifiedItems {
    /// Adds the scheduling messages from the index `first` on to the hidden ones if their event is
    /// private.
    fn match_events(&mut self, first: usize, events: &PrivateEvents) {
        let new = self.scheduling.iter().skip(first);
        let hidden = new.filter_map(|(uid, event)| Some((*uid, events.modseq_of(*event)?)));
        self.hidden_by_events.extend(hidden);
    }
}

fn items_after(
    db: &Connection,
    folder: FolderId,
    after: Uid,
) -> Result<Vec<UnclassifiedItem>, OperationError> {
    let sql = "SELECT i.uid, i.body, s.bytes FROM items i LEFT JOIN structures s ON s.body = i.body
               WHERE i.folder = ? AND i.uid > ? ORDER BY i.uid LIMIT ?";
    let mut statement = cached(db, sql)?;
    let mut rows = statement.query(params![signed(folder.0), after, BATCH_SIZE as i64])?;
    let mut items = Vec::new();
    while let Some(row) = rows.next()? {
        let stored: Option<Vec<u8>> = row.get(2)?;
        let structure = stored
            .filter(|bytes| stored_structure::is_current(bytes))
            .and_then(|bytes| postcard::from_bytes::<MessageStructure>(&bytes).ok());
        items.push(UnclassifiedItem {
            uid: row.get(0)?,
            body: super::stored_body(db, row.get(1)?)?,
            is_header_enough: structure.is_some_and(|known| !may_have_private_part(&known.root)),
        });
    }
    Ok(items)
}
