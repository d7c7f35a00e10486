//! The I/O layer of the SMTP server: sockets, timers, and requests to the directory, the
//! authenticator and the store. The protocol logic is in the session.

mod auth;
mod connection;
mod greeting_delay;
mod message_memory;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use posthouse_auth::{ConnectionLimitError, ConnectionLimiter};
use posthouse_directory::key;
use posthouse_mta::Mta;
use posthouse_net::{ClientSocket, ListenSocket, Listener, ServerFuture};
use posthouse_smtp_proto::Reply;
use tokio_util::sync::CancellationToken;

use crate::session::ListenerMode;

/// Timeouts for SMTP clients (RFC 5321 §4.5.3.2).
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// The timeout for a complete command line. Partial input does not extend it.
    pub command: Duration,
    /// The idle timeout within message data.
    pub data_idle: Duration,
    /// The timeout for a complete message.
    pub data_total: Duration,
    /// The idle timeout after a line that consists of a dot but has a bare CR or LF as a line
    /// ending. The client may regard that line as the end of data and wait for a reply.
    pub bare_terminator: Duration,
    /// The timeout for the TLS handshake.
    pub handshake: Duration,
    /// The timeout for writing a reply.
    pub write: Duration,
}

impl Timeouts {
    /// The timeouts of the RFC, shortened where a long timeout would benefit only idle clients.
    pub const DEFAULT: Self = Self {
        command: Duration::from_secs(300),
        data_idle: Duration::from_secs(180),
        data_total: Duration::from_secs(1800),
        bare_terminator: Duration::from_secs(10),
        handshake: Duration::from_secs(30),
        write: Duration::from_secs(60),
    };
}

impl Default for Timeouts {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The state shared by the SMTP listeners of this node.
pub struct SmtpContext {
    mta: Arc<Mta>,
    timeouts: Timeouts,
}

impl SmtpContext {
    pub fn new(mta: Arc<Mta>, timeouts: Timeouts) -> Self {
        Self { mta, timeouts }
    }
}

/// How long shutdown waits for messages that are being received.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(10);

/// Serves connections until `stop` is cancelled, and returns when the last connection has ended.
pub fn serve(
    socket: ListenSocket,
    mode: ListenerMode,
    context: Arc<SmtpContext>,
    stop: CancellationToken,
) -> ServerFuture {
    Box::pin(async move {
        let limiter = ConnectionLimiter::new();
        let listener = Listener { socket, protocol: "SMTP", shutdown_timeout: SHUTDOWN_GRACE };
        let handler = |stream, peer: SocketAddr| {
            let address = peer.ip().to_canonical();
            let limit = |name| context.mta.directory().integer(name);
            let (total, per_address) =
                (limit(key::SESSIONS_TOTAL), limit(key::SESSIONS_PER_ADDRESS));
            let permit = limiter.try_acquire(address, total, per_address);
            let (context, limiter, stop) = (context.clone(), limiter.clone(), stop.clone());
            async move {
                match permit {
                    Ok(permit) => {
                        metrics::counter!("posthouse_smtp_connections_total").increment(1);
                        let registered =
                            context.mta.auth().register_connection("SMTP", peer, &stop);
                        connection::run(stream, mode, context, permit, registered).await;
                    }
                    Err(refused) => {
                        context.mta.track_refused_connection(address, Reply::TooManyConnections);
                        context.reject_connection(stream, mode, &limiter, refused).await;
                    }
                }
            }
        };
        listener.run(&stop, handler).await;
    })
}

impl SmtpContext {
    async fn reject_connection(
        &self,
        stream: ClientSocket,
        mode: ListenerMode,
        limiter: &ConnectionLimiter,
        refused: ConnectionLimitError,
    ) {
        metrics::counter!("posthouse_smtp_refused_connections_total").increment(1);
        tracing::debug!(target: "security", %refused, "connection rejected");
        let tls = (mode == ListenerMode::SubmissionTls).then_some(self.mta.tls());
        let mut line = Vec::new();
        Reply::TooManyConnections.write(&mut line);
        limiter.reject(stream, tls, &String::from_utf8_lossy(&line)).await;
    }
}
