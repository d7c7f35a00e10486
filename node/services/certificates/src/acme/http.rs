//! The HTTP client for ACME.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use hyper::{
    Request, StatusCode,
    body::{Body, Bytes},
    header,
};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use posthouse_datadir::web_client::{self, AddressPolicy};
use posthouse_net::http::read_body;
use rustls::ClientConfig;
use rustls_pki_types::{CertificateDer, pem::PemObject};
use tokio::time::timeout;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Sends requests to an ACME server, over HTTPS only.
#[derive(Clone)]
pub(super) struct AcmeHttpClient {
    tls: Arc<ClientConfig>,
    /// The server's `Retry-After` value in seconds, or 0 if it sent none.
    retry_after: Arc<AtomicU64>,
}

impl AcmeHttpClient {
    /// Creates a client that trusts the given CA certificates (PEM), or the system trust store if
    /// there are none.
    pub(super) fn new(ca_pem: &str) -> Result<Self> {
        let tls = if ca_pem.trim().is_empty() {
            web_client::system_tls()?
        } else {
            let read = CertificateDer::pem_slice_iter(ca_pem.as_bytes());
            let read = read.collect::<Result<Vec<_>, _>>();
            web_client::tls_config(
                read.context("tls.acme.trusted_cas is not valid PEM")?.into_iter(),
            )?
        };
        Ok(Self { tls, retry_after: Arc::default() })
    }

    /// Returns the delay that the server requested with `Retry-After`.
    pub(super) fn retry_after(&self) -> Duration {
        Duration::from_secs(self.retry_after.load(Ordering::Relaxed))
    }

    pub(super) async fn send<B>(&self, request: Request<B>) -> Result<BytesResponse>
    where
        B: Body<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        ensure!(
            request.uri().scheme_str() == Some("https"),
            "the ACME directory URL must begin with https://"
        );
        let exchange = async {
            let response =
                web_client::send_request(request, AddressPolicy::Any, || Ok(self.tls.clone()))
                    .await?;
            let response = read_body(response, MAX_RESPONSE_BYTES, None).await;
            response.map_err(|error| anyhow::anyhow!("the response was interrupted: {error}"))
        };
        let response = timeout(REQUEST_TIMEOUT, exchange).await;
        let (parts, body) = response.context("the CA did not respond")??.into_parts();
        if matches!(parts.status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
            let retry_after = parts
                .headers
                .get(header::RETRY_AFTER)
                .and_then(|retry_after| retry_after.to_str().ok());
            self.retry_after.store(
                retry_after.and_then(|retry_after| retry_after.parse().ok()).unwrap_or(0),
                Ordering::Relaxed,
            );
        }
        Ok(BytesResponse { parts, body: Box::new(body) })
    }
}

impl HttpClient for AcmeHttpClient {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let own = self.clone();
        Box::pin(async move {
            own.send(request).await.map_err(|error| Error::Other(format!("{error:#}").into()))
        })
    }
}
