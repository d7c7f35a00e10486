//! The audit log.

use std::{cell::RefCell, collections::HashMap, sync::Arc};

use axum::{Json, extract::State};
use posthouse_directory::{Actor, AuditEntry};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{Context, Problem, problem::Params, validate};

/// Which part of the log.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct AuditPage {
    /// Only lines below this sequence number.
    before: Option<u64>,
    /// Only lines in which this stands, or whose author's address has it, without case.
    #[serde(default)]
    search: String,
    /// At most so many, up to 500.
    #[serde(default = "AuditPage::default_limit")]
    limit: usize,
}

impl AuditPage {
    const MAX: usize = 500;

    const fn default_limit() -> usize {
        100
    }
}

/// A line of the audit log.
#[derive(Serialize, ToSchema)]
pub(crate) struct AuditLine {
    /// Ascending.
    sequence: u64,
    /// When, in milliseconds since the Unix epoch.
    at: u64,
    /// By whom: an address, or what the node did by itself.
    who: String,
    /// What.
    text: String,
}

/// Lists changes, newest first.
#[utoipa::path(get, path = "/audit", tag = "audit", params(AuditPage),
    responses((status = 200, body = Vec<AuditLine>)))]
pub(crate) async fn list_audit(
    State(context): State<Arc<Context>>,
    Params(page): Params<AuditPage>,
) -> Result<Json<Vec<AuditLine>>, Problem> {
    let search = page.search.trim().chars().take(validate::LINE).collect::<String>().to_lowercase();
    let asked = context.clone();
    // few write most of a million lines
    let authors = RefCell::new(HashMap::new());
    let is_by = move |actor: &Actor, search: &str| {
        let named = || who(&asked, actor).to_lowercase().contains(search);
        match actor {
            Actor::Account(id) => *authors.borrow_mut().entry(*id).or_insert_with(named),
            Actor::System(_) => named(),
        }
    };
    let wanted = move |line: &AuditEntry| {
        search.is_empty()
            || line.text.to_lowercase().contains(&search)
            || is_by(&line.actor, &search)
    };
    let limit = page.limit.min(AuditPage::MAX);
    let lines = context.directory.audit(page.before, limit, wanted).await?;
    let view = lines.into_iter().map(|line| AuditLine {
        sequence: line.sequence,
        at: line.at.0,
        who: who(&context, &line.actor),
        text: line.text,
    });
    Ok(Json(view.collect()))
}

fn who(context: &Context, actor: &Actor) -> String {
    match actor {
        Actor::Account(id) => context
            .directory
            .account(*id)
            .and_then(|account| context.directory.address_of(&account))
            .unwrap_or_else(|| format!("removed account {}", id.0)),
        Actor::System(what) => what.clone(),
    }
}
