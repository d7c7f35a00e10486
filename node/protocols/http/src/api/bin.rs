//! Endpoints for recoverable items and for the mailbox audit log, which records moves and
//! deletions.

mod types;
mod work;

use std::sync::Arc;

use axum::{Json, extract::State};
use uuid::Uuid;

use self::{
    types::{BinChoice, BinFolderList, BinItemList, BinOutcome, BinQuery, TrailList, TrailQuery},
    work::Bin,
};
use crate::{
    Caller, Context, Input, Peer, Problem,
    problem::{At, Params},
};

/// Lists the recoverable items in the caller's mailbox.
#[utoipa::path(get, path = "/session/bin", tag = "session", params(BinQuery),
    responses((status = 200, body = BinItemList)))]
pub(crate) async fn own_bin(
    State(context): State<Arc<Context>>,
    caller: Caller,
    peer: Peer,
    Params(query): Params<BinQuery>,
) -> Result<Json<BinItemList>, Problem> {
    Ok(Json(Bin::own(&context, &caller, &peer)?.items(query).await?))
}

/// Lists the folders of the caller's mailbox that have recoverable items.
#[utoipa::path(get, path = "/session/bin/folders", tag = "session",
    responses((status = 200, body = BinFolderList)))]
pub(crate) async fn own_bin_folders(
    State(context): State<Arc<Context>>,
    caller: Caller,
    peer: Peer,
) -> Result<Json<BinFolderList>, Problem> {
    Ok(Json(Bin::own(&context, &caller, &peer)?.folders().await?))
}

/// Recovers deleted items in the caller's mailbox. Returns 409 `mailbox_full` if they do not all
/// fit. The request can safely be repeated.
#[utoipa::path(post, path = "/session/bin/recover", tag = "session",
    request_body = BinChoice, responses((status = 200, body = BinOutcome)))]
pub(crate) async fn own_bin_recover(
    State(context): State<Arc<Context>>,
    caller: Caller,
    peer: Peer,
    Input(choice): Input<BinChoice>,
) -> Result<Json<BinOutcome>, Problem> {
    Ok(Json(Bin::own(&context, &caller, &peer)?.recover(choice).await?))
}

/// Returns the mailbox audit log of the caller: who moved or deleted messages.
#[utoipa::path(get, path = "/session/trail", tag = "session", params(TrailQuery),
    responses((status = 200, body = TrailList)))]
pub(crate) async fn own_trail(
    State(context): State<Arc<Context>>,
    caller: Caller,
    peer: Peer,
    Params(query): Params<TrailQuery>,
) -> Result<Json<TrailList>, Problem> {
    Ok(Json(Bin::own(&context, &caller, &peer)?.trail(query).await?))
}

/// Lists the recoverable items in a mailbox. The access is recorded in the audit log.
#[utoipa::path(get, path = "/users/{id}/bin", tag = "users", params(("id" = Uuid, Path), BinQuery),
    responses((status = 200, body = BinItemList)))]
pub(crate) async fn user_bin(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Params(query): Params<BinQuery>,
) -> Result<Json<BinItemList>, Problem> {
    Ok(Json(Bin::of(&context, &caller, id)?.items(query).await?))
}

/// Lists the folders of a mailbox that have recoverable items.
#[utoipa::path(get, path = "/users/{id}/bin/folders", tag = "users", params(("id" = Uuid, Path)),
    responses((status = 200, body = BinFolderList)))]
pub(crate) async fn user_bin_folders(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<BinFolderList>, Problem> {
    Ok(Json(Bin::of(&context, &caller, id)?.folders().await?))
}

/// Recovers deleted items in a mailbox. Returns 409 `mailbox_full` if they do not all fit. The
/// request can safely be repeated.
#[utoipa::path(post, path = "/users/{id}/bin/recover", tag = "users", params(("id" = Uuid, Path)),
    request_body = BinChoice, responses((status = 200, body = BinOutcome)))]
pub(crate) async fn user_bin_recover(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(choice): Input<BinChoice>,
) -> Result<Json<BinOutcome>, Problem> {
    Ok(Json(Bin::of(&context, &caller, id)?.recover(choice).await?))
}

/// Permanently erases recoverable items from a mailbox. Returns 409 `held` while a hold covers the
/// mailbox.
#[utoipa::path(post, path = "/users/{id}/bin/erase", tag = "users", params(("id" = Uuid, Path)),
    request_body = BinChoice, responses((status = 200, body = BinOutcome)))]
pub(crate) async fn user_bin_erase(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(choice): Input<BinChoice>,
) -> Result<Json<BinOutcome>, Problem> {
    Ok(Json(Bin::of(&context, &caller, id)?.erase(choice).await?))
}

/// Returns the mailbox audit log of a user: who moved or deleted messages. The access is recorded
/// in the audit log.
#[utoipa::path(get, path = "/users/{id}/trail", tag = "users", params(("id" = Uuid, Path), TrailQuery),
    responses((status = 200, body = TrailList)))]
pub(crate) async fn user_trail(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Params(query): Params<TrailQuery>,
) -> Result<Json<TrailList>, Problem> {
    Ok(Json(Bin::of(&context, &caller, id)?.trail(query).await?))
}
