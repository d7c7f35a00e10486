//! The sync key of a collection: a position, in postcard and base64.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use posthouse_items::mail_sync::MailPosition;
use serde::{Deserialize, Serialize};

use super::objects::ObjectPosition;
use crate::collection::Collection;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SyncKey {
    /// Identifies the collection and its UIDVALIDITY, which changes when a backup is restored.
    collection: [u8; 3],
    /// Chosen at random for the key 0, so that the client ids of an earlier synchronisation are not
    /// mistaken for repetitions.
    pub(super) epoch: [u8; 4],
    /// Counts the requests with commands, for the same purpose.
    pub(super) serial: u16,
    pub(super) position: Position,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Position {
    Mail(MailPosition),
    Objects(ObjectPosition),
    Empty,
}

fn fingerprint(collection: &Collection) -> [u8; 3] {
    let validity = match collection {
        Collection::Mail(mail) => mail.view.sync_validity(mail.folder.uid_validity),
        Collection::Objects(objects) => objects.view.folder.validity,
        Collection::Empty(_) => 0,
    };
    let hash = blake3::hash(format!("{} {validity}", collection.id()).as_bytes());
    hash.as_bytes().first_chunk().copied().unwrap_or_default()
}

impl SyncKey {
    /// Returns the key of a device that has no items.
    pub(super) fn initial(collection: &Collection, epoch: u32) -> Self {
        let position = match collection {
            Collection::Mail(mail) => Position::Mail(MailPosition::initial(&mail.folder)),
            Collection::Objects(objects) => {
                Position::Objects(ObjectPosition::initial(&objects.view))
            }
            Collection::Empty(_) => Position::Empty,
        };
        Self {
            collection: fingerprint(collection),
            epoch: epoch.to_be_bytes(),
            serial: 0,
            position,
        }
    }

    pub(super) fn encode(&self) -> String {
        URL_SAFE_NO_PAD.encode(postcard::to_vec(self).unwrap_or_default())
    }

    /// Returns `None` unless the text is a key of this collection that does not lie in its future.
    /// A key also ends when the user gains access to the owner's reminders.
    pub(super) fn decode(text: &str, collection: &Collection) -> Option<Self> {
        let key: Self = postcard::from_bytes(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()?;
        let is_possible = match (key.position, collection) {
            (Position::Mail(position), Collection::Mail(mail)) => {
                position.is_possible(&mail.folder)
            }
            (Position::Objects(position), Collection::Objects(objects)) => {
                position.modseq <= objects.view.folder.modseq
                    && !position.lacks_alarms(&objects.view)
            }
            (Position::Empty, Collection::Empty(_)) => true,
            _ => false,
        };
        (is_possible && key.collection == fingerprint(collection)).then_some(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Devices keep their keys across an update, so the encoding must never change.
    #[test]
    fn the_longest_keys_keep_their_encoding_and_have_at_most_64_characters() {
        for (position, text) in [
            (
                Position::Mail(MailPosition::LONGEST),
                "AQEBAgICAv__AwCAgICAgIBA_____w______D6CNBgEBgICAgICAQP____8P",
            ),
            (
                Position::Objects(ObjectPosition::LONGEST),
                "AQEBAgICAv__AwH__________4CAgICAgEAB____________AQEDAQGgjQY",
            ),
        ] {
            let key = SyncKey { collection: [1; 3], epoch: [2; 4], serial: u16::MAX, position };
            assert_eq!(key.encode(), text);
            assert!(text.len() <= 64);
        }
    }

    #[test]
    fn a_key_is_valid_only_for_its_collection() {
        let [outbox, other] = ["outbox", "owner-1"].map(|id| Collection::Empty(id.into()));
        let key = SyncKey::initial(&outbox, 7);
        assert_eq!(SyncKey::decode(&key.encode(), &outbox), Some(key));
        for (text, collection) in
            [(&*key.encode(), &other), ("1", &outbox), ("{a}1", &outbox), ("", &outbox)]
        {
            assert_eq!(SyncKey::decode(text, collection), None, "{text}");
        }
    }
}
