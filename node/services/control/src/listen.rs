//! Binds listeners. Free ports are bound at startup and busy ports as soon as they become free, so
//! one busy port does not block the other services.

mod plan;
mod service;

use std::{collections::BTreeMap, io, net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Result, bail};
use parking_lot::Mutex;
use posthouse_datadir::{NodeConfig, Port};
use posthouse_net::BindDiagnosis;
use tokio::net::TcpListener;

use crate::keepalive::enable_keepalive;

pub use plan::ListenPlan;
pub use service::{ServeFn, ServiceListeners};

/// The interval between attempts to bind a busy port.
pub const BIND_RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Binds a listener with TCP keepalive enabled. All externally reachable listeners are created
/// here, so that routers do not drop idle connections.
pub async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = TcpListener::bind(address).await?;
    if let Err(error) = enable_keepalive(&listener) {
        tracing::warn!(target: "warning", %error, %address, "cannot enable TCP keepalive");
    }
    Ok(listener)
}

/// Returns the names of the services that can be changed for the whole cluster.
pub fn switchable_services() -> impl Iterator<Item = &'static str> {
    Port::all().filter(|port| port.is_switchable()).map(Port::name)
}

/// A port that the node has failed to bind. The node keeps retrying.
#[derive(Clone, Debug)]
pub struct UnboundPort {
    /// The name of the service in `node.toml`.
    pub service: &'static str,
    /// The configured listen address.
    pub address: SocketAddr,
    /// The reason why binding failed.
    pub reason: String,
    /// The suggested remedy.
    pub remedy: String,
    /// See [`Self::is_essential`].
    pub essential: bool,
}

impl UnboundPort {
    /// Returns whether the node counts as not ready without this port. Ports that a cluster-wide
    /// setting has asked for do not count, because a setting must not take all nodes out of service.
    pub fn is_essential(&self) -> bool {
        self.essential
    }

    fn new(port: Port, address: SocketAddr, diagnosis: BindDiagnosis, essential: bool) -> Self {
        let BindDiagnosis { reason, remedy, .. } = diagnosis;
        Self { service: port.name(), address, reason, remedy, essential }
    }
}

impl std::fmt::Display for UnboundPort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} is not listening on {}: {}", self.service, self.address, self.reason)
    }
}

/// The configured ports that this node could not bind, with the reasons.
#[derive(Clone, Debug, Default)]
pub struct UnboundPorts(Arc<Mutex<BTreeMap<(Port, SocketAddr), UnboundPort>>>);

impl UnboundPorts {
    /// Tries to bind an address. After a transient failure, logs and records the problem and
    /// returns `None`; [`Self::bind_with_retry`] can then retry. A permanent failure is an error.
    pub async fn try_bind(&self, port: Port, address: SocketAddr) -> Result<Option<TcpListener>> {
        let error = match bind(address).await {
            Ok(listener) => return Ok(Some(listener)),
            Err(error) => error,
        };
        let problem = BindDiagnosis::from_error(address, &error);
        let (name, BindDiagnosis { reason, remedy, transient }) = (port.name(), problem.clone());
        if !transient {
            bail!("{name} cannot listen on {address}: {reason}; {remedy}");
        }
        tracing::error!(target: "error", remedy, "{name} is not listening on {address}: {reason}");
        self.0.lock().insert((port, address), UnboundPort::new(port, address, problem, true));
        Ok(None)
    }

    /// Retries binding an address until it succeeds.
    pub async fn bind_with_retry(self, port: Port, address: SocketAddr) -> (Port, TcpListener) {
        loop {
            tokio::time::sleep(BIND_RETRY_INTERVAL).await;
            match bind(address).await {
                Ok(listener) => {
                    self.0.lock().remove(&(port, address));
                    tracing::info!(target: "operation", "{} is now listening on {address}", port.name());
                    return (port, listener);
                }
                // A different process may hold the port by now, so the recorded problem is updated.
                Err(error) => {
                    let diagnosis = BindDiagnosis::from_error(address, &error);
                    let problem = UnboundPort::new(port, address, diagnosis, true);
                    self.0.lock().insert((port, address), problem);
                }
            }
        }
    }

