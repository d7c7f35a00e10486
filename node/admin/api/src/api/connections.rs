//! Lists and ends client connections and web sessions. Each node knows only its own connections,
//! and this module merges them.

use std::{sync::Arc, time::Duration};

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
use posthouse_auth::{Authenticator, ConnectionInfo, WebSessionId, WebSessionInfo};
use posthouse_directory::{AccountId, Change, ChangeError, Directory};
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
const MAX_LIMIT: usize = 1000;
/// How long a disconnect waits for the connection to close. It is shorter than the timeout of
/// requests between nodes.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The connections and web sessions that one node knows.
pub struct NodeConnections<'a> {
    pub auth: &'a Authenticator,
    pub directory: &'a Directory,
    pub host: &'a str,
}

impl NodeConnections<'_> {
    /// Returns the matching connections and web sessions that exist only on this node.
    pub fn list(&self, search: &ConnectionSearch) -> ConnectionList {
        self.select(self.views(search).into_iter().filter(|view| view.node.is_some()), search)
    }

    /// Ends a connection or web session if this node knows it. Returns false if the connection is
    /// still finishing a command.
    pub async fn disconnect(&self, id: &str) -> Result<bool, ChangeError> {
        if let Ok(id) = Uuid::parse_str(id) {
            let closed = self.auth.connections().disconnect(id);
            return Ok(tokio::time::timeout(CLOSE_TIMEOUT, closed).await.is_ok());
        }
        let found = self.auth.web_sessions().into_iter().find(|one| session_id(one.id) == id);
        if let Some(session) = found {
            self.auth.end_web_session(session.id).await?;
            posthouse_push::remove_session_subscriptions(self.directory, session.user, session.id)
                .await;
        }
        Ok(true)
    }

    fn views(&self, search: &ConnectionSearch) -> Vec<ConnectionView> {
        let mut views = Vec::new();
        if search.kind != Some(ConnectionKind::WebSession) {
            let connections = self.auth.connections().list();
            views.extend(connections.iter().map(|info| connection_view(info, self.host)));
        }
        if search.kind != Some(ConnectionKind::Connection) {
            let sessions = self.auth.web_sessions();
            views.extend(sessions.iter().map(|info| session_view(info, self.host)));
        }
        views
    }

    /// Adds the users' names and returns the newest matches.
    fn select(
        &self,
        views: impl IntoIterator<Item = ConnectionView>,
        search: &ConnectionSearch,
    ) -> ConnectionList {
        let text = search.contains.to_lowercase();
        let mut items = Vec::new();
        for mut view in views {
            if search.id.as_ref().is_some_and(|id| *id != view.id)
                || search.user.is_some_and(|user| Some(user) != view.user)
            {
                continue;
            }
            let account = view.user.and_then(|user| self.directory.account(AccountId(user)));
            let domain = account.as_ref().map(|account| account.domain.0);
            view.user_name = account.map(|account| {
                self.directory.address_of(&account).unwrap_or_else(|| account.name.clone())
            });
            if search.domain.is_none_or(|wanted| Some(wanted) == domain) && contains(&view, &text) {
                items.push(view);
            }
        }
        let total = items.len();
        keep_newest(&mut items, search.limit);
        ConnectionList { items, total, silent: Vec::new() }
    }
}

fn connection_view(info: &ConnectionInfo, host: &str) -> ConnectionView {
    ConnectionView {
        id: info.id.to_string(),
        kind: ConnectionKind::Connection,
        protocol: info.protocol.to_owned(),
        user: info.user.map(|user| user.0),
        user_name: None,
        address: Some(info.peer.ip().to_string()),
        tls: info.tls,
        since: Some(info.since.0),
        expires: None,
        node: Some(host.to_owned()),
        closing: info.closing,
        current: false,
    }
}

/// Shortens the ID to 96 bits, so that it fits in a table and cannot be mistaken for a UUID.
fn session_id(id: WebSessionId) -> String {
    id.to_string().chars().take(24).collect()
}

fn session_view(info: &WebSessionInfo, host: &str) -> ConnectionView {
    ConnectionView {
        id: session_id(info.id),
        kind: ConnectionKind::WebSession,
        protocol: "HTTPS".to_owned(),
        user: Some(info.user.0),
        user_name: None,
        address: info.address.map(|address| address.to_string()),
        // Browsers send the session cookie only over TLS.
        tls: true,
        since: info.since.map(|at| at.0),
        expires: info.expires.map(|at| at.0),
        node: info.local.then(|| host.to_owned()),
        closing: false,
        current: false,
    }
}

fn contains(view: &ConnectionView, lowercase: &str) -> bool {
    [Some(&view.protocol), view.user_name.as_ref(), view.address.as_ref(), view.node.as_ref()]
        .into_iter()
        .flatten()
        .any(|field| field.to_lowercase().contains(lowercase))
}

fn keep_newest(items: &mut Vec<ConnectionView>, limit: usize) {
    items.sort_by(|a, b| b.since.cmp(&a.since).then_with(|| a.id.cmp(&b.id)));
    // A web session is reported twice if its replication timed out but succeeded later.
    items.dedup_by(|a, b| a.id == b.id);
    items.truncate(limit.min(MAX_LIMIT));
}

fn this_node(context: &HttpContext) -> NodeConnections<'_> {
    NodeConnections { auth: &context.auth, directory: &context.directory, host: &context.host }
}

/// Returns the matches that the caller may see. Replicated web sessions come from this node.
async fn from_all_nodes(
    context: &HttpContext,
    caller: &Caller,
    mut search: ConnectionSearch,
) -> ConnectionList {
    search.domain = caller.domain_scope().map(|domain| domain.0);
    let mut all = context.cluster.connections(search.clone()).await;
    let node = this_node(context);
    let own = node.select(node.views(&search), &search);
    all.total += own.total;
    all.items.extend(own.items);
    keep_newest(&mut all.items, search.limit);
    all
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
    let closed = this_node(&context).disconnect(&view.id).await?;
    if view.kind == ConnectionKind::Connection && view.node.as_ref() == Some(&context.host) {
        return Ok(Json(DisconnectOutcome { closed, silent: Vec::new() }));
    }
    let mut outcome = context.cluster.disconnect(view.id).await;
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
