//! An HTTP/1.1 client.
//!
//! The client resolves no names and follows no redirects, so it connects only to addresses that the
//! caller has approved. The caller also chooses the trusted certificates and sets an overall
//! timeout. If the process has an [`HttpProxy`], the client asks it for the same addresses.

use std::{error::Error, io, net::SocketAddr, sync::Arc, time::Duration};

use http_body_util::BodyExt;
use hyper::{
    Request, Response, Uri,
    body::{Body, Bytes, Incoming},
    client::conn::http1::{self, SendRequest},
    header::{self, HeaderValue},
};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls_pki_types::{InvalidDnsNameError, ServerName};
use tokio::time::error::Elapsed;
use tokio_rustls::TlsConnector;

use crate::{Stream, egress, http_proxy::HttpProxy, tls::explain_mismatch};

/// The reason why a request failed. The message is that of the cause, without context.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// No address accepted the TCP connection, or the proxy opened no tunnel.
    #[error(transparent)]
    Connect(io::Error),
    #[error(transparent)]
    ServerName(#[from] InvalidDnsNameError),
    /// The TLS handshake failed.
    #[error(transparent)]
    Tls(io::Error),
    /// The connection was lost, or the response is malformed.
    #[error(transparent)]
    Protocol(#[from] hyper::Error),
    #[error(transparent)]
    Timeout(#[from] Elapsed),
    /// The response body exceeds the caller's limit.
    #[error("length limit exceeded")]
    TooLarge,
}

/// A server and the way to connect to it.
pub struct HttpEndpoint<'a> {
    /// The addresses, which are tried in order.
    pub addresses: &'a [SocketAddr],
    /// The timeout for establishing the TCP connection.
    pub connect_timeout: Option<Duration>,
    /// The DNS name or IP address for which the certificate must be valid.
    pub server_name: &'a str,
    /// The TLS configuration, or `None` for plain HTTP.
    pub tls: Option<Arc<ClientConfig>>,
}

impl HttpEndpoint<'_> {
    /// Sends a request on a new connection and returns the response with its body unread.
    pub async fn send<B>(self, request: Request<B>) -> Result<Response<Incoming>, HttpError>
    where
        B: Body<Data = Bytes> + Send + 'static,
        B::Error: Into<Box<dyn Error + Send + Sync>>,
    {
        let stream = with_timeout(self.connect_timeout, connect(self.addresses)).await?;
        let stream = stream.map_err(HttpError::Connect)?;
        let stream: Box<dyn Stream> = match self.tls {
            Some(config) => {
                let name = ServerName::try_from(self.server_name.to_owned())?;
                let stream = TlsConnector::from(config).connect(name, stream).await;
                Box::new(stream.map_err(explain_mismatch).map_err(HttpError::Tls)?)
            }
            None => stream,
        };
        Ok(handshake(stream).await?.send_request(request).await?)
    }
}

async fn connect(addresses: &[SocketAddr]) -> io::Result<Box<dyn Stream>> {
    match HttpProxy::for_server(addresses) {
        Some(proxy) => proxy.connect(addresses).await,
        None => Ok(Box::new(egress::connect(addresses).await?)),
    }
}

/// Starts HTTP on an open connection. The connection is closed when the returned handle and the
/// last response have been dropped.
pub async fn handshake<B>(stream: impl Stream + 'static) -> Result<SendRequest<B>, HttpError>
where
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
{
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

/// Reduces the request target to its path and query (RFC 9112 §3.2.1), and sets `Host` and a
/// default `User-Agent`.
pub fn set_origin_form<B>(request: &mut Request<B>, host: HeaderValue) {
    *request.uri_mut() = request.uri().path_and_query().cloned().map(Uri::from).unwrap_or_default();
    request.headers_mut().insert(header::HOST, host);
    let user_agent = request.headers_mut().entry(header::USER_AGENT);
    user_agent.or_insert(HeaderValue::from_static("posthouse"));
}

/// Returns the next chunk of a response body, or `None` at its end. Trailers are skipped.
pub async fn next_chunk(body: &mut Incoming) -> Result<Option<Bytes>, HttpError> {
    while let Some(frame) = body.frame().await {
        if let Ok(chunk) = frame?.into_data() {
            return Ok(Some(chunk));
        }
    }
    Ok(None)
}

/// Reads a response body of at most `max_size` bytes. `read_timeout` limits the wait for each
/// chunk.
pub async fn read_body(
    response: Response<Incoming>,
    max_size: usize,
    read_timeout: Option<Duration>,
) -> Result<Response<Bytes>, HttpError> {
    let (head, mut body) = response.into_parts();
    let mut content = Vec::new();
    while let Some(chunk) = with_timeout(read_timeout, next_chunk(&mut body)).await?? {
        if chunk.len() > max_size - content.len() {
            return Err(HttpError::TooLarge);
        }
        content.extend_from_slice(&chunk);
    }
    Ok(Response::from_parts(head, content.into()))
}

async fn with_timeout<F: Future>(limit: Option<Duration>, future: F) -> Result<F::Output, Elapsed> {
    match limit {
        Some(limit) => tokio::time::timeout(limit, future).await,
        None => Ok(future.await),
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
        net::TcpListener,
    };

    use super::*;

    /// Returns the response of a mock server that sends `response` and keeps the connection open.
    async fn response_of(response: &'static str) -> Response<Incoming> {
        let (client, server) = tokio::io::duplex(1024);
        tokio::spawn(async move {
            let mut server = BufReader::new(server);
            while server.read_line(&mut String::new()).await.unwrap() > 2 {}
            server.write_all(response.as_bytes()).await.unwrap();
            let _ = server.read(&mut [0]).await;
        });
        let mut sender = handshake(client).await.unwrap();
        sender.send_request(Request::new(String::new())).await.unwrap()
    }

    #[tokio::test]
    async fn size_limit_applies_to_the_sum_of_all_chunks() {
        let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\
                       3\r\nabc\r\n2\r\nde\r\n0\r\nChecksum: 1\r\n\r\n";
        let response = read_body(response_of(chunked).await, 5, None).await.unwrap();
        assert_eq!(response.into_body(), "abcde");
        let result = read_body(response_of(chunked).await, 4, None).await;
        assert!(matches!(result, Err(HttpError::TooLarge)), "{result:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_body_times_out() {
        let response = response_of("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nabc").await;
        let result = read_body(response, 5, Some(Duration::from_secs(60))).await;
        assert!(matches!(result, Err(HttpError::Timeout(_))), "{result:?}");
    }

    #[tokio::test]
    async fn failed_tls_handshake_is_an_error() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = &[listener.local_addr().unwrap()];
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
        });
        let tls = Some(crate::tls::opportunistic().unwrap());
        let endpoint =
            HttpEndpoint { addresses, connect_timeout: None, server_name: "a.test", tls };
        let result = endpoint.send(Request::new(String::new())).await;
        assert!(matches!(result, Err(HttpError::Tls(_))), "{result:?}");
    }
}
