//! Composes and stores drafts. A stored message never changes, so each version has a new UID,
//! but the draft keeps its [id](super::ids).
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
    flags: Flags,
    operation: u128,
) -> Result<Uid> {
    let messages = vec![new_version(session, draft, flags)];
    append(session, folder, messages, session.step_id(operation, "store")).await
}

fn new_version(session: &ItemSession, draft: Bytes, mut flags: Flags) -> NewItem {
    flags.system |= Flags::DRAFT;
    NewItem {
        message: posthouse_store::Message(draft),
        flags,
        received: session.service.env.clock.now(),
    }
}

/// Replaces the version with the UID `old`, or fails with [`ItemError::Conflict`] if it is gone.
pub async fn replace(
    session: &ItemSession,
    folder: &MailFolder,
    old: Uid,
    draft: Bytes,
    flags: Flags,
    operation: u128,
) -> Result<()> {
    let id = RequestId(session.step_id(operation, "replace"));
    let new = new_version(session, draft, flags);
    Ok(session.mail_writer(&folder.view).replace_draft(&folder.folder, old, new, id).await?)
}

/// Removes a draft that has been sent. It fails if something other than this operation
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
