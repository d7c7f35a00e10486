//! Name resolution and single HTTP requests.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::{Request, Response, StatusCode, header::HeaderValue};
use posthouse_net::{
    dns::Resolver,
    http::{self, HttpEndpoint, HttpError},
    tls,
};

use crate::{FeedError, download::MAX_SIZE};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The network, as a download uses it. It applies no address policy.
pub trait FeedTransport: Send + Sync {
    /// Returns all addresses of a host, including internal ones.
    fn resolve(&self, host: String) -> BoxFuture<'_, Vec<IpAddr>>;

    /// Sends a request with an absolute target to one of `addresses`, and follows no redirect.
    fn send(
        &self,
        addresses: Vec<SocketAddr>,
        request: Request<String>,
    ) -> BoxFuture<'_, Result<Response<Bytes>, FeedError>>;
}

/// The real network, through the HTTP proxy if there is one.
pub struct HttpTransport {
    resolver: Resolver,
    /// The configuration is built on first use, because loading the system's CAs is slow.
    tls: OnceLock<Result<Arc<rustls::ClientConfig>, String>>,
}

impl HttpTransport {
    pub fn new(resolver: Resolver) -> Self {
        Self { resolver, tls: OnceLock::new() }
    }

    async fn exchange(
        &self,
        addresses: Vec<SocketAddr>,
        mut request: Request<String>,
    ) -> Result<Response<Bytes>, FeedError> {
        let uri = request.uri().clone();
        let authority = uri.authority().ok_or(FeedError::InvalidUrl)?;
        let host = HeaderValue::from_str(authority.as_str()).map_err(|_| FeedError::InvalidUrl)?;
        http::set_origin_form(&mut request, host);
        let tls = (uri.scheme_str() != Some("http"))
            .then(|| self.tls.get_or_init(|| tls::verifying("")).clone());
        let endpoint = HttpEndpoint {
            addresses: &addresses,
            connect_timeout: Some(CONNECT_TIMEOUT),
            server_name: authority.host().trim_matches(['[', ']']),
            tls: tls.transpose().map_err(|_| FeedError::Tls)?,
        };
        let response = endpoint.send(request).await?;
        if response.status() != StatusCode::OK {
            return Ok(response.map(|_| Bytes::new()));
        }
        Ok(http::read_body(response, MAX_SIZE, None).await?)
    }
}

impl From<HttpError> for FeedError {
    fn from(error: HttpError) -> Self {
        match error {
            HttpError::Connect(_) | HttpError::Timeout(_) => Self::Unreachable,
            HttpError::ServerName(_) => Self::InvalidUrl,
            HttpError::Tls(_) => Self::Tls,
            HttpError::Protocol(_) => Self::Incomplete,
            HttpError::TooLarge => Self::TooLarge,
        }
    }
}

impl FeedTransport for HttpTransport {
    fn resolve(&self, host: String) -> BoxFuture<'_, Vec<IpAddr>> {
        Box::pin(async move { self.resolver.addresses(&host).await.unwrap_or_default() })
    }

    fn send(
        &self,
        addresses: Vec<SocketAddr>,
        request: Request<String>,
    ) -> BoxFuture<'_, Result<Response<Bytes>, FeedError>> {
        Box::pin(self.exchange(addresses, request))
    }
}
