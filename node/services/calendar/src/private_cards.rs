//! Recognises private contacts by their content. The stored flag is not enough, because the cards
//! that earlier releases have stored lack it, also in backups and among the recoverable items.

use std::collections::HashMap;

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_groupware::is_private_card;
use posthouse_store::{
    BodyHash, CallError, MailboxId, Object, ObjectMetadata, Refusal, StoreError,
};

use crate::{CalendarError, CalendarService, CollectionView};

const MAX_CACHED_CARDS: usize = 200_000;
/// The number of cards that are read and classified together.
const BATCH_SIZE: usize = 64;

/// Whether the card with a content hash is private.
#[derive(Default)]
pub(crate) struct CardPrivacyCache(Mutex<Cache<BodyHash, bool, MAX_CACHED_CARDS>>);

impl CalendarService {
    /// Sets [`ObjectMetadata::PRIVATE`] on the private cards, if the view hides them.
    pub async fn mark_private_cards(
        &self,
        view: &CollectionView,
        objects: &mut [Object],
    ) -> Result<(), CalendarError> {
        if !view.hides_private_cards() {
            return Ok(());
        }
        let mut unknown = Vec::new();
        // A tombstone has no content.
        for object in objects.iter_mut().filter(|one| one.row.uid > 0 && !view.is_redacted(one)) {
            let cached = self.state.card_privacy.0.lock().get(&object.body).copied();
            match cached {
                Some(is_private) => mark(object, is_private),
                None => unknown.push(object),
            }
        }
        for batch in unknown.chunks_mut(BATCH_SIZE) {
            let texts = self.card_texts(view.mailbox(), batch).await?;
            let classify = move || {
                Vec::from_iter(texts.iter().map(|text| text.as_deref().map(is_private_card)))
            };
            let results = self.state.workers.run(&self.env, classify).await?;
            for (object, result) in batch.iter_mut().zip(results) {
                if let Some(is_private) = result {
                    self.state.card_privacy.0.lock().insert(object.body, is_private);
                }
                mark(object, result.unwrap_or(true));
            }
        }
        Ok(())
    }

    /// Returns the content of each card, or `None` if it is damaged or has just been removed.
    async fn card_texts(
        &self,
        mailbox: MailboxId,
        cards: &[&mut Object],
    ) -> Result<Vec<Option<Bytes>>, CalendarError> {
        let store = self.stores.mailbox(mailbox);
        let missing: Vec<BodyHash> =
            cards.iter().filter(|one| one.content.is_none()).map(|one| one.body).collect();
        let mut small: HashMap<BodyHash, Option<Bytes>> = HashMap::new();
        if !missing.is_empty() {
            let found = store.bodies(missing.clone()).await?;
            small.extend(missing.into_iter().zip(found));
        }
        let mut texts = Vec::new();
        for card in cards {
            let known = card.content.clone().or_else(|| small.remove(&card.body).flatten());
            texts.push(match known {
                Some(text) => Some(text),
                None => match store.body(card.body).await {
                    Err(CallError::Refused(Refusal::NotFound))
                    | Err(CallError::Failed(StoreError::Damaged(_))) => None,
                    found => Some(found?),
                },
            });
        }
        Ok(texts)
    }
}

fn mark(card: &mut Object, is_private: bool) {
    if is_private {
        card.row.facts.flags |= ObjectMetadata::PRIVATE;
    }
}
