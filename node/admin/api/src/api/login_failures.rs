//! Failed logins with their diagnoses.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::FailureList;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::{Caller, HttpContext, Problem, help_desk, problem::Params, validate};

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

/// Lists the newest failed sign-ins of all nodes, with causes and remedies.
#[operation(GET "/failures", Read, tag = "kerberos")]
async fn list_failures(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(filter): Params<Filter>,
) -> Result<Json<FailureList>, Problem> {
    let name = filter.name.map(|name| validate::line("name", &name)).transpose()?;
    let name = name.as_deref().filter(|name| !name.is_empty());
    let FailureList { items, silent } = context.nodes.login_failures(name, filter.limit).await;
    let items = items.into_iter().map(|failure| help_desk::redact(&caller, failure)).collect();
    Ok(Json(FailureList { items, silent }))
}
