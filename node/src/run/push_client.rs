//! Connects to the push services of browsers and other JMAP clients.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::Full;
use hyper::{Request, Response, header::HeaderValue};
use posthouse_net::{
    dns::Resolver,
    http::{HttpEndpoint, set_origin_form},
    tls,
};

pub(super) struct HttpsPushClient {
    resolver: Resolver,
    /// The configuration is built on first use, because loading the system's CAs is slow.
    tls: OnceLock<Result<Arc<rustls::ClientConfig>, String>>,
}

impl HttpsPushClient {
    pub(super) fn new(resolver: Resolver) -> Self {
        Self { resolver, tls: OnceLock::new() }
    }

    async fn post(
        &self,
        addresses: Vec<SocketAddr>,
        request: Request<Vec<u8>>,
    ) -> Result<Response<()>, String> {
        let tls = Some(self.tls.get_or_init(|| tls::verifying("")).clone()?);
        let mut request = request.map(|body| Full::new(Bytes::from(body)));
        let host = request.uri().host().unwrap_or_default().to_owned();
        let host_header = HeaderValue::from_str(&host).map_err(|error| error.to_string())?;
        set_origin_form(&mut request, host_header);
        let server_name = host.trim_matches(['[', ']']);
        let endpoint =
            HttpEndpoint { addresses: &addresses, connect_timeout: None, server_name, tls };
        let response = endpoint.send(request).await.map_err(|error| error.to_string())?;
        Ok(response.map(drop))
    }
}

impl posthouse_push::PushClient for HttpsPushClient {
    fn resolve(&self, host: String) -> BoxFuture<'_, Vec<IpAddr>> {
        Box::pin(async move { self.resolver.addresses(&host).await.unwrap_or_default() })
    }

    fn send(
        &self,
        addresses: Vec<SocketAddr>,
        request: Request<Vec<u8>>,
    ) -> BoxFuture<'_, Result<Response<()>, String>> {
        Box::pin(self.post(addresses, request))
    }
}
