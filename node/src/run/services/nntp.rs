//! Opens and closes the NNTP ports as `nntp.enabled` changes.

use std::{net::SocketAddr, sync::Arc};

use posthouse_control::listen::UnboundPorts;
use posthouse_datadir::{DataDirectory, Port};
use posthouse_directory::{Directory, key};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{port_status::BoundPorts, protocols::ProtocolServers};

#[derive(Clone)]
pub(super) struct NntpListeners {
    pub(super) addresses: Vec<(Port, SocketAddr)>,
    pub(super) servers: Arc<ProtocolServers>,
    pub(super) directory: Directory,
    pub(super) layout: DataDirectory,
    pub(super) bound: BoundPorts,
    pub(super) unbound: UnboundPorts,
}

impl NntpListeners {
    /// Follows the setting until `stop` is cancelled.
    pub(super) async fn run(self, stop: CancellationToken) {
        while stop.run_until_cancelled(self.wait_until_enabled_is(true)).await.is_some() {
            let (enabled, mut listeners) = (stop.child_token(), JoinSet::new());
            for (port, address) in self.addresses.iter().copied() {
                listeners.spawn(self.clone().listen(port, address, enabled.clone()));
            }
            stop.run_until_cancelled(self.wait_until_enabled_is(false)).await;
            enabled.cancel();
            while listeners.join_next().await.is_some() {}
            if !stop.is_cancelled() {
                self.unbound.remove_nntp();
                self.bound.update(&self.layout, |bound| bound.retain(|(port, _)| !port.is_nntp()));
                tracing::info!(target: "operation", "NNTP is disabled, and its ports are closed");
            }
        }
    }

    async fn wait_until_enabled_is(&self, expected: bool) {
        let mut updates = self.directory.updates();
        while self.directory.flag(key::NNTP_ENABLED) != expected {
            // The channel stays open while the directory exists, and a lag is an update too.
            let _ = updates.recv().await;
        }
    }

    async fn listen(self, port: Port, address: SocketAddr, enabled: CancellationToken) {
        // No failure is fatal, because a setting must not be able to stop the mail services.
        let bind = async {
            match self.unbound.try_bind(port, address).await {
                Ok(Some(listener)) => return listener,
                Ok(None) => {}
                Err(error) => tracing::error!(target: "error", "{error:#}"),
            }
            self.unbound.clone().bind_with_retry(port, address).await.1
        };
        let Some(listener) = enabled.run_until_cancelled(bind).await else { return };
        let address = listener.local_addr().unwrap_or(address);
        self.bound.update(&self.layout, |bound| bound.push((port, address)));
        tracing::info!(target: "operation", "NNTP is enabled: {} listens on {address}", port.name());
        self.servers.serve_nntp(port, listener, enabled).await;
    }
}
