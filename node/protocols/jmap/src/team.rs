//! JMAP methods for the team inbox of a shared mailbox, which are extensions.

mod conversation;
mod inbox;
mod note;

use std::sync::Arc;

use posthouse_directory::Directory;
use posthouse_mailbox::team::{Person, TeamError, TeamInbox};
use serde_json::{Value, json};

use crate::{
    codec::{MethodError, SetError},
    sending::{POSTHOUSE, state_of},
    server::{JmapAccount, JmapContext, Method, MethodCall, MethodGroup, TypeStatesResult, Viewer},
};

macro_rules! method {
    ($name:literal, $run:path) => {
        Method { name: $name, capability: POSTHOUSE, run: |call, all| Box::pin($run(call, all)) }
    };
}

pub(crate) const METHOD_GROUP: MethodGroup = MethodGroup {
    capabilities: |_| Vec::new(),
    account_capabilities: |_, _, _| Vec::new(),
    methods: &[
        method!("TeamInbox/get", inbox::get),
        method!("TeamInbox/set", inbox::set),
        method!("Conversation/get", conversation::get),
        method!("Conversation/set", conversation::set),
        method!("ConversationNote/set", note::set),
    ],
    states: |context, viewer, account, wants| Box::pin(states(context, viewer, account, wants)),
    routes: |routes| routes,
};

impl From<TeamError> for MethodError {
    fn from(error: TeamError) -> Self {
        match error {
            TeamError::Mailbox(error) => error.into(),
            other => Self::new("accountNotSupportedByMethod", other.to_string()),
        }
    }
}

impl From<TeamError> for SetError {
    fn from(error: TeamError) -> Self {
        let text = error.to_string();
        match error {
            TeamError::Mailbox(error) => error.into(),
            TeamError::NotFound => Self::not_found(),
            TeamError::InvalidAssignee => Self::invalid_property("assigneeId", text),
            TeamError::AssigneeChanged => Self::new("assigneeChanged", text),
            TeamError::NoteLength => Self::invalid_property("text", text),
            TeamError::TooManyNotes => Self::new("tooLarge", text),
            TeamError::NotMember | TeamError::NotAuthor => Self::forbidden(text),
        }
    }
}

fn open<'a>(
    context: &'a JmapContext,
    viewer: &Viewer,
    account: &'a JmapAccount,
) -> Result<TeamInbox<'a>, TeamError> {
    let member = viewer.identity.authenticated_user();
    TeamInbox::open(&context.directory, &context.stores, account, member)
}

fn open_for(call: &MethodCall) -> Result<TeamInbox<'_>, TeamError> {
    open(&call.context, &call.viewer, &call.account)
}

/// Returns the state of conversations and notes. Assignments are keywords, and so change the state
/// of emails.
async fn conversation_state(inbox: &TeamInbox<'_>) -> Result<String, TeamError> {
    Ok(state_of(&[json!(inbox.versions().await?)]))
}

fn person(directory: &Directory, person: &Person) -> Value {
    json!({ "id": JmapAccount::format_id(person.id), "name": person.current_name(directory) })
}

async fn states(
    context: &Arc<JmapContext>,
    viewer: &Viewer,
    account: &JmapAccount,
    wants: &(dyn Fn(&str) -> bool + Sync),
) -> TypeStatesResult {
    let mut all = Vec::new();
    let Ok(inbox) = open(context, viewer, account) else { return Ok(all) };
    if wants("Conversation") {
        all.push(("Conversation", conversation_state(&inbox).await?));
    }
    if wants("TeamInbox") {
        all.push(("TeamInbox", state_of(&[inbox::record(&inbox).await?])));
    }
    Ok(all)
}
