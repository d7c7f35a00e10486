//! Maintains the outbound connection to one peer in one class: establishes it, renews it and
//! reconnects after a failure.

use std::{
    collections::VecDeque,
    io,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use rustls::{
    AlertDescription,
    pki_types::{CertificateDer, ServerName},
};
use tokio::{
    net::TcpStream,
    sync::{Notify, oneshot, watch},
};
use tokio_rustls::{TlsConnector, TlsStream};

use super::{
    Inner,
    channel::Channel,
    connection::{Connection, Control, End, Pace},
    frame::{Hello, Kind, VERSION},
    hello::{self, HelloError},
    judge::{self, Judge},
    peer::PeerLinks,
    registry::Live,
    roles::Asker,
};
use crate::{
    network::{Class, Hint},
    tls::{self, Verdict},
};

/// The delay before the second connection attempt. It doubles up to the maximum backoff.
const FIRST_PAUSE: Duration = Duration::from_millis(25);
/// The delay before the next address is tried in parallel with those that have not responded yet.
const STAGGER: Duration = Duration::from_millis(250);
/// How long a replaced connection may wait for its last responses.
const DRAIN: Duration = Duration::from_secs(60);
/// The retry delay after a peer reports that this node was removed.
const REMOVED_PAUSE: Duration = Duration::from_secs(30);
/// Connections of the Raft and bulk classes are pinged less often, by this factor.
const SLOWER: u32 = 5;

/// An established connection.
struct Made {
    stream: TlsStream<TcpStream>,
    certificate: CertificateDer<'static>,
}

/// The reason why a connection attempt failed.
#[derive(Debug)]
struct Failed {
    text: String,
    /// The connection was refused: the host is up, but the process is not.
    refused: bool,
    /// The peer reports that this node was removed.
    removed: bool,
    /// One side rejects the other's certificate, which is not a transient failure.
    distrust: bool,
}

impl Failed {
    fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), refused: false, removed: false, distrust: false }
    }

    fn io(error: &io::Error) -> Self {
        Self {
            text: tls::explain(error),
            refused: error.kind() == io::ErrorKind::ConnectionRefused,
            removed: tls::alert(error) == Some(AlertDescription::CertificateRevoked),
            distrust: matches!(
                tls::alert(error),
                Some(AlertDescription::UnknownCA | AlertDescription::CertificateExpired)
            ),
        }
    }
}

/// The task that keeps one peer connected in one class.
pub(super) struct Dialer {
    pub(super) inner: Arc<Inner>,
    pub(super) peer: Arc<PeerLinks>,
    pub(super) class: Class,
    /// Becomes true when the link to the peer is stopped.
    pub(super) end: watch::Receiver<bool>,
}

impl Dialer {
    fn channel(&self) -> &Arc<Channel> {
        self.peer.channel(self.class)
    }

    /// Runs until the link to the peer is stopped.
    pub(super) async fn run(self) {
        let mut end = self.end.clone();
        tokio::select! {
            biased;
            _ = end.wait_for(|end| *end) => {}
            () = self.keep() => {}
        }
        self.channel().down("it is not a node of the cluster any more, or this node stops");
    }

    async fn keep(&self) {
        let mut pause = FIRST_PAUSE;
        let mut was_up = false;
        loop {
            match self.dial().await {
                Ok(made) => {
                    (pause, was_up) = (FIRST_PAUSE, true);
                    let end = self.keep_one(made).await;
                    self.ended(&end);
                }
                Err(failed) => {
                    self.failed(&failed, std::mem::take(&mut was_up));
                    let wait = if failed.removed { REMOVED_PAUSE } else { self.jittered(pause) };
                    pause = (pause * 2).min(self.inner.timing.longest_pause);
                    tokio::select! {
                        () = self.inner.env.clock.sleep(wait) => {}
                        () = self.peer.redial[self.class as usize].notified() => {
                            pause = FIRST_PAUSE;
                        }
                    }
                }
            }
        }
    }

    /// Returns a random delay between half and all of `backoff`.
    fn jittered(&self, pause: Duration) -> Duration {
        let part = self.inner.env.random.u64() % 512;
        pause.mul_f64(0.5 + part as f64 / 1024.0)
    }

