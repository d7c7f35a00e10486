//! The address policy and the trusted CAs for HTTP requests to external servers.

use std::{net::IpAddr, sync::Arc};

use anyhow::{Context, Result, anyhow};
use hyper::{
    Request, Response,
    body::{Body, Bytes, Incoming},
};
use posthouse_net::http::{self, HttpEndpoint, HttpError};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, pem::PemObject};

const SYSTEM_CA_BUNDLE: &str = "/etc/ssl/certs/ca-certificates.crt";

/// The addresses to which requests may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressPolicy {
    /// Any address, for URLs that are trusted, such as one entered on the command line.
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
    let host = url.host().context("the URL has no host name")?;
    let secure = url.scheme_str() == Some("https");
    let port = url.port_u16().unwrap_or(if secure { 443 } else { 80 });
    let bare = host.trim_matches(['[', ']']);
    let unreachable = || format!("{host} cannot be reached");
    let found = tokio::net::lookup_host((bare, port)).await.with_context(unreachable)?;
    let allowed: Vec<_> = found.filter(|address| policy.allows(address.ip())).collect();
    if allowed.is_empty() {
        let reason = anyhow!("loopback and link-local addresses are not allowed");
        return Err(reason.context(unreachable()));
    }
    let authority = url.authority().map_or(host, |authority| authority.as_str());
    http::set_origin_form(&mut request, authority.parse()?);
    let endpoint = HttpEndpoint {
        addresses: &allowed,
        connect_timeout: None,
        server_name: bare,
        tls: secure.then(tls).transpose()?,
    };
    endpoint.send(request).await.map_err(|error| match error {
        HttpError::Connect(error) => anyhow!(error).context(unreachable()),
        HttpError::Tls(error) => {
            let reason = match error.get_ref().and_then(|inner| inner.downcast_ref()) {
                Some(rustls::Error::InvalidMessage(_)) => {
                    "the server does not use TLS on this port"
                }
                Some(rustls::Error::InvalidCertificate(_)) => {
                    "the server's certificate is not trusted"
                }
                _ => "the TLS handshake failed",
            };
            anyhow!(error).context(reason)
        }
        other => other.into(),
    })
}

/// Returns a TLS configuration that trusts the system's CAs.
pub fn system_tls() -> Result<Arc<ClientConfig>> {
    let certificates = CertificateDer::pem_file_iter(SYSTEM_CA_BUNDLE)
        .context("cannot load this machine's trusted CA certificates")?;
    tls_config(certificates.flatten())
}

/// Returns a TLS configuration that trusts the given CAs.
pub fn tls_config(
    ca_certificates: impl Iterator<Item = CertificateDer<'static>>,
) -> Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(ca_certificates);
    let provider = Arc::new(posthouse_net::tls::provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config))
}
