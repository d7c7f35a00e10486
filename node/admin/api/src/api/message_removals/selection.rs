//! Looks up the messages of a removal in message tracking.

use std::collections::BTreeSet;

use futures_util::{StreamExt, TryStreamExt, stream};
use posthouse_api_types::MessageSearch;
use posthouse_directory::{MessageRemoval, RemovedMessage};
use posthouse_mta::CollectedMessage;

use crate::{HttpContext, Problem};

const LOG_ID_LENGTH: usize = 16;
const CONCURRENT_LOOKUPS: usize = 8;

/// Returns the messages that have these log ids.
pub(super) async fn resolve(
    context: &HttpContext,
    ids: Vec<String>,
) -> Result<Vec<RemovedMessage>, Problem> {
    let ids: BTreeSet<String> = ids.iter().map(|id| id.trim().to_lowercase()).collect();
    if !(1..=MessageRemoval::MAX_MESSAGES).contains(&ids.len()) {
        let text = format!("specify 1 to {} messages", MessageRemoval::MAX_MESSAGES);
        return Err(Problem::invalid("messages", text));
    }
    // Mailboxes are searched for a substring, so a shorter id would match other messages.
    let is_log_id =
        |id: &str| id.len() == LOG_ID_LENGTH && id.bytes().all(|c| c.is_ascii_hexdigit());
    if let Some(id) = ids.iter().find(|id| !is_log_id(id)) {
        return Err(Problem::invalid(
            "messages",
            format!("{id:?} is not the ID of a tracked message"),
        )
        .remedy("Find the message in message tracking, and use its ID of 16 characters."));
    }
    stream::iter(ids)
        .map(|id| look_up(context, id))
        .buffered(CONCURRENT_LOOKUPS)
        .try_collect()
        .await
}

async fn look_up(context: &HttpContext, log_id: String) -> Result<RemovedMessage, Problem> {
    // The id can also occur in the subjects of newer messages.
    let search = MessageSearch { text: log_id.clone(), limit: 20, ..MessageSearch::default() };
    let mut found = context.nodes.search_messages(search).await;
    found.items.retain(|event| event.id == log_id);
    let is_accepted = found.items.iter().any(|event| event.what == "accepted");
    let is_rejected =
        found.items.iter().any(|event| matches!(&*event.what, "refused" | "postponed"));
    if is_rejected && !is_accepted {
        let text = format!("the message {log_id} was rejected, so no mailbox has it");
        return Err(Problem::invalid("messages", text));
    }
    if found.items.is_empty() && found.silent.is_empty() {
        let text = format!("message tracking has no message with the ID {log_id}");
        return Err(Problem::invalid("messages", text));
    }
    // The node that accepted the message may be unreachable, which must not prevent the removal.
    let first = found.items.first();
    let subject = found.items.iter().map(|event| &event.subject).find(|text| !text.is_empty());
    let is_old =
        found.items.iter().any(|event| event.text.contains(CollectedMessage::OLD_MAIL_NOTE));
    // Old collected mail keeps its earlier arrival time, and only its acceptance shows that it is old.
    let accepted = first.filter(|_| is_accepted && !is_old).map_or(0, |event| event.at);
    Ok(RemovedMessage {
        sender: first.map(|event| event.from.clone()).unwrap_or_default(),
        subject: subject.cloned().unwrap_or_default(),
        accepted,
        log_id,
    })
}
