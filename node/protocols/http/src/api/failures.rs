//! Failed sign-ons with explanations, of all nodes: each remembers its own.

use std::{cmp::Reverse, sync::Arc};

use axum::{Json, extract::State};
use posthouse_auth::{Authenticator, FailureRecord};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{Context, Problem, problem::Params, validate};

/// Which failures.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Filter {
    /// Only of this name or principal.
    name: Option<String>,
    /// At most so many, up to 500.
    #[serde(default = "Filter::default_limit")]
    limit: usize,
}

impl Filter {
    const MAX: usize = 500;

    const fn default_limit() -> usize {
        100
    }
}

/// A failed sign-on, as nodes tell it to each other and to administrators.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FailureView {
    /// Host name of the node where it failed.
    node: String,
    /// When, in milliseconds since the Unix epoch.
    at: u64,
    /// Which service.
    service: String,
    /// From where.
    address: String,
    /// Mechanism.
    mechanism: String,
    /// Name or principal that was tried.
    name: String,
    /// Why it failed.
    reason: String,
    /// Causes as the guide lists them, such as `wrong-password`.
    codes: Vec<String>,
    /// What was found out, one sentence each.
    findings: Vec<String>,
    /// What to do, one sentence each.
    remedies: Vec<String>,
}

impl FailureView {
    /// The newest failures that the node called `host` remembers, only of `name` if given; at most `limit`, which is bounded.
    pub fn newest(auth: &Authenticator, host: &str, name: Option<&str>, limit: usize) -> Vec<Self> {
        let records = auth.failures(name, limit.min(Filter::MAX)).into_iter();
        records.map(|record| Self::of(record, host)).collect()
    }

    fn of(record: FailureRecord, host: &str) -> Self {
        Self {
            node: host.to_owned(),
            at: record.at.0,
            service: record.service,
            address: record.address.to_string(),
            mechanism: record.mechanism,
            name: record.name,
            reason: record.reason.to_string(),
            codes: record.codes,
            findings: record.findings,
            remedies: record.remedies,
        }
    }
}

/// Failed sign-ons of all nodes.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct FailureList {
    /// Newest first.
    pub items: Vec<FailureView>,
    /// Host names of nodes that did not say what failed there: they cannot be reached, or run an older program.
    pub silent: Vec<String>,
}

/// Newest first, at most `limit`, of this node and of all others that answer within moments.
pub(crate) async fn everywhere(context: &Context, name: Option<&str>, limit: usize) -> FailureList {
    let mut all = context.cluster.failures(name.map(str::to_owned), limit).await;
    all.items.extend(FailureView::newest(&context.auth, &context.host, name, limit));
    all.items.sort_by_key(|failure| Reverse(failure.at));
    all.items.truncate(limit);
    all
}

/// Lists the newest failed sign-ons of all nodes, with why and what to do.
#[utoipa::path(get, path = "/failures", tag = "kerberos", params(Filter),
    responses((status = 200, body = FailureList)))]
pub(crate) async fn list_failures(
    State(context): State<Arc<Context>>,
    Params(filter): Params<Filter>,
) -> Result<Json<FailureList>, Problem> {
    let name = filter.name.map(|name| validate::line("name", &name)).transpose()?;
    let name = name.as_deref().filter(|name| !name.is_empty());
    let limit = filter.limit.min(Filter::MAX);
    Ok(Json(everywhere(&context, name, limit).await))
}
