//! The client connections and web sessions of all nodes. Each node knows only its own.

use std::time::Duration;

use posthouse_api_types::{ConnectionKind, ConnectionList, ConnectionSearch, ConnectionView};
use posthouse_auth::{ConnectionInfo, WebSessionId, WebSessionInfo};
use posthouse_directory::{AccountId, ChangeError};
use posthouse_jobs::NodeState;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Answers, Nodes, Query};

const MAX_LIMIT: usize = 1000;

/// How long a disconnect waits for the connection to close. It is shorter than the timeout of
/// requests between nodes.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the matching connections and web sessions that exist only on one node.
#[derive(Serialize, Deserialize)]
pub(super) struct Connections(ConnectionSearch);

impl Query for Connections {
    type Item = ConnectionList;
    const NAME: &'static str = "Connections";

    async fn answer(&self, node: &Nodes) -> anyhow::Result<Vec<ConnectionList>> {
        let own = node.views(&self.0).into_iter().filter(|view| view.node.is_some());
        Ok(vec![node.select(own, &self.0)])
    }
}

/// Ends the connection or web session with this ID. Each node answers whether it has closed.
#[derive(Serialize, Deserialize)]
pub struct Disconnect(pub String);

impl Query for Disconnect {
    type Item = bool;
    const NAME: &'static str = "Disconnect";

    async fn answer(&self, node: &Nodes) -> anyhow::Result<Vec<bool>> {
        Ok(vec![node.disconnect_here(&self.0).await?])
    }
}

impl Nodes {
    /// Returns the newest matches of all nodes. Replicated web sessions come from this node.
    pub async fn connections(&self, search: ConnectionSearch) -> ConnectionList {
        let Answers { items: lists, silent } = self.ask_others(Connections(search.clone())).await;
        let mut all = ConnectionList { silent, ..self.select(self.views(&search), &search) };
        for list in lists {
            all.total += list.total;
            all.items.extend(list.items);
        }
        keep_newest(&mut all.items, search.limit);
        all
    }

    /// Ends a connection or web session if this node knows it. Returns false if the connection is
    /// still finishing a command.
    pub async fn disconnect_here(&self, id: &str) -> Result<bool, ChangeError> {
        if let Ok(id) = Uuid::parse_str(id) {
            let closed = self.state.auth.connections().disconnect(id);
            return Ok(tokio::time::timeout(CLOSE_TIMEOUT, closed).await.is_ok());
        }
        let found = self.state.auth.web_sessions().into_iter().find(|one| session_id(one.id) == id);
        if let Some(session) = found {
            self.state.auth.end_web_session(session.id).await?;
            let NodeState { directory, stores, .. } = &self.state;
            posthouse_push::remove_session_subscriptions(
                directory,
                stores,
                session.user,
                session.id,
            )
            .await;
        }
        Ok(true)
    }

    fn views(&self, search: &ConnectionSearch) -> Vec<ConnectionView> {
        let mut views = Vec::new();
        if search.kind != Some(ConnectionKind::WebSession) {
            let connections = self.state.auth.connections().list();
            views.extend(connections.iter().map(|info| connection_view(info, &self.host)));
        }
        if search.kind != Some(ConnectionKind::Connection) {
            let sessions = self.state.auth.web_sessions();
            views.extend(sessions.iter().map(|info| session_view(info, &self.host)));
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
            let account = view.user.and_then(|user| self.state.directory.account(AccountId(user)));
            let domain = account.as_ref().map(|account| account.domain.0);
            view.user_name = account.map(|account| {
                self.state.directory.address_of(&account).unwrap_or_else(|| account.name.clone())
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
pub fn session_id(id: WebSessionId) -> String {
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

/// Sorts the newest first, removes duplicates and applies `limit`, which is capped.
fn keep_newest(items: &mut Vec<ConnectionView>, limit: usize) {
    items.sort_by(|a, b| b.since.cmp(&a.since).then_with(|| a.id.cmp(&b.id)));
    // A web session is reported twice if its replication timed out but succeeded later.
    items.dedup_by(|a, b| a.id == b.id);
    items.truncate(limit.min(MAX_LIMIT));
}
