//! Keeps the listeners of the switchable services in line with the cluster's configuration.

use std::{net::SocketAddr, sync::Arc};

use anyhow::Result;
use posthouse_control::listen::{BIND_RETRY_INTERVAL, ListenPlan, ServeFn, ServiceListeners};
use posthouse_datadir::{DataDirectory, NodeConfig, Port};
use posthouse_directory::{DirectoryUpdate, DocumentSpace};
use posthouse_jobs::{NodeState, wait_for_event};
use tokio_util::sync::CancellationToken;

use super::{NodeResources, port_status::BoundPorts, protocols::ProtocolServers};

pub(super) struct SwitchableService {
    port: Port,
    listeners: ServiceListeners,
    parts: NodeState,
    config: NodeConfig,
    layout: DataDirectory,
    bound: BoundPorts,
}

/// Opens the listeners of all switchable services. They close when the result is dropped.
pub(super) async fn start(
    node: &NodeResources<'_>,
    servers: &Arc<ProtocolServers>,
    bound: &BoundPorts,
) -> Result<Vec<SwitchableService>> {
    let mut all = Vec::new();
    for port in Port::all().filter(|port| port.is_switchable()) {
        let servers = servers.clone();
        let serve: ServeFn = Arc::new(move |listener, stop| servers.serve(port, listener, stop));
        let mut listeners = ServiceListeners::new(port, serve, node.open.unbound.clone());
        let (plan, stored) = ListenPlan::load(port, node.config, &node.open.parts.directory);
        listeners.start(&plan).await?;
        bound.set_applied(port, &stored);
        all.push(SwitchableService {
            port,
            listeners,
            parts: node.open.parts.clone(),
            config: node.config.clone(),
            layout: node.layout.clone(),
            bound: bound.clone(),
        });
    }
    Ok(all)
}

impl SwitchableService {
    pub(super) fn addresses(&self) -> Vec<(Port, SocketAddr)> {
        self.listeners.addresses().into_iter().map(|address| (self.port, address)).collect()
    }

    /// Follows the configuration and retries busy ports until `stop` is cancelled.
    pub(super) async fn run(mut self, stop: CancellationToken) {
        let mut updates = self.parts.directory.updates();
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                () = self.parts.env.clock.sleep(BIND_RETRY_INTERVAL) => {}
                () = wait_for_event(&mut updates, is_relevant) => {}
            }
            self.apply().await;
        }
        self.listeners.close().await;
    }

    async fn apply(&mut self) {
        let (plan, stored) = ListenPlan::load(self.port, &self.config, &self.parts.directory);
        let before = self.addresses();
        self.listeners.apply(&plan).await;
        if self.addresses() != before {
            self.publish();
        }
        self.bound.set_applied(self.port, &stored);
    }

    fn publish(&self) {
        self.bound.update(&self.layout, |bound| {
            bound.retain(|(port, _)| *port != self.port);
            bound.extend(self.addresses());
        });
        let name = self.port.name();
        let addresses: Vec<_> =
            self.listeners.addresses().iter().map(ToString::to_string).collect();
        if addresses.is_empty() {
            tracing::info!(target: "operation", "{name} is no longer listening");
        } else {
            tracing::info!(target: "operation", "{name} is now listening on {}", addresses.join(", "));
        }
    }
}

fn is_relevant(update: &DirectoryUpdate) -> bool {
    matches!(
        update,
        DirectoryUpdate::Configuration | DirectoryUpdate::Document(DocumentSpace::ServiceOverride)
    )
}
