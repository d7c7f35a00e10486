//! Stores new versions of drafts, and sends messages.

use std::time::Duration;

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_directory::key;
use posthouse_exchange::message::DraftPatch;
use posthouse_items::{
    ItemError,
    mail::{self, draft},
    send::{Attempt, SendOptions, SentCopy},
};
use posthouse_mime::Date;
use posthouse_store::{BodyHash, Flags, SubmissionError};

use super::compose::{ContentEdit, DEFERRED_DELIVERY, RETURN_RECEIPT_TO, header_field};
use crate::{
    error::{Error, Result},
    ids::{ItemRef, Opaque},
    lookup::MessageItem,
    session::Session,
};

const MAX_DEFERRAL: Duration = Duration::from_secs(366 * 24 * 3600);
pub(super) const NOT_SENDABLE: Error =
    Error::of("ErrorInvalidItemForOperationSendItem", "Only a draft can be sent.");

pub(super) fn check_size(session: &Session, message: &[u8]) -> Result<()> {
    let limit = session.service.directory.integer(key::MESSAGE_SIZE_LIMIT);
    if message.len() as u64 > limit {
        return Err(SubmissionError::TooLarge(limit).into());
    }
    Ok(())
}

/// Sets the date of a draft, and adds the author and the Message-ID if it lacks them.
pub(crate) async fn complete(session: &Session, message: Bytes) -> Result<Bytes> {
    Ok(draft::compose(session, message, DraftPatch::default(), session.new_operation()).await?)
}

/// Stores a new version of a draft.
pub(crate) async fn replace(
    session: &Session,
    old: &MessageItem,
    content: Bytes,
) -> Result<MessageItem> {
    check_size(session, &content)?;
    let MessageItem { folder, item, .. } = old;
    let operation = session.new_operation();
    match draft::replace(session, folder, item.uid, content, item.flags.clone(), operation).await {
        // Another request has just changed the draft. The client repeats its edit on that version.
        Err(ItemError::Conflict) => return Err(Error::BUSY),
        other => other?,
    }
    let id = old.id;
    Ok(MessageItem { folder: folder.clone(), id, item: folder.item_by_id(session, id).await? })
}

/// Sends a draft with its last changes, and removes it. The changes are not stored first, because
/// a repeated request would then send a draft with another identity.
pub(super) async fn send_stored(
    session: &Session,
    message: &MessageItem,
    changes: ContentEdit,
    copy: (SentCopy<'_>, Flags),
) -> Result<BodyHash> {
    let MessageItem { folder, item, .. } = message;
    folder.check_writable()?;
    if !mail::is_draft(folder, item) {
        return Err(NOT_SENDABLE);
    }
    let identity = ItemRef::message(folder, item.uid).encode();
    let operation = session.operation_id(&[identity.as_bytes()]);
    let content = changes.build(session, mail::read(session, folder, item).await?).await?;
    let content = draft::compose(session, content, DraftPatch::default(), operation).await?;
    let hash = send(session, &identity, content, copy).await?;
    match draft::remove(session, folder, item.uid, session.new_operation()).await {
        // A concurrent attempt may have removed the draft.
        Ok(()) | Err(ItemError::NoSuchItem) => Ok(hash),
        Err(error) => Err(error.into()),
    }
}

/// Sends a message unless the request is a repetition. `identity` is the id of its draft, or empty.
/// Returns the hash of the copy.
pub(super) async fn send(
    session: &Session,
    identity: &str,
    message: Bytes,
    (copy, flags): (SentCopy<'_>, Flags),
) -> Result<BodyHash> {
    let read =
        |bytes: &[u8]| [DEFERRED_DELIVERY, RETURN_RECEIPT_TO].map(|f| header_field(bytes, f));
    let [deferral, receipt] = mail::compute(session, &message, read).await?;
    let release = deferral.and_then(|text| Date::parse(&text)).map_or(0, Date::seconds);
    let (release, now) = (timestamp(release), session.service.env.clock.now());
    if release > now.after(MAX_DEFERRAL) {
        let text = "A message can be scheduled at most one year ahead.";
        return Err(Error::of("ErrorInvalidOperation", text));
    }
    let hold_until = (release > now).then_some(release);
    let options = SendOptions { hold_until, notifies_success: receipt.is_some() };
    let context = format!("{identity} {}", release.0);
    let attempt = Attempt::begin(session, identity.as_bytes(), &context, &message).await?;
    let attempt = attempt.with_options(options).with_copy_flags(flags);
    let request = attempt.anonymous_request();
    let hash = attempt.send_and_identify(session, message, copy).await?;
    session.sent.lock().extend(request);
    Ok(hash)
}

/// Converts seconds since the Unix epoch.
pub(crate) fn timestamp(seconds: i64) -> Timestamp {
    Timestamp(u64::try_from(seconds).unwrap_or(0).saturating_mul(1000))
}
