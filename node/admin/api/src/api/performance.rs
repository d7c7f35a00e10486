//! The history of processor, memory and disk use, and of connections.

use std::sync::Arc;

use axum::{Json, extract::State, response::Response};
use posthouse_api_macros::operation;
use posthouse_api_types::{PerformanceHistory, PerformancePeriod};
use serde::Deserialize;
use utoipa::IntoParams;

use super::logs::attachment;
use crate::{HttpContext, problem::Params};

/// The period to cover.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct PerformanceParams {
    /// The default is `hour`.
    #[param(inline)]
    period: Option<PerformancePeriod>,
}

/// Returns the history of processor, memory and disk use, and of connections, for each node.
#[operation(GET "/performance", Read, tag = "status")]
async fn get_performance(
    State(context): State<Arc<HttpContext>>,
    Params(params): Params<PerformanceParams>,
) -> Json<PerformanceHistory> {
    Json(context.nodes.performance(params.period.unwrap_or_default()).await)
}

/// Returns the performance history of the nodes that respond as a CSV file.
#[operation(GET "/performance/export", Read, tag = "status",
    responses((status = 200, content_type = "text/csv", body = String)))]
async fn export_performance(
    State(context): State<Arc<HttpContext>>,
    Params(params): Params<PerformanceParams>,
) -> Response {
    let csv = context.nodes.performance(params.period.unwrap_or_default()).await.to_csv();
    attachment(&context, ("performance", "csv"), "text/csv; charset=utf-8", csv.into_bytes())
}
