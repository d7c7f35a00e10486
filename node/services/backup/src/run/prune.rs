//! Pruning. Expired restore points are deleted first, and then the packs that only they referred
//! to. An interruption therefore leaves extra files, never missing ones.

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    sync::Arc,
};

use posthouse_remote_storage::StorageErrorKind;

use super::{BackupRun, RunOptions};
use crate::{
    BackupError, BlobAddress, Repository, RestorePoint, Result, SavedItem,
    repository::{PointSummary, manifest::MailboxManifest, pack::PackId},
};

/// A pack is rewritten when less than this percentage of it is still referenced.
const MIN_LIVE_PERCENT: u64 = 75;
/// The number of bytes that a blob occupies in a pack in addition to its content.
const BLOB_OVERHEAD: u64 = 64;

/// Returns the packs that these restore points refer to.
pub(super) fn referenced_packs(summaries: &[PointSummary]) -> BTreeSet<PackId> {
    summaries.iter().flat_map(|summary| summary.packs.iter().copied()).collect()
}

/// The restore points on a target, compared with those that should exist.
pub(super) struct PointCensus {
    /// The readable restore points, oldest first.
    pub(super) summaries: Vec<PointSummary>,
    pub(super) newest: Option<Arc<RestorePoint>>,
    /// The restore points that have not expired but are missing or damaged.
    pub(super) missing: Vec<u64>,
}

impl PointCensus {
    /// Lists and checks the restore points. `last` is the newest one known to have been written.
    /// Fails if the listing omits a restore point that exists, because its packs would be treated
    /// as unreferenced.
    pub(super) async fn take(
        repository: &Repository,
        options: &RunOptions<'_>,
        last: Option<u64>,
    ) -> Result<Self> {
        let (mut summaries, mut newest) = (repository.summaries().await?, None);
        // A summary comes from the cache, so its restore point may have been damaged since. Restore
        // points are therefore read, newest first, until an intact one is found.
        while newest.is_none()
            && let Some(id) = summaries.last().map(|summary| summary.info.id)
        {
            match repository.point(id).await {
                Ok(point) => newest = Some(point),
                Err(BackupError::MissingOrDamaged(_) | BackupError::NotFound(_)) => {
                    drop(summaries.pop())
                }
                Err(error) => return Err(error),
            }
        }
        let mut expected = BTreeSet::new();
        if let Some(RestorePoint { info, earlier, .. }) = newest.as_deref() {
            let all = [earlier.as_slice(), &[(info.id, info.at, info.complete)]].concat();
            expected = options.retention.points_to_keep(&all, options.zone);
        }
        expected.extend(last.filter(|last| Some(last) > expected.last()));
        expected.retain(|id| summaries.iter().all(|summary| summary.info.id != *id));
        for id in &expected {
            if repository.check_point(*id, false).await?.len() < 2 {
                let text = format!(
                    "the backup destination contains points/{id}-*, but omits it from listings"
                );
                return Err(StorageErrorKind::Failed.error(text).into());
            }
        }
        Ok(Self { summaries, newest, missing: expected.into_iter().collect() })
    }
}

/// The result of deleting the expired restore points.
pub(super) struct Expiry {
    pub(super) retained: Vec<PointSummary>,
    /// The number of restore points that were deleted.
    pub(super) removed: u64,
    /// The packs that the deleted restore points referred to.
    pub(super) expired_packs: BTreeSet<PackId>,
}

/// Deletes the expired restore points, except those in use by a restore.
pub(super) async fn expire(
    repository: &Repository,
    options: &RunOptions<'_>,
    summaries: Vec<PointSummary>,
) -> Result<Expiry> {
    let all: Vec<_> =
        summaries.iter().map(|one| (one.info.id, one.info.at, one.info.complete)).collect();
    let mut kept = options.retention.points_to_keep(&all, options.zone);
    kept.extend(crate::restore::points_in_use(&options.parts.directory, options.plan));
    let (retained, expired): (Vec<_>, Vec<_>) =
        summaries.into_iter().partition(|one| kept.contains(&one.info.id));
    for summary in &expired {
        repository.remove_point(summary.info.id).await?;
    }
    Ok(Expiry {
        retained,
        removed: expired.len() as u64,
        expired_packs: referenced_packs(&expired),
    })
}

/// A Bloom filter of the referenced blobs, with 32 bits per blob. It has false positives but no
/// false negatives.
struct BlobFilter(Vec<u64>);

impl BlobFilter {
    fn position(&self, BlobAddress { pack, hash }: BlobAddress) -> (usize, u64) {
        let number = hash.0.first_chunk().map_or(0, |first| u64::from_le_bytes(*first)) ^ pack.0;
        ((number >> 6) as usize % self.0.len(), 1 << (number & 63))
    }

    fn contains(&self, address: BlobAddress) -> bool {
        let (word, bit) = self.position(address);
        self.0[word] & bit != 0
    }

    /// Adds a blob and returns whether it was new.
    fn insert(&mut self, address: BlobAddress) -> bool {
        let ((word, bit), is_new) = (self.position(address), !self.contains(address));
        self.0[word] |= bit;
        is_new
    }
}

/// The blobs that any restore point refers to.
struct LiveBlobs {
    filter: BlobFilter,
    /// The approximate number of referenced bytes in each pack, before compression.
    bytes: HashMap<PackId, u64>,
    manifests: HashSet<BlobAddress>,
    /// The packs whose usage is unknown because a manifest is lost.
    skipped: HashSet<PackId>,
}

impl LiveBlobs {
    fn add(&mut self, address: BlobAddress, bytes: u64) {
        if self.filter.insert(address) {
            *self.bytes.entry(address.pack).or_default() += bytes + BLOB_OVERHEAD;
        }
    }