    fn ended(&self, end: &End) {
        tracing::debug!(target: "debug", peer = %self.peer.node, class = ?self.class, why = %end, "link ended");
        if matches!(end, End::Silent(_)) {
            let text = end.to_string();
            self.channel().down(&text);
            if self.class == Class::Request {
                self.down(&text, Some(Hint::Silent));
                self.inner.registry.cut(self.peer.node, Some(self.class), &text);
            }
        }
    }

    fn failed(&self, failed: &Failed, was_up: bool) {
        self.channel().down(&failed.text);
        if failed.removed {
            self.inner.note_removed(self.peer.node);
        }
        let died = failed.refused && was_up;
        if self.class == Class::Request {
            let news = self.peer.measure.lock().problem() != Some(&failed.text);
            if !self.down(&failed.text, died.then_some(Hint::Died)) && failed.distrust && news {
                self.tell(&failed.text);
            }
        } else if died {
            self.inner.hint(self.peer.node, Hint::Died);
        }
    }

    /// Marks the peer as unreachable, and returns whether it was reachable before.
    fn down(&self, why: &str, hint: Option<Hint>) -> bool {
        let new = self.peer.measure.lock().down(self.inner.env.clock.monotonic(), why);
        if new {
            self.tell(why);
        }
        if let Some(hint) = hint.filter(|hint| new || *hint == Hint::Died) {
            self.inner.hint(self.peer.node, hint);
        }
        new
    }

    fn tell(&self, why: &str) {
        tracing::warn!(target: "operation", peer = %self.peer.node, ?why, "node cannot be reached");
    }

    fn up(&self) {
        if self.class == Class::Request
            && self.peer.measure.lock().up(self.inner.env.clock.monotonic())
        {
            tracing::info!(target: "operation", peer = %self.peer.node, "node can be reached");
            self.inner.hint(self.peer.node, Hint::Up);
        }
    }

    /// Runs a connection and its renewals until one of them fails.
    async fn keep_one(&self, mut made: Made) -> End {
        let mut old: Option<Arc<Control>> = None;
        loop {
            let renew = Arc::new(Notify::new());
            let (control, mut done) = self.begin(made, &renew);
            self.up();
            if let Some(old) = old.replace(control) {
                self.drain(old);
            }
            made = loop {
                tokio::select! {
                    biased;
                    end = &mut done => return end.unwrap_or(End::Drained),
                    () = renew.notified() => {}
                }
                match self.dial().await {
                    Ok(new) => break new,
                    Err(failed) => {
                        tracing::warn!(target: "operation", peer = %self.peer.node, why = ?failed.text, "connection cannot be renewed");
                        self.inner.env.clock.sleep(self.inner.timing.longest_pause).await;
                        renew.notify_one();
                    }
                }
            };
        }
    }

    /// Closes a connection once its responses have arrived. Its replacement must already be sending
    /// new requests.
    fn drain(&self, control: Arc<Control>) {
        control.drain();
        let env = self.inner.env.clone();
        let late = async move {
            env.clock.sleep(DRAIN).await;
            control.cut("replaced, and its last answers did not come");
        };
        self.inner.env.spawner.spawn("drain", Box::pin(late));
    }

    fn begin(&self, made: Made, renew: &Arc<Notify>) -> (Arc<Control>, oneshot::Receiver<End>) {
        let inner = &self.inner;
        let number = inner.registry.number();
        let control = Arc::new(Control::default());
        let live = Live {
            node: self.peer.node,
            class: self.class,
            certificate: made.certificate,
            control: Arc::clone(&control),
            renew: Some(Arc::clone(renew)),
            doubted: None,
        };
        inner.registry.add(number, live);
        let request = self.class == Class::Request;
        let tick = inner.timing.ping * if request { 1 } else { SLOWER };
        let silent = inner.timing.silence.as_nanos().div_ceil(tick.as_nanos().max(1)).max(1) as u32;
        let role = Asker {
            env: inner.env.clone(),
            number,
            channel: Arc::clone(self.channel()),
            measure: request.then(|| Arc::clone(&self.peer.measure)),
            pings: VecDeque::new(),
            next_ping: 0,
        };
        let pace = Pace { tick, silent };
        let connection = Connection::new(&inner.env, made.stream, role, Arc::clone(&control), pace);
        self.channel().up(number);
        let (sender, done) = oneshot::channel();
        let (channel, inner, mut end) =
            (Arc::clone(self.channel()), Arc::clone(inner), self.end.clone());
        let task = async move {
            let why = tokio::select! {
                biased;
                _ = end.wait_for(|end| *end) => End::Cut("this link was ended".into()),
                why = connection => why,
            };
            inner.registry.remove(number);
            channel.broken(number, &why.to_string());
            let _ = sender.send(why);
        };
        self.inner.env.spawner.spawn("link", Box::pin(task));
        (control, done)
    }

