//! Failed logins with their diagnoses. Each node records its own, and this module merges them.

use std::{cmp::Reverse, sync::Arc};

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::FailureList;
use posthouse_control::diagnostics::{MAX_FAILURES, newest_failures};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::{HttpContext, Problem, problem::Params, validate};

/// The failures to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Filter {
    /// Matches only this login name or principal.
    name: Option<String>,
    /// The maximum number of failures, up to 500.
    #[serde(default = "Filter::default_limit")]
    limit: usize,
}

impl Filter {
    const fn default_limit() -> usize {
        100
    }
}

/// Returns up to `limit` failures, newest first, from this node and all others that respond
/// promptly.
pub(crate) async fn from_all_nodes(
    context: &HttpContext,
    name: Option<&str>,
    limit: usize,
) -> FailureList {
    let mut all = context.cluster.failures(name.map(str::to_owned), limit).await;
    all.items.extend(newest_failures(&context.auth, &context.host, name, limit));
    all.items.sort_by_key(|failure| Reverse(failure.at));
    all.items.truncate(limit);
    all
}

/// Lists the newest failed sign-ins of all nodes, with causes and remedies.
#[operation(GET "/failures", Read, tag = "kerberos")]
async fn list_failures(
    State(context): State<Arc<HttpContext>>,
    Params(filter): Params<Filter>,
) -> Result<Json<FailureList>, Problem> {
    let name = filter.name.map(|name| validate::line("name", &name)).transpose()?;
    let name = name.as_deref().filter(|name| !name.is_empty());
    let limit = filter.limit.min(MAX_FAILURES);
    Ok(Json(from_all_nodes(&context, name, limit).await))
}
