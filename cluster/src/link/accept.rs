//! Accepts inbound connections from peers, joining nodes and unauthenticated clients.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use rustls::{pki_types::CertificateDer, server::Acceptor};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{oneshot, watch},
};
use tokio_rustls::{LazyConfigAcceptor, StartHandshake, TlsStream};

use super::{
    LinksInner,
    connection::{Connection, ConnectionControl, KeepaliveConfig},
    frame::{FrameKind, Hello, VERSION},
    hello,
    instance::OTHER_INSTANCE,
    limiter::HandshakePermit,
    registry::LiveConnection,
    roles::ServerRole,
    verifier::{self, PeerCertVerifier},
};
use crate::{NodeId, join::server, network::TrafficClass, tls};

/// The delay after an error from the listening socket.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// How long, and for how many bytes, a refused connection stays open so that its TLS alert arrives.
const LINGER_TIMEOUT: Duration = Duration::from_secs(1);
const LINGER_BYTES: usize = 64 << 10;
/// An inbound connection is closed after it has been silent for this multiple of the idle timeout.
const IDLE_TIMEOUT_FACTOR: u32 = 6;

/// An authenticated connection from a peer, ready for requests.
struct InboundConnection {
    node: NodeId,
    class: TrafficClass,
    instance: u64,
    certificate: CertificateDer<'static>,
    stream: TlsStream<TcpStream>,
}

