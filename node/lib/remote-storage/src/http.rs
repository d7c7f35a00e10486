//! A pool of HTTP connections to a single server.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
pub use hyper::{Method, Request, Response, StatusCode, Uri, header};
use hyper::{client::conn::http1::SendRequest, header::HeaderValue};
use parking_lot::Mutex;
use posthouse_net::http::{self, HttpError};
use tokio::time::timeout;

use crate::{
    Result, StorageError, StorageErrorKind, guarded,
    net::{self, OlderCiphers},
};

/// The maximum time between two chunks of a response body.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_IDLE_CONNECTIONS: usize = 8;

type HttpConnection = SendRequest<Full<Bytes>>;

/// A connection for an authentication scheme that applies to a whole connection, as NTLM does.
pub struct DedicatedConnection {
    sender: HttpConnection,
    /// The server's certificate in DER form, if the connection uses TLS.
    pub certificate: Option<Vec<u8>>,
}

/// A client for one server, which does not follow redirects. It pools connections, and requests may
/// run concurrently.
pub struct HttpClient {
    host: String,
    port: u16,
    secure: bool,
    /// The value of the `Host` header.
    authority: HeaderValue,
    fingerprint: Option<String>,
    older_ciphers: OlderCiphers,
    idle: Mutex<Vec<HttpConnection>>,
}

impl HttpClient {
    /// Creates a client for the server of an `https://` or `http://` URL, ignoring the path. See
    /// [`net::start_tls`] for the fingerprint.
    pub fn new(url: &str, fingerprint: Option<&str>) -> Result<Self> {
        let bad = || {
            StorageErrorKind::Invalid.error(
                "The URL must have the form https://host or http://host and must not \
                    contain a password",
            )
        };
        let url: Uri = url.parse().map_err(|_| bad())?;
        let secure = match url.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => return Err(bad()),
        };
        let authority = url.authority().filter(|a| !a.as_str().contains('@')).ok_or_else(bad)?;
        net::check_host(authority.host())?;
        Ok(Self {
            host: authority.host().to_owned(),
            port: authority.port_u16().unwrap_or(if secure { 443 } else { 80 }),
            secure,
            authority: authority.as_str().parse().map_err(|_| bad())?,
            fingerprint: net::parse_fingerprint(fingerprint)?,
            older_ciphers: OlderCiphers::Never,
            idle: Mutex::default(),
        })
    }

    /// Sets whether the server, which is a migration source, may use older ciphers.
    #[must_use]
    pub fn with_older_ciphers(self, older_ciphers: OlderCiphers) -> Self {
        Self { older_ciphers, ..self }
    }

    /// Sends a request, using only the path and query of its URI, and returns the response whatever
    /// its status. Returns [`StorageErrorKind::TooLarge`] if the body exceeds `max_size` bytes. The
    /// request must be idempotent, because it is resent if a pooled connection turns out to be
    /// closed.
    pub async fn send(&self, request: Request<Bytes>, max_size: usize) -> Result<Response<Bytes>> {
        let storage_error = |error| self.storage_error(error, max_size);
        let pooled = self.idle.lock().pop();
        if let Some(sender) = pooled {
            match self.exchange_pooled(sender, &request, max_size).await.map_err(storage_error) {
                Err(error) if error.kind == StorageErrorKind::Unavailable => {
                    self.idle.lock().clear()
                }
                other => return other,
            }
        }
        let sender = self.connect().await?.sender;
        self.exchange_pooled(sender, &request, max_size).await.map_err(storage_error)
    }

    /// Opens a connection that is not pooled.
    pub async fn connect(&self) -> Result<DedicatedConnection> {
        let mut stream = net::connect_http(&self.host, self.port).await?;
        let mut certificate = None;
        if self.secure {
            let pin = self.fingerprint.as_deref();
            let tls = net::start_tls(stream, &self.host, pin, self.older_ciphers).await?;
            (stream, certificate) = (tls.stream, tls.certificate);
        }
        let sender = http::handshake(stream).await.map_err(|error| self.storage_error(error, 0))?;
        Ok(DedicatedConnection { sender, certificate })
    }

    /// Works like [`Self::send`] on one connection, and never resends the request. The connection
    /// is unusable after an error.
    pub async fn send_on(
        &self,
        connection: &mut DedicatedConnection,
        request: &Request<Bytes>,
        max_size: usize,
    ) -> Result<Response<Bytes>> {
        let response = self.exchange(&mut connection.sender, request, max_size).await;
        response.map_err(|error| self.storage_error(error, max_size))
    }

    fn storage_error(&self, error: HttpError, max_size: usize) -> StorageError {
        let host = &self.host;
        let kind = match &error {
            HttpError::Timeout(_) => {
                return StorageErrorKind::Unavailable
                    .error(format!("The request to {host} timed out"));
            }
            HttpError::TooLarge => {
                let message = format!("The response from {host} is larger than {max_size} bytes");
                return StorageErrorKind::TooLarge.error(message);
            }
            HttpError::Protocol(error) if error.is_parse() => StorageErrorKind::Failed,
            _ => StorageErrorKind::Unavailable,
        };
        kind.error(format!("The request to {host} failed: {error}"))
    }

    async fn exchange_pooled(
        &self,
        mut sender: HttpConnection,
        request: &Request<Bytes>,
        max_size: usize,
    ) -> std::result::Result<Response<Bytes>, HttpError> {
        let response = self.exchange(&mut sender, request, max_size).await?;
        let mut idle = self.idle.lock();
        if idle.len() < MAX_IDLE_CONNECTIONS {
            idle.push(sender);
        }
        Ok(response)
    }

    async fn exchange(
        &self,
        sender: &mut HttpConnection,
        request: &Request<Bytes>,
        max_size: usize,
    ) -> std::result::Result<Response<Bytes>, HttpError> {
        let mut sent = request.clone().map(Full::new);
        http::set_origin_form(&mut sent, self.authority.clone());
        if request.method() == Method::PUT {
            // S3 requires the header even for an empty body.
            sent.headers_mut().insert(header::CONTENT_LENGTH, request.body().len().into());
        }
        let sending = async {
            sender.ready().await?;
            sender.send_request(sent).await
        };
        let response =
            timeout(guarded::transfer_timeout(request.body().len() as u64), sending).await??;
        let reading = http::read_body(response, max_size, Some(READ_TIMEOUT));
        timeout(guarded::transfer_timeout(max_size as u64), reading).await?
    }
}
