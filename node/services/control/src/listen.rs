//! Binds listeners. Free ports are bound at startup and busy ports as soon as they become free, so
//! one busy port does not block the other services.

use std::{collections::BTreeMap, io, net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Result, bail};
use parking_lot::Mutex;
use posthouse_api::UnboundPort;
use posthouse_datadir::Port;
use posthouse_provisioning::BindDiagnosis;
use tokio::net::TcpListener;

use crate::keepalive::enable_keepalive;

/// The interval between attempts to bind a busy port.
const BIND_RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Binds a listener with TCP keepalive enabled. All externally reachable listeners are created
/// here, so that routers do not drop idle connections.
pub(crate) async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = TcpListener::bind(address).await?;
    if let Err(error) = enable_keepalive(&listener) {
        tracing::warn!(target: "warning", %error, %address, "cannot enable TCP keepalive");
    }
    Ok(listener)
}

/// The configured ports that this node could not bind, with the reasons.
#[derive(Clone, Debug, Default)]
pub(crate) struct UnboundPorts(Arc<Mutex<BTreeMap<(Port, SocketAddr), BindDiagnosis>>>);

impl UnboundPorts {
    /// Tries to bind an address. After a transient failure, logs and records the problem and
    /// returns `None`; [`Self::bind_with_retry`] can then retry. A permanent failure is an error.
    pub(crate) async fn try_bind(
        &self,
        port: Port,
        address: SocketAddr,
    ) -> Result<Option<TcpListener>> {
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
        self.0.lock().insert((port, address), problem);
        Ok(None)
    }

    /// Retries binding an address until it succeeds.
    pub(crate) async fn bind_with_retry(
        self,
        port: Port,
        address: SocketAddr,
    ) -> (Port, TcpListener) {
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
                    self.0
                        .lock()
                        .insert((port, address), BindDiagnosis::from_error(address, &error));
                }
            }
        }
    }

    /// Returns the addresses that are still unbound.
    pub(crate) fn addresses(&self) -> Vec<(Port, SocketAddr)> {
        self.0.lock().keys().copied().collect()
    }

    /// Forgets the NNTP ports, on which the node no longer tries to listen.
    pub(crate) fn remove_nntp(&self) {
        self.0.lock().retain(|(port, _), _| !port.is_nntp());
    }

    /// Returns an unbound port without which the node is not ready.
    pub(crate) fn first_essential(&self) -> Option<UnboundPort> {
        self.problems().into_iter().find(UnboundPort::is_essential)
    }

    /// Describes each unbound port for the administrator.
    pub(crate) fn problems(&self) -> Vec<UnboundPort> {
        let unbound = self.0.lock();
        let problems = unbound.iter().map(|((port, address), problem)| UnboundPort {
            service: port.name(),
            address: *address,
            reason: problem.reason.clone(),
            remedy: problem.remedy.clone(),
        });
        problems.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
