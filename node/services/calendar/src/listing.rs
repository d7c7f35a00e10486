//! Caches the searchable text of an address book's cards, for autocompletion.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use posthouse_groupware::{Card, js::Words};
use posthouse_store::{FolderId, ObjectId, Which};

use crate::{Fault, Place, Planner};

const MAX: usize = 200_000;

/// The searchable text of an address book's cards, sorted by display name.
pub type Listed = Arc<Vec<(ObjectId, Words)>>;

/// The index of each folder, with the folder state from which it was built.
#[derive(Default)]
pub(crate) struct Lists(Mutex<HashMap<FolderId, (String, Listed)>>);

impl Planner {
    /// Returns the index of an address book. The cards are read only if the folder has changed.
    pub async fn listed(self: &Arc<Self>, place: &Place) -> Result<Listed, Fault> {
        let (folder, state) =
            (&place.folder, format!("{}-{}", place.folder.validity, place.folder.modseq));
        let known = self.memory.lists.0.lock().get(&folder.id).cloned();
        if let Some((_, listed)) = known.filter(|(known, _)| *known == state) {
            return Ok(listed);
        }
        let read = self.objects(place, (Which::All, true), Vec::new(), |_, all, object| {
            let card = Card::parse(object.content.as_deref().unwrap_or_default());
            all.extend(card.map(|card| (object.row.id, Words::of(&card))));
            Ok::<_, Fault>(())
        });
        let mut all: Vec<(ObjectId, Words)> = read.await?;
        all.sort_by(|one, other| one.1.shown().cmp(other.1.shown()));
        let (listed, mut lists) = (Arc::new(all), self.memory.lists.0.lock());
        if lists.values().map(|(_, listed)| listed.len() + 16).sum::<usize>() > MAX {
            lists.clear();
        }
        lists.insert(folder.id, (state, listed.clone()));
        Ok(listed)
    }
}
