//! The client of the address service.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use tokio::net::UnixStream;

use crate::protocol::{Assignment, Connection, Greeting, Probe, Request, Response};

const TIMEOUT: Duration = Duration::from_secs(2);
/// A probe takes longer, because the service waits for replies from the network.
const PROBE_TIMEOUT: Duration = Duration::from_secs(4);

/// The reason why a request to the address service failed.
#[derive(Debug, thiserror::Error)]
pub enum AddressError {
    /// The connection failed or timed out.
    #[error(
        "the address service at {} is unavailable: {cause}. Start it with `systemctl restart \
         posthouse-address`, or run `posthouse address-service` as root",
        socket.display()
    )]
    Unavailable {
        /// The path of the socket.
        socket: PathBuf,
        /// The error of the connection.
        cause: io::Error,
    },
    /// The service refused the request or could not carry it out.
    #[error("{0}")]
    Rejected(String),
}

/// Sends requests to the address service. Each request uses a new connection.
#[derive(Clone, Debug)]
pub struct AddressClient {
    socket: PathBuf,
}

impl AddressClient {
    /// Creates a client for the service that listens on `socket`.
    pub fn new(socket: PathBuf) -> Self {
        Self { socket }
    }

    /// Assigns the address to this machine, or renews it. The address expires `lifetime` after the
    /// start of this call. The service limits the lifetime to five seconds.
    pub async fn assign(
        &self,
        address: IpAddr,
        lifetime: Duration,
    ) -> Result<Assignment, AddressError> {
        let started = Instant::now();
        let request = move || {
            let remaining = lifetime.saturating_sub(started.elapsed()).as_millis();
            Request::Assign { address, lifetime_ms: remaining.try_into().unwrap_or(u64::MAX) }
        };
        self.call(TIMEOUT, request).await
    }

    /// Removes the address. The call succeeds without effect if the service has not assigned it.
    pub async fn release(&self, address: IpAddr) -> Result<(), AddressError> {
        self.call(TIMEOUT, move || Request::Release { address }).await
    }

    /// Checks that the address can be assigned here, and whether another host uses it. The call
    /// takes about a second if no host answers.
    pub async fn probe(&self, address: IpAddr) -> Result<Probe, AddressError> {
        self.call(PROBE_TIMEOUT, move || Request::Probe { address }).await
    }

    async fn call<T: DeserializeOwned>(
        &self,
        timeout: Duration,
        request: impl FnOnce() -> Request,
    ) -> Result<T, AddressError> {
        let exchange = async {
            let mut connection = Connection::new(UnixStream::connect(&self.socket).await?);
            connection.receive::<Greeting>().await?;
            connection.send(&request()).await?;
            connection.receive::<Response<T>>().await
        };
        tokio::time::timeout(timeout, exchange)
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
            .map_err(|cause| AddressError::Unavailable { socket: self.socket.clone(), cause })?
            .map_err(AddressError::Rejected)
    }
}
