//! The I/O layer of the SMTP server: sockets, timers, and requests to the directory, the
//! authenticator and the store. The protocol logic is in the session.

mod auth;
mod connection;
mod memory_budget;

use std::{sync::Arc, time::Duration};

use posthouse_auth::{ConnectionLimitError, ConnectionLimiter, ConnectionPermit};
use posthouse_directory::key;
use posthouse_mta::Mta;
use posthouse_smtp_proto::Reply;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::session::ListenerMode;
use memory_budget::MemoryBudget;

pub(crate) use memory_budget::MAX_BUFFERED_BYTES;

/// Timeouts for SMTP clients (RFC 5321 §4.5.3.2).
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// The timeout for a complete command line. Partial input does not extend it.
    pub command: Duration,
    /// The idle timeout within message data.
    pub data_idle: Duration,
    /// The timeout for a complete message.
    pub data_total: Duration,
    /// The idle timeout after a dot line with a bare CR or LF, which the client may regard as the
    /// end of data.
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
    budget: Arc<MemoryBudget>,
}

impl SmtpContext {
    pub fn new(mta: Arc<Mta>, timeouts: Timeouts) -> Self {
        Self { mta, timeouts, budget: Arc::default() }
    }
}

/// How long shutdown waits for messages that are being received.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(10);
/// The delay after `accept` fails, for example because the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Serves connections until `stop` is cancelled, and returns when the last connection has ended.
pub async fn serve(
    listener: TcpListener,
    mode: ListenerMode,
    context: Arc<SmtpContext>,
    stop: CancellationToken,
) {
    let limiter = ConnectionLimiter::new();
    let connections = TaskTracker::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = stop.cancelled() => break,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(target: "warning", ?error, ?mode, "cannot accept a connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        let address = peer.ip().to_canonical();
        let limit = |name| context.mta.directory().integer(name);
        let (total, per_address) = (limit(key::SESSIONS_TOTAL), limit(key::SESSIONS_PER_ADDRESS));
        match limiter.try_acquire(address, total, per_address) {
            Ok(permit) => {
                let (context, stop) = (context.clone(), stop.clone());
                connections.spawn(run(stream, mode, context, stop, permit));
            }
            Err(refused) => {
                context.mta.track_refused_connection(address);
                let (context, limiter) = (context.clone(), limiter.clone());
                connections.spawn(async move {
                    context.reject_connection(stream, mode, &limiter, refused).await
                });
            }
        }
    }
    connections.close();
    if tokio::time::timeout(SHUTDOWN_GRACE, connections.wait()).await.is_err() {
        tracing::warn!(target: "warning", ?mode, "connections were cut off at the stop");
    }
}

async fn run(
    stream: TcpStream,
    mode: ListenerMode,
    context: Arc<SmtpContext>,
    stop: CancellationToken,
    permit: ConnectionPermit,
) {
    metrics::counter!("posthouse_smtp_connections_total").increment(1);
    connection::run(stream, mode, context, stop, permit).await;
}

impl SmtpContext {
    async fn reject_connection(
        &self,
        stream: TcpStream,
        mode: ListenerMode,
        limiter: &ConnectionLimiter,
        refused: ConnectionLimitError,
    ) {
        metrics::counter!("posthouse_smtp_refused_connections_total").increment(1);
        tracing::debug!(target: "security", %refused, "connection refused");
        let tls = (mode == ListenerMode::SubmissionTls).then_some(self.mta.tls());
        let mut line = Vec::new();
        Reply::TooManyConnections.write(&mut line);
        limiter.reject(stream, tls, &String::from_utf8_lossy(&line)).await;
    }
}
