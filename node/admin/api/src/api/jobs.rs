//! The results of background jobs.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::BackgroundJobList;
use posthouse_control::nodes::{Answers, diagnostics::Jobs};

use crate::HttpContext;

/// Lists the background jobs of all nodes with their last results.
#[operation(GET "/jobs", Read, tag = "status")]
async fn list_background_jobs(State(context): State<Arc<HttpContext>>) -> Json<BackgroundJobList> {
    let Answers { mut items, silent } = context.nodes.ask_all(Jobs).await;
    items.sort_by_cached_key(|job| (job.error.is_none(), job.name.clone(), job.node.clone()));
    Json(BackgroundJobList { items, silent })
}