    /// Reads a manifest and marks it as referenced. Returns an empty manifest if this one was
    /// already visited. `packs` are the packs that the manifest refers to.
    async fn visit_manifest<T: serde::de::DeserializeOwned + Default + Send + 'static>(
        &mut self,
        repository: &Repository,
        manifest: BlobAddress,
        packs: &[PackId],
    ) -> Result<T> {
        if !self.manifests.insert(manifest) {
            return Ok(T::default());
        }
        match repository.body(manifest).await {
            Ok(bytes) => {
                self.add(manifest, bytes.len() as u64);
                crate::repository::manifest::decode(bytes).await
            }
            Err(BackupError::MissingOrDamaged(_)) => {
                self.skipped.extend(packs);
                Ok(T::default())
            }
            Err(error) => Err(error),
        }
    }
}

impl BackupRun<'_> {
    /// Deletes expired restore points and the leftovers of interrupted runs, after a restore point
    /// has been written.
    pub(super) async fn prune(&mut self) -> Result<()> {
        self.repository.check_token(self.token).await?;
        let written = self.report.point.as_ref().map(|point| point.id);
        let PointCensus { summaries, missing, .. } =
            PointCensus::take(self.repository, self.options, written).await?;
        if let Some(id) = missing.first() {
            let text = format!("points/{id}-* disappeared during the backup");
            return Err(BackupError::Unavailable(text));
        }
        let Expiry { retained: summaries, removed, .. } =
            expire(self.repository, self.options, summaries).await?;
        self.report.removed += removed;
        let (needed, inventory) =
            (referenced_packs(&summaries), self.repository.inventory().await?);
        let lacks_packs = |summary: &&PointSummary| {
            summary.packs.iter().any(|pack| inventory.files_of(*pack).is_empty())
        };
        self.report.lacking =
            summaries.iter().filter(lacks_packs).map(|summary| summary.info.id).collect();
        // A missing restore point may reappear or be copied back, so its packs are kept until the
        // next run.
        if self.has_missing_points {
            self.report.stored = inventory.files().map(|file| file.size).sum();
            return self.repository.remove_stale_files(self.token).await;
        }
        // A restore point with both copies damaged is deleted once all older ones have expired.
        let oldest = summaries.first().map(|summary| summary.info.id);
        for id in self.repository.point_files().await?.into_keys().filter(|id| Some(*id) < oldest) {
            self.repository.remove_point(id).await?;
        }
        let unneeded = inventory.files().filter(|file| !needed.contains(&file.pack));
        let unneeded: Vec<_> = unneeded.map(|file| file.path()).collect();
        for path in unneeded.iter().chain(&inventory.temporary) {
            self.remove(path).await?;
        }
        self.repository.remove_stale_files(self.token).await?;
        let sizes = inventory.files().filter(|file| needed.contains(&file.pack));
        self.report.stored = sizes.map(|file| file.size).sum();
        if self.options.may_compact && self.report.removed > 0 {
            self.set_step("reclaiming space");
            self.compact(&summaries).await?;
            self.report.stored =
                self.repository.inventory().await?.files().map(|one| one.size).sum();
            self.has_compacted = true;
        }
        Ok(())
    }

    /// Reads each manifest of each restore point once, and rewrites the packs that hold much
    /// unreferenced data.
    async fn compact(&mut self, summaries: &[PointSummary]) -> Result<()> {
        let max_messages = summaries.iter().map(|summary| summary.info.messages).max().unwrap_or(0);
        let filter = BlobFilter(vec![0; max_messages as usize / 2 + (1 << 16)]);
        let (bytes, manifests, skipped) = Default::default();
        let (mut live, repository) =
            (LiveBlobs { filter, bytes, manifests, skipped }, self.repository);
        for summary in summaries {
            let point = repository.point(summary.info.id).await?;
            for part in &point.directory {
                // The chunk's size is unknown here and is counted as 0. An underestimate is safe,
                // because it only makes the pack a candidate for rewriting.
                live.add(*part, 0);
            }
            for mailbox in &point.mailboxes {
                let MailboxManifest { folders, audit_log, documents } =
                    live.visit_manifest(repository, mailbox.manifest, &mailbox.packs).await?;
                audit_log.iter().for_each(|part| live.add(part.manifest, 0));
                documents.iter().for_each(|part| live.add(*part, 0));
                for segment in folders.iter().flat_map(|folder| &folder.segments) {
                    for one in live
                        .visit_manifest::<Vec<SavedItem>>(
                            repository,
                            segment.manifest,
                            &segment.packs,
                        )
                        .await?
                    {
                        live.add(one.address(), u64::from(one.item.size));
                    }
                }
            }
        }
        let is_sparse = |bytes: u64, total: u64| bytes * 100 < total * MIN_LIVE_PERCENT;
        for (pack, files) in repository.inventory().await?.packs {
            let bytes = live.bytes.get(&pack).copied().unwrap_or(0);
            let Some(file) =
                files.first().filter(|file| is_sparse(bytes, file.uncompressed_size()))
            else {
                continue;
            };
            if live.skipped.contains(&pack) || repository.damaged_packs().contains(&pack) {
                continue;
            }
            let Some(index) = repository.read_index(*file).await? else { continue };
            let is_needed = |hash: &_| live.filter.contains(BlobAddress { pack, hash: *hash });
            let needed = index.iter().filter(|(hash, _)| is_needed(hash));
            let bytes = needed.map(|(_, at)| at.end - at.start).sum();
            if is_sparse(bytes, file.size - file.index_len) && repository.read_all(*file).await?.1 {
                self.rewrite(pack, is_needed).await?;
            }
        }
        self.packer.index.remove_orphans().await
    }
}
