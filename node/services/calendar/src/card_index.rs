//! Caches the searchable text of an address book's cards, for autocompletion.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use posthouse_groupware::{Card, js::CardSearchText};
use posthouse_store::{FolderId, ObjectId, ObjectSelector};

use crate::{CalendarError, CalendarService, CollectionView};

const MAX_CACHED_CARDS: usize = 200_000;

/// The searchable text of an address book's cards, sorted by display name.
pub type CardIndex = Arc<Vec<(ObjectId, CardSearchText)>>;

/// The index of each folder with and without its private cards, and the folder state from which it
/// was built.
#[derive(Default)]
pub(crate) struct CardIndexCache(Mutex<HashMap<IndexKey, (String, CardIndex)>>);

/// A folder, and whether its private cards are omitted.
type IndexKey = (FolderId, bool);

impl CalendarService {
    /// Returns the index of an address book. The cards are read only if the folder has changed.
    pub async fn card_index(
        self: &Arc<Self>,
        view: &CollectionView,
    ) -> Result<CardIndex, CalendarError> {
        let key = (view.folder.id, view.hides_private_cards());
        let state = format!("{}-{}", view.folder.validity, view.folder.modseq);
        let cached = self.state.card_indexes.0.lock().get(&key).cloned();
        if let Some((_, index)) = cached.filter(|(cached, _)| *cached == state) {
            return Ok(index);
        }
        let read =
            self.fold_objects(view, (ObjectSelector::All, true), Vec::new(), |_, all, object| {
                let card = Card::parse(object.content.as_deref().unwrap_or_default());
                all.extend(card.map(|card| (object.row.id, CardSearchText::from_card(&card))));
                Ok::<_, CalendarError>(())
            });
        let mut all: Vec<(ObjectId, CardSearchText)> = read.await?;
        all.sort_by(|one, other| one.1.sort_key().cmp(other.1.sort_key()));
        let (index, mut cache) = (Arc::new(all), self.state.card_indexes.0.lock());
        if cache.values().map(|(_, index)| index.len() + 16).sum::<usize>() > MAX_CACHED_CARDS {
            cache.clear();
        }
        cache.insert(key, (state, index.clone()));
        Ok(index)
    }
}
