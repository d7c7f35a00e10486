//! Messages (MS-ASEMAIL): rendering, flags and drafts.

mod draft;
mod file_reference;
mod flags;
mod render;
#[cfg(test)]
mod tests;

use posthouse_exchange::message::ConversationId;
use posthouse_groupware::calendar_text;
use posthouse_items::mail::{change_state, compute, draft::keeps_ids, is_draft, read};
use posthouse_mime::may_have_calendar;
use posthouse_store::{Flags, Item, Uid};

pub(crate) use draft::{DraftCopy, add, change as change_draft, is_edit};
pub(crate) use file_reference::{PartRef, parse_file_reference};
pub(crate) use render::{METHOD_FILE, METHOD_MESSAGE, addresses, importance, names};

use super::meeting_request;
use crate::{
    collection::{MailFolder, MailIds},
    error::{Error, Result},
    options::Options,
    session::Session,
    wbxml::Element,
};

/// Reads a message, and returns the children of its `ApplicationData`.
pub(crate) async fn render(
    session: &Session,
    folder: &MailFolder,
    id: Uid,
    item: &Item,
    options: &Options,
) -> Result<Vec<Element>> {
    let bytes = read(session, folder, item).await?;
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
        uses_keys: (is_draft(folder, item) && keeps_ids(session)) || id != item.uid,
        item: item.clone(),
        is_draft: is_draft(folder, item),
        meeting,
    };
    Ok(compute(session, &bytes, move |bytes| context.render(bytes)).await?)
}

/// Returns the children of `ApplicationData` for a Change: read state, flag, categories, last verb.
pub(crate) fn render_flags(_session: &Session, item: &Item) -> Vec<Element> {
    flags::render(&item.flags)
}

/// Executes a Sync `Change` command that changes only flags.
pub(crate) async fn change_flags(
    session: &Session,
    folder: &MailFolder,
    uid: Uid,
    command: &Element,
    operation: u128,
) -> Result<()> {
    let patch = flags::parse(command);
    change_state(session, folder, uid, &patch, operation).await?;
    // The rest of the change has taken effect, and the device is sent the resulting flags.
    match patch.change(&[]).set.keywords.iter().all(|one| one.len() <= Flags::MAX_KEYWORD_BYTES) {
        true => Ok(()),
        false => Err(Error::conversion("the name of a category is too long")),
    }
}

pub(crate) fn parse_conversation_id(element: &Element) -> Result<ConversationId> {
    element.as_bytes().try_into().map(ConversationId).map_err(|_| Error::Malformed)
}
