//! `ConversationNote/set`. Notes are read as a property of their conversation.

use posthouse_directory::Directory;
use posthouse_mailbox::team::{Note, NoteId, TeamInbox};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{conversation_state, open_for, person};
use crate::{
    codec::{Object, SetError, SetRequest, format_utc_date},
    mail::ids,
    sending::{check_properties, string_property},
    server::{MethodCall, MethodResult},
};

fn format_id(id: NoteId) -> String {
    format!("n{}-{}", id.anchor.simple(), id.number.simple())
}

fn parse_id(id: &str) -> Option<NoteId> {
    let (anchor, number) = id.strip_prefix('n')?.split_once('-')?;
    Some(NoteId { anchor: Uuid::try_parse(anchor).ok()?, number: Uuid::try_parse(number).ok()? })
}

pub(super) fn record(directory: &Directory, id: NoteId, note: &Note) -> Value {
    json!({
        "id": format_id(id),
        "author": person(directory, &note.author),
        "createdAt": format_utc_date(note.created.seconds().cast_signed()),
        "text": note.text,
    })
}

pub(super) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let set = SetRequest::parse(&arguments)?;
    let inbox = open_for(call)?;
    let mut response = set.begin_response(&conversation_state(&inbox).await?)?;
    for (name, new) in &set.create {
        response.created(name, create(&call.context.directory, &inbox, new).await);
    }
    for id in set.update.keys() {
        response.updated(id, Err(SetError::forbidden("a note cannot be changed: add another")));
    }
    for id in &set.destroy {
        response.destroyed(id, destroy(&inbox, call.resolve_id(id)).await);
    }
    Ok(response.finish(&conversation_state(&inbox).await?))
}

async fn create(
    directory: &Directory,
    inbox: &TeamInbox<'_>,
    new: &Object,
) -> Result<Value, SetError> {
    check_properties(&["threadId", "text"], new)?;
    let thread = ids::parse_thread(string_property(new, "threadId")?)
        .ok_or_else(|| SetError::invalid_property("threadId", "the value must be a thread id"))?;
    let (id, note) = inbox.add_note(thread, string_property(new, "text")?).await?;
    Ok(record(directory, id, &note))
}

async fn destroy(inbox: &TeamInbox<'_>, id: &str) -> Result<(), SetError> {
    Ok(inbox.delete_note(parse_id(id).ok_or_else(SetError::not_found)?).await?)
}
