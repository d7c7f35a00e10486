//! Lists and cancels the messages that users have scheduled.

use std::{collections::BTreeSet, sync::Arc};

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{ScheduledCancellation, ScheduledMessage, ScheduledMessageList};
use posthouse_directory::AccountId;
use posthouse_mime::fold_case;
use posthouse_mta::{ScheduledListing, ScheduledMail, message::log_id};
use posthouse_store::HeldSubmission;
use serde::Deserialize;
use utoipa::IntoParams;

use super::audit;
use crate::{Caller, HttpContext, Input, Problem, problem::Params, validate};

/// The maximum number of messages in a request or a response. One user can schedule this many.
const MAX_MESSAGES: usize = 100;

/// The scheduled messages to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ScheduledSearch {
    /// Any part of the user, the sender, a recipient or the subject, ignoring case; empty for all
    /// messages.
    #[serde(default)]
    text: String,
}

fn message_id(held: &HeldSubmission) -> String {
    format!("{:032x}", held.submission.id.0)
}

fn view(context: &HttpContext, held: &HeldSubmission, subject: String) -> ScheduledMessage {
    let submission = &held.submission;
    let owner = context.directory.account(AccountId(submission.owner.0));
    ScheduledMessage {
        id: message_id(held),
        user: owner.and_then(|owner| context.directory.address_of(&owner)).unwrap_or_default(),
        sender: submission.sender.clone(),
        recipients: held.recipients.iter().map(|to| to.address.clone()).collect(),
        subject,
        send_at: submission.send_at.0,
    }
}

fn is_match(message: &ScheduledMessage, folded: &str) -> bool {
    [&message.user, &message.sender, &message.subject]
        .into_iter()
        .chain(&message.recipients)
        .any(|text| fold_case(text).contains(folded))
}

/// Lists the messages that users have scheduled. They enter the queue at their send time.
#[operation(GET "/queue/scheduled", Read, tag = "queue")]
async fn list_scheduled_messages(
    State(context): State<Arc<HttpContext>>,
    Params(search): Params<ScheduledSearch>,
) -> Result<Json<ScheduledMessageList>, Problem> {
    let folded = fold_case(&validate::line("text", &search.text)?);
    let service = ScheduledMail::new(context.mta.clone());
    let listing = service.list().await;
    let mut items = Vec::new();
    for (store, held) in &listing.messages {
        let subject = service.subject(*store, &held.submission).await;
        items.push(view(&context, held, subject.unwrap_or_default()));
    }
    items.retain(|message| is_match(message, &folded));
    let total = items.len();
    items.truncate(MAX_MESSAGES);
    Ok(Json(ScheduledMessageList { items, total, incomplete: !listing.is_complete }))
}

/// Cancels up to 100 scheduled messages and notifies their senders. If some are not found, the
/// others are still cancelled, and the response is an error.
#[operation(POST "/queue/scheduled/cancel", Full, tag = "queue",
    responses((status = 204, description = "Cancelled")))]
async fn cancel_scheduled_messages(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<ScheduledCancellation>,
) -> Result<StatusCode, Problem> {
    let ids = BTreeSet::from_iter(input.ids);
    if !(1..=MAX_MESSAGES).contains(&ids.len()) {
        return Err(Problem::invalid("ids", format!("specify from 1 to {MAX_MESSAGES} IDs")));
    }
    let service = ScheduledMail::new(context.mta.clone());
    let ScheduledListing { mut messages, is_complete } = service.list().await;
    messages.retain(|(_, held)| ids.contains(&message_id(held)));
    let mut cancelled = 0;
    for (store, HeldSubmission { submission, .. }) in &messages {
        let text = format!(
            "requested the cancellation of scheduled message {} from {}",
            log_id(submission.id),
            submission.sender
        );
        audit(&context, &caller, text).await?;
        cancelled += usize::from(service.cancel(*store, submission).await?);
    }
    if cancelled >= ids.len() {
        return Ok(StatusCode::NO_CONTENT);
    }
    let (status, code, reason) = match is_complete {
        true => (StatusCode::NOT_FOUND, "not_found", "the others are no longer scheduled"),
        false => (StatusCode::SERVICE_UNAVAILABLE, "unavailable", "a store did not respond"),
    };
    Err(Problem::new(
        status,
        code,
        format!("{cancelled} of {} messages were cancelled; {reason}", ids.len()),
    ))
}