/// Accepts connections until `stop` is set. The port is released before `_listening` is dropped, so
/// its receiver learns when the port is free.
pub(super) async fn listen(
    inner: Arc<LinksInner>,
    _listening: oneshot::Sender<()>,
    listener: TcpListener,
    mut stop: watch::Receiver<bool>,
) {
    loop {
        let accepted = tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => return,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((tcp, from)) => {
                let permit = inner.limiter.admit(from.ip());
                let task = handle_connection(Arc::clone(&inner), tcp, from, permit, stop.clone());
                inner.env.spawner.spawn("greet", Box::pin(task));
            }
            Err(error) => {
                tracing::warn!(target: "operation", %error, "cannot accept a connection");
                inner.env.clock.sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Authenticates the client and then serves its connection.
async fn handle_connection(
    inner: Arc<LinksInner>,
    tcp: TcpStream,
    from: SocketAddr,
    mut permit: HandshakePermit,
    mut stop: watch::Receiver<bool>,
) {
    super::socket::configure(&tcp, &inner.timing);
    let authenticated = tokio::select! {
        biased;
        _ = stop.wait_for(|stop| *stop) => None,
        authenticated = handshake(&inner, tcp, from) => authenticated,
        _ = &mut permit.evicted => None,
        () = inner.env.clock.sleep(inner.timing.handshake_timeout) => None,
    };
    drop(permit);
    match authenticated {
        Some(AuthenticatedClient::Peer(accepted)) => serve_peer(inner, accepted, stop).await,
        Some(AuthenticatedClient::Joiner(join)) => join.admit(&inner.env).await,
        None => metrics::counter!("posthouse_links_refused_total").increment(1),
    }
}

enum AuthenticatedClient {
    Peer(InboundConnection),
    Joiner(server::VerifiedJoin),
}

async fn handshake(
    inner: &Arc<LinksInner>,
    tcp: TcpStream,
    from: SocketAddr,
) -> Option<AuthenticatedClient> {
    let acceptor = LazyConfigAcceptor::new(Acceptor::default(), tcp);
    let start = match acceptor.await {
        Ok(start) => start,
        Err(error) => {
            tracing::debug!(target: "debug", %from, %error,
                "TLS handshake failed on the cluster port");
            return None;
        }
    };
    let joins =
        start.client_hello().alpn().is_some_and(|mut all| all.any(|one| one == tls::ALPN_JOIN));
    let join_handler = inner.join_handler.read().clone();
    match join_handler.filter(|_| joins) {
        Some(join_handler) => {
            let config = verifier::join_server_config(&inner.trust).ok()?;
            let stream = start.into_stream(Arc::new(config)).await.ok()?;
            server::receive_request(stream, join_handler, from)
                .await
                .map(AuthenticatedClient::Joiner)
        }
        None => accept_peer(inner, start, from).await.map(AuthenticatedClient::Peer),
    }
}

async fn accept_peer(
    inner: &Arc<LinksInner>,
    start: StartHandshake<TcpStream>,
    from: SocketAddr,
) -> Option<InboundConnection> {
    let verifier = PeerCertVerifier::new(&inner.trust, None);
    let config = verifier::server_config(&inner.trust, Arc::clone(&verifier)).ok()?;
    let stream = match start.into_stream(Arc::new(config)).into_fallible().await {
        Ok(stream) => stream,
        Err((error, tcp)) => {
            log_refusal(inner, from, &verifier, &error);
            linger(inner, tcp).await;
            return None;
        }
    };
    let Some(Ok(node)) = verifier.outcome() else { return None };
    let connection = stream.get_ref().1;
    if connection.alpn_protocol() != Some(tls::ALPN_NODE) {
        return None;
    }
    let certificate = connection.peer_certificates()?.first()?.clone().into_owned();
    let mut stream = TlsStream::from(stream);
    let theirs = hello::receive(&mut stream).await.ok()?;
    match hello::validate(&theirs, node.0, inner.trust.id.0) {
        Ok(class) => {
            if let Err(reason) = inner.admit_instance(node, theirs.instance, from.ip()).await {
                refuse(stream, reason).await;
                return None;
            }
            let ours = Hello {
                version: VERSION,
                level: inner.level,
                from: inner.trust.id.0,
                to: node.0,
                class: theirs.class,
                instance: inner.instances.own(),
            };
            hello::send(&mut stream, FrameKind::Hello, &ours.encode()).await.ok()?;
            inner.peer_connected(node, theirs.level);
            let instance = theirs.instance.id;
            Some(InboundConnection { node, class, instance, certificate, stream })
        }
        Err(reason) => {
            tracing::warn!(target: "operation", %node, why = ?reason,
                "connection from a node rejected");
            refuse(stream, &reason).await;
            None
        }
    }
}

async fn refuse(mut stream: TlsStream<TcpStream>, reason: &str) {
    let _ = hello::send(&mut stream, FrameKind::Close, reason.as_bytes()).await;
    let _ = stream.shutdown().await;
}

fn log_refusal(
    inner: &LinksInner,
    from: SocketAddr,
    verifier: &PeerCertVerifier,
    error: &io::Error,
) {
    match verifier.outcome() {
        Some(Err(rejection)) if inner.may_log_refusal() => {
            tracing::warn!(target: "security", %from, why = %rejection,
                "connection rejected on the cluster port");
        }
        _ => tracing::debug!(target: "debug", %from, %error,
            "connection rejected on the cluster port"),
    }
}

/// Drains a refused connection. Closing with unread data would send a reset, which could discard
/// the TLS alert.
async fn linger(inner: &LinksInner, mut tcp: TcpStream) {
    let drained = async {
        tcp.shutdown().await?;
        let mut buffer = [0; 4096];
        let mut left = LINGER_BYTES;
        while left > 0 {
            match tcp.read(&mut buffer).await? {
                0 => break,
                n => left = left.saturating_sub(n),
            }
        }
        io::Result::Ok(())
    };
    tokio::select! {
        _ = drained => {}
        () = inner.env.clock.sleep(LINGER_TIMEOUT) => {}
    }
}

async fn serve_peer(
    inner: Arc<LinksInner>,
    accepted: InboundConnection,
    mut stop: watch::Receiver<bool>,
) {
    let InboundConnection { node, class, instance, certificate, stream } = accepted;
    let number = inner.registry.next_id();
    let control = Arc::new(ConnectionControl::default());
    let presented = certificate.clone();
    let live = LiveConnection {
        node,
        class,
        certificate,
        instance,
        control: Arc::clone(&control),
        renew: None,
        invalid_since: None,
    };
    inner.registry.add(number, live);
    // The certificate is verified again now that the connection is registered, because the trust
    // settings may have changed during the handshake.
    if let Err(rejection) = inner.trust.verify(&presented) {
        control.abort(&rejection.to_string());
    }
    // Likewise, another process of the node may have been dialled in the meantime.
    if inner.registry.rival_of(node, instance).is_some() {
        control.abort(OTHER_INSTANCE);
    }
    let role = ServerRole {
        env: inner.env.clone(),
        from: node,
        class,
        handlers: Arc::clone(&inner.handlers),
        responses: Arc::default(),
        ponged: false,
    };
    let keepalive = KeepaliveConfig {
        tick: inner.timing.idle_timeout / 3,
        max_idle_ticks: 3 * IDLE_TIMEOUT_FACTOR,
    };
    let connection = Connection::new(&inner.env, stream, role, control, keepalive);
    let end = tokio::select! {
        biased;
        _ = stop.wait_for(|stop| *stop) => None,
        end = connection => Some(end),
    };
    inner.registry.remove(number);
    if let Some(end) = end {
        tracing::debug!(target: "debug", %node, ?class, why = %end,
            "connection from a node closed");
    }
}
