//! Reads and writes the files of restore points.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use bytes::Bytes;
use posthouse_remote_storage::Fault;

use super::{
    Point, PointInfo, Repository,
    pack::PackId,
    point::{self, MAX_LIST},
};
use crate::{BackupError, Result};

const FOLDER: &str = "points";
const COPIES: [&str; 2] = ["a", "b"];

/// The information about a restore point that pruning needs.
#[derive(Clone)]
pub(crate) struct Head {
    pub(crate) info: PointInfo,
    /// The packs that the restore point depends on, in ascending order.
    pub(crate) packs: Arc<[PackId]>,
}

/// A cache of restore points, which are immutable.
#[derive(Default)]
pub(super) struct Memory {
    heads: HashMap<u64, Head>,
    last: Option<Arc<Point>>,
}

fn path(id: u64, copy: &str) -> String {
    format!("{FOLDER}/{id}-{copy}")
}

impl Repository {
    /// Returns the readable restore points, newest first.
    pub async fn points(&self) -> Result<Vec<PointInfo>> {
        Ok(self.heads().await?.into_iter().rev().map(|head| head.info).collect())
    }

    /// Reads a restore point from whichever copy is intact.
    pub async fn point(&self, id: u64) -> Result<Arc<Point>> {
        let last = self.inner.points.lock().last.clone();
        if let Some(last) = last.filter(|last| last.info.id == id) {
            return Ok(last);
        }
        let mut failure = BackupError::NoSuch("restore point");
        for copy in COPIES {
            match self.read_point(&path(id, copy)).await {
                Ok(plain) => return Ok(self.remember(point::decode(&plain)?)),
                Err(BackupError::NoSuch(_)) => {}
                // A transient target error must never be reported as a permanent loss.
                Err(_) if matches!(failure, BackupError::Place(_)) => {}
                Err(error) => failure = error,
            }
        }
        if !matches!(failure, BackupError::Place(_)) {
            self.forget_point(id);
        }
        Err(failure)
    }

    fn remember(&self, point: Point) -> Arc<Point> {
        let head = Head { info: point.info.clone(), packs: point.packs().into() };
        let (point, mut memory) = (Arc::new(point), self.inner.points.lock());
        memory.heads.insert(head.info.id, head);
        memory.last = Some(point.clone());
        point
    }

    async fn read_point(&self, path: &str) -> Result<Vec<u8>> {
        let lost = || BackupError::Lost(path.to_owned());
        match self.inner.place.read(path, MAX_LIST).await {
            Ok(sealed) => self.inner.key.of_file(path)?.open(&sealed).ok_or_else(lost),
            Err(error) if error.fault == Fault::NotFound => Err(BackupError::NoSuch("file")),
            Err(error) if error.fault == Fault::TooLarge => Err(lost()),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the ids of the restore points that have files, and whether both copies exist with
    /// the same size.
    pub(crate) async fn point_files(&self) -> Result<BTreeMap<u64, bool>> {
        let mut sizes: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for entry in self.list(FOLDER).await? {
            let Some((id, copy)) = entry.name.split_once('-') else { continue };
            // No clock reaches this value, and a stray file must not exhaust the id space.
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
    pub(crate) async fn heads(&self) -> Result<Vec<Head>> {
        let files = self.point_files().await?;
        self.inner.points.lock().heads.retain(|id, _| files.contains_key(id));
        let mut heads = Vec::new();
        for id in files.into_keys() {
            let known = self.inner.points.lock().heads.get(&id).cloned();
            heads.push(match known {
                Some(head) => head,
                None => match self.point(id).await {
                    Ok(point) => Head { info: point.info.clone(), packs: point.packs().into() },
                    Err(BackupError::Lost(_) | BackupError::NoSuch(_)) => continue,
                    Err(error) => return Err(error),
                },
            });
        }
        Ok(heads)
    }

    async fn write_copy(&self, path: &str, plain: &[u8]) -> Result<u64> {
        let mut sealed = Vec::new();
        self.inner.key.of_file(path)?.seal(plain, &mut sealed)?;
        let size = sealed.len() as u64;
        self.put(path, Bytes::from(sealed)).await.map(|()| size)
    }

    /// Writes both copies of a restore point and returns the number of bytes sent. The restore
    /// point exists as soon as the first copy is written.
    pub(crate) async fn write_point(&self, point: Point) -> Result<u64> {
        let (plain, mut sent) = (point::encode(&point)?, 0);
        for copy in COPIES {
            sent += self.write_copy(&path(point.info.id, copy), &plain).await?;
        }
        self.remember(point);
        Ok(sent)
    }

    /// Reads both copies of a restore point and returns the paths of those that are missing or
    /// damaged. With `repair`, a bad copy is rewritten from the good one.
    pub(crate) async fn check_point(&self, id: u64, mend: bool) -> Result<Vec<String>> {
        let (mut good, mut bad) = (None, Vec::new());
        for path in COPIES.map(|copy| path(id, copy)) {
            match self.read_point(&path).await {
                Ok(plain) => good = Some(plain),
                Err(BackupError::Lost(_) | BackupError::NoSuch(_)) => bad.push(path),
                Err(BackupError::Place(error)) if error.fault == Fault::Failed => bad.push(path),
                Err(error) => return Err(error),
            }
        }
        match (good, bad.first()) {
            (Some(plain), Some(path)) if mend => drop(self.write_copy(path, &plain).await?),
            (None, _) => self.forget_point(id),
            _ => {}
        }
        Ok(bad)
    }

    fn forget_point(&self, id: u64) {
        let mut memory = self.inner.points.lock();
        memory.heads.remove(&id);
        memory.last.take_if(|last| last.info.id == id);
    }

    pub(crate) async fn remove_point(&self, id: u64) -> Result<()> {
        self.forget_point(id);
        for copy in COPIES {
            self.remove(&path(id, copy)).await?;
        }
        Ok(())
    }
}
