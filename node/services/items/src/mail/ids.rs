//! The ids by which clients name the messages of a folder.
//!
//! The id of a message is its UID, except that an edited draft keeps the UID of its first version.
//! Drafts are always looked up after the read that found their UIDs, so that a concurrent edit never
//! makes a later version appear as a message of its own.

use std::collections::BTreeMap;

use posthouse_cluster::Timestamp;
use posthouse_store::{EditedDraft, Item, ItemChanges, ItemParts, ModSeq, Uid, UidSet};

use crate::{ItemError, ItemSession, MailFolder, Result};

/// Edited drafts, each with its latest version unless it has left the folder.
pub struct EditedDrafts(Vec<(EditedDraft, Option<Item>)>);

impl EditedDrafts {
    /// Returns the id for one of the UIDs with which the drafts were looked up.
    pub fn id_of(&self, uid: Uid) -> Uid {
        let mut drafts = self.0.iter().map(|(draft, _)| draft);
        let found = drafts.find(|draft| draft.latest == uid || draft.intermediate.contains(uid));
        found.map_or(uid, |draft| draft.first)
    }

    /// Returns whether the content of any of the drafts has changed after `modseq`.
    pub fn has_edit_after(&self, modseq: ModSeq) -> bool {
        self.0.iter().any(|(draft, _)| draft.edited > modseq)
    }

    pub(crate) fn versions(&self) -> UidSet {
        UidSet::from_ranges(self.0.iter().flat_map(|(draft, _)| draft.versions().0))
    }

    pub(crate) fn existing(&self) -> impl Iterator<Item = (&EditedDraft, &Item)> {
        self.0.iter().filter_map(|(draft, item)| Some((draft, item.as_ref()?)))
    }
}

/// A message that is new or has changed.
pub struct ChangedMessage {
    pub id: Uid,
    pub item: Item,
    /// The time at which the first version arrived.
    pub created: Timestamp,
    /// Whether the content has changed.
    pub is_edited: bool,
}

/// The changes in a folder up to `modseq`, in ascending order of ids.
pub struct MessageChanges {
    pub changed: Vec<ChangedMessage>,
    pub vanished: UidSet,
    pub modseq: ModSeq,
}

impl MailFolder {
    /// Looks up the edited drafts that have or had a version among `uids`.
    pub async fn edited_drafts(&self, session: &ItemSession, uids: UidSet) -> Result<EditedDrafts> {
        if uids.is_empty() {
            return Ok(EditedDrafts(Vec::new()));
        }
        let client = session.store_client(self.mailbox());
        Ok(EditedDrafts(client.edited_drafts(self.folder.id, uids).await?))
    }

    /// Returns the id of the message that has this UID.
    pub async fn id_of(&self, session: &ItemSession, uid: Uid) -> Result<Uid> {
        Ok(self.edited_drafts(session, UidSet::from_uids([uid])).await?.id_of(uid))
    }

    /// Returns the latest UID for each id, whether or not its message still exists.
    pub async fn latest_uids(&self, session: &ItemSession, ids: &[Uid]) -> Result<Vec<Uid>> {
        let drafts = self.edited_drafts(session, UidSet::from_uids(ids.iter().copied())).await?;
        let latest: BTreeMap<_, _> =
            drafts.0.iter().map(|(draft, _)| (draft.first, draft.latest)).collect();
        Ok(ids.iter().map(|id| *latest.get(id).unwrap_or(id)).collect())
    }

    /// Returns the latest version of those messages that exist, by id.
    pub async fn items_by_id(
        &self,
        session: &ItemSession,
        ids: UidSet,
    ) -> Result<BTreeMap<Uid, Item>> {
        let client = session.store_client(self.mailbox());
        let items = client.items(self.folder.id, ids.clone(), ItemParts::default()).await?;
        let mut found: BTreeMap<_, _> = items.into_iter().map(|item| (item.uid, item)).collect();
        let missing = ids.minus(&UidSet::from_uids(found.keys().copied()));
        let drafts = self.edited_drafts(session, missing).await?;
        found.extend(drafts.existing().map(|(draft, item)| (draft.first, item.clone())));
        Ok(found)
    }

    pub async fn item_by_id(&self, session: &ItemSession, id: Uid) -> Result<Item> {
        let found = self.items_by_id(session, UidSet::from_uids([id])).await?;
        found.into_values().next().ok_or(ItemError::NoSuchItem)
    }

    /// Returns the changes after `since`, in which the edit of a draft is a change of one message.
    pub async fn changes_by_id(
        &self,
        session: &ItemSession,
        since: ModSeq,
    ) -> Result<MessageChanges> {
        let client = session.store_client(self.mailbox());
        let ItemChanges { changed, vanished, modseq } =
            client.changes(self.folder.id, since).await?;
        let mut affected = vanished.0.clone();
        affected.extend(changed.iter().map(|item| (item.uid, item.uid)));
        let drafts = self.edited_drafts(session, UidSet::from_ranges(affected)).await?;
        let versions = drafts.versions();
        let mut vanished = vanished.minus(&versions).0;
        let mut changed: Vec<_> = changed
            .into_iter()
            .filter(|item| !versions.contains(item.uid))
            .map(|item| ChangedMessage {
                id: item.uid,
                created: item.received,
                is_edited: false,
                item,
            })
            .collect();
        for (EditedDraft { first: id, created, edited, .. }, item) in drafts.0 {
            match item {
                Some(item) => {
                    changed.push(ChangedMessage { id, item, created, is_edited: edited > since })
                }
                None => vanished.push((id, id)),
            }
        }
        changed.sort_unstable_by_key(|message| message.id);
        Ok(MessageChanges { changed, vanished: UidSet::from_ranges(vanished), modseq })
    }
}
