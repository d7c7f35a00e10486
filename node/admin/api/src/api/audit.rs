//! The audit log endpoint.

use std::{cell::RefCell, collections::HashMap, sync::Arc};

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::AuditLine;
use posthouse_directory::{Actor, AuditEntry};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::{HttpContext, Problem, problem::Params, validate};

/// The part of the audit log to return.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct AuditPage {
    /// Returns only entries with a lower sequence number.
    before: Option<u64>,
    /// Matches entries whose text or actor contains this text, ignoring case.
    #[serde(default)]
    search: String,
    /// The maximum number of entries, up to 500.
    #[serde(default = "AuditPage::default_limit")]
    limit: usize,
}

impl AuditPage {
    const MAX: usize = 500;

    const fn default_limit() -> usize {
        100
    }
}

/// Lists audit log entries, newest first.
#[operation(GET "/audit", Read, tag = "audit")]
async fn list_audit(
    State(context): State<Arc<HttpContext>>,
    Params(page): Params<AuditPage>,
) -> Result<Json<Vec<AuditLine>>, Problem> {
    let search = page
        .search
        .trim()
        .chars()
        .take(validate::MAX_LINE_BYTES)
        .collect::<String>()
        .to_lowercase();
    let shared_context = context.clone();
    // Cache the match per account, because a few actors write most of up to a million entries.
    let authors = RefCell::new(HashMap::new());
    let is_by = move |actor: &Actor, search: &str| {
        let named = || actor_name(&shared_context, actor).to_lowercase().contains(search);
        match actor {
            Actor::Account(id) => *authors.borrow_mut().entry(*id).or_insert_with(named),
            Actor::System(_) | Actor::ApiToken { .. } => named(),
        }
    };
    let is_match = move |line: &AuditEntry| {
        search.is_empty()
            || line.text.to_lowercase().contains(&search)
            || is_by(&line.actor, &search)
    };
    let limit = page.limit.min(AuditPage::MAX);
    let lines = context.directory.search_audit_log(page.before, limit, is_match).await?;
    let view = lines.into_iter().map(|line| AuditLine {
        sequence: line.sequence,
        at: line.at.0,
        who: actor_name(&context, &line.actor),
        text: line.text,
    });
    Ok(Json(view.collect()))
}

/// Returns the name of an actor as the audit log and the server log show it.
pub(super) fn actor_name(context: &HttpContext, actor: &Actor) -> String {
    actor.describe(|id| {
        let account = context.directory.account(id);
        let address = account.and_then(|account| context.directory.address_of(&account));
        address.unwrap_or_else(|| format!("deleted account {}", id.0))
    })
}
