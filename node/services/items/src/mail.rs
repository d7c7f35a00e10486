//! Reads, flags, moves and deletes messages.

pub mod conversation;
pub mod conversation_rule;
pub mod draft;
pub mod follow_up;
pub mod ids;
pub mod invitation;
pub mod junk;
mod state;
mod transfer;

use bytes::Bytes;
use posthouse_store::{Flags, FolderUse, Item, ItemParts, MessageStructure, Uid, UidSet};

pub use state::{
    announce_change, change_flags, change_state, mark_responded, patched_flags, state_of, to_flags,
};
pub use transfer::{append, copy_to, delete, move_one, move_to};

use crate::{ItemError, ItemSession, MailFolder, Result};

/// A message up to this size is parsed on the async runtime, where that costs less than a switch to
/// another thread.
const MAX_INLINE_BYTES: usize = 64 << 10;

/// Reads the bytes of a message.
pub async fn read(session: &ItemSession, folder: &MailFolder, item: &Item) -> Result<Bytes> {
    posthouse_memory::charge(item.size as usize).await;
    Ok(session.store_client(folder.mailbox()).body(item.body).await?)
}

/// Runs `work` on a message, on a blocking thread if the message is large.
pub async fn compute<T: Send + 'static>(
    session: &ItemSession,
    message: &Bytes,
    work: impl FnOnce(&[u8]) -> T + Send + 'static,
) -> Result<T> {
    if message.len() <= MAX_INLINE_BYTES {
        return Ok(work(message));
    }
    // The task fails if the conversion panics, which a repeated request would not cure.
    let message = message.clone();
    let result = session.service.env.blocking(move || work(&message)).await;
    result.map_err(|reason| match session.service.shutdown.is_cancelled() {
        true => ItemError::Unavailable(reason),
        false => ItemError::Conversion(reason),
    })
}

/// Returns the UIDs of all messages in a folder, in ascending order.
pub async fn all_uids(session: &ItemSession, folder: &MailFolder) -> Result<Vec<Uid>> {
    let found = session.store_client(folder.mailbox()).uids(folder.folder.id).await?;
    Ok(found.uids.iter().collect())
}

pub fn is_draft(folder: &MailFolder, item: &Item) -> bool {
    item.flags.system & Flags::DRAFT != 0 || folder.folder.purpose == FolderUse::Drafts
}

/// Returns those of the messages that exist, in ascending order and each with its stored structure.
pub async fn with_structure(
    session: &ItemSession,
    folder: &MailFolder,
    uids: &[Uid],
) -> Result<Vec<(Item, MessageStructure)>> {
    let client = session.store_client(folder.mailbox());
    let uids = UidSet::from_uids(uids.iter().copied());
    let items = client.items(folder.folder.id, uids, ItemParts { structure: true }).await?;
    let decode = |mut item: Item| {
        let stored = item.structure.take().unwrap_or_default();
        (item, postcard::from_bytes::<MessageStructure>(&stored).unwrap_or_default())
    };
    Ok(items.into_iter().map(decode).collect())
}
