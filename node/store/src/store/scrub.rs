//! Verifies all message bodies. A pass over a large store takes more than a day, so its progress is
//! kept in a file and the pass continues after a restart.

use std::{collections::HashSet, fs, io, path::Path, time::Duration};

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use super::Store;
use crate::{
    BodyHash, StoreError,
    bodylog::{BodyPosition, LoggedBody},
    read,
    stored_body::{StoredBody, load_body},
};

const PROGRESS_FILE: &str = "scrub.json";
/// The number of stored bytes of the body log after which the progress is saved.
const BATCH_BYTES: u64 = 32 << 20;
/// The number of inline bodies after which the progress is saved.
const INLINE_BATCH_SIZE: i64 = 1024;

/// The result of [`Store::scrub`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubReport {
    /// The number of bodies that are present and match their hash.
    pub intact: u64,
    /// The corrupt bodies, each with the error.
    pub damaged: Vec<(BodyHash, String)>,
    /// The bodies that are referenced but missing.
    pub missing: Vec<BodyHash>,
    /// The corrupt or missing bodies that were restored from another replica.
    pub repaired: Vec<BodyHash>,
}

/// The last body that the current pass has verified. The body log comes first.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
enum Cursor {
    #[default]
    Start,
    Logged(BodyPosition),
    /// The row id of an inline body.
    Inline(i64),
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Progress {
    cursor: Cursor,
    /// The findings of the current pass.
    report: ScrubReport,
    /// When the previous pass ended.
    completed: Option<Timestamp>,
}

impl Progress {
    /// The file is not synced, because losing it only repeats work.
    fn load(folder: &Path) -> Self {
        let bytes = fs::read(folder.join(PROGRESS_FILE)).unwrap_or_default();
        serde_json::from_slice(&bytes).unwrap_or_default()
    }

    fn save(&self, folder: &Path) -> io::Result<()> {
        let path = folder.join(PROGRESS_FILE);
        let temporary = path.with_extension("new");
        let written = fs::write(&temporary, serde_json::to_vec(self)?);
        // If an earlier cursor stayed, every later pass would skip the bodies before it.
        written
            .and_then(|()| fs::rename(temporary, &path))
            .inspect_err(|_| drop(fs::remove_file(&path)))
    }
}

/// A pass over the bodies of one store.
pub(crate) struct Scrub<'a> {
    store: &'a Store,
    /// The limit in bytes per second.
    rate: Option<u64>,
    progress: Progress,
    /// The bodies of the log that remain, last first. Later additions wait for the next pass.
    remaining: Vec<LoggedBody>,
}

impl Store {
    /// Verifies all bodies, reading at most `rate` bytes per second. `None` means unlimited. An
    /// interrupted pass is continued, and the report includes its earlier findings.
    pub async fn scrub(&self, rate: Option<u64>) -> Result<ScrubReport, StoreError> {
        let mut scrub = Scrub::resume(self, rate).await?;
        while scrub.verify_logged(BATCH_BYTES).await? {}
        while scrub.verify_inline(INLINE_BATCH_SIZE).await? {}
        scrub.finish().await
    }

    /// Returns when the last complete scrub of this replica ended.
    pub async fn last_scrub(&self) -> Option<Timestamp> {
        let folder = self.inner.folder.clone();
        self.inner.env.blocking(move || Progress::load(&folder).completed).await.ok()?
    }
}

impl<'a> Scrub<'a> {
    pub(crate) async fn resume(store: &'a Store, rate: Option<u64>) -> Result<Self, StoreError> {
        let folder = store.inner.folder.clone();
        let bodies = store.inner.bodies.clone();
        let loaded = store.inner.env.blocking(move || {
            let progress = Progress::load(&folder);
            let mut remaining = match progress.cursor {
                Cursor::Start => bodies.bodies_after(None),
                Cursor::Logged(position) => bodies.bodies_after(Some(position)),
                Cursor::Inline(_) => Vec::new(),
            };
            remaining.reverse();
            (progress, remaining)
        });
        let (progress, remaining) = loaded.await.map_err(StoreError::Unavailable)?;
        Ok(Self { store, rate, progress, remaining })
    }

