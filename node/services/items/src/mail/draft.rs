//! Composes and stores drafts. A stored message never changes, so each version has a new UID.
//!
//! A repeated call with the same `operation` id returns the same result and has no effect.

use bytes::Bytes;
use posthouse_exchange::message::{DraftPatch, Message, complete_header};
use posthouse_store::{Flags, NewItem, RequestId, Uid};

use super::append;
use crate::{ItemError, ItemSession, MailFolder, Result, send::origin};

/// Applies a patch to a draft, which is empty if it is new, and adds the header fields that it lacks.
pub async fn compose(
    session: &ItemSession,
    draft: Bytes,
    patch: DraftPatch,
    operation: u128,
) -> Result<Bytes> {
    let origin = origin(session, operation);
    let compose = move || {
        let edited = patch.apply(&Message::parse(&draft));
        complete_header(&Message::parse(&edited), &origin).into()
    };
    session.service.env.blocking(compose).await.map_err(ItemError::Unavailable)
}

/// Stores a message with `flags` and the draft flag.
pub async fn store(
    session: &ItemSession,
    folder: &MailFolder,
    draft: Bytes,
    mut flags: Flags,
    operation: u128,
) -> Result<Uid> {
    flags.system |= Flags::DRAFT;
    let (message, received) = (posthouse_store::Message(draft), session.service.env.clock.now());
    let (messages, id) =
        (vec![NewItem { message, flags, received }], session.step_id(operation, "store"));
    append(session, folder, messages, id).await
}

/// Stores a new version and only then removes the old one, so that a failure never loses the draft.
pub async fn replace(
    session: &ItemSession,
    folder: &MailFolder,
    old: Uid,
    draft: Bytes,
    flags: Flags,
    operation: u128,
) -> Result<Uid> {
    let new = store(session, folder, draft, flags, operation).await?;
    remove(session, folder, old, operation).await.map(|()| new)
}

/// Removes a draft that has been sent or replaced. It fails if something other than this operation
/// has removed the draft.
pub async fn remove(
    session: &ItemSession,
    folder: &MailFolder,
    uid: Uid,
    operation: u128,
) -> Result<()> {
    let id = Some(RequestId(session.step_id(operation, "remove")));
    let existed = session.mail_writer(&folder.view).discard_draft(&folder.folder, uid, id).await?;
    if existed { Ok(()) } else { Err(ItemError::NoSuchItem) }
}
