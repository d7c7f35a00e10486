//! Lists the forwards of all mailboxes.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::forwards::{self, Forwards};
use posthouse_api_macros::operation;
use posthouse_api_types::{ForwardList, ForwardView};
use posthouse_mime::fold_case;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::{Caller, HttpContext, Problem, problem::Params, validate};

const DEFAULT_LIMIT: usize = 50;
const MAX_LIMIT: usize = 1_000;

/// The forwards to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ForwardFilter {
    /// Matches text in the address of the mailbox or of the recipient, ignoring case.
    #[serde(default)]
    search: String,
    /// Matches only forwards that can leave the local domains.
    #[serde(default)]
    external: bool,
    /// The number of items to skip.
    #[serde(default)]
    offset: usize,
    /// The maximum number of items, up to 1,000. The default is 50.
    limit: Option<usize>,
}

/// Lists the forwards in mail rules, Sieve scripts, mail flow rules and the policies for offboarded
/// users. Addresses that a script computes are not included.
#[operation(GET "/forwards", SeeAccounts, tag = "addresses")]
async fn list_forwards(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(filter): Params<ForwardFilter>,
) -> Result<Json<ForwardList>, Problem> {
    let wanted = fold_case(&validate::line("search", &filter.search)?);
    let is_match = |forward: &ForwardView| {
        (forward.external || !filter.external)
            && [&forward.from, &forward.to].iter().any(|text| fold_case(text).contains(&wanted))
    };
    let Forwards { mut items, incomplete } = forwards::all(&context.admin(&caller)).await;
    items.retain(is_match);
    let total = items.len();
    let limit = filter.limit.unwrap_or(DEFAULT_LIMIT).min(MAX_LIMIT);
    let items = items.into_iter().skip(filter.offset).take(limit).collect();
    Ok(Json(ForwardList { items, total, incomplete }))
}
