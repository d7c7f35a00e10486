//! Lists mail folders for sharing, and manages public mail folders. Users create and remove their
//! own folders in their mail clients.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{MailFolderList, MailFolderName, MailFolderView};
use posthouse_directory::Share;
use posthouse_mailbox::{
    MailboxBackend, MailboxError, MailboxView, MailboxWriter, NewFolder, Subscriptions,
};
use posthouse_store::{Folder, FolderId, PUBLIC_FOLDERS, Refusal};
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
        shares: shares(context, home, folder.id.0),
        inherits: context.directory.inherits_new_shares(home.owner.id, folder.id.0),
    }
}

async fn list(
    context: &HttpContext,
    home: &MailboxAccess,
) -> Result<Json<MailFolderList>, Problem> {
    let (folders, owner) = (home.mail_folders(context).await?, home.owner.id);
    let permitted = context.directory.private_item_delegates(owner);
    Ok(Json(MailFolderList {
        items: folders.iter().map(|folder| view(context, home, folder)).collect(),
        all: shares(context, home, Share::ALL),
        delegates: delegates(context, home.administrator.as_ref(), owner),
        private_item_delegates: permitted.iter().map(|id| id.0).collect(),
    }))
}

/// Opens the public folders of a domain, in which an administrator has the rights of the owner.
fn open_public_folders(
    context: &HttpContext,
    caller: &Caller,
    id: Uuid,
) -> Result<(MailboxAccess, MailboxView), Problem> {
    let home = MailboxAccess::for_update(context, caller, id)?;
    let mailbox = MailboxView::for_owner(home.owner.clone());
    match home.owner.is_public() {
        true => Ok((home, mailbox)),
        false => Err(Problem::forbidden(
            "this operation can create, rename and delete only public folders",
        )),
    }
}

fn writer<'a>(
    context: &'a HttpContext,
    caller: &Caller,
    mailbox: &'a MailboxView,
) -> MailboxWriter<'a> {
    let backend = MailboxBackend::Node { directory: &context.directory, stores: &context.stores };
    MailboxWriter::new(backend, mailbox, caller.actor.clone())
}

/// Lists the caller's mail folders, their shares and the caller's delegates.
#[operation(GET "/session/folders", Authenticated, tag = "session")]
async fn own_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<MailFolderList>, Problem> {
    list(&context, &MailboxAccess::for_owner(&caller)?).await
}

/// Lists a user's mail folders, their shares and the user's delegates. No messages are returned.
#[operation(GET "/users/{id}/folders", SeeAccounts, tag = "users")]
async fn user_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<MailFolderList>, Problem> {
    let owner = accounts::find(&context, &caller, "user", id)?;
    list(&context, &MailboxAccess::for_administrator(&caller, owner)).await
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
    let (home, mailbox) = open_public_folders(&context, &caller, id)?;
    let name = stored_name(&input)?;
    let writer = writer(&context, &caller, &mailbox);
    let created = writer.add_folder(&name, NewFolder::default()).await?;
    home.audit(&context, format!("created the folder {name}")).await?;
    if let Some(error) = created.sharing_error {
        return Err(error.into());
    }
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
    let (home, mailbox) = open_public_folders(&context, &caller, id)?;
    let to = stored_name(&input)?;
    let from = home.mail_folder(&context, folder).await?.name;
    if from != to {
        let writer = writer(&context, &caller, &mailbox);
        let sharing_error = writer.move_folder(FolderId(folder), &to).await?;
        home.audit(&context, format!("renamed the folder {from} to {to}")).await?;
        if let Some(error) = sharing_error {
            return Err(error.into());
        }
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
    let (home, mailbox) = open_public_folders(&context, &caller, id)?;
    let name = home.mail_folder(&context, folder).await?.name;
    let writer = writer(&context, &caller, &mailbox);
    match writer.delete_folder(FolderId(folder), Subscriptions::Automatic).await {
        Err(MailboxError::Refused(refusal @ Refusal::FolderInUse)) => {
            return Err(Problem::from(refusal).remedy("Delete its subfolders first."));
        }
        result => result?,
    }
    home.audit(&context, format!("deleted the folder {name}")).await?;
    Ok(StatusCode::NO_CONTENT)
}
