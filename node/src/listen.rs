//! Binds listeners. Free ports are bound at startup and busy ports as soon as they become free, so
//! one busy port does not block the other services.

use std::{collections::BTreeMap, io, net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Result, bail};
use parking_lot::Mutex;
use posthouse_datadir::Port;
use posthouse_http::SilentPort;
use posthouse_provisioning::PortProblem;
use tokio::net::TcpListener;

use crate::keepalive::keep_alive;

/// The interval between attempts to bind a busy port.
const AGAIN: Duration = Duration::from_secs(2);

/// Binds a listener with TCP keepalive enabled. All externally reachable listeners are created
/// here, so that routers do not drop idle connections.
pub(crate) async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = TcpListener::bind(address).await?;
    if let Err(error) = keep_alive(&listener) {
        tracing::warn!(target: "warning", %error, %address, "silent connections are not kept alive");
    }
    Ok(listener)
}

/// The configured ports that this node could not bind, with the reasons.
#[derive(Clone, Debug, Default)]
pub(crate) struct Silent(Arc<Mutex<BTreeMap<(Port, SocketAddr), PortProblem>>>);

impl Silent {
    /// Tries to bind an address. After a transient failure, logs and records the problem and
    /// returns `None`; [`Self::bind_with_retry`] can then retry. A permanent failure is an error.
    pub(crate) async fn listen(
        &self,
        port: Port,
        address: SocketAddr,
    ) -> Result<Option<TcpListener>> {
        let error = match bind(address).await {
            Ok(listener) => return Ok(Some(listener)),
            Err(error) => error,
        };
        let problem = PortProblem::of(address, &error);
        let (name, PortProblem { reason, remedy, passing }) = (port.name(), problem.clone());
        if !passing {
            bail!("{name} cannot listen on {address}: {reason}; {remedy}");
        }
        tracing::error!(target: "error", remedy, "{name} does not listen on {address}: {reason}");
        self.0.lock().insert((port, address), problem);
        Ok(None)
    }

    /// Retries binding an address until it succeeds.
    pub(crate) async fn patiently(self, port: Port, address: SocketAddr) -> (Port, TcpListener) {
        loop {
            tokio::time::sleep(AGAIN).await;
            match bind(address).await {
                Ok(listener) => {
                    self.0.lock().remove(&(port, address));
                    tracing::info!(target: "operation", "{} listens on {address} now", port.name());
                    return (port, listener);
                }
                // A different process may hold the port by now, so the recorded problem is updated.
                Err(error) => {
                    self.0.lock().insert((port, address), PortProblem::of(address, &error));
                }
            }
        }
    }

    /// Returns the addresses that are still unbound.
    pub(crate) fn addresses(&self) -> Vec<(Port, SocketAddr)> {
        self.0.lock().keys().copied().collect()
    }

    /// Describes each unbound port for the administrator.
    pub(crate) fn told(&self) -> Vec<SilentPort> {
        let silent = self.0.lock();
        let told = silent.iter().map(|((port, address), problem)| SilentPort {
            service: port.name(),
            address: *address,
            reason: problem.reason.clone(),
            remedy: problem.remedy.clone(),
        });
        told.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_taken_port_is_noted_until_it_is_free_and_had() {
        let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = taken.local_addr().unwrap();
        let silent = Silent::default();
        assert!(silent.listen(Port::Pop3, address).await.unwrap().is_none());
        let told = silent.told();
        assert_eq!((told[0].service, told[0].address), ("pop3", address));
        assert!(told[0].reason.contains("listens there"), "{told:?}");
        let later = tokio::spawn(silent.clone().patiently(Port::Pop3, address));
        assert_eq!(silent.addresses(), [(Port::Pop3, address)]);
        drop(taken);
        let (port, listener) = later.await.unwrap();
        assert_eq!((port, listener.local_addr().unwrap()), (Port::Pop3, address));
        assert!(silent.told().is_empty());
    }
}
