//! Reports the addresses on which each service listens.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use parking_lot::Mutex;
use posthouse_api_types::{ServiceSetting, ServiceStatus, ServiceTls, UnboundAddress};
use posthouse_control::listen::{UnboundPort, UnboundPorts};
use posthouse_datadir::{DataDirectory, NodeConfig, Port};
use posthouse_directory::ServiceOverride;

use crate::run::listeners::publish;

/// The addresses of the listeners, as the operating system reports them.
#[derive(Clone, Default)]
pub(super) struct BoundPorts {
    addresses: Arc<Mutex<Vec<(Port, SocketAddr)>>>,
    /// The cluster-wide setting that each service has last acted on.
    applied: Arc<Mutex<BTreeMap<Port, ServiceSetting>>>,
}

impl BoundPorts {
    pub(super) fn set(&self, bound: &[(Port, SocketAddr)]) {
        *self.addresses.lock() = bound.to_vec();
    }

    /// Changes the addresses and publishes them in the address file.
    pub(super) fn update(
        &self,
        layout: &DataDirectory,
        change: impl FnOnce(&mut Vec<(Port, SocketAddr)>),
    ) {
        let mut bound = self.addresses.lock();
        change(&mut bound);
        if let Err(error) = publish(layout, &bound) {
            tracing::warn!(target: "warning", "cannot publish the listening addresses: {error:#}");
        }
    }

    /// Returns the port number of the HTTPS listener, or the default if it is not bound.
    pub(super) fn https_port(&self) -> u16 {
        let bound = self.addresses.lock();
        bound
            .iter()
            .find(|(port, _)| *port == Port::Https)
            .map_or(443, |(_, address)| address.port())
    }

    pub(super) fn contains(&self, port: Port) -> bool {
        self.addresses.lock().iter().any(|(bound, _)| *bound == port)
    }

    pub(super) fn set_applied(&self, port: Port, stored: &ServiceOverride) {
        self.applied.lock().insert(port, stored.into());
    }

    /// Returns the status of all services, including those that are turned off.
    pub(super) fn services(
        &self,
        config: &NodeConfig,
        unbound: &UnboundPorts,
    ) -> Vec<ServiceStatus> {
        // The settings are read first, so that the addresses are at least as new.
        let mut applied = self.applied.lock().clone();
        let unbound = unbound.problems();
        let bound = self.addresses.lock();
        let status = |port| ServiceStatus {
            configured_locally: config.listen.contains_key(&port),
            applied: applied.remove(&port).unwrap_or_default(),
            ..service(port, &bound, &unbound)
        };
        Port::all().map(status).collect()
    }
}

fn service(port: Port, bound: &[(Port, SocketAddr)], unbound: &[UnboundPort]) -> ServiceStatus {
    let unbound: Vec<UnboundAddress> = unbound
        .iter()
        .filter(|problem| problem.service == port.name())
        .map(|problem| UnboundAddress {
            address: problem.address.to_string(),
            reason: problem.reason.clone(),
            remedy: problem.remedy.clone(),
        })
        .collect();
    let addresses: Vec<String> = bound
        .iter()
        .filter(|(service, _)| *service == port)
        .map(|(_, address)| address.to_string())
        // The cluster links report their address even while they are still trying to bind it.
        .filter(|address| unbound.iter().all(|problem| problem.address != *address))
        .collect();
    ServiceStatus {
        name: port.name().to_owned(),
        tls: tls_mode(port),
        addresses,
        unbound,
        configured_locally: false,
        applied: ServiceSetting::default(),
    }
}

fn tls_mode(port: Port) -> ServiceTls {
    match port {
        Port::Http => ServiceTls::None,
        Port::Smtp | Port::Submission | Port::Imap | Port::Pop3 | Port::Sieve | Port::Ldap => {
            ServiceTls::Starttls
        }
        Port::Submissions | Port::Imaps | Port::Pop3s | Port::Ldaps | Port::Https | Port::Admin => {
            ServiceTls::Implicit
        }
        Port::Nntp => ServiceTls::Starttls,
        Port::Nntps => ServiceTls::Implicit,
        Port::Nodes => ServiceTls::Mutual,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_that_is_not_bound_is_not_listed_as_listening() {
        let address: SocketAddr = "127.0.0.1:4041".parse().unwrap();
        let bound = [(Port::Nodes, address)];
        assert_eq!(service(Port::Nodes, &bound, &[]).addresses, ["127.0.0.1:4041"]);
        assert!(service(Port::Imap, &bound, &[]).addresses.is_empty());
        let (reason, remedy) = ("in use".to_owned(), String::new());
        let problem = UnboundPort { service: "nodes", address, reason, remedy, essential: true };
        let status = service(Port::Nodes, &bound, &[problem]);
        assert_eq!((status.addresses.len(), status.unbound.len()), (0, 1));
    }
}
