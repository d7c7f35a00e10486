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
use posthouse_tests::load::{Endpoint, message};

use crate::PATIENCE;

/// The delay after each response.
const REST: Duration = Duration::from_millis(2);
/// A client that waits longer than this counts as interrupted.
const SMOOTH: Duration = Duration::from_millis(100);

/// The observations of all clients since the last call of `take_gaps`.
#[derive(Default)]
struct Seen {
    /// The times at which messages of any client were accepted.
    accepted: Vec<Instant>,
    /// The longest wait of any one client.
    longest: Duration,
    clients: Vec<Client>,
}

#[derive(Clone, Copy)]
struct Client {
    /// The time of the client's last response.
    last: Instant,
    /// The start of the current period without an interruption, or `None` before the first
    /// response.
    smooth: Option<Instant>,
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
    seen: Arc<Mutex<Seen>>,
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Probes {
    /// Starts a client that either delivers to one mailbox or reads it.
    pub(crate) fn add(&mut self, endpoint: Endpoint, reads: bool, tag: String) {
        let (seen, stop) = (self.seen.clone(), self.stop.clone());
        let number = self.threads.len();
        let client = Client { last: Instant::now(), smooth: None };
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).clients.push(client);
        self.threads.push(std::thread::spawn(move || {
            let answered = || note(&seen, number, reads);
            while !stop.load(Ordering::Relaxed) {
                let ended = match reads {
                    true => read(&endpoint, &stop, answered),
                    false => deliver(&endpoint, &stop, &tag, answered),
                };
                if ended.is_err() {
                    std::thread::sleep(REST);
                }
            }
        }));
    }

    /// Returns the number of messages accepted since the last call of `take_gaps`.
    pub(crate) fn accepted(&self) -> usize {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).accepted.len()
    }

    /// Returns whether every client has been served without interruption for `time`.
    pub(crate) fn smooth_for(&self, time: Duration) -> bool {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.clients.iter().all(|client| {
            client.last.elapsed() < SMOOTH && client.smooth.is_some_and(|at| at.elapsed() >= time)
        })
    }

    /// Returns the longest waits that ended since the previous call or are still in progress, and
    /// starts a new measurement period. A wait in progress counts in the next period with its full
    /// length.
    pub(crate) fn look(&self) -> Gaps {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let last = seen.accepted.last().copied();
        let mut ends = std::mem::replace(&mut seen.accepted, last.into_iter().collect());
        ends.push(now);
        let accepted = ends.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
        let waiting = seen.clients.iter().map(|client| now - client.last).max().unwrap_or_default();
        let session = std::mem::take(&mut seen.longest).max(waiting);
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

fn deliver(endpoint: &Endpoint, stop: &AtomicBool, tag: &str, answered: impl Fn()) -> Result<()> {
    let mut smtp = endpoint.smtp(PATIENCE)?;
    let begin = Instant::now();
    while !stop.load(Ordering::Relaxed) {
        let id = format!("{tag}-{}", begin.elapsed().as_nanos());
        let reply = smtp.deliver("anna@example.test", &message(&id))?;
        ensure!(reply.starts_with("250"), "{reply}");
        answered();
        std::thread::sleep(REST);
    }
    Ok(())
}

fn read(endpoint: &Endpoint, stop: &AtomicBool, answered: impl Fn()) -> Result<()> {
    let mut imap = endpoint.imap("anna", PATIENCE)?;
    while !stop.load(Ordering::Relaxed) {
        imap.ok("EXAMINE INBOX")?;
        answered();
        std::thread::sleep(REST);
    }
    Ok(())
}

fn note(seen: &Mutex<Seen>, number: usize, reads: bool) {
    let now = Instant::now();
    let mut seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
    let client = &mut seen.clients[number];
    let waited = now - client.last;
    client.last = now;
    if client.smooth.is_none() || waited > SMOOTH {
        client.smooth = Some(now);
    }
    seen.longest = seen.longest.max(waited);
    if !reads {
        seen.accepted.push(now);
    }
}
