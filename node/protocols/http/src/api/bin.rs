//! The bin of a mailbox, and the trail of who moved or deleted there.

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

/// What was deleted in the caller's mailbox.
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

/// The folders that something was deleted from in the caller's mailbox.
#[utoipa::path(get, path = "/session/bin/folders", tag = "session",
    responses((status = 200, body = BinFolderList)))]
pub(crate) async fn own_bin_folders(
    State(context): State<Arc<Context>>,
    caller: Caller,
    peer: Peer,
) -> Result<Json<BinFolderList>, Problem> {
    Ok(Json(Bin::own(&context, &caller, &peer)?.folders().await?))
}

/// Gets things back from the bin of the caller's mailbox; 409 `mailbox_full` if not all fit. Asking again does no harm.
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

/// Who moved or deleted messages in the caller's mailbox.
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

/// What was deleted in a mailbox. The audit log says who looked.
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

/// The folders that something was deleted from in a mailbox.
#[utoipa::path(get, path = "/users/{id}/bin/folders", tag = "users", params(("id" = Uuid, Path)),
    responses((status = 200, body = BinFolderList)))]
pub(crate) async fn user_bin_folders(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<BinFolderList>, Problem> {
    Ok(Json(Bin::of(&context, &caller, id)?.folders().await?))
}

/// Gets things back from the bin of a mailbox; 409 `mailbox_full` if not all fit. Asking again does no harm.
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

/// Erases things from the bin of a mailbox for good; 409 `held` while a hold covers it.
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

/// Who moved or deleted messages in a mailbox. The audit log says who looked.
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
