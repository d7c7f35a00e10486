//! Lists, traces and ends client connections and web sessions on behalf of an administrator.

use std::net::SocketAddr;

use posthouse_directory::{AccountId, ChangeError};
use tokio_util::sync::CancellationToken;

use crate::{
    Authenticator, ConnectionRegistry, ConnectionTrace, RegisteredConnection, Service,
    TraceRecorder, WebSessionId, WebSessionInfo,
};

impl Authenticator {
    /// Lists a new connection until the returned handle is dropped.
    pub fn register_connection(
        &self,
        protocol: &'static str,
        peer: SocketAddr,
        shutdown: &CancellationToken,
    ) -> RegisteredConnection {
        self.inner.connections.register(protocol, peer, self.inner.now(), shutdown)
    }

    /// Returns the open connections of this node.
    pub fn connections(&self) -> &ConnectionRegistry {
        &self.inner.connections
    }

    /// Returns the protocol traces of this node.
    pub fn trace_recorder(&self) -> &TraceRecorder {
        &self.inner.traces
    }

    /// Returns the trace of a connection that has logged in to the mailbox of `account`.
    pub fn trace_connection(
        &self,
        connection: &RegisteredConnection,
        account: AccountId,
    ) -> ConnectionTrace {
        let Some(info) = connection.info() else { return ConnectionTrace::default() };
        ConnectionTrace::new(self.inner.traces.clone(), account, &info)
    }

    /// Returns the web sessions that this node would accept from the address of their login.
    pub fn web_sessions(&self) -> Vec<WebSessionInfo> {
        let inner = &self.inner;
        let rules = inner.admission.rules();
        let mut valid = Vec::new();
        for (info, grant) in inner.sessions.list(inner.now()) {
            // Older releases did not store the address.
            let address = info.address.unwrap_or(std::net::Ipv4Addr::LOCALHOST.into());
            if inner.validate_login(&grant, (&*rules, Service::Http, address)).is_ok() {
                valid.push(info);
            }
        }
        valid
    }

    /// Ends a web session. It always ends on this node, and an error means that the other nodes
    /// have not been informed.
    pub async fn end_web_session(&self, id: WebSessionId) -> Result<(), ChangeError> {
        self.inner.sessions.end_by_hash(id.0, self.inner.now()).await
    }
}
