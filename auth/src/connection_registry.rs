//! The open client connections of this node, so that an administrator can list and close them.
//!
//! A connection is updated when it opens, starts TLS, authenticates and closes, never per command.
//! It is closed through the same path as at shutdown, so the protocol decides where it is safe to
//! stop.

use std::{collections::HashMap, net::SocketAddr, sync::Arc};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::AccountId;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// A snapshot of an open connection.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// A random ID, which is unique across nodes and restarts.
    pub id: Uuid,
    pub protocol: &'static str,
    pub peer: SocketAddr,
    pub since: Timestamp,
    pub tls: bool,
    /// The authenticated user. In a proxy session, this is the owner of the mailbox.
    pub user: Option<AccountId>,
    /// Whether an administrator has asked the connection to close.
    pub closing: bool,
}

struct Entry {
    info: ConnectionInfo,
    stop: CancellationToken,
    closed: CancellationToken,
}

/// The open connections of one node. Clones share the list.
#[derive(Clone, Default)]
pub struct ConnectionRegistry(Arc<Mutex<HashMap<Uuid, Entry>>>);

impl ConnectionRegistry {
    pub(crate) fn register(
        &self,
        protocol: &'static str,
        peer: SocketAddr,
        since: Timestamp,
        shutdown: &CancellationToken,
    ) -> RegisteredConnection {
        let id = Uuid::from_u128(rand::random());
        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        let info =
            ConnectionInfo { id, protocol, peer, since, tls: false, user: None, closing: false };
        let stop = shutdown.child_token();
        let entry = Entry { info, stop: stop.clone(), closed: CancellationToken::new() };
        self.0.lock().insert(id, entry);
        RegisteredConnection { registry: self.clone(), id, stop }
    }

    pub fn list(&self) -> Vec<ConnectionInfo> {
        self.0.lock().values().map(|entry| entry.info.clone()).collect()
    }

    pub fn get(&self, id: Uuid) -> Option<ConnectionInfo> {
        self.0.lock().get(&id).map(|entry| entry.info.clone())
    }

    /// Asks a connection to close and waits until it has. The request stands if the future is
    /// dropped after its first poll.
    pub async fn disconnect(&self, id: Uuid) {
        let tokens = self.0.lock().get_mut(&id).map(|entry| {
            entry.info.closing = true;
            (entry.stop.clone(), entry.closed.clone())
        });
        if let Some((stop, closed)) = tokens {
            stop.cancel();
            closed.cancelled().await;
        }
    }
}

/// A connection's entry in the registry, which is removed on drop.
pub struct RegisteredConnection {
    registry: ConnectionRegistry,
    id: Uuid,
    stop: CancellationToken,
}

impl RegisteredConnection {
    /// Returns the token that is cancelled at shutdown or when an administrator disconnects the
    /// client.
    pub fn stop_token(&self) -> CancellationToken {
        self.stop.clone()
    }

    pub(crate) fn info(&self) -> Option<ConnectionInfo> {
        self.registry.get(self.id)
    }

    /// Returns whether an administrator has disconnected the client.
    pub fn is_disconnected(&self) -> bool {
        self.info().is_some_and(|info| info.closing)
    }

    /// Records a completed TLS handshake.
    pub fn set_tls(&self) {
        self.update(|info| info.tls = true);
    }

    /// Records the authenticated user, or `None` if the client has become anonymous again.
    pub fn set_user(&self, user: Option<AccountId>) {
        self.update(|info| info.user = user);
    }

    fn update(&self, change: impl FnOnce(&mut ConnectionInfo)) {
        if let Some(entry) = self.registry.0.lock().get_mut(&self.id) {
            change(&mut entry.info);
        }
    }
}

impl Drop for RegisteredConnection {
    fn drop(&mut self) {
        let entry = self.registry.0.lock().remove(&self.id);
        if let Some(entry) = entry {
            entry.closed.cancel();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn disconnect_stops_one_connection_and_waits_for_it() {
        let (registry, shutdown) = (ConnectionRegistry::default(), CancellationToken::new());
        let peer = "[::ffff:192.0.2.1]:4000".parse().unwrap();
        let first = registry.register("IMAP", peer, Timestamp(1), &shutdown);
        let second = registry.register("IMAP", peer, Timestamp(2), &shutdown);
        assert_eq!(registry.get(first.id).unwrap().peer.to_string(), "192.0.2.1:4000");

        let mut disconnect = Box::pin(registry.disconnect(first.id));
        assert!(disconnect.as_mut().now_or_never().is_none());
        assert!(first.is_disconnected() && first.stop_token().is_cancelled());
        assert!(!second.stop_token().is_cancelled());
        drop(first);
        assert!(disconnect.now_or_never().is_some());
        assert_eq!(registry.list().len(), 1);

        shutdown.cancel();
        assert!(second.stop_token().is_cancelled() && !second.is_disconnected());
    }
}
