//! Endpoints for recoverable items and for the mailbox audit log, which records moves and
//! deletions.

mod operations;
mod privacy;
mod summary;
mod types;

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    ErasurePreview, ItemSelectionInput, MailboxAuditList, RecoverableFolderList,
    RecoverableItemList, RecoveryResultView,
};
use posthouse_http::Peer;
use uuid::Uuid;

use self::{
    operations::RecoverableItems,
    types::{MailboxAuditParams, RecoverableItemQuery},
};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

/// Lists the recoverable items in the caller's mailbox.
#[operation(GET "/session/recoverable-items", Authenticated, tag = "session")]
async fn own_recoverable_items(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    Params(query): Params<RecoverableItemQuery>,
) -> Result<Json<RecoverableItemList>, Problem> {
    Ok(Json(RecoverableItems::for_owner(&context, &caller, &peer)?.items(query).await?))
}

/// Lists the folders of the caller's mailbox that have recoverable items.
#[operation(GET "/session/recoverable-items/folders", Authenticated, tag = "session")]
async fn own_recoverable_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
) -> Result<Json<RecoverableFolderList>, Problem> {
    Ok(Json(RecoverableItems::for_owner(&context, &caller, &peer)?.folders().await?))
}

/// Recovers deleted items in the caller's mailbox. Returns 409 `mailbox_full` if they do not all
/// fit. The request can safely be repeated.
#[operation(POST "/session/recoverable-items/recover", Authenticated, without_quorum, tag = "session")]
async fn recover_own_items(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    Input(selection): Input<ItemSelectionInput>,
) -> Result<Json<RecoveryResultView>, Problem> {
    Ok(Json(RecoverableItems::for_owner(&context, &caller, &peer)?.recover(selection).await?))
}

/// Returns the mailbox audit log of the caller: who moved or deleted messages.
#[operation(GET "/session/mailbox-audit", Authenticated, tag = "session")]
async fn own_mailbox_audit_log(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    Params(query): Params<MailboxAuditParams>,
) -> Result<Json<MailboxAuditList>, Problem> {
    Ok(Json(RecoverableItems::for_owner(&context, &caller, &peer)?.audit_log(query).await?))
}

/// Lists the recoverable items in a mailbox that the caller manages. Private items are omitted
/// unless the caller may see them.
#[operation(GET "/session/mailboxes/{id}/recoverable-items", Authenticated, tag = "session")]
async fn managed_recoverable_items(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    PathParams(id): PathParams<Uuid>,
    Params(query): Params<RecoverableItemQuery>,
) -> Result<Json<RecoverableItemList>, Problem> {
    let items = RecoverableItems::for_manager(&context, &caller, &peer, id)?;
    Ok(Json(items.items(query).await?))
}

/// Lists the folders that have recoverable items in a mailbox that the caller manages. The list is
/// empty unless the caller may see private items.
#[operation(GET "/session/mailboxes/{id}/recoverable-items/folders", Authenticated, tag = "session")]
async fn managed_recoverable_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RecoverableFolderList>, Problem> {
    let items = RecoverableItems::for_manager(&context, &caller, &peer, id)?;
    Ok(Json(items.folders().await?))
}

/// Recovers deleted items in a mailbox that the caller manages. A caller who may not see private
/// items must select them by ID.
#[operation(POST "/session/mailboxes/{id}/recoverable-items/recover", Authenticated, without_quorum,
    tag = "session")]
async fn recover_managed_items(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    PathParams(id): PathParams<Uuid>,
    Input(selection): Input<ItemSelectionInput>,
) -> Result<Json<RecoveryResultView>, Problem> {
    let items = RecoverableItems::for_manager(&context, &caller, &peer, id)?;
    Ok(Json(items.recover(selection).await?))
}

/// Lists the recoverable items in a mailbox, including removed messages. The access is recorded in
/// the audit log.
#[operation(GET "/users/{id}/recoverable-items", ChangeAccounts, tag = "users")]
async fn user_recoverable_items(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(query): Params<RecoverableItemQuery>,
) -> Result<Json<RecoverableItemList>, Problem> {
    Ok(Json(RecoverableItems::for_administrator(&context, &caller, id)?.items(query).await?))
}

/// Lists the folders of a mailbox that have recoverable items.
#[operation(GET "/users/{id}/recoverable-items/folders", ChangeAccounts, tag = "users")]
async fn user_recoverable_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RecoverableFolderList>, Problem> {
    Ok(Json(RecoverableItems::for_administrator(&context, &caller, id)?.folders().await?))
}

/// Recovers deleted items in a mailbox. Returns 409 `mailbox_full` if they do not all fit, and 409
/// `removed` for the ID of a removed message. The request can safely be repeated.
#[operation(POST "/users/{id}/recoverable-items/recover", ChangeAccounts, tag = "users")]
async fn recover_user_items(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(selection): Input<ItemSelectionInput>,
) -> Result<Json<RecoveryResultView>, Problem> {
    Ok(Json(RecoverableItems::for_administrator(&context, &caller, id)?.recover(selection).await?))
}

/// Counts the recoverable items that a purge would erase. Returns 409 `held` while a hold covers
/// the mailbox.
#[operation(POST "/users/{id}/recoverable-items/purge/preview", ChangeAccounts, tag = "users")]
async fn preview_purge_of_user_items(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(selection): Input<ItemSelectionInput>,
) -> Result<Json<ErasurePreview>, Problem> {
    let items = RecoverableItems::for_administrator(&context, &caller, id)?;
    Ok(Json(items.count_erasable(selection).await?))
}

/// Permanently erases recoverable items from a mailbox. Returns 409 `held` while a hold covers the
/// mailbox.
#[operation(POST "/users/{id}/recoverable-items/purge", ChangeAccounts, operation_id = "purge_user_items",
    tag = "users")]
async fn erase_user_items(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(selection): Input<ItemSelectionInput>,
) -> Result<Json<RecoveryResultView>, Problem> {
    Ok(Json(RecoverableItems::for_administrator(&context, &caller, id)?.erase(selection).await?))
}

/// Returns the mailbox audit log of a user: who moved or deleted messages. The access is recorded
/// in the audit log.
#[operation(GET "/users/{id}/mailbox-audit", ChangeAccounts, tag = "users")]
async fn user_mailbox_audit_log(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(query): Params<MailboxAuditParams>,
) -> Result<Json<MailboxAuditList>, Problem> {
    Ok(Json(RecoverableItems::for_administrator(&context, &caller, id)?.audit_log(query).await?))
}
