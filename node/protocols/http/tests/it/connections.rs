//! Tests connection limits and graceful shutdown, without TLS as on the redirect listener.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use axum::{
    Router,
    body::{Body, Bytes},
    http::{HeaderMap, Request, Response},
    routing::{get, post},
};
use hyper::{body::Incoming, client::conn::http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use posthouse_auth::ConnectionLimiter;
use posthouse_http::{
    ConnectionLimits, ServeOptions, redirect_to_https, serve, with_request_limits,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
    time::timeout,
};
use tokio_util::sync::CancellationToken;

const TEST_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BODY: usize = 1 << 20;

struct Server {
    port: u16,
    stop: CancellationToken,
    task: JoinHandle<std::io::Result<()>>,
}

async fn start(router: Router, per_address: u64) -> Server {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let stop = CancellationToken::new();
    let options = ServeOptions {
        tls: None,
        limiter: ConnectionLimiter::new(),
        limits: Arc::new(move || ConnectionLimits { total: 100, per_address }),
        is_reverse_proxy: Arc::new(|_| false),
    };
    let task = tokio::spawn(serve(listener.into(), options, router, stop.clone()));
    Server { port, stop, task }
}

impl Server {
    async fn connect(&self) -> TcpStream {
        TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).await.unwrap()
    }

    async fn send_http2(&self, request: Request<Body>) -> Response<Incoming> {
        let stream = TokioIo::new(self.connect().await);
        let (mut sender, connection) =
            http2::handshake(TokioExecutor::new(), stream).await.unwrap();
        tokio::spawn(connection);
        timeout(TEST_TIMEOUT, sender.send_request(request)).await.unwrap().unwrap()
    }

    async fn send(&self, request: &[u8]) -> String {
        let mut stream = self.connect().await;
        let _ = stream.write_all(request).await;
        let mut response = Vec::new();
        let _ = timeout(TEST_TIMEOUT, stream.read_to_end(&mut response)).await.unwrap();
        String::from_utf8_lossy(&response).into_owned()
    }
}

fn echo() -> Router {
    with_request_limits(
        Router::new().route("/echo", post(|body: Bytes| async move { body.len().to_string() })),
        MAX_BODY,
    )
}

#[tokio::test]
async fn redirect_ignores_the_host_header() {
    let server = start(redirect_to_https(|| ("mail.example.test".to_owned(), 443)), 10).await;
    let response = server
        .send(b"GET /users?x=1 HTTP/1.1\r\nHost: evil.example\r\nConnection: close\r\n\r\n")
        .await;
    assert!(response.starts_with("HTTP/1.1 308"), "{response}");
    assert!(response.contains("location: https://mail.example.test/users?x=1\r\n"), "{response}");
    let request = Request::get("http://evil.example/users?x=1").body(Body::empty()).unwrap();
    let response = server.send_http2(request).await;
    assert_eq!(response.headers()["location"], "https://mail.example.test/users?x=1");
}

#[tokio::test]
async fn largest_windows_ticket_is_accepted_only_where_tickets_are_checked() {
    let length = async |headers: HeaderMap| headers["authorization"].len().to_string();
    let router = Router::new()
        .route("/api/v1/session/negotiate", get(length))
        .route("/dav/", get(length))
        .route("/jmap/session", get(length))
        .route("/api/v1/session", get(length));
    let server = start(router, 10).await;
    let ticket = "a".repeat(48_000 / 3 * 4);
    for (path, scheme, status) in [
        ("/api/v1/session/negotiate", "Negotiate", 200),
        ("/dav/", "Negotiate", 200),
        ("/jmap/session", "Negotiate", 200),
        ("/dav/", "Basic", 431),
        ("/api/v1/session", "Negotiate", 431),
    ] {
        let request = format!(
            "GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nAuthorization: {scheme} {ticket}\r\n\r\n"
        );
        let response = server.send(request.as_bytes()).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{path}: {response}");
        let request = Request::get(format!("http://x{path}"))
            .header("authorization", format!("{scheme} {ticket}"));
        let response = server.send_http2(request.body(Body::empty()).unwrap()).await;
        assert_eq!(response.status().as_u16(), status, "{path}");
    }
}

#[tokio::test]
async fn header_and_body_sizes_are_limited() {
    let server = start(echo(), 10).await;
    let head = format!("GET / HTTP/1.1\r\nHost: x\r\nX: {}\r\n\r\n", "a".repeat(64 * 1024));
    let response = server.send(head.as_bytes()).await;
    assert!(response.starts_with("HTTP/1.1 431"), "{response}");
    let fields = "X: y\r\n".repeat(200);
    let response =
        server.send(format!("GET / HTTP/1.1\r\nHost: x\r\n{fields}\r\n").as_bytes()).await;
    assert!(response.starts_with("HTTP/1.1 431"), "{response}");
    let mut request = format!(
        "POST /echo HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
        MAX_BODY + 1
    )
    .into_bytes();
    request.resize(request.len() + MAX_BODY + 1, b'a');
    let response = server.send(&request).await;
    assert!(response.starts_with("HTTP/1.1 413"), "{response}");
    let request =
        b"POST /echo HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 4\r\n\r\nabcd";
    assert!(server.send(request).await.ends_with("4"));

    for (header_size, body_size, status) in
        [(64 * 1024, 0, 431), (1, MAX_BODY + 1, 413), (1, 4, 200)]
    {
        let request = Request::post("http://x/echo").header("x", "a".repeat(header_size));
        let response = server.send_http2(request.body(vec![0_u8; body_size].into()).unwrap()).await;
        assert_eq!(response.status().as_u16(), status);
    }
}

#[tokio::test]
async fn connections_per_address_are_limited() {
    let server = start(echo(), 2).await;
    let _held = [server.connect().await, server.connect().await];
    // Connections are accepted in order, so the first two have been counted when the third is
    // rejected.
    let response = server.send(b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n").await;
    assert_eq!(response, "");
}

#[tokio::test]
async fn shutdown_closes_idle_connections_and_returns() {
    let server = start(echo(), 10).await;
    let mut idle = server.connect().await;
    idle.write_all(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    let mut some = [0; 64];
    assert!(idle.read(&mut some).await.unwrap() > 0);
    server.stop.cancel();
    timeout(TEST_TIMEOUT, server.task).await.unwrap().unwrap().unwrap();
    let mut rest = Vec::new();
    timeout(TEST_TIMEOUT, idle.read_to_end(&mut rest)).await.unwrap().unwrap();
    assert!(TcpStream::connect((Ipv4Addr::LOCALHOST, server.port)).await.is_err());
}
