//! Accepts connections, with TLS, limits and graceful shutdown.

use std::{
    convert::Infallible,
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, LazyLock},
    time::Duration,
};

use axum::{
    Router,
    body::Body,
    extract::Request,
    http::{HeaderValue, StatusCode, Version, header::CONNECTION},
    middleware::{Next, from_fn},
    response::{IntoResponse, Response},
};
use hyper::body::Incoming;
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto,
    service::TowerToHyperService,
};
use parking_lot::Mutex;
use posthouse_auth::{ConnectionLimiter, ConnectionPermit, ServerTls, TlsSessionInfo};
use posthouse_net::{ClientSocket, Endpoints, ListenSocket, Listener, ServerFuture};
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncWrite},
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use crate::{
    Peer,
    forwarded::forwarded_client,
    http2::{normalise, reset_if_required},
    idle_timeout::TimeoutStream,
    memory::within_budget,
    resolve_deferred,
    unread_body::keep_connection,
};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for receiving the request headers, including idle time before them.
const HEADER_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum size of the request headers, excluding a Kerberos ticket.
const MAX_HEADER_BYTES: usize = 32 * 1024;
/// The extra header space for a Kerberos ticket. Windows tickets have up to 48,000 bytes, and
/// Base64 adds a third.
const MAX_TICKET_BYTES: usize = 72 * 1024;
const MAX_HEADER_FIELDS: usize = 100;
/// The maximum number of concurrent requests on one HTTP/2 connection.
const MAX_STREAMS: u32 = 64;
/// How long an HTTP/2 client may be silent before it is pinged. The interval is long because each
/// ping wakes a phone's radio, and [`TimeoutStream`] already closes a fully idle connection much
/// earlier.
const PING_INTERVAL: Duration = Duration::from_secs(15 * 60);
const PING_TIMEOUT: Duration = Duration::from_secs(30);
/// How long requests in progress may continue after shutdown starts.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

static ANY_VERSION: LazyLock<auto::Builder<TokioExecutor>> = LazyLock::new(builder);
static HTTP1_ONLY: LazyLock<auto::Builder<TokioExecutor>> =
    LazyLock::new(|| builder().http1_only());

/// The maximum numbers of concurrent connections.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionLimits {
    /// The limit for all clients together.
    pub total: u64,
    /// The limit per client address.
    pub per_address: u64,
}

/// The configuration of a listener.
#[derive(Clone)]
pub struct ServeOptions {
    /// The TLS configuration, or `None` for a listener that only redirects.
    pub tls: Option<ServerTls>,
    /// The connection limiter, which the listeners of one service share.
    pub limiter: ConnectionLimiter,
    /// Returns the current limits. It is called for every connection, so that changed settings take
    /// effect immediately.
    pub limits: Arc<dyn Fn() -> ConnectionLimits + Send + Sync>,
    /// Returns whether an address belongs to a reverse proxy whose X-Forwarded-For header is
    /// trusted. It is called for every request.
    pub is_reverse_proxy: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
}

/// Serves `router` on `socket` until `stop` is cancelled. It then stops accepting connections and
/// gives requests in progress a few seconds to finish.
pub fn serve(
    socket: ListenSocket,
    options: ServeOptions,
    router: Router,
    stop: CancellationToken,
) -> ServerFuture<io::Result<()>> {
    Box::pin(async move {
        let router = router.layer(from_fn(limit_header_size));
        let listener = Listener { socket, protocol: "HTTP", shutdown_timeout: DRAIN_TIMEOUT };
        let handler = |stream: ClientSocket, remote| {
            let connection = admit(&options, remote).map(|permit| Connection {
                endpoints: stream.endpoints(),
                is_reverse_proxy: options.is_reverse_proxy.clone(),
                tls: options.tls.clone(),
                router: router.clone(),
                stop: stop.clone(),
                permit: Arc::new(Mutex::new(permit)),
            });
            async move {
                if let Some(connection) = connection {
                    connection.run(stream).await;
                }
            }
        };
        listener.run(&stop, handler).await;
        Ok(())
    })
}

fn admit(options: &ServeOptions, remote: SocketAddr) -> Option<ConnectionPermit> {
    let limits = (options.limits)();
    // A reverse proxy holds the connections of all its clients.
    let is_proxy = (options.is_reverse_proxy)(remote.ip().to_canonical());
    let per_address = if is_proxy { limits.total } else { limits.per_address };
    match options.limiter.try_acquire(remote.ip(), limits.total, per_address) {
        Ok(permit) => Some(permit),
        Err(refused) => {
            metrics::counter!("posthouse_http_refused_connections_total").increment(1);
            tracing::warn!(target: "security", %remote, %refused, "HTTP connection rejected");
            None
        }
    }
}

