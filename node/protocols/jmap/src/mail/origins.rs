//! `Email/origins`, which tells a client where to restore the emails in Trash.

use posthouse_store::{Email, FiledMessage, Folder, MessageSummary, RecoverableItemsError};
use serde::Deserialize;
use serde_json::json;

use super::{MailAccount, ids};
use crate::{
    codec::{MethodError, Object, limits, parse_arguments},
    server::{MethodCall, MethodResult},
};

#[derive(Deserialize)]
struct OriginsRequest {
    ids: Vec<String>,
}

fn method_error(error: RecoverableItemsError) -> MethodError {
    match error {
        RecoverableItemsError::Refused(refusal) => refusal.into(),
        RecoverableItemsError::Store(error) => error.into(),
    }
}

fn filed_message(email: Email, folders: &[Folder]) -> Option<FiledMessage> {
    let folder = folders.iter().find(|folder| folder.id == email.folder)?.name.clone();
    Some(FiledMessage { folder, summary: MessageSummary::of(email.structure?.envelope) })
}

pub(super) async fn origins(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let request: OriginsRequest = parse_arguments(&arguments)?;
    if request.ids.len() > limits::MAX_OBJECTS_IN_GET {
        return Err(MethodError::new("requestTooLarge", "too many emails"));
    }
    let wanted = request.ids.iter().filter_map(|id| ids::parse_email(call.resolve_id(id)));
    let wanted: Vec<_> = wanted.collect();
    let mail = MailAccount::from_call(call).await?;
    let mut folders: Vec<_> =
        mail.emails.folders().await?.value.into_iter().map(|one| one.folder).collect();
    folders.retain(|folder| mail.account.folder_access(folder).is_some());
    let emails = mail.emails.get(wanted, true).await?.value;
    let (found, messages): (Vec<_>, Vec<_>) = emails
        .into_iter()
        .filter_map(|email| Some((email.id, filed_message(email, &folders)?)))
        .unzip();
    let names = mail.context.stores.origins(mail.account.mailbox(), &messages).await;
    let mut origins = Object::new();
    for (id, name) in found.into_iter().zip(names.map_err(method_error)?) {
        if let Some(folder) = folders.iter().find(|folder| Some(&folder.name) == name.as_ref()) {
            origins.insert(ids::email(id), json!(ids::folder(folder.id)));
        }
    }
    Ok(json!({ "origins": origins }))
}
