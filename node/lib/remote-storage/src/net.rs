//! TCP and TLS connections to servers that an administrator has configured.

mod handshake;
mod older_ciphers;
#[cfg(test)]
mod tests;

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use posthouse_net::{Stream, egress, http_proxy::HttpProxy};
use rustls_pki_types::ServerName;
use tokio::{net::TcpStream, time::timeout};

pub use self::handshake::{OlderCiphers, TlsConnection, start_tls};
use crate::{Result, StorageErrorKind};

/// The timeout for each of DNS resolution, connecting and a handshake.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);

fn strip_brackets(host: &str) -> &str {
    host.trim_matches(['[', ']'])
}

/// Rejects anything that is not a host name or IP address.
pub fn check_host(host: &str) -> Result<()> {
    if strip_brackets(host).parse::<IpAddr>().is_ok() || ServerName::try_from(host).is_ok() {
        return Ok(());
    }
    Err(StorageErrorKind::Invalid.error("The server must be a host name or an IP address only"))
}

/// Resolves a host to its addresses.
pub(crate) async fn resolve(host: &str, port: u16) -> Result<Vec<SocketAddr>> {
    match timeout(CONNECT_TIMEOUT, tokio::net::lookup_host((strip_brackets(host), port))).await {
        Ok(Ok(found)) => Ok(found.collect()),
        _ => Err(StorageErrorKind::Unavailable.error(format!("The DNS lookup of {host} failed"))),
    }
}

/// Opens a connection for HTTP, through the proxy if one is configured for the server.
pub(crate) async fn connect_http(host: &str, port: u16) -> Result<Box<dyn Stream>> {
    let found = resolve(host, port).await?;
    let Some(proxy) = HttpProxy::for_server(&found) else {
        return Ok(Box::new(connect_to(host, port, found).await?));
    };
    let tunnel = timeout(CONNECT_TIMEOUT, proxy.connect(&found)).await;
    tunnel.unwrap_or_else(|elapsed| Err(elapsed.into())).map_err(|error| {
        StorageErrorKind::Unavailable
            .error(format!("Cannot connect to {host} on port {port}: {error}"))
    })
}

/// Opens a TCP connection to the first address that accepts it.
pub async fn connect(host: &str, port: u16) -> Result<TcpStream> {
    connect_to(host, port, resolve(host, port).await?).await
}

async fn connect_to(host: &str, port: u16, found: Vec<SocketAddr>) -> Result<TcpStream> {
    egress::admit()?;
    let mut reason = "the host has no IP address".to_owned();
    let per_address = CONNECT_TIMEOUT / found.len().clamp(1, 4) as u32;
    for address in found.into_iter().take(8) {
        match timeout(per_address, egress::connect(address)).await {
            Ok(Ok(stream)) => {
                let _ = stream.set_nodelay(true);
                return Ok(stream);
            }
            Ok(Err(error)) => reason = error.to_string(),
            Err(_) => reason = "the connection timed out".to_owned(),
        }
    }
    Err(StorageErrorKind::Unavailable
        .error(format!("Cannot connect to {host} on port {port}: {reason}")))
}

/// Normalises a fingerprint to upper-case hexadecimal digits. An empty fingerprint yields `None`.
pub fn parse_fingerprint(fingerprint: Option<&str>) -> Result<Option<String>> {
    let digits = fingerprint.unwrap_or_default().replace([':', ' '], "").to_ascii_uppercase();
    match digits.len() {
        0 => Ok(None),
        64 if digits.bytes().all(|b| b.is_ascii_hexdigit()) => Ok(Some(digits)),
        _ => Err(StorageErrorKind::Invalid
            .error("A SHA-256 fingerprint must have 64 hexadecimal digits")),
    }
}

/// Returns the SHA-256 fingerprint of a DER certificate, as `AB:CD:…`.
pub fn fingerprint(certificate: &[u8]) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, certificate);
    hash.as_ref().iter().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>().join(":")
}
