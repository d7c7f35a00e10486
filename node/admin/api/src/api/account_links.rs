//! Endpoints that link accounts to directory entries, merge them, and make them local.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::links::{self, Acquisition, Relink};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    AccountMatches, DismissMatchInput, DismissedMatchView, FormerEntryView, LinkInput, LinkResult,
    MakeLocalInput, MakeLocalResult, RelinkInput,
};
use posthouse_directory::SourceId;
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::sources::sync_error;
use crate::{Caller, HttpContext, Input, Problem, problem::Params};

/// The directory connections of an acquisition.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct MatchParams {
    /// The connection that has the old accounts.
    from: Option<Uuid>,
    /// The connection that has the new accounts.
    into: Option<Uuid>,
}

/// Lists the accounts that probably stand for the same person or group. With `from` and `into`, it
/// pairs the accounts of two directory connections, and also compares their names.
#[operation(GET "/account-matches", Full, tag = "sources")]
async fn list_account_matches(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<MatchParams>,
) -> Result<Json<AccountMatches>, Problem> {
    let acquisition = match (params.from, params.into) {
        (Some(from), Some(into)) => {
            Some(Acquisition { from: SourceId(from), into: SourceId(into) })
        }
        (None, None) => None,
        _ => {
            return Err(Problem::invalid("into", "specify both directory connections, or neither"));
        }
    };
    let admin = context.admin(&caller);
    let found = context.env.blocking(move || links::matches(&admin, acquisition)).await;
    Ok(Json(found.map_err(|error| Problem::internal(&error))??))
}

/// Records that two accounts stand for different people or groups. A disabled user gives up the name
/// and the addresses that the new entry lacks, and keeps the mailbox.
#[operation(POST "/account-matches/dismiss", Full, tag = "sources")]
async fn dismiss_account_match(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<DismissMatchInput>,
) -> Result<Json<DismissedMatchView>, Problem> {
    Ok(Json(links::dismiss(&context.admin(&caller), &input).await?))
}

/// Links accounts to the directory entries of other accounts, or merges accounts. The mail of a
/// removed user is transferred into a folder of the user who stays. A refused pair is reported in its
/// result, and does not affect the others.
#[operation(POST "/account-links", Full, tag = "sources")]
async fn link_accounts(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<LinkInput>,
) -> Result<Json<Vec<LinkResult>>, Problem> {
    Ok(Json(links::link(&context.admin(&caller), &input).await?))
}

/// Unlinks accounts from their directory entries, for which no new accounts are created. A refused
/// account is reported in its result, and does not affect the others.
#[operation(POST "/account-links/make-local", Full, tag = "sources")]
async fn make_accounts_local(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<MakeLocalInput>,
) -> Result<Json<Vec<MakeLocalResult>>, Problem> {
    Ok(Json(links::make_local(&context.admin(&caller), &input).await?))
}

/// The account whose former entries are listed.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct FormerEntryParams {
    /// The account. By default, the entries of all accounts are listed.
    account: Option<Uuid>,
}

/// Lists the directory entries from which accounts were unlinked.
#[operation(GET "/former-entries", Full, tag = "sources")]
async fn list_former_entries(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<FormerEntryParams>,
) -> Result<Json<Vec<FormerEntryView>>, Problem> {
    Ok(Json(links::former_entries(&context.admin(&caller), params.account)?))
}

/// Links accounts to their former entries again, after a full synchronisation. An entry that is not
/// found has no result, and remains a former entry.
#[operation(POST "/former-entries/link", Full, tag = "sources")]
async fn link_former_entries(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<RelinkInput>,
) -> Result<Json<Vec<LinkResult>>, Problem> {
    let admin = context.admin(&caller);
    let relink = Relink::begin(&admin, &input).await?;
    let mut failure = None;
    for source in &relink.sources {
        failure = context.sources.sync(*source).await.err().or(failure);
    }
    match (relink.finish(&admin).await, failure) {
        (Err(_), Some(reason)) => Err(sync_error(reason)),
        (results, _) => Ok(Json(results?)),
    }
}
