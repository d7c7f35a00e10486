//! Submits a device's message, and translates the reasons for which it can be refused.

use bytes::Bytes;
use posthouse_items::{
    ItemError,
    send::{Attempt, SentCopy},
};
use posthouse_store::SubmissionError;

use crate::{
    error::{Error, Result, status},
    session::Session,
};

// The status codes for sending (MS-ASCMD §2.2.2).
const INVALID_MIME: u16 = 107;
const SEND_QUOTA_EXCEEDED: u16 = 115;
const RECIPIENT_UNRESOLVED: u16 = 116;
pub(crate) const NO_RECIPIENT: u16 = 119;
pub(crate) const SUBMISSION_FAILED: u16 = 120;
const ATTACHMENT_TOO_LARGE: u16 = 122;

/// Sends the message unless it has been sent already, and saves it in Sent if `save` is set.
/// A status cannot name an address, so refused recipients are reported by mail.
pub(crate) async fn send(
    session: &Session,
    attempt: Attempt,
    message: Bytes,
    save: bool,
) -> Result<()> {
    let copy = if save { SentCopy::Sent } else { SentCopy::None };
    let result = attempt.reporting_refusals().send(session, message, copy).await;
    // A status carries no text, so the log is the only place where the reason appears.
    match &result {
        Err(ItemError::TooManyMeetingMessages) => {
            tracing::warn!(target: "warning", user = ?session.account().name, device = ?session.line.device_id,
                "a device has sent too many messages about one event; further ones are refused");
        }
        Err(ItemError::Submission(error)) => {
            tracing::info!(target: "mail", user = ?session.account().name, ?error,
                "a message from an ActiveSync device was not accepted");
        }
        _ => {}
    }
    Ok(result?)
}

pub(crate) fn to_error(error: SubmissionError) -> Error {
    Error::Status(match error {
        SubmissionError::Unavailable(reason) => return Error::Unavailable(reason),
        SubmissionError::Sender(_) | SubmissionError::From(_) => status::ACCESS_DENIED,
        SubmissionError::Recipients(_) => RECIPIENT_UNRESOLVED,
        SubmissionError::TooLarge(_) => ATTACHMENT_TOO_LARGE,
        SubmissionError::Malformed(_) => INVALID_MIME,
        SubmissionError::Limit(_) => SEND_QUOTA_EXCEEDED,
        SubmissionError::TooManyRecipients(_)
        | SubmissionError::Parameter(_)
        | SubmissionError::Forbidden(_) => SUBMISSION_FAILED,
    })
}
