//! The rules for contacts. A private one does not exist for a user who may not see it.

use super::{Model, Result, allowed, applies};
use crate::{
    facts::{Item, Topic},
    script::{Folder, Place, Role},
};

#[derive(Clone, Copy)]
pub(super) struct Card {
    pub(super) at: Place,
    pub(super) topic: Topic,
    pub(super) is_private: bool,
}

impl Model {
    pub(super) fn save_card(&mut self, actor: Role, card: Card) -> Result {
        applies(card.at.folder == Folder::Contacts)?;
        if let Some(old) = self.cards.insert(card.topic.id, card) {
            applies(old.at == card.at && self.may_read_card(actor, &old))?;
        }
        self.check_writable(actor, card.at)?;
        allowed(self.may_read_card(actor, &card))
    }

    pub(super) fn may_read_card(&self, user: Role, card: &Card) -> bool {
        self.may_read(user, card.at, card.is_private)
    }

    pub(super) fn cards_in(&self, user: Role, at: Place) -> Vec<Item> {
        let shown = self.cards.values().filter(|one| one.at == at && self.may_read_card(user, one));
        shown.map(|one| Item::Card(one.topic)).collect()
    }

    pub(crate) fn all_cards(&self) -> Vec<(u32, Place)> {
        self.cards.values().map(|one| (one.topic.id, one.at)).collect()
    }
}
