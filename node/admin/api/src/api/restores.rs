//! Browses restore points and restores parts of them.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_backup::{
    api::{RestoreList, SavedFolders},
    restore::{
        RestoreChangePage, RestoreRequest, RestoreService, RestoreView, SCRATCH_FOLDER,
        browse::{self, SavedItemPage, SavedMailboxPage},
        deleted_groups::{DeletedGroup, DeletedGroupList, DeletedGroups},
    },
};
use posthouse_directory::Change;
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

/// The page to return.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct BrowseParams {
    /// Matches items that contain all of these words, ignoring case.
    #[serde(default)]
    search: String,
    /// The number of items to skip.
    #[serde(default)]
    offset: usize,
    /// The maximum number of items, up to 1000. The default is 50.
    limit: Option<usize>,
}

fn range(offset: usize, limit: Option<usize>) -> (usize, usize) {
    (offset, limit.unwrap_or(50).min(1000))
}

/// The folder to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct FolderParams {
    /// The folder path. The default is all folders.
    folder: Option<String>,
}

/// A row of a restore preview, and the page of its items to return.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct PreviewRowParams {
    /// The mailbox of the row.
    mailbox: Uuid,
    /// The folder path of the row.
    path: String,
    /// The number of items to skip.
    #[serde(default)]
    offset: usize,
    /// The maximum number of items, up to 1000. The default is 50.
    limit: Option<usize>,
}

fn restores(context: &HttpContext) -> RestoreService {
    RestoreService::new(context.directory.clone(), context.stores.clone(), context.plans().clone())
}

/// Lists the mailboxes in a restore point.
#[operation(GET "/backup-plans/{id}/points/{point}/mailboxes", Full, tag = "backups")]
async fn saved_mailboxes(
    State(context): State<Arc<HttpContext>>,
    PathParams((plan, point)): PathParams<(Uuid, u64)>,
    Params(page): Params<BrowseParams>,
) -> Result<Json<SavedMailboxPage>, Problem> {
    let point = context.plans().repository(plan)?.point(point).await?;
    let range = range(page.offset, page.limit);
    Ok(Json(browse::mailboxes(&context.directory, &point, &page.search, range)))
}

/// Lists the folders, calendars and address books of a mailbox in a restore point. The access is
/// recorded in the audit log.
#[operation(GET "/backup-plans/{id}/points/{point}/mailboxes/{mailbox}/folders", Full,
    tag = "backups")]
async fn saved_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((plan, id, mailbox)): PathParams<(Uuid, u64, Uuid)>,
) -> Result<Json<SavedFolders>, Problem> {
    let repository = context.plans().repository(plan)?;
    let point = repository.point(id).await?;
    let mailbox = browse::mailbox(&point, mailbox)?;
    let text =
        format!("viewed the folders of {} in restore point {id}", browse::mailbox_label(mailbox));
    context.directory.change(caller.actor, Change::Audit(text)).await?;
    Ok(Json(SavedFolders { items: browse::folders(&repository, mailbox).await? }))
}

/// Lists the senders and subjects of a mailbox's items in a restore point. The access is recorded
/// in the audit log.
#[operation(GET "/backup-plans/{id}/points/{point}/mailboxes/{mailbox}/items", Full,
    tag = "backups",
    params(("id" = Uuid, Path), ("point" = u64, Path), ("mailbox" = Uuid, Path), FolderParams, BrowseParams))]
async fn saved_items(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((plan, id, mailbox)): PathParams<(Uuid, u64, Uuid)>,
    Params(FolderParams { folder }): Params<FolderParams>,
    Params(page): Params<BrowseParams>,
) -> Result<Json<SavedItemPage>, Problem> {
    let repository = context.plans().repository(plan)?;
    let point = repository.point(id).await?;
    let mailbox = browse::mailbox(&point, mailbox)?;
    let owner_name = browse::mailbox_label(mailbox);
    let text = format!("viewed senders and subjects of {owner_name} in restore point {id}");
    context.directory.change(caller.actor, Change::Audit(text)).await?;
    let (filter, range) =
        ((folder.as_deref(), page.search.as_str()), range(page.offset, page.limit));
    Ok(Json(browse::items(&repository, mailbox, filter, range).await?))
}

