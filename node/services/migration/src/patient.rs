//! Wraps an import source and retries transient errors with backoff.

use std::time::Duration;

use posthouse_import::{Entry, Fetched, Folder, Listing, Source, Trouble};
use tokio::time::sleep;

/// The delays between retries, in time units.
const PAUSES: [u32; 6] = [0, 1, 2, 5, 15, 40];
/// The number of times that a request may fail with a transient error before the request itself is
/// considered the cause.
const TRIES: usize = 3;
/// Maximum number of items and of bytes that are fetched and stored as one batch.
const PORTION: (usize, u64) = (250, 4 << 20);
/// Once this many bytes are buffered, the rest of a batch is not fetched, because the reported
/// sizes were wrong.
const MAX_HELD: usize = 256 << 20;

/// Splits items into batches.
pub(crate) fn portions(mut entries: &[Entry]) -> Vec<&[Entry]> {
    let mut all = Vec::new();
    while !entries.is_empty() {
        let mut bytes = 0_u64;
        let fits = entries.iter().take(PORTION.0).take_while(|entry| {
            bytes = bytes.saturating_add(entry.size);
            bytes <= PORTION.1
        });
        let (portion, rest) = entries.split_at(fits.count().max(1));
        all.push(portion);
        entries = rest;
    }
    all
}

pub(crate) struct Patient {
    source: Box<dyn Source>,
    unit: Duration,
    /// Whether the source has ever responded. Until then, fewer retries are made, so that a wrong
    /// address is reported within seconds.
    has_answered: bool,
}

impl Patient {
    pub(crate) fn new(source: Box<dyn Source>, unit: Duration) -> Self {
        Self { source, unit, has_answered: false }
    }

    /// Lists the folders. This is also used to wait for an unavailable server.
    pub(crate) async fn folders(&mut self) -> Result<Listing<Folder>, Trouble> {
        let most = if self.has_answered { PAUSES.len() } else { TRIES };
        for pause in PAUSES.into_iter().take(most) {
            match self.source.folders().await {
                Err(Trouble::Passing(_)) => sleep(self.unit * pause).await,
                other => {
                    self.has_answered = true;
                    return other;
                }
            }
        }
        self.source.folders().await
    }

    pub(crate) async fn list(&mut self, folder: &Folder) -> Result<Listing<Entry>, Trouble> {
        let mut why = String::new();
        for pause in PAUSES.into_iter().take(TRIES) {
            match self.source.list(folder).await {
                Err(Trouble::Passing(said)) => why = said,
                other => return other,
            }
            sleep(self.unit * pause).await;
            self.folders().await?;
        }
        Err(Trouble::Folder(why))
    }

    /// Fetches a batch. A batch that keeps failing is bisected, so that one message that always
    /// breaks the connection does not block the others.
    pub(crate) async fn fetch(
        &mut self,
        folder: &Folder,
        entries: &[Entry],
        next: &[Entry],
    ) -> Result<Vec<Fetched>, Trouble> {
        let (mut all, mut left) = (Vec::with_capacity(entries.len()), vec![(entries, 0)]);
        while let Some((part, tries)) = left.pop() {
            let size = |it: &Fetched| if let Fetched::Bytes(bytes) = it { bytes.len() } else { 0 };
            if all.iter().map(size).sum::<usize>() > MAX_HELD {
                let why = "messages before it are far larger than the server said: run again";
                all.resize(entries.len(), Fetched::Broken(why.into()));
                break;
            }
            let next = if part.len() == entries.len() && tries == 0 { next } else { &[] };
            let why = match self.source.fetch(folder, part, next).await {
                Ok(fetched) if fetched.len() == part.len() => {
                    all.extend(fetched);
                    continue;
                }
                Ok(_) => return Err(Trouble::Folder("it does not answer for each entry".into())),
                Err(Trouble::Passing(why)) => why,
                Err(other) => return Err(other),
            };
            sleep(self.unit * PAUSES.get(tries).copied().unwrap_or(0)).await;
            // The message can be blamed only if the server responds to other requests.
            if tries > 0 || part.len() == 1 {
                self.list(folder).await?;
            }
            match part.split_at(part.len() / 2) {
                ([], _) if tries + 1 >= TRIES => all.push(Fetched::Broken(why)),
                (first, second)
                    if !first.is_empty() && (tries > 0 || part.len() < entries.len()) =>
                {
                    left.extend([(second, 0), (first, 0)]);
                }
                _ => left.push((part, tries + 1)),
            }
        }
        Ok(all)
    }

    pub(crate) async fn close(&mut self) {
        self.source.close().await;
    }
}
