//! Probe clients that send requests continuously and record how long they wait.

use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use posthouse_tests::load::{NodeEndpoint, message};

use crate::TIMEOUT;

/// The delay after each response.
const REQUEST_DELAY: Duration = Duration::from_millis(2);
/// A client that waits longer than this counts as interrupted.
const STALL_THRESHOLD: Duration = Duration::from_millis(100);

/// The observations of all clients since the last call of `take_gaps`.
#[derive(Default)]
struct ProbeStats {
    /// The times at which messages of any client were accepted.
    accepted: Vec<Instant>,
    /// The longest wait of any one client.
    longest: Duration,
    clients: Vec<ClientStats>,
}

#[derive(Clone, Copy)]
struct ClientStats {
    /// The time of the client's last response.
    last: Instant,
    /// The start of the current period without an interruption, or `None` before the first
    /// response.
    stable_since: Option<Instant>,
}

/// The longest interruptions of service.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Gaps {
    /// The longest time in which no client had a message accepted.
    pub(crate) accepted: Duration,
    /// The longest wait of a single session.
    pub(crate) session: Duration,
}

/// The running probe clients. Dropping this value stops them.
#[derive(Default)]
pub(crate) struct Probes {
    stats: Arc<Mutex<ProbeStats>>,
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Probes {
    /// Starts a client that either delivers to one mailbox or reads it.
    pub(crate) fn add(&mut self, endpoint: NodeEndpoint, reads: bool, tag: String) {
        let (stats, stop) = (self.stats.clone(), self.stop.clone());
        let number = self.threads.len();
        let client = ClientStats { last: Instant::now(), stable_since: None };
        self.stats.lock().unwrap_or_else(PoisonError::into_inner).clients.push(client);
        self.threads.push(std::thread::spawn(move || {
            let on_response = || record_response(&stats, number, reads);
            while !stop.load(Ordering::Relaxed) {
                let ended = match reads {
                    true => read(&endpoint, &stop, on_response),
                    false => deliver(&endpoint, &stop, &tag, on_response),
                };
                if ended.is_err() {
                    std::thread::sleep(REQUEST_DELAY);
                }
            }
        }));
    }

    /// Returns the number of messages accepted since the last call of `take_gaps`.
    pub(crate) fn accepted(&self) -> usize {
        self.stats.lock().unwrap_or_else(PoisonError::into_inner).accepted.len()
    }

    /// Returns whether every client has been served without interruption for `time`.
    pub(crate) fn is_stable_for(&self, time: Duration) -> bool {
        let stats = self.stats.lock().unwrap_or_else(PoisonError::into_inner);
        stats.clients.iter().all(|client| {
            client.last.elapsed() < STALL_THRESHOLD
                && client.stable_since.is_some_and(|at| at.elapsed() >= time)
        })
    }

    /// Returns the longest waits that ended since the previous call or are still in progress, and
    /// starts a new measurement period. A wait in progress counts in the next period with its full
    /// length.
    pub(crate) fn take_gaps(&self) -> Gaps {
        let mut stats = self.stats.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let last = stats.accepted.last().copied();
        let mut ends = std::mem::replace(&mut stats.accepted, last.into_iter().collect());
        ends.push(now);
        let accepted = ends.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
        let waiting =
            stats.clients.iter().map(|client| now - client.last).max().unwrap_or_default();
        let session = std::mem::take(&mut stats.longest).max(waiting);
        Gaps { accepted, session }
    }
}

impl Drop for Probes {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

fn deliver(
    endpoint: &NodeEndpoint,
    stop: &AtomicBool,
    tag: &str,
    on_response: impl Fn(),
) -> Result<()> {
    let mut smtp = endpoint.smtp(TIMEOUT)?;
    let begin = Instant::now();
    while !stop.load(Ordering::Relaxed) {
        let id = format!("{tag}-{}", begin.elapsed().as_nanos());
        let reply = smtp.deliver("anna@example.test", &message(&id))?;
        ensure!(reply.starts_with("250"), "{reply}");
        on_response();
        std::thread::sleep(REQUEST_DELAY);
    }
    Ok(())
}

fn read(endpoint: &NodeEndpoint, stop: &AtomicBool, on_response: impl Fn()) -> Result<()> {
    let mut imap = endpoint.imap("anna", TIMEOUT)?;
    while !stop.load(Ordering::Relaxed) {
        imap.ok("EXAMINE INBOX")?;
        on_response();
        std::thread::sleep(REQUEST_DELAY);
    }
    Ok(())
}

fn record_response(stats: &Mutex<ProbeStats>, number: usize, reads: bool) {
    let now = Instant::now();
    let mut stats = stats.lock().unwrap_or_else(PoisonError::into_inner);
    let client = &mut stats.clients[number];
    let waited = now - client.last;
    client.last = now;
    if client.stable_since.is_none() || waited > STALL_THRESHOLD {
        client.stable_since = Some(now);
    }
    stats.longest = stats.longest.max(waited);
    if !reads {
        stats.accepted.push(now);
    }
}
