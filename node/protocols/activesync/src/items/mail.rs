//! Messages (MS-ASEMAIL): rendering, flags, drafts, moves and deletions.

mod activity_log;
pub(crate) mod conversation;
mod draft;
mod flags;
mod render;
#[cfg(test)]
mod tests;
mod transfer;

use bytes::Bytes;
use posthouse_groupware::calendar_text;
use posthouse_mime::may_have_calendar;
use posthouse_store::{
    Flags, FolderUse, Item, ItemParts, MailEnvelope, MessageStructure, Request, Response, Uid,
    UidSet,
};

pub(crate) use activity_log::record as record_activity;
pub(crate) use draft::add;
pub(crate) use flags::mark_responded;
pub(crate) use render::{addresses, importance, names};
pub(crate) use transfer::{delete, move_to};

use super::meeting_request;
use crate::{
    collection::MailFolder,
    error::{Error, Result},
    options::Options,
    session::Session,
    wbxml::Element,
};

/// A message up to this size is parsed on the async runtime, where that costs less than a switch to
/// another thread.
const MAX_INLINE_BYTES: usize = 64 << 10;

/// Reads a message, and returns the children of its `ApplicationData`.
pub(crate) async fn render(
    session: &Session,
    folder: &MailFolder,
    item: &Item,
    options: &Options,
) -> Result<Vec<Element>> {
    let bytes = read(session, folder, item).await?;
    let calendar = match may_have_calendar(&bytes) {
        true => compute(session, &bytes, calendar_text).await?,
        false => None,
    };
    let context = render::Context {
        version: session.version(),
        options: options.clone(),
        server_id: folder.server_id(item.uid),
        item: item.clone(),
        is_draft: is_draft(folder, item),
        meeting: calendar.and_then(|text| meeting_request::describe(session, text.as_bytes())),
    };
    compute(session, &bytes, move |bytes| context.render(bytes)).await
}

/// Returns the children of `ApplicationData` for a Change: read state, flag, categories, last verb.
pub(crate) fn render_flags(_session: &Session, item: &Item) -> Vec<Element> {
    flags::render(&item.flags)
}

/// Executes a Sync `Change` command: flags, or the content and `Send` of a draft. A changed draft is
/// a new message, whose UID is returned. Sync then reports a Delete and an Add.
pub(crate) async fn change(
    session: &Session,
    folder: &MailFolder,
    uid: Uid,
    command: &Element,
    operation: u128,
) -> Result<Option<Uid>> {
    folder.check_writable()?;
    match draft::is_edit(session.version(), command) {
        true => draft::change(session, folder, uid, command, operation).await,
        false => flags::change(session, folder, uid, command, operation).await.map(|()| None),
    }
}

/// Reads the bytes of a message.
pub(crate) async fn read(session: &Session, folder: &MailFolder, item: &Item) -> Result<Bytes> {
    match session.request(Request::Body { mailbox: folder.mailbox(), body: item.body }).await? {
        Response::Body(bytes) => Ok(bytes),
        _ => Err(Error::unexpected_response()),
    }
}

/// Runs `work` on a message, on a blocking thread if the message is large.
pub(crate) async fn compute<T: Send + 'static>(
    session: &Session,
    message: &Bytes,
    work: impl FnOnce(&[u8]) -> T + Send + 'static,
) -> Result<T> {
    if message.len() <= MAX_INLINE_BYTES {
        return Ok(work(message));
    }
    // The task fails if the conversion panics, which a repeated request would not cure.
    let message = message.clone();
    let result = session.server.env.blocking(move || work(&message)).await;
    result.map_err(|reason| match session.server.shutdown.is_cancelled() {
        true => Error::Unavailable(reason),
        false => Error::Conversion(reason),
    })
}

/// Returns the UIDs of all messages in a folder, in ascending order.
pub(crate) async fn all_uids(session: &Session, folder: &MailFolder) -> Result<Vec<Uid>> {
    let request = Request::Uids { mailbox: folder.mailbox(), folder: folder.folder.id };
    match session.request(request).await? {
        Response::Uids { uids, .. } => Ok(uids.iter().collect()),
        _ => Err(Error::unexpected_response()),
    }
}

pub(crate) fn is_draft(folder: &MailFolder, item: &Item) -> bool {
    item.flags.system & Flags::DRAFT != 0 || folder.folder.purpose == FolderUse::Drafts
}

/// Splits a `FileReference` into the id of the message and the number of the attachment.
pub(crate) fn parse_file_reference(reference: &str) -> Option<(&str, usize)> {
    let (server_id, number) = reference.rsplit_once(':')?;
    Some((server_id, number.parse().ok()?))
}

fn file_reference(server_id: &str, attachment: usize) -> String {
    format!("{server_id}:{attachment}")
}

/// Returns those of the messages that exist, each with its stored envelope.
async fn envelopes(
    session: &Session,
    folder: &MailFolder,
    uids: &[Uid],
) -> Result<Vec<(Item, MailEnvelope)>> {
    let (mailbox, parts) = (folder.mailbox(), ItemParts { structure: true });
    let (mut remaining, mut all) = (UidSet::from_uids(uids.iter().copied()), Vec::new());
    while !remaining.is_empty() {
        let (folder, uids) = (folder.folder.id, remaining.clone());
        let request = Request::Items { mailbox, folder, uids, parts, changed_since: 0 };
        let Response::Items { items, more } = session.request(request).await? else {
            return Err(Error::unexpected_response());
        };
        let last = items.last().filter(|_| more).map_or(Uid::MAX, |item| item.uid);
        remaining = remaining.minus(&UidSet::from_ranges([(1, last)]));
        all.extend(items.into_iter().map(|mut item| {
            let stored = item.structure.take().unwrap_or_default();
            (item, postcard::from_bytes::<MessageStructure>(&stored).unwrap_or_default().envelope)
        }));
    }
    Ok(all)
}

/// Derives the request id for one step of an operation that consists of several writes.
fn step_id(session: &Session, operation: u128, step: &str) -> u128 {
    session.operation_id(&[&operation.to_be_bytes(), step.as_bytes()])
}
