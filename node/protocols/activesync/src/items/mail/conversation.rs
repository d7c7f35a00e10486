//! Finds the messages of a conversation.

use posthouse_exchange::message::{ConversationId, Message};
use posthouse_store::Item;

use super::{all_uids, compute, envelopes, read};
use crate::{
    collection::MailFolder,
    error::{Error, Result},
    session::Session,
    wbxml::Element,
};

/// Conversation ids are not indexed, so only this many of a folder's newest messages are examined.
const MAX_EXAMINED: usize = 5000;
/// The maximum number of messages with the right topic that are read in one folder.
const MAX_CANDIDATES: usize = 500;

pub(crate) fn parse_id(element: &Element) -> Result<ConversationId> {
    element.as_bytes().try_into().map(ConversationId).map_err(|_| Error::Malformed)
}

/// Returns the messages of a conversation in one folder, newest first.
pub(crate) async fn find(
    session: &Session,
    folder: &MailFolder,
    id: ConversationId,
) -> Result<Vec<Item>> {
    if folder.folder.exists == 0 {
        return Ok(Vec::new());
    }
    let uids = all_uids(session, folder).await?;
    let mut candidates =
        envelopes(session, folder, uids.rchunks(MAX_EXAMINED).next().unwrap_or_default()).await?;
    candidates.retain(|(_, envelope)| id.may_include(envelope));
    let mut found = Vec::new();
    for (item, _) in candidates.into_iter().rev().take(MAX_CANDIDATES) {
        let bytes = match read(session, folder, &item).await {
            Err(Error::NoSuchItem | Error::Conversion(_)) => continue,
            other => other?,
        };
        if compute(session, &bytes, |bytes| Message::parse(bytes).conversation_id()).await? == id {
            found.push(item);
        }
    }
    Ok(found)
}