async fn deleted_groups(
    context: &HttpContext,
    plan: Uuid,
    point: u64,
) -> Result<DeletedGroups, Problem> {
    let repository = context.plans().repository(plan)?;
    let point = repository.point(point).await?;
    let scratch = context.data_dir.join(SCRATCH_FOLDER);
    Ok(DeletedGroups::load(&context.directory, &repository, &point, &scratch).await?)
}

/// Lists the local groups, mailing lists and aliases that were deleted after a restore point, each
/// as it would be restored.
#[operation(GET "/backup-plans/{id}/points/{point}/deleted-groups", Full, tag = "backups")]
async fn list_deleted_groups(
    State(context): State<Arc<HttpContext>>,
    PathParams((plan, point)): PathParams<(Uuid, u64)>,
) -> Result<Json<DeletedGroupList>, Problem> {
    Ok(Json(deleted_groups(&context, plan, point).await?.list()))
}

/// Restores a deleted group, mailing list or alias. Its administrative rights, the folders shared
/// with it and its memberships in other groups are not restored.
#[operation(POST "/backup-plans/{id}/points/{point}/deleted-groups/{group}/restore", Full,
    tag = "backups")]
async fn restore_deleted_group(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((plan, point, group)): PathParams<(Uuid, u64, Uuid)>,
) -> Result<Json<DeletedGroup>, Problem> {
    let (change, restored) = deleted_groups(&context, plan, point).await?.restore(group)?;
    context.directory.change(caller.actor, change).await?;
    Ok(Json(restored))
}

/// Lists the restores of the last 30 days, without their preview rows.
#[operation(GET "/restores", Full, tag = "backups")]
async fn list_restores(State(context): State<Arc<HttpContext>>) -> Json<RestoreList> {
    Json(RestoreList { items: restores(&context).list() })
}

/// Prepares the preview of a restore. No mailbox is changed until the restore is started.
#[operation(POST "/restores", Full, tag = "backups", responses((status = 201, body = RestoreView)))]
async fn prepare_restore(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(order): Input<RestoreRequest>,
) -> Result<(StatusCode, Json<RestoreView>), Problem> {
    Ok((StatusCode::CREATED, Json(restores(&context).prepare(caller.actor, order).await?)))
}

/// Returns a restore with its preview, progress or report.
#[operation(GET "/restores/{id}", Full, tag = "backups")]
async fn get_restore(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RestoreView>, Problem> {
    Ok(Json(restores(&context).get(id)?))
}

/// Lists, item by item, what a restore would change in one folder of its preview. The access is
/// recorded in the audit log.
#[operation(GET "/restores/{id}/changes", Full, tag = "backups")]
async fn restore_changes(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(row): Params<PreviewRowParams>,
) -> Result<Json<RestoreChangePage>, Problem> {
    let (folder, range) = ((row.mailbox, row.path.as_str()), range(row.offset, row.limit));
    Ok(Json(restores(&context).changes(caller.actor, id, folder, range).await?))
}

/// Starts a previewed restore. Items that have been added or changed since the preview are left
/// untouched.
#[operation(POST "/restores/{id}/start", Full, tag = "backups")]
async fn start_restore(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RestoreView>, Problem> {
    Ok(Json(restores(&context).start(caller.actor, id).await?))
}

/// Cancels a restore. Items that have already been restored are kept.
#[operation(POST "/restores/{id}/cancel", Full, tag = "backups")]
async fn cancel_restore(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RestoreView>, Problem> {
    Ok(Json(restores(&context).cancel(caller.actor, id).await?))
}
