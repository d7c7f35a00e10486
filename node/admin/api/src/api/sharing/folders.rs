//! Lists mail folders for sharing, and manages public mail folders. Users create and remove their
//! own folders in their mail clients.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{MailFolderList, MailFolderName, MailFolderView};
use posthouse_directory::Share;
use posthouse_store::{Folder, FolderUse, PUBLIC_FOLDERS, Refusal, Request, Response};
use uuid::Uuid;

use super::{delegates::delegates, mailbox_access::MailboxAccess, shares::shares};
use crate::{Caller, HttpContext, Input, Problem, api::accounts, problem::PathParams, validate};

fn stored_name(input: &MailFolderName) -> Result<String, Problem> {
    let name = validate::line("name", &input.name)?;
    let levels: Vec<&str> = name.split('/').map(str::trim).filter(|one| !one.is_empty()).collect();
    if levels.is_empty() {
        return Err(Problem::invalid("name", "a name is required"));
    }
    Ok(format!("{PUBLIC_FOLDERS}/{}", levels.join("/")))
}

fn view(context: &HttpContext, home: &MailboxAccess, folder: &Folder) -> MailFolderView {
    MailFolderView {
        id: folder.id.0.to_string(),
        name: home.display_name(folder).to_owned(),
        messages: folder.exists,
        shares: shares(context, home.owner.id, folder.id.0),
    }
}

async fn list(
    context: &HttpContext,
    home: &MailboxAccess,
) -> Result<Json<MailFolderList>, Problem> {
    let (folders, owner) = (home.mail_folders(context).await?, home.owner.id);
    Ok(Json(MailFolderList {
        items: folders.iter().map(|folder| view(context, home, folder)).collect(),
        all: shares(context, owner, Share::ALL),
        delegates: delegates(context, owner),
    }))
}

fn open_public_folders(
    context: &HttpContext,
    caller: &Caller,
    id: Uuid,
) -> Result<MailboxAccess, Problem> {
    let home = MailboxAccess::for_update(context, caller, id)?;
    match home.owner.is_public() {
        true => Ok(home),
        false => Err(Problem::forbidden(
            "this operation can create, rename and delete only public folders",
        )),
    }
}

/// Creates or renames a folder. Any folders that this creates inherit the rights of their parent,
/// as they do when a mail client creates them.
async fn create_or_rename(
    context: &HttpContext,
    home: &MailboxAccess,
    request: Request,
    note: String,
) -> Result<(), Problem> {
    let before = home.mail_folders(context).await?;
    home.send_request(context, request).await?;
    let after = home.mail_folders(context).await?;
    let is_old = |folder: &&Folder| before.iter().any(|old| old.id == folder.id);
    let mut changes = Vec::new();
    for new in after.iter().filter(|folder| !is_old(folder)) {
        let is_ancestor = |old: &&Folder| new.name.starts_with(&format!("{}/", old.name));
        let parent =
            after.iter().filter(is_old).filter(is_ancestor).max_by_key(|old| old.name.len());
        changes.extend(context.directory.initial_shares(
            &home.owner,
            parent.map(|one| one.id.0),
            new.id.0,
        ));
    }
    home.apply(context, changes, note).await
}

/// Lists the caller's mail folders, their shares and the caller's delegates.
#[operation(GET "/session/folders", Authenticated, tag = "session")]
async fn own_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<MailFolderList>, Problem> {
    list(&context, &MailboxAccess::for_owner(&context, &caller)?).await
}

/// Lists a user's mail folders, their shares and the user's delegates. No messages are returned.
#[operation(GET "/users/{id}/folders", SeeAccounts, tag = "users")]
async fn user_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<MailFolderList>, Problem> {
    let owner = accounts::find(&context, &caller, "user", id)?;
    list(&context, &MailboxAccess::for_administrator(&context, &caller, owner)?).await
}

/// Creates a public mail folder. It inherits the rights of its parent, and a top-level folder is
/// readable by the whole domain.
#[operation(POST "/users/{id}/folders", ChangeAccounts, tag = "users",
    responses((status = 201, body = MailFolderList)))]
async fn make_public_folder(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<MailFolderName>,
) -> Result<(StatusCode, Json<MailFolderList>), Problem> {
    let (home, name) = (open_public_folders(&context, &caller, id)?, stored_name(&input)?);
    let note = format!("created the folder {name}");
    let request = Request::CreateFolder { mailbox: home.mailbox(), name, purpose: FolderUse::None };
    create_or_rename(&context, &home, request, note).await?;
    Ok((StatusCode::CREATED, list(&context, &home).await?))
}

/// Renames a public mail folder. Its subfolders move with it.
#[operation(PUT "/users/{id}/folders/{folder}", ChangeAccounts, tag = "users")]
async fn rename_public_folder(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, folder)): PathParams<(Uuid, u64)>,
    Input(input): Input<MailFolderName>,
) -> Result<Json<MailFolderList>, Problem> {
    let (home, to) = (open_public_folders(&context, &caller, id)?, stored_name(&input)?);
    let from = home.mail_folder(&context, folder).await?.name;
    if from != to {
        let note = format!("renamed the folder {from} to {to}");
        let request = Request::RenameFolder { mailbox: home.mailbox(), from, to };
        create_or_rename(&context, &home, request, note).await?;
    }
    list(&context, &home).await
}

/// Removes a public mail folder with all its messages.
#[operation(DELETE "/users/{id}/folders/{folder}", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Removed")))]
async fn remove_public_folder(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, folder)): PathParams<(Uuid, u64)>,
) -> Result<StatusCode, Problem> {
    let home = open_public_folders(&context, &caller, id)?;
    let name = home.mail_folder(&context, folder).await?.name;
    let note = format!("deleted the folder {name}");
    match context.stores.request(Request::RemoveFolder { mailbox: home.mailbox(), name }).await? {
        Response::Refused(refusal @ Refusal::FolderInUse) => {
            return Err(Problem::from(refusal).remedy("Delete its subfolders first."));
        }
        Response::Refused(refusal) => return Err(refusal.into()),
        _ => {}
    }
    home.apply(&context, context.directory.unshare(home.owner.id, folder), note).await?;
    Ok(StatusCode::NO_CONTENT)
}
