//! Messages (MS-ASEMAIL): rendering, flags and drafts.

mod draft;
mod file_reference;
mod flags;
mod follow_up;
mod render;
#[cfg(test)]
mod tests;

use posthouse_exchange::message::ConversationId;
use posthouse_groupware::calendar_text;
use posthouse_items::{
    ItemError,
    mail::{
        announce_change, change_state, compute, follow_up as details, invitation, is_draft, read,
        state_of,
    },
};
use posthouse_mime::may_have_calendar;
use posthouse_store::{Flags, Item, Uid};

pub(crate) use draft::{DraftCopy, add, change as change_draft, is_edit};
pub(crate) use file_reference::{PartRef, parse_file_reference};
pub(crate) use render::{METHOD_FILE, METHOD_MESSAGE, addresses, importance, names};

use self::follow_up::SentFlag;
use super::meeting_request;
use crate::{
    collection::{MailFolder, MailIds},
    error::{Error, Result},
    options::Options,
    session::Session,
    wbxml::{
        Element,
        tags::{air_sync, email},
    },
};

/// A message in the folder that has it now.
pub(crate) struct Located {
    pub(crate) folder: MailFolder,
    pub(crate) id: Uid,
    pub(crate) item: Item,
}

/// Looks up a message. The id of an invitation stays valid after the device's response has moved it.
pub(crate) async fn locate(session: &Session, folder: &MailFolder, id: Uid) -> Result<Located> {
    match folder.item_by_id(session, id).await {
        Err(ItemError::NoSuchItem) => {
            let (folder, id) = Box::pin(invitation::find_discarded(session, folder, id)).await?;
            let item = folder.item(session, id).await?;
            Ok(Located { folder, id, item })
        }
        found => Ok(Located { folder: folder.clone(), id, item: found? }),
    }
}

/// Reads a message, and returns the children of its `ApplicationData`.
pub(crate) async fn render(
    session: &Session,
    folder: &MailFolder,
    id: Uid,
    item: &Item,
    options: &Options,
) -> Result<Vec<Element>> {
    let bytes = read(session, folder, item).await?;
    render_content(session, folder, (id, item), options, bytes).await
}

/// Like [`render`], with other content than the message has.
pub(crate) async fn render_content(
    session: &Session,
    folder: &MailFolder,
    (id, item): (Uid, &Item),
    options: &Options,
    bytes: bytes::Bytes,
) -> Result<Vec<Element>> {
    let calendar = match may_have_calendar(&bytes) {
        true => compute(session, &bytes, calendar_text).await?,
        false => None,
    };
    let meeting = match calendar {
        Some(text) => {
            let text = posthouse_items::meetings::readdressed(session, item, text).await?;
            Box::pin(meeting_request::describe(session, folder, &text)).await
        }
        None => None,
    };
    let context = render::Context {
        version: session.version(),
        options: options.clone(),
        server_id: folder.server_id(id),
        uses_keys: is_draft(folder, item) || id != item.uid,
        item: item.clone(),
        follow_up: details::read(session, folder, item).await?,
        is_draft: is_draft(folder, item),
        meeting,
    };
    Ok(compute(session, &bytes, move |bytes| context.render(bytes)).await?)
}

/// Returns the children of `ApplicationData` for a Change: read state, flag, categories, last verb.
pub(crate) async fn render_flags(
    session: &Session,
    folder: &MailFolder,
    item: &Item,
) -> Result<Vec<Element>> {
    Ok(flags::render(&item.flags, &details::read(session, folder, item).await?))
}

fn sent_flag(command: &Element) -> Result<Option<SentFlag>> {
    command.at(&[air_sync::ApplicationData, email::Flag]).map(SentFlag::parse).transpose()
}

/// Executes a Sync `Change` command that changes only flags.
pub(crate) async fn change_flags(
    session: &Session,
    folder: &MailFolder,
    item: &Item,
    command: &Element,
    operation: u128,
) -> Result<()> {
    let patch = flags::parse(command);
    // The details are stored first, because other devices read them as soon as the flag changes.
    let has_new_details = match sent_flag(command)? {
        Some(flag) if flag.is_set() || details::has_flag(&item.flags) => {
            details::update(session, folder, item, |old| flag.merge(old)).await?
        }
        _ => false,
    };
    change_state(session, folder, item.uid, &patch, operation).await?;
    if has_new_details && patch.is_flagged == Some(state_of(&item.flags).is_flagged) {
        announce_change(session, folder, item.uid).await?;
    }
    // The rest of the change has taken effect, and the device is sent the resulting flags.
    match patch.change(&[]).set.keywords.iter().all(|one| one.len() <= Flags::MAX_KEYWORD_BYTES) {
        true => Ok(()),
        false => Err(Error::conversion("the name of a category is too long")),
    }
}

pub(crate) fn parse_conversation_id(element: &Element) -> Result<ConversationId> {
    element.as_bytes().try_into().map(ConversationId).map_err(|_| Error::Malformed)
}
