//! Reports the addresses on which each service listens.

use std::{net::SocketAddr, sync::Arc};

use parking_lot::Mutex;
use posthouse_api_types::{ServiceStatus, ServiceTls, UnboundAddress};
use posthouse_control::listen::UnboundPort;
use posthouse_datadir::{DataDirectory, Port};

use crate::run::listeners::write_address_file;

/// The addresses of the listeners, as the operating system reports them.
#[derive(Clone, Default)]
pub(super) struct BoundPorts(Arc<Mutex<Vec<(Port, SocketAddr)>>>);

impl BoundPorts {
    pub(super) fn set(&self, bound: &[(Port, SocketAddr)]) {
        *self.0.lock() = bound.to_vec();
    }

    /// Changes the addresses and publishes them in the address file.
    pub(super) fn update(
        &self,
        layout: &DataDirectory,
        change: impl FnOnce(&mut Vec<(Port, SocketAddr)>),
    ) {
        let mut bound = self.0.lock();
        change(&mut bound);
        if let Err(error) = write_address_file(layout, &bound) {
            tracing::warn!(target: "warning", "cannot publish the listening addresses: {error:#}");
        }
    }

    /// Returns the port number of the HTTPS listener, or the default if it is not bound.
    pub(super) fn https_port(&self) -> u16 {
        let bound = self.0.lock();
        bound
            .iter()
            .find(|(port, _)| *port == Port::Https)
            .map_or(443, |(_, address)| address.port())
    }

    pub(super) fn contains(&self, port: Port) -> bool {
        self.0.lock().iter().any(|(bound, _)| *bound == port)
    }

    /// Returns the status of all services, including those that are turned off.
    pub(super) fn services(&self, unbound: &[UnboundPort]) -> Vec<ServiceStatus> {
        let bound = self.0.lock();
        Port::all().map(|port| service(port, &bound, unbound)).collect()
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
    ServiceStatus { name: port.name().to_owned(), tls: tls_mode(port), addresses, unbound }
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
        let problem = UnboundPort { service: "nodes", address, reason, remedy };
        let status = service(Port::Nodes, &bound, &[problem]);
        assert_eq!((status.addresses.len(), status.unbound.len()), (0, 1));
    }
}
