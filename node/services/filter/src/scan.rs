//! Programs of others that look at mail: virus scanners and filters that a company runs already.
//!
//! A scanner that is down, slow or without data loses no mail and holds none for ever: the sender tries again for a while, then the
//! message is taken and marked.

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

/// How long results count, so that whoever tries again does not cost the same work.
const KEPT: Duration = Duration::from_secs(3600);
/// Most results that are kept.
const MAX_KEPT: usize = 10_000;
/// A message for which the scanner takes too long each time is taken at this attempt.
const MAX_TRIES: u32 = 3;

/// A message as scanners want it.
#[derive(Clone, Copy, Debug)]
pub struct Letter<'a> {
    /// Address of the client.
    pub client: IpAddr,
    /// What it calls itself.
    pub helo: &'a str,
    /// Envelope sender; empty: nobody.
    pub sender: &'a str,
    /// Envelope recipients.
    pub recipients: &'a [String],
    /// The whole message.
    pub message: &'a [u8],
}

/// What a scanner says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scanned {
    /// Nothing was found.
    Clean,
    /// Something was found, with its name.
    Found(String),
    /// It could not look into all of it.
    Unchecked(String),
    /// No scanner has answered yet: the sender should try again.
    NotNow(String),
    /// No scanner has answered for so long that the message is taken.
    Missed(String),
}

struct Known {
    at: Instant,
    tries: u32,
    result: Option<Scanned>,
}

/// What is known of the scanners and of what they have seen.
#[derive(Default)]
pub struct Scanners {
    known: Mutex<HashMap<[u8; 32], Known>>,
    silent: Mutex<Option<Silence>>,
}

/// None of some scanners answers.
struct Silence {
    of: Vec<Place>,
    since: Instant,
    why: String,
}

/// Asks a scanner at the other end of a connection.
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
    /// Asks one after the other until one answers. `patience`: how long mail waits for them at most; `None`: for ever.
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
            // one that hangs leaves the others their share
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

    /// Returns how often it was tried.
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

    /// For how long none of these scanners has answered, and why. What is known of others is forgotten.
    pub fn problem(&self, places: &[Place]) -> Option<(Duration, String)> {
        let mut silent = self.silent.lock();
        silent.take_if(|silence| silence.of != places);
        silent.as_ref().map(|silence| (silence.since.elapsed(), silence.why.clone()))
    }
}
