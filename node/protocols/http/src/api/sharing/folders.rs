//! Folders of mail, as far as sharing needs them. Only public ones are made and removed here: people do that in their mail programs.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_directory::Share;
use posthouse_store::{Folder, FolderUse, PUBLIC_FOLDERS, Refusal, Request, Response};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{ColleagueView, ShareView, deputies::deputies, home::Home, shares};
use crate::{Caller, Context, Input, Problem, api::accounts, problem::At, validate};

/// A folder of mail.
#[derive(Serialize, ToSchema)]
pub(crate) struct MailFolderView {
    /// Its id.
    id: String,
    /// Its name, with `/` between the levels.
    name: String,
    /// Number of messages in it.
    messages: u32,
    /// Who else sees it.
    shares: Vec<ShareView>,
}

/// The folders of mail of a mailbox, and who has rights to all of it.
#[derive(Serialize, ToSchema)]
pub(crate) struct MailFolderList {
    /// By name.
    items: Vec<MailFolderView>,
    /// Who sees all folders of every kind: the shares of the folder with the id 0.
    all: Vec<ShareView>,
    /// Who acts in the owner's name; of a shared mailbox, its members.
    deputies: Vec<ColleagueView>,
}

/// The name of a public folder of mail.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MailFolderName {
    /// With `/` between the levels.
    name: String,
}

impl MailFolderName {
    fn stored(&self) -> Result<String, Problem> {
        let name = validate::line("name", &self.name)?;
        let levels: Vec<&str> =
            name.split('/').map(str::trim).filter(|one| !one.is_empty()).collect();
        if levels.is_empty() {
            return Err(Problem::invalid("name", "what is it called?"));
        }
        Ok(format!("{PUBLIC_FOLDERS}/{}", levels.join("/")))
    }
}

fn view(context: &Context, home: &Home, folder: &Folder) -> MailFolderView {
    MailFolderView {
        id: folder.id.0.to_string(),
        name: home.shown(folder).to_owned(),
        messages: folder.exists,
        shares: shares(context, home.owner.id, folder.id.0),
    }
}

async fn list(context: &Context, home: &Home) -> Result<Json<MailFolderList>, Problem> {
    let (folders, owner) = (home.mail_folders(context).await?, home.owner.id);
    Ok(Json(MailFolderList {
        items: folders.iter().map(|folder| view(context, home, folder)).collect(),
        all: shares(context, owner, Share::ALL),
        deputies: deputies(context, owner),
    }))
}

fn public(context: &Context, caller: &Caller, id: Uuid) -> Result<Home, Problem> {
    let home = Home::to_change(context, caller, id)?;
    match home.owner.is_public() {
        true => Ok(home),
        false => Err(Problem::forbidden("only public folders are made, renamed and removed here")),
    }
}

/// Makes or renames a folder. Those that are new by that get the rights of the one above them, as they do in mail programs.
async fn arrange(
    context: &Context,
    home: &Home,
    request: Request,
    note: String,
) -> Result<(), Problem> {
    let before = home.mail_folders(context).await?;
    home.ask(context, request).await?;
    let after = home.mail_folders(context).await?;
    let is_old = |folder: &&Folder| before.iter().any(|old| old.id == folder.id);
    let mut changes = Vec::new();
    for new in after.iter().filter(|folder| !is_old(folder)) {
        let is_above = |old: &&Folder| new.name.starts_with(&format!("{}/", old.name));
        let parent = after.iter().filter(is_old).filter(is_above).max_by_key(|old| old.name.len());
        changes.extend(context.directory.first_shares(
            &home.owner,
            parent.map(|one| one.id.0),
            new.id.0,
        ));
    }
    home.decide(context, changes, note).await
}

/// The caller's folders of mail, who sees them, and his deputies.
#[utoipa::path(get, path = "/session/folders", tag = "session", responses((status = 200, body = MailFolderList)))]
pub(crate) async fn own_folders(
    State(context): State<Arc<Context>>,
    caller: Caller,
) -> Result<Json<MailFolderList>, Problem> {
    list(&context, &Home::own(&context, &caller)?).await
}

/// A user's folders of mail, who sees them, and his deputies. Not what is in them.
#[utoipa::path(get, path = "/users/{id}/folders", tag = "users", params(("id" = Uuid, Path)),
    responses((status = 200, body = MailFolderList)))]
pub(crate) async fn user_folders(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<MailFolderList>, Problem> {
    let owner = accounts::find(&context, &caller, "user", id)?;
    list(&context, &Home::of(&context, &caller, owner)?).await
}

/// Makes a public folder of mail. It gets the rights of the one above it; at the top the whole domain reads it.
#[utoipa::path(post, path = "/users/{id}/folders", tag = "users", params(("id" = Uuid, Path)),
    request_body = MailFolderName, responses((status = 201, body = MailFolderList)))]
pub(crate) async fn make_public_folder(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<MailFolderName>,
) -> Result<(StatusCode, Json<MailFolderList>), Problem> {
    let (home, name) = (public(&context, &caller, id)?, input.stored()?);
    let note = format!("made the folder {name}");
    let request = Request::CreateFolder { mailbox: home.mailbox(), name, purpose: FolderUse::None };
    arrange(&context, &home, request, note).await?;
    Ok((StatusCode::CREATED, list(&context, &home).await?))
}

/// Gives a public folder of mail another name; those below it go along.
#[utoipa::path(put, path = "/users/{id}/folders/{folder}", tag = "users",
    params(("id" = Uuid, Path), ("folder" = u64, Path)), request_body = MailFolderName,
    responses((status = 200, body = MailFolderList)))]
pub(crate) async fn rename_public_folder(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At((id, folder)): At<(Uuid, u64)>,
    Input(input): Input<MailFolderName>,
) -> Result<Json<MailFolderList>, Problem> {
    let (home, to) = (public(&context, &caller, id)?, input.stored()?);
    let from = home.mail_folder(&context, folder).await?.name;
    if from != to {
        let note = format!("renamed the folder {from} to {to}");
        let request = Request::RenameFolder { mailbox: home.mailbox(), from, to };
        arrange(&context, &home, request, note).await?;
    }
    list(&context, &home).await
}

/// Removes a public folder of mail with all that is in it.
#[utoipa::path(delete, path = "/users/{id}/folders/{folder}", tag = "users",
    params(("id" = Uuid, Path), ("folder" = u64, Path)), responses((status = 204, description = "Removed")))]
pub(crate) async fn remove_public_folder(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At((id, folder)): At<(Uuid, u64)>,
) -> Result<StatusCode, Problem> {
    let home = public(&context, &caller, id)?;
    let name = home.mail_folder(&context, folder).await?.name;
    let note = format!("removed the folder {name}");
    match context.stores.request(Request::RemoveFolder { mailbox: home.mailbox(), name }).await? {
        Response::Refused(refusal @ Refusal::FolderInUse) => {
            return Err(Problem::from(refusal).remedy("Remove the folders below it first."));
        }
        Response::Refused(refusal) => return Err(refusal.into()),
        _ => {}
    }
    home.decide(&context, context.directory.unshare(home.owner.id, folder), note).await?;
    Ok(StatusCode::NO_CONTENT)
}
