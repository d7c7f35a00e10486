//! `Email/set`. All updates and deletions of one call are applied as a single store transaction.

use std::collections::BTreeSet;

use posthouse_store::{EditError, Email, EmailEdit, EmailId, FlagChange, Flags, FolderId};
use serde_json::Value;

use super::{
    email_create::{EmailSetOperation, no_such_folder, parse_single_folder, too_many_folders},
    ids, keywords, snoozed,
};
use crate::{
    codec::{MethodError, Object, SetError, SetRequest, parse_patch},
    server::{MethodCall, MethodResult},
};

pub(super) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let SetRequest { if_in_state, create, update, destroy } = SetRequest::parse(&arguments)?;
    let mut operation = EmailSetOperation::begin(call, if_in_state).await?;
    for (creation_id, email) in create {
        let outcome = operation.compose(call, &email).await;
        if let Some(id) = outcome.as_ref().ok().and_then(|created| created["id"].as_str()) {
            call.created_ids.insert(creation_id.clone(), id.to_owned());
        }
        operation.report_created(&creation_id, outcome)?;
    }
    let destroy: BTreeSet<_> = destroy.iter().map(|id| call.resolve_id(id)).collect();
    let updates = update.iter().map(|(id, patch)| (call.resolve_id(id), Some(patch)));
    let requested: Vec<_> = updates.chain(destroy.iter().map(|id| (*id, None))).collect();

    let snoozes = update.values().any(|patch| patch.contains_key(snoozed::PROPERTY));
    let snoozed_folder = snoozed::folder(&operation.mail, snoozes).await?;
    let mut before = Vec::new();
    if snoozes || update.values().flat_map(Object::keys).any(|path| path.starts_with("mailboxIds/"))
    {
        let wanted = requested.iter().filter_map(|(id, _)| ids::parse_email(id)).collect();
        before = operation.mail.emails.get(wanted, false).await?.value;
    }
    let (mut edits, mut outcomes) = (Vec::new(), Vec::new());
    for (id, patch) in &requested {
        let edit =
            ids::parse_email(id).ok_or_else(SetError::not_found).and_then(|id| match patch {
                Some(patch) => Ok((id, parse_edit(call, id, patch, &before, snoozed_folder)?)),
                None => Ok((id, EmailEdit::Destroy)),
            });
        outcomes.push(edit.map(|edit| edits.push(edit)));
    }
    if !edits.is_empty() {
        apply_edits(&mut operation, &edits, &mut outcomes).await?;
    }
    for ((id, patch), outcome) in requested.into_iter().zip(outcomes) {
        match patch {
            Some(_) => operation.response.updated(id, outcome.map(|()| Value::Null)),
            None => operation.response.destroyed(id, outcome),
        }
    }
    Ok(operation.finish())
}

/// Applies the edits. `outcomes` has one `Ok` element for each edit, which is replaced with the
/// result of that edit.
async fn apply_edits(
    operation: &mut EmailSetOperation,
    edits: &[(EmailId, EmailEdit)],
    outcomes: &mut [Result<(), SetError>],
) -> Result<(), MethodError> {
    let mail = &operation.mail;
    let edited = mail.writer().edit_emails(&mail.rights, edits, operation.required_state).await;
    let pending = outcomes.iter_mut().filter(|outcome| outcome.is_ok());
    let edited = match operation.escalate_error(edited.map_err(SetError::from))? {
        Ok(edited) => edited,
        Err(error) => {
            pending.for_each(|outcome| *outcome = Err(error.clone()));
            return Ok(());
        }
    };
    for (outcome, done) in pending.zip(&edited.value.outcomes) {
        *outcome = done.map(drop).map_err(to_set_error);
    }
    operation.record_change(edited.state);
    Ok(())
}

pub(super) fn to_set_error(error: EditError) -> SetError {
    match error {
        EditError::NotFound => SetError::not_found(),
        EditError::NoSuchFolder => no_such_folder(),
        EditError::Forbidden => SetError::forbidden("you have read-only access to this folder"),
        EditError::InvalidKeywords => keywords::too_many(),
        EditError::UidsExhausted => {
            SetError::new("overQuota", "the folder cannot hold more messages")
        }
    }
}

/// Converts a patch to a store edit. `before` must contain the email if the patch changes
/// `snoozed` or individual entries of `mailboxIds`.
fn parse_edit(
    call: &MethodCall,
    id: EmailId,
    patch: &Object,
    before: &[Email],
    snoozed_folder: Option<FolderId>,
) -> Result<EmailEdit, SetError> {
    let current = || before.iter().find(|email| email.id == id).ok_or_else(SetError::not_found);
    let (mut flags, mut to, mut folders) = (Vec::new(), None, None::<BTreeSet<FolderId>>);
    let (mut added, mut removed) = (Flags::default(), Flags::default());
    for (path, value) in parse_patch(patch)? {
        let path: Vec<_> = path.iter().map(String::as_str).collect();
        // To remove an entry, some clients send `false` instead of `null`, so both are accepted.
        let is_set = value.as_bool().or(value.is_null().then_some(false));
        match (path.as_slice(), is_set) {
            (["keywords"], _) => flags.push((FlagChange::Replace, keywords::to_flags(value)?)),
            (["keywords", keyword], Some(is_set)) => {
                keywords::add(if is_set { &mut added } else { &mut removed }, keyword)?
            }
            (["mailboxIds"], _) => to = Some(parse_single_folder(call, value)?),
            (["mailboxIds", folder], Some(is_set)) => {
                let now = current()?.folder;
                let folders = folders.get_or_insert_with(|| BTreeSet::from([now]));
                match (ids::parse_folder(call.resolve_id(folder)), is_set) {
                    (Some(folder), true) => _ = folders.insert(folder),
                    (Some(folder), false) => _ = folders.remove(&folder),
                    (None, true) => return Err(no_such_folder()),
                    (None, false) => {}
                }
            }
            (["id"], _) if *value == ids::email(id) => {}
            ([snoozed::PROPERTY], _) => {}
            (["keywords" | "mailboxIds", _, _, ..], _) => {
                return Err(SetError::new(
                    "invalidPatch",
                    "the parent of the patched path is not an object",
                ));
            }
            (path, _) => {
                return Err(SetError::invalid_property(
                    path.first().unwrap_or(&""),
                    "the property cannot be changed in this way",
                ));
            }
        }
    }
    if let Some(mut folders) = folders {
        to = Some(folders.pop_first().ok_or_else(|| {
            SetError::invalid_property("mailboxIds", "a message must be in a folder")
        })?);
        if !folders.is_empty() {
            return Err(too_many_folders());
        }
    }
    let single = [(FlagChange::Remove, removed), (FlagChange::Add, added)];
    flags.extend(single.into_iter().filter(|(_, flags)| *flags != Flags::default()));
    if let Some(value) = patch.get(snoozed::PROPERTY) {
        flags.extend(snoozed::flag_changes(value, current()?, to, snoozed_folder)?);
    }
    Ok(EmailEdit::Update { flags, to })
}