    /// Tries all addresses concurrently, with staggered starts.
    async fn dial(&self) -> Result<Made, Failed> {
        let addresses = self.peer.addresses();
        let mut attempts: FuturesUnordered<_> = addresses
            .iter()
            .enumerate()
            .map(|(at, address)| async move {
                self.inner.env.clock.sleep(STAGGER * at as u32).await;
                (address, self.attempt(address).await)
            })
            .collect();
        let mut failures = Vec::new();
        while let Some((address, result)) = attempts.next().await {
            match result {
                Ok(made) => return Ok(made),
                Err(failed) => failures.push((address, failed)),
            }
        }
        // A stable order lets the caller recognise a repeated error message.
        failures.sort_by_key(|(address, _)| *address);
        let text = failures.iter().map(|(address, failed)| format!("{address}: {}", failed.text));
        let text = text.collect::<Vec<_>>().join("; ");
        Err(Failed {
            text: if text.is_empty() { "it has no address".into() } else { text },
            refused: !failures.is_empty() && failures.iter().all(|(_, failed)| failed.refused),
            removed: failures.iter().any(|(_, failed)| failed.removed),
            distrust: failures.iter().any(|(_, failed)| failed.distrust),
        })
    }

    async fn attempt(&self, address: &str) -> Result<Made, Failed> {
        let limit = self.inner.timing.handshake;
        tokio::select! {
            made = self.connect(address) => made,
            () = self.inner.env.clock.sleep(limit) => {
                Err(Failed::new(format!("no answer within {limit:?}")))
            }
        }
    }

    async fn connect(&self, address: &str) -> Result<Made, Failed> {
        let inner = &self.inner;
        let tcp = TcpStream::connect(address).await.map_err(|error| Failed::io(&error))?;
        super::socket::prepare(&tcp, &inner.timing);
        let judge = Judge::new(&inner.trust, Some(self.peer.node));
        let config = judge::to_node(&inner.trust, Arc::clone(&judge))
            .map_err(|error| Failed::new(error.to_string()))?;
        // The name is not sent. Nodes are identified by id and key.
        let name = ServerName::try_from("node.invalid").map_err(|e| Failed::new(e.to_string()))?;
        let stream = TlsConnector::from(Arc::new(config)).connect(name, tcp).await;
        let stream = stream.map_err(|error| match judge.outcome() {
            Some(Err(verdict)) => Failed {
                distrust: matches!(verdict, Verdict::Certificate(_)),
                ..Failed::new(verdict.to_string())
            },
            _ => Failed::io(&error),
        })?;
        let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let certificate = shown.ok_or_else(|| Failed::new("it showed no certificate"))?;
        let certificate = certificate.clone().into_owned();
        let mut stream = TlsStream::from(stream);
        let theirs = self.greet(&mut stream).await.map_err(|error| match error {
            HelloError::Io(error) => Failed::io(&error),
            other => Failed::new(other.to_string()),
        })?;
        self.peer.level.store(theirs.level, Ordering::Relaxed);
        Ok(Made { stream, certificate })
    }

    async fn greet(&self, stream: &mut TlsStream<TcpStream>) -> Result<Hello, HelloError> {
        let ours = Hello {
            version: VERSION,
            level: self.inner.level,
            from: self.inner.trust.id.0,
            to: self.peer.node.0,
            class: hello::number_of(self.class),
        };
        // If the peer refuses the connection, its reason can be read even if sending failed.
        let sent = hello::send(stream, Kind::Hello, &ours.encode()).await;
        let received = hello::receive(stream).await;
        received.or_else(|error| sent.map_err(HelloError::from).and(Err(error)))
    }
}
