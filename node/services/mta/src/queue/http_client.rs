//! A minimal HTTP client that connects to an address which the caller has validated.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::{Request, Response, Uri, client::conn::http1, header};
use hyper_util::rt::TokioIo;
use posthouse_net::{dns::Resolver, tls};
use rustls_pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::TlsConnector;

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
        let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(address))
            .await
            .map_err(error_text)?
            .map_err(error_text)?;
        match uri.scheme_str() {
            Some("http") => send_get(stream, uri, max_bytes).await,
            _ => {
                get_over_tls(
                    stream,
                    self.tls.get_or_init(|| tls::verifying("")).clone()?,
                    uri,
                    max_bytes,
                )
                .await
            }
        }
    }
}

fn error_text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

pub(super) async fn get_over_tls(
    stream: TcpStream,
    tls: Arc<rustls::ClientConfig>,
    uri: &Uri,
    max_bytes: usize,
) -> Result<Response<Bytes>, String> {
    let name =
        ServerName::try_from(uri.host().unwrap_or_default().to_owned()).map_err(error_text)?;
    send_get(
        TlsConnector::from(tls).connect(name, stream).await.map_err(error_text)?,
        uri,
        max_bytes,
    )
    .await
}

async fn send_get(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    uri: &Uri,
    max_bytes: usize,
) -> Result<Response<Bytes>, String> {
    let (mut sender, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(error_text)?;
    tokio::spawn(connection);
    let request = Request::get(uri.path_and_query().map_or("/", |path| path.as_str()))
        .header(header::HOST, uri.host().unwrap_or_default())
        .header(header::USER_AGENT, "Mozilla/5.0 (compatible; Posthouse)")
        .header(header::ACCEPT, "*/*")
        .body(Empty::<Bytes>::new())
        .map_err(error_text)?;
    let (head, body) = sender.send_request(request).await.map_err(error_text)?.into_parts();
    Ok(Response::from_parts(
        head,
        Limited::new(body, max_bytes).collect().await.map_err(error_text)?.to_bytes(),
    ))
}
