//! `Conversation`: what the members know about a thread. It has the id of that thread.

use std::time::Duration;

use posthouse_directory::AccountId;
use posthouse_mailbox::team::{Assignment, Conversation, ReplyState, TeamError, TeamInbox};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{conversation_state, note, open_for, person};
use crate::{
    codec::{GetRequest, MethodError, Object, SetError, SetRequest},
    mail::ids,
    sending::check_properties,
    server::{JmapAccount, MethodCall, MethodResult},
};

const PROPERTIES: [&str; 5] = ["id", "assigneeId", "notes", "authors", "replying"];
/// The maximum number of ids in `/get`. Each message of a conversation needs its own reads.
const MAX_IDS: usize = 10;

/// The value of the write-only property `replyState`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReplyMark {
    state: ReplyState,
    seconds: u64,
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let get = GetRequest::parse(&arguments)?;
    get.check_properties(&PROPERTIES)?;
    let inbox = open_for(call)?;
    let wanted = get.ids.as_ref().filter(|wanted| wanted.len() <= MAX_IDS).ok_or_else(|| {
        MethodError::new("requestTooLarge", format!("ids must list at most {MAX_IDS} threads"))
    })?;
    let state = conversation_state(&inbox).await?;
    let mut records = Vec::new();
    for thread in wanted.iter().filter_map(|id| ids::parse_thread(id)) {
        match inbox.conversation(thread).await {
            Err(TeamError::NotFound) => {}
            found => records.push(record(call, &inbox, &found?).await?),
        }
    }
    Ok(get.response(&state, records))
}

async fn record(
    call: &MethodCall,
    inbox: &TeamInbox<'_>,
    conversation: &Conversation,
) -> Result<Value, TeamError> {
    let directory = &call.context.directory;
    let (notes, authors, marks) = futures_util::try_join!(
        inbox.notes(conversation),
        inbox.authors(conversation),
        inbox.presence(conversation.thread),
    )?;
    let now = call.context.env.clock.now();
    let notes = notes.iter().map(|(id, stored)| note::record(directory, *id, stored));
    let authors = authors.iter().map(|(id, author)| (ids::email(*id), person(directory, author)));
    let replying = marks.iter().map(|mark| {
        let seconds = mark.until.since(now).as_secs();
        json!({ "member": person(directory, &mark.member), "state": mark.state, "seconds": seconds })
    });
    Ok(json!({
        "id": ids::thread(conversation.thread),
        "assigneeId": conversation.assignee().map(JmapAccount::format_id),
        "notes": notes.collect::<Vec<_>>(),
        "authors": authors.collect::<Object>(),
        "replying": replying.collect::<Vec<_>>(),
    }))
}

pub(super) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let set = SetRequest::parse(&arguments)?;
    let inbox = open_for(call)?;
    let mut response = set.begin_response(&conversation_state(&inbox).await?)?;
    let refusal = || SetError::forbidden("a conversation exists as long as its thread");
    set.create.keys().for_each(|name| response.created(name, Err(refusal())));
    for (id, changes) in &set.update {
        response.updated(id, update(&inbox, id, changes).await);
    }
    set.destroy.iter().for_each(|id| response.destroyed(id, Err(refusal())));
    Ok(response.finish(&conversation_state(&inbox).await?))
}

/// Returns `None` if the patch lacks the property, and `Some(None)` if it is null.
fn account_property(patch: &Object, name: &str) -> Result<Option<Option<AccountId>>, SetError> {
    let invalid = || SetError::invalid_property(name, "the value must be a principal id or null");
    let parse = |value: &Value| match value {
        Value::Null => Ok(None),
        id => id.as_str().and_then(JmapAccount::parse_id).map(Some).ok_or_else(invalid),
    };
    patch.get(name).map(parse).transpose()
}

async fn update(inbox: &TeamInbox<'_>, id: &str, patch: &Object) -> Result<Value, SetError> {
    let thread = ids::parse_thread(id).ok_or_else(SetError::not_found)?;
    check_properties(&["assigneeId", "previousAssigneeId", "replyState"], patch)?;
    let previous = account_property(patch, "previousAssigneeId")?;
    let mark = patch.get("replyState").map(Option::<ReplyMark>::deserialize).transpose();
    let mark = mark.map_err(|error| SetError::invalid_property("replyState", error.to_string()))?;
    if let Some(assignee) = account_property(patch, "assigneeId")? {
        inbox.assign(thread, Assignment { assignee, previous }).await?;
    }
    if let Some(mark) = mark {
        let mark = mark.map(|mark| (mark.state, Duration::from_secs(mark.seconds)));
        inbox.set_presence(thread, mark).await?;
    }
    Ok(Value::Null)
}
