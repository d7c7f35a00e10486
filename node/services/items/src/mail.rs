//! Reads, flags, moves and deletes messages.

mod activity_log;
pub mod conversation;
pub mod draft;
pub mod junk;
mod state;
mod transfer;

use bytes::Bytes;
use posthouse_store::{
    Flags, FolderUse, Item, ItemParts, MessageStructure, Request, Response, Uid, UidSet,
};

pub use activity_log::record as record_activity;
pub use state::{change_flags, change_state, mark_responded, patched_flags, state_of, to_flags};
pub use transfer::{append, copy_to, delete, move_one, move_to, removal};

use crate::{ItemError, ItemSession, MailFolder, Result};

/// A message up to this size is parsed on the async runtime, where that costs less than a switch to
/// another thread.
const MAX_INLINE_BYTES: usize = 64 << 10;

/// Reads the bytes of a message.
pub async fn read(session: &ItemSession, folder: &MailFolder, item: &Item) -> Result<Bytes> {
    match session.request(Request::Body { mailbox: folder.mailbox(), body: item.body }).await? {
        Response::Body(bytes) => Ok(bytes),
        _ => Err(ItemError::unexpected_response()),
    }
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
    let request = Request::Uids { mailbox: folder.mailbox(), folder: folder.folder.id };
    match session.request(request).await? {
        Response::Uids { uids, .. } => Ok(uids.iter().collect()),
        _ => Err(ItemError::unexpected_response()),
    }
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
    let (mailbox, parts) = (folder.mailbox(), ItemParts { structure: true });
    let (mut remaining, mut all) = (UidSet::from_uids(uids.iter().copied()), Vec::new());
    while !remaining.is_empty() {
        let (folder, uids) = (folder.folder.id, remaining.clone());
        let request = Request::Items { mailbox, folder, uids, parts, changed_since: 0 };
        let Response::Items { items, more } = session.request(request).await? else {
            return Err(ItemError::unexpected_response());
        };
        let last = items.last().filter(|_| more).map_or(Uid::MAX, |item| item.uid);
        remaining = remaining.minus(&UidSet::from_ranges([(1, last)]));
        all.extend(items.into_iter().map(|mut item| {
            let stored = item.structure.take().unwrap_or_default();
            (item, postcard::from_bytes(&stored).unwrap_or_default())
        }));
    }
    Ok(all)
}
