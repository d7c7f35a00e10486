//! The invitations, cancellations and replies that a device mails itself before version 16.

use bytes::Bytes;
use posthouse_calendar::CalendarError;
use posthouse_items::{ItemError, send::Attempt};
use posthouse_mime::may_have_calendar;

use crate::{error::Result, request_line::Version, session::Session};

/// Returns the message to send, and brings the user's calendar into agreement with it. That comes
/// before sending, so that a device that repeats an old message undoes no later change.
pub(super) async fn reconcile(
    session: &Session,
    attempt: &Attempt,
    message: Bytes,
) -> Result<Bytes> {
    if session.version() >= Version::V16_1 || !may_have_calendar(&message) {
        return Ok(message);
    }
    let service = &session.server.calendar;
    let sender = session.account();
    let corrected = service.correct_outgoing(sender, message.clone()).await;
    let message = unless_temporary(session, corrected)?.map_or(message, Bytes::from);
    if !attempt.is_repetition() {
        unless_temporary(session, service.record_outgoing(sender, message.clone()).await)?;
        unless_temporary(session, service.adopt_outgoing_sequence(sender, message.clone()).await)?;
    }
    Ok(message)
}

/// Logs a permanent failure, which must not keep the message from its recipients.
fn unless_temporary<T: Default>(session: &Session, result: Result<T, CalendarError>) -> Result<T> {
    result.map_err(ItemError::from).or_else(|error| match error {
        ItemError::Unavailable(_) => Err(error.into()),
        _ => {
            tracing::warn!(target: "warning", user = ?session.account().name, device = ?session.line.device_id,
                "a device's scheduling message cannot be reconciled with the calendar");
            Ok(T::default())
        }
    })
}