    /// Returns the addresses that are still unbound.
    pub fn addresses(&self) -> Vec<(Port, SocketAddr)> {
        self.0.lock().keys().copied().collect()
    }

    /// Replaces the problems of one service, and logs those that are new.
    fn replace(&self, port: Port, problems: Vec<UnboundPort>) {
        let mut all = self.0.lock();
        for problem in problems.iter().filter(|one| !all.contains_key(&(port, one.address))) {
            tracing::error!(target: "error", remedy = problem.remedy, "{problem}");
        }
        all.retain(|(service, _), _| *service != port);
        all.extend(problems.into_iter().map(|problem| ((port, problem.address), problem)));
    }

    /// Returns an unbound port without which the node is not ready.
    pub fn first_essential(&self) -> Option<UnboundPort> {
        self.problems().into_iter().find(UnboundPort::is_essential)
    }

    /// Describes each unbound port for the administrator.
    pub fn problems(&self) -> Vec<UnboundPort> {
        self.0.lock().values().cloned().collect()
    }
}

/// Returns the addresses that this node advertises to other nodes. `bound` is the address that it
/// actually listens on.
pub fn advertised_addresses(config: &NodeConfig, bound: Option<SocketAddr>) -> Vec<String> {
    if !config.advertise.is_empty() {
        return config.advertise.clone();
    }
    let configured =
        config.addresses().into_iter().find(|(port, _)| *port == Port::Nodes).map(|(_, at)| at);
    let Some(configured) = configured else { return Vec::new() };
    // The bound address is used only for a dynamic port. While a fixed port is busy, `bound` is a
    // temporary fallback that other nodes must not be given.
    let at = bound.filter(|_| configured.port() == 0).unwrap_or(configured);
    if !at.ip().is_unspecified() {
        // A dynamic port is not known yet. The node reports it when it runs.
        return if at.port() == 0 { Vec::new() } else { vec![at.to_string()] };
    }
    let own = posthouse_floating_address::own_addresses().into_iter();
    let mut all: Vec<_> = own.map(|ip| SocketAddr::new(ip, at.port()).to_string()).collect();
    all.push(format!("{}:{}", config.host, at.port()));
    all
}

#[cfg(test)]
mod tests {
    use posthouse_datadir::PortProfile;

    use super::*;

    #[test]
    fn advertised_addresses_follow_config_or_bound_address() {
        let mut config = NodeConfig { host: "b.example.test".into(), ..NodeConfig::default() };
        let at = |text: &str| Some(text.parse().unwrap());
        assert!(
            advertised_addresses(&config, at("[::]:4041"))
                .contains(&"b.example.test:4041".to_owned())
        );
        // The node listens on this fallback address only until its configured port is free.
        let addresses = advertised_addresses(&config, at("127.0.0.1:7000"));
        assert!(addresses.contains(&"b.example.test:4041".to_owned()), "{addresses:?}");
        config.profile = PortProfile::Free;
        assert_eq!(advertised_addresses(&config, at("127.0.0.1:7000")), ["127.0.0.1:7000"]);
        assert!(advertised_addresses(&config, None).is_empty());
        config.advertise = vec!["10.0.0.1:1".into()];
        assert_eq!(advertised_addresses(&config, at("127.0.0.1:7000")), ["10.0.0.1:1"]);
    }

    #[tokio::test]
    async fn busy_port_is_reported_until_it_is_bound() {
        let occupant = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = occupant.local_addr().unwrap();
        let unbound = UnboundPorts::default();
        assert!(unbound.try_bind(Port::Pop3, address).await.unwrap().is_none());
        let problems = unbound.problems();
        assert_eq!((problems[0].service, problems[0].address), ("pop3", address));
        assert!(problems[0].reason.contains("the port is in use by"), "{problems:?}");
        let later = tokio::spawn(unbound.clone().bind_with_retry(Port::Pop3, address));
        assert_eq!(unbound.addresses(), [(Port::Pop3, address)]);
        drop(occupant);
        let (port, listener) = later.await.unwrap();
        assert_eq!((port, listener.local_addr().unwrap()), (Port::Pop3, address));
        assert!(unbound.problems().is_empty());
    }
}
