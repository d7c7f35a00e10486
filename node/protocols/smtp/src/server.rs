//! The I/O layer of the SMTP server: sockets, timers, and requests to the directory, the
//! authenticator and the store. The protocol logic is in the session.

mod accept;
mod auth;
mod connection;
mod diagnostics;
mod dns_records;
mod etrn;
mod events;
pub(crate) mod filter;
mod folder_selector;
mod harvest;
mod invitation_limits;
mod memory_budget;
mod networks;
mod postmaster;
mod provenance;
mod recipient;
mod restrictions;
mod send_as;
mod split_domain;
pub(crate) mod stream;
mod submit;

use std::{sync::Arc, time::Duration};

use posthouse_auth::{
    Authenticator, ConnectionLimitError, ConnectionLimiter, ConnectionPermit, ServerTls,
};
use posthouse_cluster::Environment;
use posthouse_directory::{Directory, key};
use posthouse_filter::bayes_training::TrainingQueue;
use posthouse_smtp_proto::Reply;
use posthouse_store::Stores;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{
    queue::Resolver, rate_limit::OutboundLimiter, session::ListenerMode, tracking::MessageTracker,
};
use filter::FilterState;
use harvest::HarvestGuard;
use memory_budget::MemoryBudget;

pub(crate) use recipient::{create_mailboxes, is_local, parse_remote};

pub(crate) use accept::{
    DEVICE_FIELD, FLAG_ACCOUNT_ID, FLAG_LEAVER_RESOLVED, FLAG_MAILBOX, FLAG_SENT_COPY, MAX_TARGETS,
};
pub use diagnostics::ConnectionTest;
pub use dns_records::{DnsRecord, RecordState, mta_sts_id};
pub(crate) use folder_selector::FolderSelector;
pub(crate) use harvest::MAX_UNKNOWN_RECIPIENTS;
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
    /// The timeout for all filtering of a message. Real senders give up long before the RFC allows
    /// them to.
    pub filtering: Duration,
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
        filtering: Duration::from_secs(20),
    };
}

impl Default for Timeouts {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The state shared by the SMTP listeners of this node.
pub struct SmtpContext {
    pub(crate) stores: Stores,
    pub(crate) directory: Directory,
    auth: Authenticator,
    tls: ServerTls,
    host: String,
    env: Environment,
    timeouts: Timeouts,
    harvest_guard: HarvestGuard,
    budget: Arc<MemoryBudget>,
    /// The resolver for filtering inbound mail. If it is `None`, the DNS-based checks are skipped.
    resolver: Option<Resolver>,
    filter: Arc<FilterState>,
    outbound_limiter: OutboundLimiter,
    refused_clients: events::RefusedClients,
    callout_cache: split_domain::CalloutCache,
    etrn_throttle: etrn::EtrnThrottle,
    tracker: Option<MessageTracker>,
}

impl SmtpContext {
    /// Creates the context. `host` is this node's name in greetings and trace fields.
    pub fn new(
        stores: Stores,
        directory: Directory,
        auth: Authenticator,
        tls: ServerTls,
        host: String,
        env: Environment,
    ) -> Self {
        let (timeouts, harvest_guard) = (Timeouts::default(), HarvestGuard::default());
        let budget = Arc::new(MemoryBudget::default());
        let outbound_limiter =
            OutboundLimiter::new(directory.clone(), stores.clone(), host.clone(), env.clone());
        Self {
            stores,
            directory,
            auth,
            tls,
            host,
            env,
            timeouts,
            harvest_guard,
            budget,
            resolver: None,
            filter: Arc::default(),
            outbound_limiter,
            refused_clients: events::RefusedClients::default(),
            callout_cache: split_domain::CalloutCache::default(),
            etrn_throttle: etrn::EtrnThrottle::default(),
            tracker: None,
        }
    }

    /// Enables automatic Bayes training.
    pub fn with_trainer(self, trainer: TrainingQueue) -> Self {
        let filter = FilterState { trainer: Some(trainer), ..FilterState::default() };
        Self { filter: Arc::new(filter), ..self }
    }

    /// Enables message tracking.
    pub fn with_tracker(self, tracker: MessageTracker) -> Self {
        Self { tracker: Some(tracker), ..self }
    }

    /// Returns this node's message tracker.
    pub fn tracker(&self) -> Option<&MessageTracker> {
        self.tracker.as_ref()
    }

    /// Enables the DNS-based filtering of inbound mail.
    pub fn with_resolver(self, resolver: Resolver) -> Self {
        Self { resolver: Some(resolver), ..self }
    }

    /// Overrides the default timeouts.
    pub fn with_timeouts(self, timeouts: Timeouts) -> Self {
        Self { timeouts, ..self }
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
        let limit = |name| context.directory.integer(name);
        let (total, per_address) = (limit(key::SESSIONS_TOTAL), limit(key::SESSIONS_PER_ADDRESS));
        match limiter.try_acquire(address, total, per_address) {
            Ok(permit) => {
                let (context, stop) = (context.clone(), stop.clone());
                connections.spawn(run(stream, mode, context, stop, permit));
            }
            Err(refused) => {
                context.track_refused_connection(address);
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
        let tls = (mode == ListenerMode::SubmissionTls).then_some(&self.tls);
        let mut line = Vec::new();
        Reply::TooManyConnections.write(&mut line);
        limiter.reject(stream, tls, &String::from_utf8_lossy(&line)).await;
    }
}
