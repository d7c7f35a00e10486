//! Lists and ends client connections and web sessions.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, StatusCode},
};
use posthouse_accounts::account;
use posthouse_api_macros::operation;
use posthouse_api_types::{
    ConnectionKind, ConnectionList, ConnectionSearch, ConnectionView, DisconnectOutcome,
};
use posthouse_auth::WebSessionId;
use posthouse_control::nodes::{
    Answers,
    connections::{Disconnect, session_id},
};
use posthouse_directory::{AccountId, Change};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use crate::{
    Caller, HttpContext, Problem,
    caller::session_token,
    problem::{Params, PathParams},
    validate,
};

const DEFAULT_LIMIT: usize = 200;

/// Returns the matches that the caller may see.
async fn from_all_nodes(
    context: &HttpContext,
    caller: &Caller,
    mut search: ConnectionSearch,
) -> ConnectionList {
    search.domain = caller.domain_scope().map(|domain| domain.0);
    context.nodes.connections(search).await
}

/// The connections to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Filter {
    /// Lists only connections or only web sessions.
    #[param(inline)]
    kind: Option<ConnectionKind>,
    /// Matches only this user.
    user: Option<Uuid>,
    /// Matches text in the protocol, user, client address or node. Case is ignored.
    contains: Option<String>,
    /// The maximum number of entries, up to 1000. The default is 200.
    limit: Option<usize>,
}

/// Lists the client connections and web sessions of all nodes.
///
/// Domain administrators see only those of their domain's users.
#[operation(GET "/connections", SeeAccounts, tag = "connections")]
async fn list_connections(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    headers: HeaderMap,
    Params(filter): Params<Filter>,
) -> Result<Json<ConnectionList>, Problem> {
    let search = ConnectionSearch {
        kind: filter.kind,
        user: filter.user,
        contains: validate::line("contains", &filter.contains.unwrap_or_default())?,
        limit: filter.limit.unwrap_or(DEFAULT_LIMIT),
        ..ConnectionSearch::default()
    };
    let mut list = from_all_nodes(&context, &caller, search).await;
    let own = session_token(&headers).and_then(WebSessionId::from_token).map(session_id);
    for view in &mut list.items {
        view.current = own.as_ref() == Some(&view.id);
    }
    Ok(Json(list))
}

/// Closes a client connection, or ends a web session on all nodes.
///
/// A command in progress is completed first. The user can sign in again.
#[operation(DELETE "/connections/{id}", ChangeAccounts, tag = "connections")]
async fn disconnect_client(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<String>,
) -> Result<Json<DisconnectOutcome>, Problem> {
    let view = find_modifiable(&context, &caller, id).await?;
    context.directory.change(caller.actor, Change::Audit(audit_text(&view))).await?;
    let closed = context.nodes.disconnect_here(&view.id).await?;
    if view.kind == ConnectionKind::Connection && view.node.as_ref() == Some(&context.host) {
        return Ok(Json(DisconnectOutcome { closed, silent: Vec::new() }));
    }
    let Answers { items: closed, silent } = context.nodes.ask_others(Disconnect(view.id)).await;
    let mut outcome = DisconnectOutcome { closed: !closed.contains(&false), silent };
    if let Some(node) = view.node {
        if outcome.silent.contains(&node) {
            return Err(no_response(&node));
        }
        // The other nodes never knew this connection.
        outcome.silent.clear();
    }
    Ok(Json(outcome))
}

/// Finds a connection on any node, and fails if its user has higher rights than the caller.
async fn find_modifiable(
    context: &HttpContext,
    caller: &Caller,
    id: String,
) -> Result<ConnectionView, Problem> {
    let search = ConnectionSearch { id: Some(id), limit: 1, ..ConnectionSearch::default() };
    let mut found = from_all_nodes(context, caller, search).await;
    let view = match found.items.pop() {
        Some(view) => view,
        None if found.silent.is_empty() => return Err(Problem::not_found("connection")),
        None => return Err(no_response(&found.silent.join(", "))),
    };
    if let Some(account) = view.user.and_then(|user| context.directory.account(AccountId(user))) {
        account::check_can_modify(&context.admin(caller), &account)?;
    }
    Ok(view)
}

fn audit_text(view: &ConnectionView) -> String {
    let what = match view.kind {
        ConnectionKind::Connection => format!("{} connection", view.protocol),
        ConnectionKind::WebSession => "web session".to_owned(),
    };
    let user = view.user_name.as_deref().unwrap_or("an unauthenticated client");
    let address = view.address.as_deref().unwrap_or("an unknown address");
    let node = view.node.as_deref().unwrap_or("all nodes");
    format!("requested the disconnection of the {what} of {user} from {address} on {node}")
}

fn no_response(nodes: &str) -> Problem {
    let message = format!("the connection may still be open, because {nodes} did not respond");
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", message)
        .remedy("Reload the list, and check the cluster status.")
}
