//! Rebuilds the search index of a mailbox.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::SearchIndexRebuild;
use posthouse_control::nodes::stores::RebuildSearchIndex;
use posthouse_directory::Change;
use posthouse_store::MailboxId;
use uuid::Uuid;

use super::accounts;
use crate::{Caller, HttpContext, Problem, problem::PathParams};

/// Discards the search index of a mailbox on all replicas, which rebuild it in the background.
/// Until then, searches may be slow or incomplete.
#[operation(POST "/users/{id}/search-index/rebuild", Full, tag = "users")]
async fn rebuild_search_index(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<SearchIndexRebuild>, Problem> {
    let user = accounts::find(&context, &caller, "user", id)?;
    let text = format!(
        "requested a rebuild of the search index of {}",
        accounts::qualified_name(&context, &user)
    );
    context.directory.change(caller.actor, Change::Audit(text)).await?;
    let answers = context.nodes.ask_all(RebuildSearchIndex(MailboxId(user.id.0))).await;
    Ok(Json(SearchIndexRebuild { nodes: answers.items, failed: answers.silent }))
}
