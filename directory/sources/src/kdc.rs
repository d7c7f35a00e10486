//! Forwards Kerberos messages to the key distribution centres (KDCs) of a source's realm.

use std::{net::SocketAddr, time::Duration};

use posthouse_directory::SourceSpec;
use posthouse_net::egress;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

use crate::{
    SourceError,
    locate::{self, Controller},
};

const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);
/// The maximum number of KDC addresses that are tried.
const MAX_ADDRESSES: usize = 6;

/// Sends a Kerberos message, including its four-octet length prefix (RFC 4120 §7.2.2), to the first
/// server of the source that responds on `port`. Returns the response with its length prefix. The
/// response body may have at most `limit` bytes.
pub async fn send_to_kdc(
    spec: &SourceSpec,
    port: u16,
    message: &[u8],
    limit: usize,
) -> Result<Vec<u8>, SourceError> {
    let hosts = locate::controllers(spec).await?.into_iter().map(|one| one.host).collect();
    send_to_hosts(hosts, port, message, limit).await.map_err(|cause| SourceError::NoControllers {
        domain: spec.directory_domain.clone(),
        cause,
    })
}

/// Works like [`send_to_kdc`] for the given hosts.
pub(crate) async fn send_to_hosts(
    hosts: Vec<String>,
    port: u16,
    message: &[u8],
    limit: usize,
) -> Result<Vec<u8>, String> {
    let (mut cause, mut remaining) = ("no KDC is known".to_owned(), MAX_ADDRESSES);
    for host in hosts {
        let addresses = locate::resolve(&Controller { host, port }).await.unwrap_or_else(|error| {
            cause = error.to_string();
            Vec::new()
        });
        for address in addresses {
            match exchange(address, message, limit).await {
                Ok(response) => return Ok(response),
                Err(error) => cause = format!("{address}: {error}"),
            }
            remaining -= 1;
            if remaining == 0 {
                return Err(cause);
            }
        }
    }
    Err(cause)
}

async fn exchange(address: SocketAddr, message: &[u8], limit: usize) -> std::io::Result<Vec<u8>> {
    let timed_out = |_| std::io::Error::from(std::io::ErrorKind::TimedOut);
    // The other port is that of the service that changes passwords.
    if address.port() != crate::KDC_PORT {
        egress::check().map_err(std::io::Error::other)?;
    }
    let connecting = egress::read_only(egress::connect(address));
    let mut stream = timeout(CONNECT_TIMEOUT, connecting).await.map_err(timed_out)??;
    let response = async {
        stream.write_all(message).await?;
        let mut length = [0; 4];
        stream.read_exact(&mut length).await?;
        let body_len = u32::from_be_bytes(length) as usize;
        if body_len > limit {
            return Err(std::io::Error::other("the response is too long"));
        }
        let mut response = Vec::with_capacity(body_len + length.len());
        response.extend(length);
        stream.take(body_len as u64).read_to_end(&mut response).await?;
        if response.len() != body_len + length.len() {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
        Ok(response)
    };
    timeout(RESPONSE_TIMEOUT, response).await.map_err(timed_out)?
}
