//! Clients for the external virus scanners and spam filters that an organisation already runs.
//!
//! A scanner that is down, slow or has no signature database neither loses mail nor delays it
//! indefinitely. The message is deferred for a limited time, and is then accepted and marked as not
//! scanned.

mod clamd;
mod icap;
mod milter;
mod place;
mod rater;
#[cfg(test)]
mod tests;

use std::{collections::HashMap, net::IpAddr, time::Duration};

use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use place::Pipe;
pub use place::{Kind, Place};
pub(crate) use rater::ask as ask_rater;
pub use rater::{Rated, rate};

/// How long results are cached, so that a delivery retry does not cause a second scan.
const KEPT: Duration = Duration::from_secs(3600);
/// Maximum number of cached results.
const MAX_KEPT: usize = 10_000;
/// A message whose scan always times out is accepted on this attempt.
const MAX_TRIES: u32 = 3;

/// A message and its envelope, as they are passed to a scanner.
#[derive(Clone, Copy, Debug)]
pub struct Letter<'a> {
    /// The client's IP address.
    pub client: IpAddr,
    /// The client's HELO name.
    pub helo: &'a str,
    /// The envelope sender, which is empty for the null sender.
    pub sender: &'a str,
    /// The envelope recipients.
    pub recipients: &'a [String],
    /// The complete message.
    pub message: &'a [u8],
}

/// The result of a virus scan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scanned {
    /// The scanner found nothing.
    Clean,
    /// The scanner found the named threat.
    Found(String),
    /// The scanner could not inspect the whole message.
    Unchecked(String),
    /// No scanner has responded yet, so the sender should retry.
    NotNow(String),
    /// No scanner has responded for so long that the message is accepted without a scan.
    Missed(String),
}

struct Known {
    at: Instant,
    tries: u32,
    result: Option<Scanned>,
}

/// Runs virus scans, caches their results and tracks scanner outages.
#[derive(Default)]
pub struct Scanners {
    known: Mutex<HashMap<[u8; 32], Known>>,
    silent: Mutex<Option<Silence>>,
}

/// A period during which none of a set of scanners has responded.
struct Silence {
    of: Vec<Place>,
    since: Instant,
    why: String,
}

/// Scans a message over an open connection to a scanner.
pub(crate) async fn ask(
    place: &Place,
    pipe: Box<dyn Pipe>,
    letter: &Letter<'_>,
) -> Result<Scanned, String> {
    match place.kind {
        Kind::Clamd => clamd::scan(pipe, letter.message).await,
        Kind::Icap => icap::scan(place, pipe, letter.message).await,
        Kind::Milter => milter::scan(pipe, letter).await,
        Kind::Rspamd | Kind::Spamd => Err("it is no virus scanner".to_owned()),
    }
}

impl Scanners {
    /// Tries the scanners in order until one responds. `max_outage` is the longest time for which
    /// mail is deferred, and `None` means indefinitely.
    pub async fn scan(
        &self,
        places: &[Place],
        letter: &Letter<'_>,
        patience: Option<Duration>,
        until: Instant,
    ) -> Scanned {
        let hash = *blake3::hash(letter.message).as_bytes();
        if let Some(result) = self.remembered(&hash) {
            return result;
        }
        let mut why = String::from("no scanner is set");
        let mut is_slow = false;
        for (at, place) in places.iter().enumerate() {
            // The remaining time is divided, so that a scanner that hangs leaves time for the
            // others.
            let now = Instant::now();
            let share = until.saturating_duration_since(now) / (places.len() - at) as u32;
            let asked = async { ask(place, place.connect().await?, letter).await };
            match timeout_at(now + share, asked).await {
                Ok(Ok(result)) => {
                    *self.silent.lock() = None;
                    self.remember(hash, Some(result.clone()));
                    return result;
                }
                Ok(Err(error)) => why = format!("{place}: {error}"),
                Err(_) => {
                    is_slow = true;
                    why = format!("{place}: it takes too long");
                }
            }
        }
        let since = {
            let mut silent = self.silent.lock();
            let before = silent.take().filter(|silence| silence.of == places);
            let since = before.map_or_else(Instant::now, |silence| silence.since);
            *silent = Some(Silence { of: places.to_vec(), since, why: why.clone() });
            since
        };
        let tries = self.remember(hash, None);
        let gave_up = patience.is_some_and(|patience| since.elapsed() >= patience);
        let too_heavy = patience.is_some() && is_slow && tries >= MAX_TRIES;
        if gave_up || too_heavy { Scanned::Missed(why) } else { Scanned::NotNow(why) }
    }

    fn remembered(&self, hash: &[u8; 32]) -> Option<Scanned> {
        let known = self.known.lock();
        known.get(hash).filter(|known| known.at.elapsed() < KEPT)?.result.clone()
    }

    /// Caches the result and returns the number of attempts for this message.
    fn remember(&self, hash: [u8; 32], result: Option<Scanned>) -> u32 {
        let mut known = self.known.lock();
        if known.len() >= MAX_KEPT {
            known.retain(|_, known| known.at.elapsed() < KEPT);
        }
        if known.len() >= MAX_KEPT {
            known.clear();
        }
        let one = known.entry(hash).or_insert(Known { at: Instant::now(), tries: 0, result: None });
        (one.at, one.result) = (Instant::now(), result);
        one.tries += 1;
        one.tries
    }

    /// Returns how long none of these scanners has responded, and the last error. An outage that
    /// was recorded for a different set of scanners is discarded.
    pub fn problem(&self, places: &[Place]) -> Option<(Duration, String)> {
        let mut silent = self.silent.lock();
        silent.take_if(|silence| silence.of != places);
        silent.as_ref().map(|silence| (silence.since.elapsed(), silence.why.clone()))
    }
}
