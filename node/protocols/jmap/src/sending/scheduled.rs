//! `ScheduledEmail/get` and `ScheduledEmail/cancel`: the pending submissions that other users have
//! made from the addresses of an account. They are not EmailSubmission records, whose states
//! describe one user's submissions.

use posthouse_directory::AccountId;
use posthouse_mailbox::{ScheduledMessage, ScheduledMessages};
use posthouse_mime::{Header, MessageStructure, decode_words};
use posthouse_store::{EmailId, MailboxId, Submission};
use serde::Deserialize;
use serde_json::json;

use super::{
    envelope::Envelope,
    submission::{SubmissionMetadata, id_of},
};
use crate::{
    codec::{MethodError, Object, format_utc_date, parse_arguments},
    mail::{MailAccount, ids, message_ids},
    server::{JmapAccount, MethodCall, MethodResult},
};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct GetRequest {
    in_reply_to: Option<String>,
}

#[derive(Deserialize)]
struct CancelRequest {
    id: String,
}

async fn load(call: &MethodCall) -> Result<ScheduledMessages, MethodError> {
    Ok(call.account.scheduled_by_others(&call.context.directory, &call.context.stores).await?)
}

/// Returns the subject and the envelope. The submissions of other protocols have no metadata, so
/// their header is read.
async fn describe(
    call: &MethodCall,
    scheduled: &ScheduledMessage,
) -> Result<Option<(String, Envelope)>, MethodError> {
    let submission = &scheduled.submission;
    if let Ok(metadata) = serde_json::from_str::<SubmissionMetadata>(&submission.note) {
        return Ok(Some((metadata.subject, metadata.envelope)));
    }
    let Some(message) = scheduled.body(&call.context.stores).await? else { return Ok(None) };
    let header = MessageStructure::parse(Header::parse(&message).bytes()).envelope;
    let subject = decode_words(header.subject.as_deref().unwrap_or_default());
    Ok(Some((subject, Envelope::from_headers(&submission.sender, &header))))
}

/// Returns whether a message answers the one with this message id.
async fn is_reply(
    call: &MethodCall,
    scheduled: &ScheduledMessage,
    message_id: &str,
) -> Result<bool, MethodError> {
    let Some(message) = scheduled.body(&call.context.stores).await? else { return Ok(false) };
    let header = MessageStructure::parse(Header::parse(&message).bytes()).envelope;
    let parents = message_ids(header.in_reply_to.as_deref().unwrap_or_default());
    Ok(parents.as_array().is_some_and(|ids| ids.iter().any(|id| id == message_id)))
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let GetRequest { in_reply_to } = parse_arguments(&arguments)?;
    let directory = &call.context.directory;
    let found = load(call).await?;
    let mut list = Vec::new();
    for scheduled in &found.messages {
        if let Some(message_id) = &in_reply_to
            && !is_reply(call, scheduled, message_id).await?
        {
            continue;
        }
        let Some((subject, envelope)) = describe(call, scheduled).await? else { continue };
        let submission = &scheduled.submission;
        let user = directory.account(AccountId(submission.owner.0)).map(|user| {
            json!({ "name": user.display_name_or_login(), "email": directory.address_of(&user) })
        });
        list.push(json!({
            "id": id_of(submission), "scheduledBy": user, "subject": subject, "envelope": envelope,
            "sendAt": format_utc_date(submission.send_at.seconds() as i64),
        }));
    }
    Ok(json!({ "list": list, "isComplete": found.is_complete }))
}

/// Returns the location of the email that was submitted.
fn source_of(submission: &Submission) -> Option<(MailboxId, EmailId)> {
    let metadata: SubmissionMetadata = serde_json::from_str(&submission.note).ok()?;
    let account = JmapAccount::parse_id(&metadata.account)?;
    Some((MailboxId(account.0), ids::parse_email(&metadata.email)?))
}

pub(super) async fn cancel(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let CancelRequest { id } = parse_arguments(&arguments)?;
    let not_held =
        || MethodError::new("cannotUnsend", "the message has already been sent or cancelled");
    let found = load(call).await?;
    let Some(scheduled) = found.messages.iter().find(|one| id_of(&one.submission) == id) else {
        return Err(match found.is_complete {
            true => not_held(),
            false => {
                MethodError::new("serverUnavailable", "a mail store is temporarily unavailable")
            }
        });
    };
    let mail = MailAccount::from_call(call).await?;
    let source = source_of(&scheduled.submission);
    let draft = mail.writer().cancel_scheduled(&mail.rights, scheduled, source).await?;
    let draft = draft.ok_or_else(not_held)?;
    let user = MailboxId(call.viewer.identity.authenticated_user().id.0);
    call.context.submission_service.report_cancellation_by(&scheduled.submission, user).await;
    Ok(json!({ "emailId": ids::email(draft) }))
}