    /// Verifies the next `bytes` of the body log. Returns false if none remained.
    pub(crate) async fn verify_logged(&mut self, bytes: u64) -> Result<bool, StoreError> {
        let mut batch = Vec::new();
        let mut size = 0;
        while size < bytes
            && let Some(body) = self.remaining.pop()
        {
            size += u64::from(body.length);
            batch.push(body.hash);
            self.progress.cursor = Cursor::Logged(body.position);
        }
        if batch.is_empty() {
            return Ok(false);
        }
        let bodies = self.store.inner.bodies.clone();
        let throttle = self.throttle();
        let verified = self.store.inner.env.blocking(move || bodies.verify(&batch, throttle));
        let verified = verified.await.map_err(StoreError::Unavailable)?;
        self.progress.report.intact += verified.intact;
        for (hash, reason) in verified.damaged {
            self.repair(hash, reason).await;
        }
        self.save().await;
        Ok(true)
    }

    /// Verifies the next `count` inline bodies. Returns false if none remained.
    pub(crate) async fn verify_inline(&mut self, count: i64) -> Result<bool, StoreError> {
        let inner = &self.store.inner;
        let after = match self.progress.cursor {
            Cursor::Inline(row) => row,
            Cursor::Start | Cursor::Logged(_) => 0,
        };
        let batch = inner.readers.read(move |db| read::inline_bodies(db, after, count)).await?;
        let Some(&(last, _)) = batch.last() else { return Ok(false) };
        let bodies = inner.bodies.clone();
        let results = inner.env.blocking(move || {
            let verify = |(_, stored): (i64, StoredBody)| {
                (stored.hash(), load_body(&bodies, stored).map(drop))
            };
            batch.into_iter().map(verify).collect::<Vec<_>>()
        });
        for (hash, result) in results.await.map_err(StoreError::Unavailable)? {
            match result {
                Ok(()) => self.progress.report.intact += 1,
                Err(error) => self.repair(hash, error.to_string()).await,
            }
        }
        self.progress.cursor = Cursor::Inline(last);
        self.save().await;
        Ok(true)
    }

    /// Looks for missing bodies, and lets the next pass begin at the start.
    async fn finish(mut self) -> Result<ScrubReport, StoreError> {
        let inner = &self.store.inner;
        let present: HashSet<_> = inner.bodies.hashes().into_iter().collect();
        let referenced = inner.readers.read(read::logged_bodies).await?;
        let mut report = std::mem::take(&mut self.progress).report;
        for hash in referenced.into_iter().filter(|hash| !present.contains(hash)) {
            if self.store.fetch_from_replicas(hash).await.is_some() {
                report.repaired.push(hash);
            } else {
                tracing::error!(target: "error", ?hash, "missing message body");
                report.missing.push(hash);
            }
        }
        self.progress.completed = Some(inner.env.clock.now());
        self.save().await;
        Ok(report)
    }

    /// Fetches a corrupt body from another replica.
    async fn repair(&mut self, hash: BodyHash, reason: String) {
        let report = &mut self.progress.report;
        if self.store.repair_body(hash, StoreError::Damaged(reason.clone())).await.is_ok() {
            report.repaired.push(hash);
        } else {
            tracing::error!(target: "error", ?hash, reason, "damaged message body");
            report.damaged.push((hash, reason));
        }
    }

    /// A full disk must not stop the verification, so a failure is only logged.
    async fn save(&self) {
        let progress = self.progress.clone();
        let folder = self.store.inner.folder.clone();
        let saved = self.store.inner.env.blocking(move || progress.save(&folder));
        if let Ok(Err(error)) = saved.await {
            tracing::debug!(target: "debug", %error, "cannot save the progress of the scrub");
        }
    }

    /// Returns a closure that is told the number of bytes read, and sleeps to keep to the rate.
    fn throttle(&self) -> impl FnMut(u64) + use<> {
        let clock = self.store.inner.env.clock.clone();
        let rate = self.rate.filter(|rate| *rate > 0);
        let started = clock.monotonic();
        let mut sum = 0_u64;
        move |bytes| {
            sum += bytes;
            let Some(rate) = rate else { return };
            let due = Duration::from_secs_f64(sum as f64 / rate as f64);
            std::thread::sleep(due.saturating_sub(clock.monotonic().saturating_sub(started)));
        }
    }
}
