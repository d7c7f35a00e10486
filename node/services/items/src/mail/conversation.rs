//! Finds the messages of a conversation.

use posthouse_exchange::message::{ConversationId, Message};
use posthouse_store::Item;

use super::{all_uids, compute, read, with_structure};
use crate::{ItemError, ItemSession, MailFolder, Result};

/// Conversation ids are not indexed, so only this many of a folder's newest messages are examined.
const MAX_EXAMINED: usize = 5000;
/// The maximum number of messages with the right topic that are read in one folder.
const MAX_CANDIDATES: usize = 500;

/// Returns the messages of a conversation in one folder, newest first.
pub async fn find(
    session: &ItemSession,
    folder: &MailFolder,
    id: ConversationId,
) -> Result<Vec<Item>> {
    if folder.folder.exists == 0 {
        return Ok(Vec::new());
    }
    let uids = all_uids(session, folder).await?;
    let mut candidates =
        with_structure(session, folder, uids.rchunks(MAX_EXAMINED).next().unwrap_or_default())
            .await?;
    candidates.retain(|(_, structure)| id.may_include(&structure.envelope));
    let mut found = Vec::new();
    for (item, _) in candidates.into_iter().rev().take(MAX_CANDIDATES) {
        let bytes = match read(session, folder, &item).await {
            Err(ItemError::NoSuchItem | ItemError::Conversion(_)) => continue,
            other => other?,
        };
        if compute(session, &bytes, |bytes| Message::parse(bytes).conversation_id()).await? == id {
            found.push(item);
        }
    }
    Ok(found)
}
