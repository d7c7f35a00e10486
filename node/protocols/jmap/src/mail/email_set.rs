//! `Email/set`. All updates and deletions of one call are applied as a single store transaction.

use std::collections::BTreeSet;

use posthouse_store::{Edit, Email, EmailId, FlagChange, Flags, FolderId, Unedited};
use serde_json::Value;

use super::{
    adding::{Changing, no_folder, one_folder, too_many_folders},
    deeds, ids, keywords,
};
use crate::{
    codec::{Object, Set, SetError, patch_paths},
    serve::{Answer, Call},
};

pub(super) async fn set(call: &mut Call, all: Object) -> Answer {
    let Set { if_in_state, create, update, destroy } = Set::read(&all)?;
    let mut changing = Changing::begin(call, if_in_state).await?;
    for (name, email) in create {
        let outcome = changing.write(call, &email).await;
        if let Some(id) = outcome.as_ref().ok().and_then(|created| created["id"].as_str()) {
            call.created.insert(name.clone(), id.to_owned());
        }
        changing.tell_created(&name, outcome)?;
    }
    let destroy: BTreeSet<_> = destroy.iter().map(|id| call.id(id)).collect();
    let updates = update.iter().map(|(id, patch)| (call.id(id), Some(patch)));
    let asked: Vec<_> = updates.chain(destroy.iter().map(|id| (*id, None))).collect();

    let is_noted = changing.mail.account.owner.is_shared_mailbox();
    let mut before = Vec::new();
    if is_noted
        || update.values().flat_map(Object::keys).any(|path| path.starts_with("mailboxIds/"))
    {
        let wanted = asked.iter().filter_map(|(id, _)| ids::read_email(id)).collect();
        before = changing.mail.emails.get(wanted, is_noted).await?.value;
    }
    let (mut edits, mut outcomes) = (Vec::new(), Vec::new());
    for (id, patch) in &asked {
        let edit = ids::read_email(id).ok_or_else(SetError::not_found).and_then(|id| match patch {
            Some(patch) => Ok((id, edit(call, id, patch, &before)?)),
            None => Ok((id, Edit::Destroy)),
        });
        outcomes.push(edit.map(|edit| edits.push(edit)));
    }
    if !edits.is_empty() {
        let mail = &changing.mail;
        let edited = mail.emails.edit(edits.clone(), changing.only_in, mail.may()).await;
        let pending = outcomes.iter_mut().filter(|outcome| outcome.is_ok());
        match changing.or_fail(edited.map_err(SetError::from))? {
            Err(error) => pending.for_each(|outcome| *outcome = Err(error.clone())),
            Ok(edited) => {
                for (outcome, done) in pending.zip(&edited.value.outcomes) {
                    *outcome = done.map(drop).map_err(refused);
                }
                if is_noted {
                    deeds::note_edits(mail, &before, &edits, &edited.value).await;
                }
                changing.changed(edited.state);
            }
        }
    }
    for ((id, patch), outcome) in asked.into_iter().zip(outcomes) {
        match patch {
            Some(_) => changing.answer.updated(id, outcome.map(|()| Value::Null)),
            None => changing.answer.destroyed(id, outcome),
        }
    }
    Ok(changing.end())
}

fn refused(why: Unedited) -> SetError {
    match why {
        Unedited::NotFound => SetError::not_found(),
        Unedited::NoSuchFolder => no_folder(),
        Unedited::Forbidden => SetError::forbidden("you may only read this folder"),
        Unedited::Keywords => keywords::too_many(),
        Unedited::Full => SetError::new("overQuota", "the folder takes no more messages"),
    }
}

/// Converts a patch to a store edit. `before` must contain the email if the patch changes
/// individual entries of `mailboxIds`.
fn edit(call: &Call, id: EmailId, patch: &Object, before: &[Email]) -> Result<Edit, SetError> {
    let (mut flags, mut to, mut folders) = (Vec::new(), None, None::<BTreeSet<FolderId>>);
    let (mut added, mut removed) = (Flags::default(), Flags::default());
    for (path, value) in patch_paths(patch)? {
        let path: Vec<_> = path.iter().map(String::as_str).collect();
        // Some clients send `false` instead of `null`.
        let is_in = value.as_bool().or(value.is_null().then_some(false));
        match (path.as_slice(), is_in) {
            (["keywords"], _) => flags.push((FlagChange::Replace, keywords::flags(value)?)),
            (["keywords", word], Some(is_in)) => {
                keywords::add(if is_in { &mut added } else { &mut removed }, word)?
            }
            (["mailboxIds"], _) => to = Some(one_folder(call, value)?),
            (["mailboxIds", folder], Some(is_in)) => {
                let now = before
                    .iter()
                    .find(|email| email.id == id)
                    .ok_or_else(SetError::not_found)?
                    .folder;
                let folders = folders.get_or_insert_with(|| BTreeSet::from([now]));
                match (ids::read_folder(call.id(folder)), is_in) {
                    (Some(folder), true) => _ = folders.insert(folder),
                    (Some(folder), false) => _ = folders.remove(&folder),
                    (None, true) => return Err(no_folder()),
                    (None, false) => {}
                }
            }
            (["id"], _) if *value == ids::email(id) => {}
            (["keywords" | "mailboxIds", _, _, ..], _) => {
                return Err(SetError::new("invalidPatch", "it does not lie in an object"));
            }
            (path, _) => {
                return Err(SetError::invalid(
                    path.first().unwrap_or(&""),
                    "it cannot be changed so",
                ));
            }
        }
    }
    if let Some(mut folders) = folders {
        to = Some(
            folders
                .pop_first()
                .ok_or_else(|| SetError::invalid("mailboxIds", "a message is in a folder"))?,
        );
        if !folders.is_empty() {
            return Err(too_many_folders());
        }
    }
    let single = [(FlagChange::Remove, removed), (FlagChange::Add, added)];
    flags.extend(single.into_iter().filter(|(_, flags)| *flags != Flags::default()));
    Ok(Edit::Update { flags, to })
}
