//! Sends HTTP GET requests to an address that the caller has validated.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use hyper::{Request, Response, Uri, header};
use posthouse_net::{
    dns::Resolver,
    http::{self, HttpEndpoint},
    tls,
};

/// The connect timeout, after which the host's next address is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);

/// An HTTP client for fetching remote images.
pub struct HttpClient {
    resolver: Resolver,
    tls: OnceLock<Result<Arc<rustls::ClientConfig>, String>>,
}

impl HttpClient {
    /// Creates a client that trusts the system's CAs.
    pub fn new(resolver: Resolver) -> Self {
        Self { resolver, tls: OnceLock::new() }
    }

    /// Returns all addresses of a host, including private ones.
    pub async fn addresses(&self, host: &str) -> Vec<IpAddr> {
        self.resolver.addresses(host).await.unwrap_or_default()
    }

    /// Sends a GET request and reads a body of at most `max_bytes`. Redirects are not followed.
    pub async fn get(
        &self,
        address: SocketAddr,
        uri: &Uri,
        max_bytes: usize,
    ) -> Result<Response<Bytes>, String> {
        let tls = match uri.scheme_str() {
            Some("http") => None,
            _ => Some(self.tls.get_or_init(|| tls::verifying("")).clone()?),
        };
        let endpoint = HttpEndpoint {
            addresses: &[address],
            connect_timeout: Some(CONNECT_TIMEOUT),
            server_name: uri.host().unwrap_or_default(),
            tls,
        };
        get(endpoint, uri.path_and_query().map_or("/", |path| path.as_str()), max_bytes).await
    }
}

fn error_text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// Requests `path` from a server and reads a body of at most `max_bytes`.
pub(super) async fn get(
    endpoint: HttpEndpoint<'_>,
    path: &str,
    max_bytes: usize,
) -> Result<Response<Bytes>, String> {
    let request = Request::get(path)
        .header(header::HOST, endpoint.server_name)
        .header(header::USER_AGENT, "Mozilla/5.0 (compatible; Posthouse)")
        .header(header::ACCEPT, "*/*")
        .body(String::new())
        .map_err(error_text)?;
    let response = endpoint.send(request).await.map_err(error_text)?;
    http::read_body(response, max_bytes, None).await.map_err(error_text)
}
