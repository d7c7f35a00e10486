//! Forwards Kerberos messages to the key distribution centres (KDCs) of a source's realm.

use std::{net::SocketAddr, time::Duration};

use posthouse_directory::SourceSpec;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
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
    let mut last_error = None;
    for address in kdc_addresses(spec, port).await? {
        match exchange(address, message, limit).await {
            Ok(response) => return Ok(response),
            Err(error) => last_error = Some(format!("{address}: {error}")),
        }
    }
    Err(SourceError::NoControllers {
        domain: spec.directory_domain.clone(),
        cause: last_error.unwrap_or_else(|| "none are configured".into()),
    })
}

async fn kdc_addresses(spec: &SourceSpec, port: u16) -> Result<Vec<SocketAddr>, SourceError> {
    let mut found = Vec::new();
    for controller in locate::controllers(spec).await? {
        // Hosts that do not resolve are skipped.
        if let Ok(more) = locate::resolve(&Controller { port, ..controller }).await {
            found.extend(more);
        }
        if found.len() >= MAX_ADDRESSES {
            break;
        }
    }
    found.truncate(MAX_ADDRESSES);
    Ok(found)
}

async fn exchange(address: SocketAddr, message: &[u8], limit: usize) -> std::io::Result<Vec<u8>> {
    let timed_out = |_| std::io::Error::from(std::io::ErrorKind::TimedOut);
    let mut stream =
        timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await.map_err(timed_out)??;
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
