//! Reads and writes the files of restore points.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use bytes::Bytes;
use posthouse_remote_storage::StorageErrorKind;

use super::{
    Repository, RestorePoint, RestorePointInfo,
    manifest::{self, MAX_MANIFEST_SIZE},
    pack::PackId,
};
use crate::{BackupError, Result, compression::Compression};

const FOLDER: &str = "points";
const COPIES: [&str; 2] = ["a", "b"];

/// The information about a restore point that pruning needs.
#[derive(Clone)]
pub(crate) struct PointSummary {
    pub(crate) info: RestorePointInfo,
    /// The packs that the restore point depends on, in ascending order.
    pub(crate) packs: Arc<[PackId]>,
}

/// A cache of restore points, which are immutable.
#[derive(Default)]
pub(super) struct PointCache {
    summaries: HashMap<u64, PointSummary>,
    last: Option<Arc<RestorePoint>>,
}

fn path(id: u64, copy: &str) -> String {
    format!("{FOLDER}/{id}-{copy}")
}

impl Repository {
    /// Returns the readable restore points, newest first.
    pub async fn points(&self) -> Result<Vec<RestorePointInfo>> {
        Ok(self.summaries().await?.into_iter().rev().map(|summary| summary.info).collect())
    }

    /// Reads a restore point from whichever copy is intact.
    pub async fn point(&self, id: u64) -> Result<Arc<RestorePoint>> {
        let last = self.inner.point_cache.lock().last.clone();
        if let Some(last) = last.filter(|last| last.info.id == id) {
            return Ok(last);
        }
        let mut failure = BackupError::NotFound("restore point");
        for copy in COPIES {
            match self.read_point(&path(id, copy)).await {
                Ok(plain) => return Ok(self.cache_point(manifest::decode(plain.into()).await?)),
                Err(BackupError::NotFound(_)) => {}
                // A target error for one copy takes precedence over other errors, so that a
                // transient failure is never reported as a permanent loss.
                Err(_) if matches!(failure, BackupError::Target(_)) => {}
                Err(error) => failure = error,
            }
        }
        if !matches!(failure, BackupError::Target(_)) {
            self.evict_point(id);
        }
        Err(failure)
    }

    fn cache_point(&self, point: RestorePoint) -> Arc<RestorePoint> {
        let summary = PointSummary { info: point.info.clone(), packs: point.packs().into() };
        let (point, mut cache) = (Arc::new(point), self.inner.point_cache.lock());
        cache.summaries.insert(summary.info.id, summary);
        cache.last = Some(point.clone());
        point
    }

    async fn read_point(&self, path: &str) -> Result<Vec<u8>> {
        let lost = || BackupError::MissingOrDamaged(path.to_owned());
        match self.inner.target.read(path, MAX_MANIFEST_SIZE).await {
            Ok(sealed) => self.inner.key.file_key(path)?.open(&sealed).ok_or_else(lost),
            Err(error) if error.kind == StorageErrorKind::NotFound => {
                Err(BackupError::NotFound("file"))
            }
            Err(error) if error.kind == StorageErrorKind::TooLarge => Err(lost()),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the ids of the restore points that have files, and whether both copies exist with
    /// the same size.
    pub(crate) async fn point_files(&self) -> Result<BTreeMap<u64, bool>> {
        let mut sizes: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for entry in self.list(FOLDER).await? {
            let Some((id, copy)) = entry.name.split_once('-') else { continue };
            // Ids are derived from the clock and never reach 2^48. A file with a higher id is
            // ignored, so that a stray file cannot exhaust the id space.
            if let Some(id) = id.parse().ok().filter(|id| *id < 1 << 48 && COPIES.contains(&copy)) {
                sizes.entry(id).or_default().push(entry.size);
            }
        }
        Ok(sizes
            .into_iter()
            .map(|(id, sizes)| (id, matches!(sizes[..], [a, b] if a == b)))
            .collect())
    }

    /// Returns the summaries of the readable restore points, oldest first.
    pub(crate) async fn summaries(&self) -> Result<Vec<PointSummary>> {
        let files = self.point_files().await?;
        self.inner.point_cache.lock().summaries.retain(|id, _| files.contains_key(id));
        let mut summaries = Vec::new();
        for id in files.into_keys() {
            let cached = self.inner.point_cache.lock().summaries.get(&id).cloned();
            summaries.push(match cached {
                Some(summary) => summary,
                None => match self.point(id).await {
                    Ok(point) => {
                        PointSummary { info: point.info.clone(), packs: point.packs().into() }
                    }
                    Err(BackupError::MissingOrDamaged(_) | BackupError::NotFound(_)) => continue,
                    Err(error) => return Err(error),
                },
            });
        }
        Ok(summaries)
    }

    async fn write_copy(&self, path: &str, plain: &[u8]) -> Result<u64> {
        let mut sealed = Vec::new();
        self.inner.key.file_key(path)?.seal(plain, &mut sealed)?;
        let size = sealed.len() as u64;
        self.put(path, Bytes::from(sealed)).await.map(|()| size)
    }

    /// Writes both copies of a restore point and returns the number of bytes sent. The restore
    /// point exists as soon as the first copy is written.
    pub(crate) async fn write_point(&self, point: RestorePoint, packs: Compression) -> Result<u64> {
        let (plain, mut sent) = (manifest::encode_point(&point, packs).await?, 0);
        for copy in COPIES {
            sent += self.write_copy(&path(point.info.id, copy), &plain).await?;
        }
        self.cache_point(point);
        Ok(sent)
    }

    /// Reads both copies of a restore point and returns the paths of those that are missing or
    /// damaged. With `repair`, a bad copy is rewritten from the good one.
    pub(crate) async fn check_point(&self, id: u64, repair: bool) -> Result<Vec<String>> {
        let (mut good, mut bad) = (None, Vec::new());
        for path in COPIES.map(|copy| path(id, copy)) {
            match self.read_point(&path).await {
                Ok(plain) => good = Some(plain),
                Err(BackupError::MissingOrDamaged(_) | BackupError::NotFound(_)) => bad.push(path),
                Err(BackupError::Target(error)) if error.kind == StorageErrorKind::Failed => {
                    bad.push(path)
                }
                Err(error) => return Err(error),
            }
        }
        match (good, bad.first()) {
            (Some(plain), Some(path)) if repair => drop(self.write_copy(path, &plain).await?),
            (None, _) => self.evict_point(id),
            _ => {}
        }
        Ok(bad)
    }

    fn evict_point(&self, id: u64) {
        let mut cache = self.inner.point_cache.lock();
        cache.summaries.remove(&id);
        cache.last.take_if(|last| last.info.id == id);
    }

    pub(crate) async fn remove_point(&self, id: u64) -> Result<()> {
        self.evict_point(id);
        for copy in COPIES {
            self.remove(&path(id, copy)).await?;
        }
        Ok(())
    }
}
