//! A minimal HTTP client for external servers.

use std::{net::IpAddr, sync::Arc};

use anyhow::{Context, Result};
use hyper::{
    Request, Response, Uri,
    body::{Body, Bytes, Incoming},
    header,
};
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, ServerName, pem::PemObject};
use tokio::net::TcpStream;

const SYSTEM_CA_BUNDLE: &str = "/etc/ssl/certs/ca-certificates.crt";

/// The addresses to which requests may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressPolicy {
    /// Any address, for requests made by a user at the machine.
    Any,
    /// Any address except loopback, link-local and unspecified ones.
    RemoteOnly,
}

impl AddressPolicy {
    /// Returns whether the policy allows this address.
    pub fn allows(self, address: IpAddr) -> bool {
        let is_local = match address.to_canonical() {
            IpAddr::V4(ip) => ip.is_loopback() || ip.is_link_local() || ip.is_unspecified(),
            IpAddr::V6(ip) => ip.is_loopback() || ip.is_unicast_link_local() || ip.is_unspecified(),
        };
        self == Self::Any || !is_local
    }
}

/// Sends a request with an absolute URL and returns the response head. The caller must apply a
/// timeout.
pub async fn send_request<B>(
    mut request: Request<B>,
    policy: AddressPolicy,
    tls: impl FnOnce() -> Result<Arc<ClientConfig>>,
) -> Result<Response<Incoming>>
where
    B: Body<Data = Bytes> + Send + Unpin + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let url = request.uri().clone();
    let host = url.host().context("the URL names no server")?;
    let secure = url.scheme_str() == Some("https");
    let port = url.port_u16().unwrap_or(if secure { 443 } else { 80 });
    let bare = host.trim_matches(['[', ']']);
    let unreachable = || format!("{host} cannot be reached");
    let found = tokio::net::lookup_host((bare, port)).await.with_context(unreachable)?;
    let allowed: Vec<_> = found.filter(|address| policy.allows(address.ip())).collect();
    let stream = TcpStream::connect(&allowed[..]).await.with_context(unreachable)?;
    let authority = url.authority().map_or(host, |authority| authority.as_str());
    request.headers_mut().insert(header::HOST, authority.parse()?);
    request.headers_mut().insert(header::USER_AGENT, header::HeaderValue::from_static("posthouse"));
    *request.uri_mut() = url.path_and_query().map_or("/", |path| path.as_str()).parse::<Uri>()?;
    if !secure {
        return send(TokioIo::new(stream), request).await;
    }
    let name = ServerName::try_from(bare.to_owned())?;
    let stream = tokio_rustls::TlsConnector::from(tls()?).connect(name, stream).await;
    send(TokioIo::new(stream.context("the server cannot be trusted")?), request).await
}

async fn send<S, B>(stream: S, request: Request<B>) -> Result<Response<Incoming>>
where
    S: hyper::rt::Read + hyper::rt::Write + Send + Unpin + 'static,
    B: Body<Data = Bytes> + Send + Unpin + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
    tokio::spawn(connection);
    Ok(sender.send_request(request).await?)
}

/// Returns a TLS configuration that trusts the system's CAs.
pub fn system_tls() -> Result<Arc<ClientConfig>> {
    let certificates =
        CertificateDer::pem_file_iter(SYSTEM_CA_BUNDLE).context("this machine trusts nobody")?;
    tls_config(certificates.flatten())
}

/// Returns a TLS configuration that trusts the given CAs.
pub fn tls_config(
    ca_certificates: impl Iterator<Item = CertificateDer<'static>>,
) -> Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(ca_certificates);
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config))
}
