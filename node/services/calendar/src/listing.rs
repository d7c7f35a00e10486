//! What the cards of an address book are found by, kept at hand for whoever types a name.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use posthouse_groupware::{Card, js::Words};
use posthouse_store::{FolderId, ObjectId, Which};

use crate::{Fault, Place, Planner};

/// Most cards that are remembered.
const MAX: usize = 200_000;

/// The cards of an address book, in the order of their names.
pub type Listed = Arc<Vec<(ObjectId, Words)>>;

/// Each with the state of its folder.
#[derive(Default)]
pub(crate) struct Lists(Mutex<HashMap<FolderId, (String, Listed)>>);

impl Planner {
    /// Reads the cards only if one of them has changed.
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
