//! `TeamInbox`: a singleton with the members and the signature of a shared mailbox.

use posthouse_mailbox::team::{TeamError, TeamInbox, TeamSignature};
use serde_json::{Value, json};

use super::open_for;
use crate::{
    codec::{Object, SetError, SetRequest},
    sending::{
        SINGLETON, check_properties, check_signatures, get_from_records, singleton_error, state_of,
        string_property,
    },
    server::{JmapAccount, MethodCall, MethodResult},
};

const PROPERTIES: [&str; 4] = ["id", "members", "textSignature", "htmlSignature"];

pub(super) async fn record(inbox: &TeamInbox<'_>) -> Result<Value, TeamError> {
    let members = inbox.members().into_iter().map(|member| {
        json!({ "id": JmapAccount::format_id(member.id), "name": member.display_name_or_login() })
    });
    let members: Vec<_> = members.collect();
    let TeamSignature { text, html } = inbox.signature().await?;
    Ok(json!({ "id": SINGLETON, "members": members, "textSignature": text, "htmlSignature": html }))
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    get_from_records(&arguments, &PROPERTIES, vec![record(&open_for(call)?).await?])
}

pub(super) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let set = SetRequest::parse(&arguments)?;
    let inbox = open_for(call)?;
    let mut response = set.begin_response(&state_of(&[record(&inbox).await?]))?;
    set.create.keys().for_each(|name| response.created(name, Err(singleton_error())));
    for (id, changes) in &set.update {
        response.updated(id, update(&inbox, id, changes).await);
    }
    set.destroy.iter().for_each(|id| response.destroyed(id, Err(singleton_error())));
    Ok(response.finish(&state_of(&[record(&inbox).await?])))
}

async fn update(inbox: &TeamInbox<'_>, id: &str, changes: &Object) -> Result<Value, SetError> {
    if id != SINGLETON {
        return Err(SetError::not_found());
    }
    check_properties(&["textSignature", "htmlSignature"], changes)?;
    check_signatures(changes)?;
    let before = inbox.signature().await?;
    let mut after = before.clone();
    for (name, field) in [("textSignature", &mut after.text), ("htmlSignature", &mut after.html)] {
        if changes.contains_key(name) {
            string_property(changes, name)?.clone_into(field);
        }
    }
    if after != before {
        inbox.set_signature(&after).await?;
    }
    Ok(Value::Null)
}
