//! Recognises a message that the target folder has from another tool or an earlier migration.

use std::collections::HashMap;

use bytes::Bytes;
use posthouse_import::SourceFolder;
use posthouse_store::{BodyHash, Item, ItemParts, MessageStructure, Uid};

use super::{MailImporter, contents::is_complete_copy};
use crate::{
    ledger::{ShortHash, hash, shorten},
    target::{RunError, TargetMailbox, split_refusal, unexpected_response},
};

/// The messages of a folder by their key. The one to prefer is the last of its list.
pub(super) type Candidates = HashMap<ShortHash, Vec<(Uid, BodyHash)>>;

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

    fn key_of_message(self, message: &[u8], content: ShortHash) -> ShortHash {
        match self {
            Self::Content => content,
            Self::MessageId => id_hash(MessageStructure::parse(message)).unwrap_or(content),
        }
    }
}

impl MailImporter<'_> {
    /// Returns the local message that already stands for `message`, and reserves it. A Message-ID
    /// also names copies that lack a part, so their content is compared.
    pub(super) async fn take_unmatched(
        &mut self,
        folder: u64,
        matching: Matching,
        message: &Bytes,
        content: ShortHash,
    ) -> Result<Option<Uid>, RunError> {
        let run = self.source_run.run;
        let unmatched = self.unmatched_messages(folder, matching).await?;
        let key = (!unmatched.is_empty()).then(|| matching.key_of_message(message, content));
        let Some(candidates) = key.and_then(|key| unmatched.get_mut(&key)) else { return Ok(None) };
        for index in (0..candidates.len()).rev() {
            let (uid, body) = candidates[index];
            if shorten(body) == content || is_complete(&run.target, body, message.clone()).await? {
                candidates.remove(index);
                return Ok(Some(uid));
            }
        }
        Ok(None)
    }
}

async fn is_complete(
    target: &TargetMailbox,
    copy: BodyHash,
    original: Bytes,
) -> Result<bool, RunError> {
    // The user may have deleted the copy in the meantime.
    let Ok(copy) = split_refusal(target.client().body(copy).await)? else { return Ok(false) };
    let compare = move || is_complete_copy(&copy, &original);
    tokio::task::spawn_blocking(compare).await.or_else(|_| unexpected_response())
}
