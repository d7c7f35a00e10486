//! An HTTP/1.1 client for a single server.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
pub use hyper::{Method, Request, Response, StatusCode, Uri, header};
use hyper::{client::conn::http1::SendRequest, header::HeaderValue};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::time::timeout;

use crate::{
    Result, StorageError, StorageErrorKind, guarded,
    net::{self, Stream},
};

/// The maximum time between two frames of a response body.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_IDLE_CONNECTIONS: usize = 8;

type HttpConnection = SendRequest<Full<Bytes>>;

/// A client for one server, which does not follow redirects. It pools connections, and requests may
/// run concurrently.
pub struct HttpClient {
    host: String,
    port: u16,
    secure: bool,
    /// The value of the `Host` header.
    authority: HeaderValue,
    fingerprint: Option<String>,
    idle: Mutex<Vec<HttpConnection>>,
}

impl HttpClient {
    /// Creates a client for the server of an `https://` or `http://` URL, ignoring the path. See
    /// [`net::start_tls`] for the fingerprint.
    pub fn new(url: &str, fingerprint: Option<&str>) -> Result<Self> {
        let bad = || {
            StorageErrorKind::Invalid
                .error("A URL is https://host or http://host, without a password")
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
            idle: Mutex::default(),
        })
    }

    /// Sends a request, using only the path and query of its URI, and returns the response whatever
    /// its status. Returns [`StorageErrorKind::TooLarge`] if the body exceeds `max_size` bytes. The
    /// request must be idempotent, because it is resent if a pooled connection turns out to be
    /// closed.
    pub async fn send(&self, request: Request<Bytes>, max_size: usize) -> Result<Response<Bytes>> {
        let pooled = self.idle.lock().pop();
        if let Some(sender) = pooled {
            match self.exchange(sender, &request, max_size).await {
                Err(error) if error.kind == StorageErrorKind::Unavailable => {
                    self.idle.lock().clear()
                }
                other => return other,
            }
        }
        self.exchange(self.connect().await?, &request, max_size).await
    }

    async fn connect(&self) -> Result<HttpConnection> {
        let plain = net::connect(&self.host, self.port).await?;
        let stream: Box<dyn Stream> = match self.secure {
            true => Box::new(net::start_tls(plain, &self.host, self.fingerprint.as_deref()).await?),
            false => Box::new(plain),
        };
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (sender, connection) = handshake.map_err(|error| self.connection_error(&error))?;
        // The task ends when `sender` and its response are dropped.
        tokio::spawn(connection);
        Ok(sender)
    }

    fn connection_error(&self, error: &hyper::Error) -> StorageError {
        let fault =
            if error.is_parse() { StorageErrorKind::Failed } else { StorageErrorKind::Unavailable };
        fault.error(format!("The talk with {} broke off: {error}", self.host))
    }

    async fn exchange(
        &self,
        mut sender: HttpConnection,
        request: &Request<Bytes>,
        max_size: usize,
    ) -> Result<Response<Bytes>> {
        let mut sent = request.clone().map(Full::new);
        *sent.uri_mut() =
            request.uri().path_and_query().cloned().map(Uri::from).unwrap_or_default();
        sent.headers_mut().insert(header::HOST, self.authority.clone());
        sent.headers_mut().insert(header::USER_AGENT, HeaderValue::from_static("posthouse"));
        if request.method() == Method::PUT {
            // S3 requires the header even for an empty body.
            sent.headers_mut().insert(header::CONTENT_LENGTH, request.body().len().into());
        }
        let timed_out =
            |_| StorageErrorKind::Unavailable.error(format!("{} does not answer", self.host));
        let sending = async {
            sender.ready().await?;
            sender.send_request(sent).await
        };
        let response =
            timeout(guarded::transfer_timeout(request.body().len() as u64), sending).await;
        let (head, mut body) =
            response.map_err(timed_out)?.map_err(|e| self.connection_error(&e))?.into_parts();
        let mut content = Vec::new();
        let read_body = async {
            while let Some(frame) = timeout(READ_TIMEOUT, body.frame()).await.map_err(timed_out)? {
                let data =
                    frame.map_err(|e| self.connection_error(&e))?.into_data().unwrap_or_default();
                if data.len() > max_size - content.len() {
                    let what = format!("{} answers with more than {max_size} bytes", self.host);
                    return Err(StorageErrorKind::TooLarge.error(what));
                }
                content.extend_from_slice(&data);
            }
            Ok(())
        };
        timeout(guarded::transfer_timeout(max_size as u64), read_body)
            .await
            .map_err(timed_out)??;
        let mut idle = self.idle.lock();
        if idle.len() < MAX_IDLE_CONNECTIONS {
            idle.push(sender);
        }
        Ok(Response::from_parts(head, content.into()))
    }
}