struct Connection {
    endpoints: Endpoints,
    is_reverse_proxy: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    tls: Option<ServerTls>,
    router: Router,
    stop: CancellationToken,
    permit: Arc<Mutex<ConnectionPermit>>,
}

impl Connection {
    /// The handshake and the stream are boxed, because the task would otherwise reserve space for
    /// several copies of the TLS state for as long as the connection is open.
    async fn run(self, stream: ClientSocket) {
        let Some(tls) = &self.tls else { return self.serve_http(stream, None, &ANY_VERSION).await };
        let remote = self.endpoints.remote;
        let handshake = Box::pin(async {
            let accepted = tls.accept_web(stream, remote.ip()).await?;
            io::Result::Ok(accepted.map(|(stream, tls_info)| (Box::new(stream), tls_info)))
        });
        match timeout(HANDSHAKE_TIMEOUT, handshake).await {
            Ok(Ok(None)) => {}
            Ok(Ok(Some((mut stream, tls_info)))) => {
                let first_bytes = timeout(HEADER_TIMEOUT, builder_for(&mut stream));
                if let Some(Ok(Ok(builder))) = self.stop.run_until_cancelled(first_bytes).await {
                    self.serve_http(stream, Some(tls_info), builder).await;
                }
            }
            Ok(Err(error)) => {
                tracing::debug!(target: "debug", %remote, %error, "TLS handshake failed");
            }
            Err(_) => {
                tracing::debug!(target: "debug", %remote, "TLS handshake timed out")
            }
        }
    }

    async fn serve_http<S: AsyncRead + AsyncWrite + Send + Unpin + 'static>(
        &self,
        stream: S,
        tls: Option<TlsSessionInfo>,
        builder: &auto::Builder<TokioExecutor>,
    ) {
        let (endpoints, is_reverse_proxy) = (self.endpoints, self.is_reverse_proxy.clone());
        let peer = Peer::from_connection(endpoints, tls, self.permit.clone());
        let stream = TimeoutStream::new(stream, peer.long_polls.clone());
        let service = self.router.clone().map_request(move |request: Request<Incoming>| {
            let request = request.map(Body::new);
            let mut request = match request.version() {
                Version::HTTP_2 => normalise(request),
                _ => keep_connection(request),
            };
            let client = forwarded_client(endpoints, request.headers(), &*is_reverse_proxy);
            let peer = client.map_or_else(|| peer.clone(), |client| peer.forwarded_for(client));
            request.extensions_mut().insert(peer);
            request
        });
        let service = service
            .map_err(|never: Infallible| -> h2::Error { match never {} })
            .and_then(async |response| reset_if_required(resolve_deferred(response).await))
            .map_future(within_budget);
        let connection =
            builder.serve_connection(TokioIo::new(stream), TowerToHyperService::new(service));
        tokio::pin!(connection);
        let result = tokio::select! {
            result = connection.as_mut() => result,
            () = self.stop.cancelled() => {
                connection.as_mut().graceful_shutdown();
                match timeout(DRAIN_TIMEOUT, connection).await { Ok(result) => result, Err(_) => return }
            }
        };
        if let Err(error) = result {
            tracing::debug!(target: "debug", remote = %self.endpoints.remote, %error, "HTTP connection closed with an error");
        }
    }
}

/// Rejects oversized headers unless they carry a ticket to a path that accepts one.
///
/// The HTTP parser must allow room for a Kerberos ticket on every request, because it does not know
/// the path in advance. Rejecting other large requests before any further work keeps an HTTP/2
/// connection from holding many large header blocks.
async fn limit_header_size(request: Request, next: Next) -> Response {
    let fields = request.headers().iter();
    let size: usize = fields.map(|(name, value)| name.as_str().len() + value.len()).sum();
    let target = request.uri().path_and_query().map_or(0, |target| target.as_str().len());
    if size + target > MAX_HEADER_BYTES
        && !crate::negotiate::may_have_large_token(request.uri().path(), request.headers())
    {
        let mut refused = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE.into_response();
        if request.version() <= Version::HTTP_11 {
            // Closing the connection frees its enlarged buffer.
            refused.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        return refused;
    }
    next.run(request).await
}

/// Selects HTTP/1 if the client's first bytes are not the HTTP/2 preface. The detection of the HTTP
/// library would consume those bytes separately, which doubles the connection's read buffer.
async fn builder_for(
    stream: &mut (impl AsyncBufRead + Unpin),
) -> io::Result<&'static auto::Builder<TokioExecutor>> {
    let may_be_http2 = stream.fill_buf().await?.iter().zip(b"PRI ").all(|(a, b)| a == b);
    Ok(if may_be_http2 { &ANY_VERSION } else { &HTTP1_ONLY })
}

