//! The messages between client and service. Each is one line of JSON.
//!
//! A connection carries a [`Greeting`], one [`Request`] and one [`Response`]. The client computes
//! the remaining lifetime after it has read the greeting, and the service counts that lifetime
//! from before it sent the greeting. A delay on either side therefore never extends a lease.

use std::io;
use std::net::IpAddr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;

const MAX_MESSAGE_BYTES: u64 = 4096;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Greeting {}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    Assign { address: IpAddr, lifetime_ms: u64 },
    Release { address: IpAddr },
    Probe { address: IpAddr },
}

/// The result of a request, or the reason for its failure.
pub(crate) type Response<T> = Result<T, String>;

/// The result of assigning an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// The network interface that has the address.
    pub interface: String,
}

/// The result of checking whether an address is in use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// The network interface whose subnet contains the address.
    pub interface: String,
    /// The MAC address of another host that answers for the address.
    pub owner: Option<String>,
}

pub(crate) struct Connection(BufReader<UnixStream>);

impl Connection {
    pub(crate) fn new(stream: UnixStream) -> Self {
        Self(BufReader::new(stream))
    }

    pub(crate) async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_vec(message)?;
        line.push(b'\n');
        self.0.write_all(&line).await
    }

    pub(crate) async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = Vec::new();
        if (&mut self.0).take(MAX_MESSAGE_BYTES).read_until(b'\n', &mut line).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(serde_json::from_slice(&line)?)
    }
}
