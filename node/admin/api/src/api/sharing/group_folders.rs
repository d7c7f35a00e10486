//! The public folder that receives the mail of a group or archives the posts of a mailing list.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::account;
use posthouse_api_macros::operation;
use posthouse_api_types::GroupFolderForm;
use posthouse_directory::{Account, AccountId, Change, GroupFolder};
use uuid::Uuid;

use super::{mailbox_access::MailboxAccess, mailboxes::public_folders_view};
use crate::{Caller, HttpContext, Input, Problem, api::accounts, problem::PathParams, validate};

/// Returns the public mail folders of the group's domain, with their names.
async fn public_folders(
    context: &HttpContext,
    caller: &Caller,
    group: &Account,
) -> Result<Vec<(GroupFolder, String)>, Problem> {
    let Some(id) = public_folders_view(context, group.domain).mailbox else {
        return Ok(Vec::new());
    };
    let owner = accounts::find(context, caller, "user", id)?;
    let home = MailboxAccess::for_administrator(caller, owner);
    let folders = home.mail_folders(context).await?;
    let named = folders.iter().map(|folder| {
        let target = GroupFolder { owner: AccountId(id), folder: folder.id.0 };
        (target, home.display_name(folder).to_owned())
    });
    Ok(named.collect())
}

/// Returns the public folder of a group or mailing list.
#[operation(GET "/groups/{id}/public-folder", SeeAccounts, tag = "groups")]
async fn get_group_folder(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<GroupFolderForm>, Problem> {
    let group = accounts::find(&context, &caller, "group", id)?;
    let Some(stored) = context.directory.get::<GroupFolder>(group.id)? else {
        return Ok(Json(GroupFolderForm { folder: String::new() }));
    };
    let all = public_folders(&context, &caller, &group).await?;
    let folder = all.into_iter().find(|(target, _)| *target == stored).map(|(_, name)| name);
    let gone = || Problem::not_found("public folder").remedy("Choose another folder, or none.");
    Ok(Json(GroupFolderForm { folder: folder.ok_or_else(gone)? }))
}

/// Sets the public folder of a group or mailing list. A group without members and with a folder
/// gives that folder an address.
#[operation(PUT "/groups/{id}/public-folder", ChangeAccounts, tag = "groups")]
async fn set_group_folder(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<GroupFolderForm>,
) -> Result<Json<GroupFolderForm>, Problem> {
    let group = accounts::find_modifiable(&context, &caller, "group", id)?;
    // The folder receives the group's mail, as a new member would.
    account::check_can_add_member(&context.admin(&caller), &group)?;
    let folder = validate::line("folder", &input.folder)?;
    let mut target = None;
    if !folder.is_empty() {
        let all = public_folders(&context, &caller, &group).await?;
        let found = all.into_iter().find(|(_, name)| *name == folder).map(|(target, _)| target);
        let text = "the domain has no public mail folder with this name";
        target = Some(found.ok_or_else(|| Problem::invalid("folder", text))?);
    }
    let change = Change::put_or_remove(group.id, target.as_ref());
    context.directory.change(caller.actor.clone(), change).await?;
    Ok(Json(GroupFolderForm { folder }))
}
