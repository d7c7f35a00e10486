//! Recognises a message that the target folder has from another tool or an earlier migration.

use posthouse_import::SourceFolder;
use posthouse_store::{Item, ItemParts, MessageStructure};

use crate::ledger::{ShortHash, hash, shorten};

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Matching {
    Content,
    /// The source converts its messages, and each conversion gives other bytes. A message without a
    /// Message-ID is still matched by its content.
    MessageId,
}

fn id_hash(structure: MessageStructure) -> Option<ShortHash> {
    // Drafts and some scanners use one Message-ID for several messages.
    let (id, sent) = (structure.envelope.message_id?, structure.envelope.sent);
    Some(hash(format!("{} {sent:?}", id.trim_ascii()).as_bytes()))
}

impl Matching {
    pub(super) fn of(folder: &SourceFolder) -> Self {
        if folder.is_converted() { Self::MessageId } else { Self::Content }
    }

    pub(super) fn parts(self) -> ItemParts {
        ItemParts { structure: self == Self::MessageId }
    }

    /// Returns the key of an item that was read with [`Self::parts`].
    pub(super) fn key_of_item(self, item: &Item) -> ShortHash {
        let structure = item.structure.as_ref().filter(|_| self == Self::MessageId);
        let id = structure.and_then(|stored| id_hash(postcard::from_bytes(stored).ok()?));
        id.unwrap_or_else(|| shorten(item.body))
    }

    pub(super) fn key_of_message(self, message: &[u8], content: ShortHash) -> ShortHash {
        match self {
            Self::Content => content,
            Self::MessageId => id_hash(MessageStructure::parse(message)).unwrap_or(content),
        }
    }
}
