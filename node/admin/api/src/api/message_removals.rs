//! Removes delivered messages from all mailboxes, and undoes that.

mod blocking;
mod selection;

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    MessageCopyView, MessageRemovalInput, MessageRemovalPreview, MessageRemovalState,
    MessageRemovalView, MessageSelectionInput, RemovedMessageView,
};
use posthouse_directory::{Change, MessageRemoval, RemovalProgress, RemovedMessage};
use posthouse_retention::removal::{self, CopyPreview};
use posthouse_store::Flags;
use uuid::Uuid;

use super::accounts;
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

/// The number of messages that an audit entry describes in full.
const MAX_AUDITED_MESSAGES: usize = 3;

fn message_view(message: RemovedMessage) -> RemovedMessageView {
    RemovedMessageView { id: message.log_id, from: message.sender, subject: message.subject }
}

fn view(context: &HttpContext, id: Uuid, removal: MessageRemoval) -> MessageRemovalView {
    let progress = context.directory.removal_progress(id, &removal);
    MessageRemovalView {
        id,
        messages: removal.messages.into_iter().map(message_view).collect(),
        blocked: removal.blocked,
        by: removal.by,
        requested: removal.at,
        state: match (removal.is_undone, progress.is_finished) {
            (false, false) => MessageRemovalState::Removing,
            (false, true) => MessageRemovalState::Removed,
            (true, false) => MessageRemovalState::Restoring,
            (true, true) => MessageRemovalState::Restored,
        },
        removed: progress.removed,
        restored: progress.restored,
        remaining_mailboxes: progress.remaining_mailboxes,
        waiting_for: progress.obstacles,
    }
}

fn copy_view(context: &HttpContext, copy: CopyPreview) -> MessageCopyView {
    let retention = context.stores.deleted_item_retention(copy.mailbox);
    MessageCopyView {
        mailbox: removal::mailbox_name(&context.directory, copy.mailbox),
        read: copy.flags.system & Flags::SEEN != 0,
        answered: copy.flags.system & Flags::ANSWERED != 0,
        on_hold: retention.on_hold,
        recoverable: retention.on_hold || retention.days > 0 || copy.folder.is_none(),
        folder: copy.folder,
    }
}

/// Describes messages for the audit log.
fn describe(messages: &[RemovedMessage]) -> String {
    let one = |message: &RemovedMessage| {
        format!("{} (from <{}>, subject {:?})", message.log_id, message.sender, message.subject)
    };
    let first: Vec<String> = messages.iter().take(MAX_AUDITED_MESSAGES).map(one).collect();
    match messages.len() {
        1 => format!("the message {}", first.concat()),
        ..=MAX_AUDITED_MESSAGES => format!("the messages {}", first.join(", ")),
        count => format!("{count} messages, including {}", first.join(", ")),
    }
}

fn find(context: &HttpContext, id: Uuid) -> Result<MessageRemoval, Problem> {
    context.directory.get(id)?.ok_or_else(|| Problem::not_found("message removal"))
}

/// Lists the copies of messages and their events in all mailboxes, with their folders and whether
/// they were read.
#[operation(POST "/message-removals/preview", Full, tag = "mail")]
async fn preview_message_removal(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<MessageSelectionInput>,
) -> Result<Json<MessageRemovalPreview>, Problem> {
    let messages = selection::resolve(&context, input.messages).await?;
    let entry = Change::Audit(format!("searched all mailboxes for {}", describe(&messages)));
    context.directory.change(caller.actor, entry).await?;
    let preview = removal::preview(&context.directory, &context.stores, &messages).await;
    let mut copies: Vec<_> =
        preview.copies.into_iter().map(|copy| copy_view(&context, copy)).collect();
    copies.sort_by(|a, b| (&a.mailbox, &a.folder).cmp(&(&b.mailbox, &b.folder)));
    Ok(Json(MessageRemovalPreview {
        messages: messages.into_iter().map(message_view).collect(),
        copies,
        unsearched_mailboxes: preview.unsearched.len(),
        senders: blocking::suggestions(&context.directory, preview.authors),
    }))
}

/// Moves messages and their events from all mailboxes to recoverable items that only
/// administrators see, and optionally blocks senders.
///
/// The removal runs in the background, and waits for stores that are unreachable. If an earlier
/// removal already covers the messages, that one is repeated and returned.
#[operation(POST "/message-removals", Full, tag = "mail",
    responses((status = 202, body = MessageRemovalView)))]
async fn create_message_removal(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<MessageRemovalInput>,
) -> Result<(StatusCode, Json<MessageRemovalView>), Problem> {
    let messages = selection::resolve(&context, input.messages).await?;
    let (blocked, block_changes) = blocking::block(&context.directory, input.block)?;
    let covers = |removal: &MessageRemoval| {
        !removal.is_undone && messages.iter().all(|message| removal.names(&message.log_id))
    };
    let earlier = removal::list(&context.directory).into_iter().find(|(_, it)| covers(it));
    let described = describe(&messages);
    let (id, mut removal) = earlier.unwrap_or_else(|| {
        let by = caller.account.as_ref().map(|account| accounts::qualified_name(&context, account));
        let removal = MessageRemoval {
            messages,
            blocked: Vec::new(),
            by: by.unwrap_or_else(|| "command line".to_owned()),
            at: context.directory.clock_status().stamp().0,
            is_undone: false,
        };
        (posthouse_directory::new_id(), removal)
    });
    removal.blocked.retain(|entry| !blocked.contains(entry));
    removal.blocked.extend(blocked);
    let progress = context.directory.removal_progress(id, &removal);
    let text = format!("requested the message removal {id} from all mailboxes: {described}");
    let mut changes = vec![Change::put(id, &removal), Change::Audit(text)];
    // While the job runs, only the job writes the progress.
    if progress.is_finished {
        changes.push(Change::put(id, &RemovalProgress { is_finished: false, ..progress }));
    }
    changes.extend(block_changes);
    context.directory.change(caller.actor, Change::All(changes)).await?;
    Ok((StatusCode::ACCEPTED, Json(view(&context, id, removal))))
}

/// Lists the removals, newest first.
#[operation(GET "/message-removals", Read, tag = "mail")]
async fn list_message_removals(
    State(context): State<Arc<HttpContext>>,
) -> Json<Vec<MessageRemovalView>> {
    let all = removal::list(&context.directory).into_iter();
    Json(all.map(|(id, removal)| view(&context, id, removal)).collect())
}

/// Returns a removal with its progress.
#[operation(GET "/message-removals/{id}", Read, tag = "mail")]
async fn get_message_removal(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<MessageRemovalView>, Problem> {
    Ok(Json(view(&context, id, find(&context, id)?)))
}

/// Puts the removed copies back into their folders, and unblocks the senders that the removal
/// blocked.
#[operation(POST "/message-removals/{id}/undo", Full, tag = "mail",
    responses((status = 202, body = MessageRemovalView)))]
async fn undo_message_removal(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<(StatusCode, Json<MessageRemovalView>), Problem> {
    let mut removal = find(&context, id)?;
    if !removal.is_undone {
        removal.is_undone = true;
        let text = format!("undid the message removal {id}: {}", describe(&removal.messages));
        let mut changes = vec![Change::put(id, &removal), Change::Audit(text)];
        changes.extend(blocking::unblock(&context.directory, id, &removal.blocked)?);
        context.directory.change(caller.actor, Change::All(changes)).await?;
    }
    Ok((StatusCode::ACCEPTED, Json(view(&context, id, removal))))
}
