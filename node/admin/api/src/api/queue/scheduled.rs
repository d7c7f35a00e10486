//! Lists and cancels the messages that users have scheduled.

use std::{collections::BTreeSet, sync::Arc};

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{ScheduledCancellation, ScheduledMessage, ScheduledMessageList};
use posthouse_cluster::GroupId;
use posthouse_directory::AccountId;
use posthouse_mime::fold_case;
use posthouse_mta::{ScheduledListing, ScheduledMail, message::log_id};
use posthouse_store::{HeldSubmission, Submission};
use serde::Deserialize;
use utoipa::IntoParams;

use super::{
    audit,
    search::{SUBJECTS, SubjectKey, shorten},
};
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

/// Describes a message without its subject, which is expensive to load.
fn view(context: &HttpContext, held: &HeldSubmission) -> ScheduledMessage {
    let submission = &held.submission;
    let owner = context.directory.account(AccountId(submission.owner.0));
    ScheduledMessage {
        id: message_id(held),
        user: owner.and_then(|owner| context.directory.address_of(&owner)).unwrap_or_default(),
        sender: submission.sender.clone(),
        recipients: held.recipients.iter().map(|to| to.address.clone()).collect(),
        subject: String::new(),
        send_at: submission.send_at.0,
    }
}

fn is_match(message: &ScheduledMessage, folded: &str) -> bool {
    [&message.user, &message.sender, &message.subject]
        .into_iter()
        .chain(&message.recipients)
        .any(|text| fold_case(text).contains(folded))
}

async fn load_subject(context: Arc<HttpContext>, (store, held): (GroupId, Submission)) -> String {
    let key = SubjectKey::Scheduled(held.id);
    let cached = SUBJECTS.lock().get(&key).cloned();
    if let Some(subject) = cached {
        return subject;
    }
    let service = ScheduledMail::new(context.mta.clone());
    let Some(subject) = service.subject(store, &held).await else { return String::new() };
    let subject = shorten(&subject);
    SUBJECTS.lock().insert(key, subject.clone());
    subject
}

/// Returns the first matches and the number of all. A subject is loaded only if it is shown or
/// decides the match.
async fn first_page<K, F: Future<Output = String>>(
    all: Vec<(ScheduledMessage, K)>,
    folded: &str,
    load: impl Fn(K) -> F,
) -> (Vec<ScheduledMessage>, usize) {
    let (mut items, mut total) = (Vec::new(), 0);
    for (mut message, key) in all {
        let has_room = items.len() < MAX_MESSAGES;
        if has_room || !is_match(&message, folded) {
            message.subject = load(key).await;
        }
        if is_match(&message, folded) {
            total += 1;
            items.extend(has_room.then_some(message));
        }
    }
    (items, total)
}

/// Lists the messages that users have scheduled. They enter the queue at their send time.
#[operation(GET "/queue/scheduled", Read, tag = "queue")]
async fn list_scheduled_messages(
    State(context): State<Arc<HttpContext>>,
    Params(search): Params<ScheduledSearch>,
) -> Result<Json<ScheduledMessageList>, Problem> {
    let folded = fold_case(&validate::line("text", &search.text)?);
    let ScheduledListing { messages, is_complete } =
        ScheduledMail::new(context.mta.clone()).list().await;
    let all: Vec<_> = messages
        .into_iter()
        .map(|(store, held)| (view(&context, &held), (store, held.submission)))
        .collect();
    let load = move |key: (GroupId, Submission)| load_subject(context.clone(), key);
    let (items, total) = first_page(all, &folded, load).await;
    Ok(Json(ScheduledMessageList { items, total, incomplete: !is_complete }))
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

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::ready};

    use super::*;

    fn message() -> ScheduledMessage {
        ScheduledMessage {
            id: String::new(),
            user: "anna".to_owned(),
            sender: String::new(),
            recipients: Vec::new(),
            subject: String::new(),
            send_at: 0,
        }
    }

    #[tokio::test]
    async fn subject_is_loaded_only_if_it_is_shown_or_decides_the_match() {
        for (text, expected) in
            [("", (100, 150, 100)), ("anna", (100, 150, 100)), ("offer 149", (1, 1, 150))]
        {
            let loads = Cell::new(0);
            let load = |number: u32| {
                loads.set(loads.get() + 1);
                ready(format!("Offer {number}"))
            };
            let all = (0..150_u32).map(|number| (message(), number)).collect();
            let (items, total) = first_page(all, &fold_case(text), load).await;
            assert_eq!((items.len(), total, loads.get()), expected, "{text}");
            assert!(items.iter().all(|one| one.subject.starts_with("Offer")), "{text}");
        }
    }
}
