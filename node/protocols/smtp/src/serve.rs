//! The I/O layer of the SMTP server: sockets, timers, and requests to the directory, the
//! authenticator and the store. The protocol logic is in the session.

mod accept;
mod budget;
mod connection;
mod elsewhere;
mod flush;
mod for_others;
mod harvest;
pub(crate) mod judge;
mod mail_limits;
mod networks;
mod notice;
mod noting;
mod outside;
mod placing;
mod provenance;
mod recipient;
mod records;
mod rehearsal;
mod sign_on;
pub(crate) mod stream;
mod submit;

use std::{sync::Arc, time::Duration};

use posthouse_auth::{Authenticator, Gate, Pass, Refused, ServerTls};
use posthouse_cluster::Environment;
use posthouse_directory::{Directory, key};
use posthouse_filter::lessons::Lessons;
use posthouse_store::Stores;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

pub(crate) use recipient::{create_mailboxes, is_local, parse_remote};

use crate::{codec::Reply, history::History, outside::Outside, sender::Resolver, session::Mode};
pub(crate) use accept::{MAILBOX, MAX_TARGETS, NAMED, OF_DEVICE, SENT, SETTLED};
use budget::Budget;
pub(crate) use budget::MAX_HELD;
use harvest::Harvest;
pub(crate) use harvest::MAX_UNKNOWN;
use judge::Filter;
pub(crate) use placing::Placing;
pub use records::{DnsRecord, RecordState, sts_id};
pub use rehearsal::Rehearsal;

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
    pub broken_data: Duration,
    /// The timeout for the TLS handshake.
    pub handshake: Duration,
    /// The timeout for writing a reply.
    pub write: Duration,
    /// The timeout for all filtering of a message. Real senders give up long before the RFC allows
    /// them to.
    pub judging: Duration,
}

impl Timeouts {
    /// The timeouts of the RFC, shortened where a long timeout would benefit only idle clients.
    pub const DEFAULT: Self = Self {
        command: Duration::from_secs(300),
        data_idle: Duration::from_secs(180),
        data_total: Duration::from_secs(1800),
        broken_data: Duration::from_secs(10),
        handshake: Duration::from_secs(30),
        write: Duration::from_secs(60),
        judging: Duration::from_secs(20),
    };
}

impl Default for Timeouts {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The state shared by the SMTP listeners of this node.
pub struct Context {
    pub(crate) stores: Stores,
    pub(crate) directory: Directory,
    auth: Authenticator,
    tls: ServerTls,
    host: String,
    env: Environment,
    timeouts: Timeouts,
    harvest: Harvest,
    budget: Arc<Budget>,
    /// The resolver for filtering inbound mail. If it is `None`, the DNS-based checks are skipped.
    resolver: Option<Resolver>,
    filter: Arc<Filter>,
    outside: Outside,
    turned_away: noting::TurnedAway,
    answers: elsewhere::Answers,
    flushed: flush::Flushed,
    history: Option<History>,
}

impl Context {
    /// Creates the context. `host` is this node's name in greetings and trace fields.
    pub fn new(
        stores: Stores,
        directory: Directory,
        auth: Authenticator,
        tls: ServerTls,
        host: String,
        env: Environment,
    ) -> Self {
        let (timeouts, harvest) = (Timeouts::default(), Harvest::default());
        let budget = Arc::new(Budget::default());
        let outside = Outside::new(directory.clone(), stores.clone(), host.clone(), env.clone());
        Self {
            stores,
            directory,
            auth,
            tls,
            host,
            env,
            timeouts,
            harvest,
            budget,
            resolver: None,
            filter: Arc::default(),
            outside,
            turned_away: noting::TurnedAway::default(),
            answers: elsewhere::Answers::default(),
            flushed: flush::Flushed::default(),
            history: None,
        }
    }

    /// Enables automatic Bayes training.
    pub fn with_lessons(self, lessons: Lessons) -> Self {
        let filter = Filter { lessons: Some(lessons), ..Filter::default() };
        Self { filter: Arc::new(filter), ..self }
    }

    /// Enables message tracking.
    pub fn with_history(self, history: History) -> Self {
        Self { history: Some(history), ..self }
    }

    /// Returns this node's message tracker.
    pub fn history(&self) -> Option<&History> {
        self.history.as_ref()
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
const STOP_GRACE: Duration = Duration::from_secs(10);
/// The delay after `accept` fails, for example because the process is out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves connections until `stop` is cancelled, and returns when the last connection has ended.
pub async fn serve(
    listener: TcpListener,
    mode: Mode,
    context: Arc<Context>,
    stop: CancellationToken,
) {
    let gate = Gate::new();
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
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let address = peer.ip().to_canonical();
        let limit = |name| context.directory.integer(name);
        let (total, each) = (limit(key::SESSIONS_TOTAL), limit(key::SESSIONS_PER_ADDRESS));
        match gate.enter(address, total, each) {
            Ok(pass) => {
                let (context, stop) = (context.clone(), stop.clone());
                connections.spawn(run(stream, mode, context, stop, pass));
            }
            Err(refused) => {
                context.note_turned_away(address);
                let (context, gate) = (context.clone(), gate.clone());
                connections
                    .spawn(async move { context.turn_away(stream, mode, &gate, refused).await });
            }
        }
    }
    connections.close();
    if tokio::time::timeout(STOP_GRACE, connections.wait()).await.is_err() {
        tracing::warn!(target: "warning", ?mode, "connections were cut off at the stop");
    }
}

async fn run(
    stream: TcpStream,
    mode: Mode,
    context: Arc<Context>,
    stop: CancellationToken,
    pass: Pass,
) {
    metrics::counter!("posthouse_smtp_connections_total").increment(1);
    connection::run(stream, mode, context, stop, pass).await;
}

impl Context {
    async fn turn_away(&self, stream: TcpStream, mode: Mode, gate: &Gate, refused: Refused) {
        metrics::counter!("posthouse_smtp_refused_connections_total").increment(1);
        tracing::debug!(target: "security", %refused, "connection refused");
        let tls = (mode == Mode::SubmissionTls).then_some(&self.tls);
        let mut line = Vec::new();
        Reply::TooManyConnections.write(&mut line);
        gate.turn_away(stream, tls, &String::from_utf8_lossy(&line)).await;
    }
}