fn builder() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(MAX_HEADER_BYTES + MAX_TICKET_BYTES)
        .max_headers(MAX_HEADER_FIELDS);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(MAX_STREAMS)
        .max_header_list_size((MAX_HEADER_BYTES + MAX_TICKET_BYTES) as u32)
        .max_pending_accept_reset_streams(MAX_STREAMS as usize)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT);
    builder
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use axum::{extract::State, routing::post};
    use hyper::client::conn::{http1, http2};
    use posthouse_net::Route;
    use tokio::{
        io::{AsyncWriteExt, DuplexStream},
        sync::mpsc,
        task::JoinHandle,
        time::{Instant, sleep},
    };
    use tokio_util::io::ReaderStream;

    use super::*;

    const HEARTBEAT: Duration = Duration::from_secs(3540);

    /// A request to a handler that waits for [`HEARTBEAT`].
    struct Waiting {
        response: JoinHandle<hyper::Result<Response<Incoming>>>,
        client_connection: JoinHandle<hyper::Result<()>>,
        /// Is cancelled when the handler ends or is dropped.
        handler_ended: CancellationToken,
    }

    async fn wait(
        State(started): State<mpsc::Sender<CancellationToken>>,
        peer: Peer,
        body: String,
    ) {
        let _poll = (body == "long poll").then(|| peer.long_polls.start());
        let ended = CancellationToken::new();
        let _guard = ended.clone().drop_guard();
        started.send(ended).await.unwrap();
        sleep(HEARTBEAT).await;
    }

    /// Serves `router` on a connection in memory, and returns the client's end.
    fn connect(router: Router, is_proxied: bool) -> TokioIo<DuplexStream> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 443));
        let permit = ConnectionLimiter::new().try_acquire(address.ip(), 1, 1).unwrap();
        let connection = Connection {
            endpoints: Endpoints { remote: address, local: address, route: Route::Direct },
            is_reverse_proxy: Arc::new(move |from| is_proxied && from == address.ip()),
            tls: None,
            router,
            stop: CancellationToken::new(),
            permit: Arc::new(Mutex::new(permit)),
        };
        let (ours, theirs) = tokio::io::duplex(1 << 16);
        tokio::spawn(async move { connection.serve_http(ours, None, &ANY_VERSION).await });
        TokioIo::new(theirs)
    }

    #[tokio::test]
    async fn connection_outlasts_a_response_that_precedes_the_body() {
        use tokio::io::AsyncReadExt;
        let router = Router::new().route("/", post(async || StatusCode::UNAUTHORIZED));
        let mut stream = connect(router, false).into_inner();
        for _ in 0..2 {
            let head = b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\n";
            stream.write_all(head).await.unwrap();
            let mut response = Vec::new();
            while !response.ends_with(b"\r\n\r\n") {
                response.push(stream.read_u8().await.unwrap());
            }
            assert!(response.starts_with(b"HTTP/1.1 401"));
            stream.write_all(b"body").await.unwrap();
        }
    }

    async fn send(version: Version, is_proxied: bool, body: &'static str) -> Waiting {
        let (started, mut handlers) = mpsc::channel(1);
        let stream = connect(Router::new().route("/", post(wait)).with_state(started), is_proxied);
        let request = Request::post("http://x/").header("x-forwarded-for", "192.0.2.7");
        let request = request.body(Body::from(body)).unwrap();
        let (response, client_connection) = if version == Version::HTTP_2 {
            let (mut sender, client) =
                http2::handshake(TokioExecutor::new(), stream).await.unwrap();
            (tokio::spawn(async move { sender.send_request(request).await }), tokio::spawn(client))
        } else {
            let (mut sender, client) = http1::handshake(stream).await.unwrap();
            (tokio::spawn(async move { sender.send_request(request).await }), tokio::spawn(client))
        };
        Waiting { response, client_connection, handler_ended: handlers.recv().await.unwrap() }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_long_poll_outlasts_the_idle_timeout() {
        for version in [Version::HTTP_11, Version::HTTP_2] {
            for is_proxied in [false, true] {
                let response = send(version, is_proxied, "long poll").await.response;
                assert_eq!(response.await.unwrap().unwrap().status(), StatusCode::OK);
            }
            let response = send(version, false, "other").await.response;
            assert!(response.await.unwrap().is_err(), "{version:?}");
        }
    }

    /// Responds with one byte a minute for half an hour.
    async fn notifications() -> Response {
        let (mut writer, reader) = tokio::io::duplex(1);
        tokio::spawn(async move {
            for _ in 0..30 {
                sleep(Duration::from_secs(60)).await;
                writer.write_all(b"x").await.unwrap();
            }
        });
        let body = Body::from_stream(ReaderStream::new(reader));
        ([("x-accel-buffering", "no")], body).into_response()
    }

    #[tokio::test(start_paused = true)]
    async fn unbuffered_stream_is_not_compressed_and_outlasts_the_idle_timeout() {
        for version in [Version::HTTP_11, Version::HTTP_2] {
            let router = crate::with_response_layers(Router::new().fallback(notifications));
            let stream = connect(router, false);
            let request = Request::post("http://x/").header("accept-encoding", "gzip");
            let request = request.body(Body::empty()).unwrap();
            let response = if version == Version::HTTP_2 {
                let (mut sender, client) =
                    http2::handshake(TokioExecutor::new(), stream).await.unwrap();
                tokio::spawn(client);
                sender.send_request(request).await
            } else {
                let (mut sender, client) = http1::handshake(stream).await.unwrap();
                tokio::spawn(client);
                sender.send_request(request).await
            };
            let body = axum::body::to_bytes(Body::new(response.unwrap().into_body()), 100).await;
            assert_eq!(body.unwrap(), "x".repeat(30), "{version:?}");
        }
    }

    #[tokio::test]
    async fn router_sees_an_http2_request_in_the_form_of_http1() {
        let describe = async |request: Request| {
            let headers = request.headers();
            format!("{} {:?} {:?}", request.uri(), headers["host"], headers["cookie"])
        };
        let stream = connect(Router::new().fallback(describe), false);
        let (mut sender, client) = http2::handshake(TokioExecutor::new(), stream).await.unwrap();
        tokio::spawn(client);
        let request = Request::get("https://x:8443/a?b").header("host", "other");
        let request = request.header("cookie", "a=1").header("cookie", "b=2");
        let response = sender.send_request(request.body(Body::empty()).unwrap()).await.unwrap();
        let body = axum::body::to_bytes(Body::new(response.into_body()), 100).await.unwrap();
        assert_eq!(body, r#"/a?b "x:8443" "a=1; b=2""#);
    }

    /// Starts an HTTP/2 upload that the handler refuses without reading it. Writing to the returned
    /// stream fails once the server has reset the request.
    async fn refused_upload() -> DuplexStream {
        let router = Router::new().route("/", post(|| async { StatusCode::UNAUTHORIZED }));
        let (mut sender, client) =
            http2::handshake(TokioExecutor::new(), connect(router, false)).await.unwrap();
        tokio::spawn(client);
        let (upload, body) = tokio::io::duplex(1 << 16);
        let request = Request::post("http://x/").body(Body::from_stream(ReaderStream::new(body)));
        let response = sender.send_request(request.unwrap()).await.unwrap();
        assert_eq!(response.status(), StatusCode::UNAUTHORIZED);
        upload
    }

    #[tokio::test(start_paused = true)]
    async fn refused_http2_upload_is_reset_only_if_it_is_slow_or_large() {
        let mut upload = refused_upload().await;
        sleep(Duration::from_secs(1)).await;
        upload.write_all(&vec![0; 500_000]).await.unwrap();
        sleep(Duration::from_secs(5)).await;
        assert!(upload.write_all(&vec![0; 200_000]).await.is_err());

        let started = Instant::now();
        assert!(refused_upload().await.write_all(&vec![0; 5_000_000]).await.is_err());
        assert!(started.elapsed() < Duration::from_secs(1));
    }

    #[tokio::test(start_paused = true)]
    async fn long_poll_is_dropped_when_its_client_leaves() {
        for version in [Version::HTTP_11, Version::HTTP_2] {
            let waiting = send(version, false, "long poll").await;
            sleep(HEARTBEAT / 2).await;
            assert!(!waiting.handler_ended.is_cancelled(), "{version:?}");
            let left = Instant::now();
            waiting.client_connection.abort();
            waiting.response.abort();
            waiting.handler_ended.cancelled().await;
            assert!(left.elapsed() < Duration::from_secs(1), "{version:?}");
        }
    }
}
