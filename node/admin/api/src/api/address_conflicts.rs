//! Addresses that several accounts have.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::address_conflicts;
use posthouse_api_macros::operation;
use posthouse_api_types::{
    AddressConflictList, AddressOwnerInput, AliasConversionInput, AliasConversionList,
};

use crate::{Caller, HttpContext, Input, Problem};

/// Lists the addresses that an earlier release has given to several accounts.
#[operation(GET "/address-conflicts", SeeAccounts, tag = "addresses")]
async fn list_address_conflicts(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Json<AddressConflictList> {
    Json(AddressConflictList { items: address_conflicts::list(&context.admin(&caller)) })
}

/// Takes an address from all its owners but one.
#[operation(POST "/address-conflicts/resolve", ChangeAccounts, tag = "addresses",
    responses((status = 204, description = "Resolved")))]
async fn resolve_address_conflict(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<AddressOwnerInput>,
) -> Result<StatusCode, Problem> {
    address_conflicts::resolve(&context.admin(&caller), &input).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Replaces the aliases that have addresses of a user with that user's forwarding.
#[operation(POST "/address-conflicts/convert", ChangeAccounts, tag = "addresses")]
async fn convert_aliases(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<AliasConversionInput>,
) -> Result<Json<AliasConversionList>, Problem> {
    let items = address_conflicts::convert(&context.admin(&caller), &input).await?;
    Ok(Json(AliasConversionList { items }))
}
