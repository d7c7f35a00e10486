//! Sends HTTP requests to an address that the caller has validated.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use hyper::{Request, Response, StatusCode, Uri, header};
use posthouse_net::{
    dns::Resolver,
    http::{self, HttpEndpoint},
    tls,
};

/// The connect timeout, after which the host's next address is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
const USER_AGENT: &str = "Mozilla/5.0 (compatible; Posthouse)";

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
        get(self.endpoint(&address, uri)?, request_target(uri), max_bytes).await
    }

    /// Posts a URL-encoded form and returns the status of the response. Redirects are not followed.
    pub async fn post_form(
        &self,
        address: SocketAddr,
        uri: &Uri,
        form: &str,
    ) -> Result<StatusCode, String> {
        let endpoint = self.endpoint(&address, uri)?;
        let request = Request::post(request_target(uri))
            .header(header::HOST, endpoint.server_name)
            .header(header::USER_AGENT, USER_AGENT)
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(form.to_owned())
            .map_err(error_text)?;
        Ok(endpoint.send(request).await.map_err(error_text)?.status())
    }

    fn endpoint<'a>(
        &self,
        address: &'a SocketAddr,
        uri: &'a Uri,
    ) -> Result<HttpEndpoint<'a>, String> {
        let tls = match uri.scheme_str() {
            Some("http") => None,
            _ => Some(self.tls.get_or_init(|| tls::verifying("")).clone()?),
        };
        Ok(HttpEndpoint {
            addresses: std::slice::from_ref(address),
            connect_timeout: Some(CONNECT_TIMEOUT),
            server_name: uri.host().unwrap_or_default(),
            tls,
        })
    }
}

fn request_target(uri: &Uri) -> &str {
    uri.path_and_query().map_or("/", |path| path.as_str())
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
        .header(header::USER_AGENT, USER_AGENT)
        .header(header::ACCEPT, "*/*")
        .body(String::new())
        .map_err(error_text)?;
    let response = endpoint.send(request).await.map_err(error_text)?;
    http::read_body(response, max_bytes, None).await.map_err(error_text)
}
