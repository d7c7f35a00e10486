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
    Error, Fault, Result, guarded,
    net::{self, Stream},
};

/// The maximum time between two frames of a response body.
const SILENCE: Duration = Duration::from_secs(60);
const IDLE: usize = 8;

type Line = SendRequest<Full<Bytes>>;

/// A client for one server, which does not follow redirects. It pools connections, and requests may
/// run concurrently.
pub struct Client {
    host: String,
    port: u16,
    secure: bool,
    /// The value of the `Host` header.
    authority: HeaderValue,
    fingerprint: Option<String>,
    idle: Mutex<Vec<Line>>,
}

impl Client {
    /// Creates a client for the server of an `https://` or `http://` URL, ignoring the path. See
    /// [`net::start_tls`] for the fingerprint.
    pub fn new(url: &str, fingerprint: Option<&str>) -> Result<Self> {
        let bad = || Fault::Invalid.of("A URL is https://host or http://host, without a password");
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
            fingerprint: net::pinned(fingerprint)?,
            idle: Mutex::default(),
        })
    }

    /// Sends a request, using only the path and query of its URI, and returns the response whatever
    /// its status. Returns [`StorageErrorKind::TooLarge`] if the body exceeds `max_size` bytes. The
    /// request must be idempotent, because it is resent if a pooled connection turns out to be
    /// closed.
    pub async fn send(&self, request: Request<Bytes>, most: usize) -> Result<Response<Bytes>> {
        let kept = self.idle.lock().pop();
        if let Some(line) = kept {
            match self.exchange(line, &request, most).await {
                Err(error) if error.fault == Fault::Away => self.idle.lock().clear(),
                other => return other,
            }
        }
        self.exchange(self.connect().await?, &request, most).await
    }

    async fn connect(&self) -> Result<Line> {
        let plain = net::connect(&self.host, self.port).await?;
        let stream: Box<dyn Stream> = match self.secure {
            true => Box::new(net::secure(plain, &self.host, self.fingerprint.as_deref()).await?),
            false => Box::new(plain),
        };
        let shaken = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (line, connection) = shaken.map_err(|error| self.broken(&error))?;
        // The task ends when `sender` and its response are dropped.
        tokio::spawn(connection);
        Ok(line)
    }

    fn broken(&self, error: &hyper::Error) -> Error {
        let fault = if error.is_parse() { Fault::Failed } else { Fault::Away };
        fault.of(format!("The talk with {} broke off: {error}", self.host))
    }

    async fn exchange(
        &self,
        mut line: Line,
        request: &Request<Bytes>,
        most: usize,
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
        let silent = |_| Fault::Away.of(format!("{} does not answer", self.host));
        let asked = async {
            line.ready().await?;
            line.send_request(sent).await
        };
        let answer = timeout(guarded::time_for(request.body().len() as u64), asked).await;
        let (head, mut body) = answer.map_err(silent)?.map_err(|e| self.broken(&e))?.into_parts();
        let mut content = Vec::new();
        let whole = async {
            while let Some(frame) = timeout(SILENCE, body.frame()).await.map_err(silent)? {
                let data = frame.map_err(|e| self.broken(&e))?.into_data().unwrap_or_default();
                if data.len() > most - content.len() {
                    let what = format!("{} answers with more than {most} bytes", self.host);
                    return Err(Fault::TooLarge.of(what));
                }
                content.extend_from_slice(&data);
            }
            Ok(())
        };
        timeout(guarded::time_for(most as u64), whole).await.map_err(silent)??;
        let mut idle = self.idle.lock();
        if idle.len() < IDLE {
            idle.push(line);
        }
        Ok(Response::from_parts(head, content.into()))
    }
}
