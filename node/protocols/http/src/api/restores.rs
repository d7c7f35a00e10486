//! Looking into restore points, and getting parts of them back.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_backup::restore::{
    ChangeList, Order, RestoreView, Restores,
    browse::{self, FolderView, ItemList, MailboxList},
};
use posthouse_directory::Change;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use crate::{
    Caller, Context, Input, Problem,
    problem::{At, Params},
};

/// Which page of a list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct SavedPage {
    /// Only what has all of these words, without case.
    #[serde(default)]
    search: String,
    /// So many are left out.
    #[serde(default)]
    offset: usize,
    /// At most so many: 50 if left out, up to 1000.
    limit: Option<usize>,
}

fn range(offset: usize, limit: Option<usize>) -> (usize, usize) {
    (offset, limit.unwrap_or(50).min(1000))
}

/// Which folder.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct InFolder {
    /// Its path; all folders if left out.
    folder: Option<String>,
}

/// Which line of a preview, and which page of its items.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct OfLine {
    /// The mailbox of the line.
    mailbox: Uuid,
    /// Its path.
    path: String,
    /// So many are left out.
    #[serde(default)]
    offset: usize,
    /// At most so many: 50 if left out, up to 1000.
    limit: Option<usize>,
}

/// The folders of a mailbox in a restore point.
#[derive(Serialize, ToSchema)]
pub(crate) struct SavedFolders {
    /// Those of mail first.
    items: Vec<FolderView>,
}

/// Restores.
#[derive(Serialize, ToSchema)]
pub(crate) struct RestoreList {
    /// The newest first.
    items: Vec<RestoreView>,
}

fn restores(context: &Context) -> Restores {
    Restores::new(context.directory.clone(), context.stores.clone(), context.plans().clone())
}

/// The mailboxes in a restore point.
#[utoipa::path(get, path = "/backup-plans/{id}/points/{point}/mailboxes", tag = "backups",
    params(("id" = Uuid, Path), ("point" = u64, Path), SavedPage), responses((status = 200, body = MailboxList)))]
pub(crate) async fn saved_mailboxes(
    State(context): State<Arc<Context>>,
    At((plan, point)): At<(Uuid, u64)>,
    Params(page): Params<SavedPage>,
) -> Result<Json<MailboxList>, Problem> {
    let point = context.plans().repository(plan)?.point(point).await?;
    let range = range(page.offset, page.limit);
    Ok(Json(browse::mailboxes(&context.directory, &point, &page.search, range)))
}

/// The folders, calendars and address books of a mailbox in a restore point. It is noted in the audit log.
#[utoipa::path(get, path = "/backup-plans/{id}/points/{point}/mailboxes/{mailbox}/folders", tag = "backups",
    params(("id" = Uuid, Path), ("point" = u64, Path), ("mailbox" = Uuid, Path)),
    responses((status = 200, body = SavedFolders)))]
pub(crate) async fn saved_folders(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At((plan, id, mailbox)): At<(Uuid, u64, Uuid)>,
) -> Result<Json<SavedFolders>, Problem> {
    let repository = context.plans().repository(plan)?;
    let point = repository.point(id).await?;
    let mailbox = browse::mailbox(&point, mailbox)?;
    let text =
        format!("looked at the folders of {} in restore point {id}", browse::called(mailbox));
    context.directory.change(caller.actor, Change::Audit(text)).await?;
    Ok(Json(SavedFolders { items: browse::folders(&repository, mailbox).await? }))
}

/// Senders and subjects of what a mailbox has in a restore point. It is noted in the audit log.
#[utoipa::path(get, path = "/backup-plans/{id}/points/{point}/mailboxes/{mailbox}/items", tag = "backups",
    params(("id" = Uuid, Path), ("point" = u64, Path), ("mailbox" = Uuid, Path), InFolder, SavedPage),
    responses((status = 200, body = ItemList)))]
pub(crate) async fn saved_items(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At((plan, id, mailbox)): At<(Uuid, u64, Uuid)>,
    Params(InFolder { folder }): Params<InFolder>,
    Params(page): Params<SavedPage>,
) -> Result<Json<ItemList>, Problem> {
    let repository = context.plans().repository(plan)?;
    let point = repository.point(id).await?;
    let mailbox = browse::mailbox(&point, mailbox)?;
    let whose = browse::called(mailbox);
    let text = format!("looked at senders and subjects of {whose} in restore point {id}");
    context.directory.change(caller.actor, Change::Audit(text)).await?;
    let (wanted, range) =
        ((folder.as_deref(), page.search.as_str()), range(page.offset, page.limit));
    Ok(Json(browse::items(&repository, mailbox, wanted, range).await?))
}

/// The restores of the last 30 days, without the lines of their previews.
#[utoipa::path(get, path = "/restores", tag = "backups", responses((status = 200, body = RestoreList)))]
pub(crate) async fn list_restores(State(context): State<Arc<Context>>) -> Json<RestoreList> {
    Json(RestoreList { items: restores(&context).list() })
}

/// Has the preview of a restore made. No mailbox changes until it is started.
#[utoipa::path(post, path = "/restores", tag = "backups", request_body = Order,
    responses((status = 201, body = RestoreView)))]
pub(crate) async fn prepare_restore(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(order): Input<Order>,
) -> Result<(StatusCode, Json<RestoreView>), Problem> {
    Ok((StatusCode::CREATED, Json(restores(&context).prepare(caller.actor, order).await?)))
}

/// A restore with its preview, its progress or its report.
#[utoipa::path(get, path = "/restores/{id}", tag = "backups", params(("id" = Uuid, Path)),
    responses((status = 200, body = RestoreView)))]
pub(crate) async fn get_restore(
    State(context): State<Arc<Context>>,
    At(id): At<Uuid>,
) -> Result<Json<RestoreView>, Problem> {
    Ok(Json(restores(&context).get(id)?))
}

/// What a restore would do in one folder of its preview, item by item. It is noted in the audit log.
#[utoipa::path(get, path = "/restores/{id}/changes", tag = "backups", params(("id" = Uuid, Path), OfLine),
    responses((status = 200, body = ChangeList)))]
pub(crate) async fn restore_changes(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Params(line): Params<OfLine>,
) -> Result<Json<ChangeList>, Problem> {
    let (folder, range) = ((line.mailbox, line.path.as_str()), range(line.offset, line.limit));
    Ok(Json(restores(&context).changes(caller.actor, id, folder, range).await?))
}

/// Does what the preview has shown. What has come or changed in a mailbox since is left alone.
#[utoipa::path(post, path = "/restores/{id}/start", tag = "backups", params(("id" = Uuid, Path)),
    responses((status = 200, body = RestoreView)))]
pub(crate) async fn start_restore(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<RestoreView>, Problem> {
    Ok(Json(restores(&context).start(caller.actor, id).await?))
}

/// Stops a restore. What it has brought back stays.
#[utoipa::path(post, path = "/restores/{id}/cancel", tag = "backups", params(("id" = Uuid, Path)),
    responses((status = 200, body = RestoreView)))]
pub(crate) async fn cancel_restore(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<RestoreView>, Problem> {
    Ok(Json(restores(&context).cancel(caller.actor, id).await?))
}
