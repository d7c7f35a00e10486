//! One backup run: repairs damaged packs, saves new data, verifies the packs, writes the restore
//! point and prunes.

mod dedup_index;
mod incremental;
pub(crate) mod label;
mod packer;
mod prune;
mod repair;

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    path::Path,
    sync::atomic::Ordering,
};

use bytes::Bytes;
use jiff::tz::TimeZone;
use parking_lot::Mutex;
use tokio::io::AsyncReadExt;
use uuid::Uuid;

use self::{dedup_index::DedupIndex, packer::Packer, prune::PointCensus};
use crate::{
    BackupError, BackupProgress, BackupReport, BackupRetention, BlobAddress, NodeState, OwnerKind,
    Repository, RestorePoint, RestorePointInfo, Result, SavedMailbox,
    compression::Compression,
    file::{BackupHeader, writer::copy_directory},
    mailbox_reader::MailboxReader,
    mailboxes,
    repository::{FencingToken, keys::WrappedKey, pack::PackId, packs::PackInventory},
    views::add_report_line,
};

/// The uncompressed size of a pack: large enough that 1 TB takes 65,000 files, and small enough to upload
/// again after a failure.
pub(crate) const PACK_SIZE: usize = 16 << 20;
/// The size of a directory chunk. Chunks whose database pages are unchanged are not uploaded again.
const DIRECTORY_CHUNK_SIZE: u64 = 64 << 10;

/// Other jobs wait while a destination hangs, and the retries of a listing would take much longer.
const FIRST_CONTACT_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(90);

/// The parameters of a backup run.
pub(crate) struct RunOptions<'a> {
    pub(crate) parts: &'a NodeState,
    pub(crate) tracking: Option<&'a crate::TrackingSource>,
    pub(crate) plan: Uuid,
    pub(crate) header: BackupHeader,
    /// The repository key, encrypted with the plan's passphrase. The backup target must hold a copy
    /// of it.
    pub(crate) wrapped: &'a WrappedKey,
    /// The local directory for this node's cache of the repository.
    pub(crate) folder: &'a Path,
    pub(crate) retention: BackupRetention,
    pub(crate) zone: &'a TimeZone,
    /// The newest restore point that the cluster knows of.
    pub(crate) last_point: Option<u64>,
    /// Whether both copies of every restore point are read, because a restore test found damage.
    pub(crate) checks_all_points: bool,
    /// Whether the run may read all manifests to reclaim the space of individual messages.
    pub(crate) may_compact: bool,
    /// See [`PACK_SIZE`].
    pub(crate) pack_size: usize,
    pub(crate) compression: Compression,
    pub(crate) progress: &'a Mutex<BackupProgress>,
}

struct BackupRun<'a> {
    options: &'a RunOptions<'a>,
    repository: &'a Repository,
    token: FencingToken,
    packer: Packer,
    /// The packs that may be missing blobs.
    damaged: BTreeSet<PackId>,
    report: &'a mut BackupReport,
    has_compacted: bool,
    /// Whether an expected restore point could not be read.
    has_missing_points: bool,
    /// Whether a body has been deleted since the snapshot of the current mailbox.
    has_vanished_items: bool,
}

/// Creates a restore point and returns whether packs were compacted. `report` records the progress
/// even if the run fails.
pub(crate) async fn run(
    repository: &Repository,
    options: &RunOptions<'_>,
    report: &mut BackupReport,
) -> Result<bool> {
    let cluster = options.parts.directory.cluster_id().unwrap_or_default();
    options.progress.lock().step = "checking the backup destination".into();
    let wrapped = first_contact(repository, options.wrapped).await?;
    repository.check_owner(cluster).await?;
    // Expiry runs before anything is written, so that a shorter retention frees a full target.
    // Failures to delete are reported by the pruning after the backup.
    match expire_before_backup(repository, options).await {
        Ok(removed) => report.removed = removed,
        Err(error) => {
            tracing::debug!(target: "debug", %error, "cannot delete expired restore points \
                before the backup")
        }
    }
    let token = repository.acquire_token(cluster, false).await?;
    for path in repository.ensure_key_files(&wrapped).await? {
        if options.last_point.is_some() {
            add_report_line(&mut report.damaged, &path);
        }
    }
    let compression = options.compression;
    if compression == Compression::Zstd {
        repository.ensure_compression_marker().await?;
    }
    tokio::fs::create_dir_all(options.folder).await?;
    let index = DedupIndex::open(options.folder).await?;
    let packer = Packer::new(repository.clone(), index, options.pack_size, compression);
    let damaged = BTreeSet::new();
    let mut run = BackupRun {
        options,
        repository,
        token,
        packer,
        damaged,
        report,
        has_compacted: false,
        has_missing_points: false,
        has_vanished_items: false,
    };
    let made = run.create_point(cluster).await;
    if made.is_ok() {
        let cleanup = run.finish().await;
        run.report.untidy = cleanup.err().map(|error| error.to_string());
    }
    run.report.sent += run.packer.sent;
    made.map(|()| run.has_compacted)
}

/// Returns the newest wrapped key, unless the destination does not respond.
async fn first_contact(repository: &Repository, known: &WrappedKey) -> Result<WrappedKey> {
    let newest = tokio::time::timeout(FIRST_CONTACT_TIMEOUT, repository.newest_key(known));
    let silent = |_| BackupError::unavailable("the destination has not responded for 90 seconds");
    newest.await.map_err(silent)?
}

/// Removes expired restore points and the packs that only they refer to. Packs uploaded by an
/// interrupted run are kept.
async fn expire_before_backup(repository: &Repository, options: &RunOptions<'_>) -> Result<u64> {
    let summaries = PointCensus::take(repository, options, options.last_point).await?.summaries;
    let prune::Expiry { retained: summaries, removed, expired_packs } =
        prune::expire(repository, options, summaries).await?;
    let expired_packs = &expired_packs - &prune::referenced_packs(&summaries);
    for pack in expired_packs {
        for file in repository.files_of(pack, true).await? {
            repository.remove(&file.path()).await?;
        }
    }
    Ok(removed)
}

impl BackupRun<'_> {
    fn set_step(&self, step: &str) {
        self.options.progress.lock().step = step.into();
    }

    fn report_skipped(&mut self, what: &str) {
        add_report_line(&mut self.report.missed, what);
    }

    fn count_read(&mut self, bytes: u64) {
        self.report.read += bytes;
        self.options.progress.lock().bytes += bytes;
    }

    /// Removes a file from the backup target. Fails if this run has lost the fencing token to a
    /// newer run, because that run might depend on the file.
    async fn remove(&mut self, path: &str) -> Result<()> {
        self.repository.check_token(self.token).await?;
        self.repository.remove(path).await
    }

    async fn create_point(&mut self, cluster: u128) -> Result<()> {
        self.repair_points().await?;
        let PointCensus { summaries, newest: before, missing } =
            PointCensus::take(self.repository, self.options, self.options.last_point).await?;
        self.report_missing_points(&missing).await?;
        let latest_packs =
            summaries.last().map(|summary| summary.packs.clone()).unwrap_or_default();
        let inventory =
            self.repair_packs(&prune::referenced_packs(&summaries), &latest_packs).await?;
        self.set_step("saving");
        let (directory, unread) = self.save_directory().await?;
        // A restore point that another cluster wrote cannot be the baseline for an incremental
        // backup, because its modseqs are not comparable with those of this cluster.
        let mailboxes =
            self.save_mailboxes(before.as_deref().filter(|one| one.cluster == cluster)).await?;
        unread.iter().for_each(|error| self.report_skipped(&error.to_string()));
        self.packer.flush().await?;
        self.set_step("checking");
        let at = self.options.header.at;
        let last =
            self.repository.point_files().await?.into_keys().max().max(self.options.last_point);
        let counted = || mailboxes.iter().filter(|one| !one.id.is_migration_state());
        let info = RestorePointInfo {
            id: at.0.max(last.map_or(0, |last| last + 1)),
            at,
            mailboxes: counted().count() as u64,
            messages: counted().map(|one| one.messages).sum(),
            bytes: counted().map(|one| one.bytes).sum(),
            complete: self.report.missed.is_empty(),
        };
        let all = summaries.iter().map(|one| &one.info).chain([&info]);
        let mut earlier: Vec<_> = all.map(|one| (one.id, one.at, one.complete)).collect();
        // The new restore point lists the earlier ones that should exist. Those that expire in this
        // run are left out, so that they are not reported as missing if the retention is extended
        // later.
        let kept = self.options.retention.points_to_keep(&earlier, self.options.zone);
        earlier.retain(|one| one.0 != info.id && kept.contains(&one.0));
        let header = self.options.header.clone();
        let point =
            RestorePoint { info: info.clone(), mailboxes, cluster, header, directory, earlier };
        self.verify_packs(&point, &inventory).await?;
        self.report.sent += self.repository.write_point(point, self.packer.compression).await?;
        self.report.point = Some(info);
        Ok(())
    }

    /// Verifies that all packs of the restore point exist, and that no file that the run relied on
    /// has disappeared.
    async fn verify_packs(&mut self, point: &RestorePoint, before: &PackInventory) -> Result<()> {
        let now = self.repository.inventory().await?;
        self.repository.check_token(self.token).await?;
        for pack in point.packs() {
            let has_all =
                before.files_of(pack).iter().all(|file| now.files_of(pack).contains(file));
            let is_intact =
                has_all && !now.files_of(pack).is_empty() && !now.wrong_size.contains(&pack);
            // The damaged packs of a mailbox that could not be read from its store were not
            // repaired, so an incomplete restore point may still refer to them.
            let is_expected = !point.info.complete && self.damaged.contains(&pack);
            if !is_intact && !is_expected {
                self.repository.record_damage(pack);
                let text = format!("{} disappeared during the backup", pack.display_path());
                return Err(BackupError::Unavailable(text));
            }
        }
        Ok(())
    }

    async fn finish(&mut self) -> Result<()> {
        self.set_step("cleaning up");
        for pack in self.damaged.clone() {
            // A repair can leave a pack spread over extra files. They are merged, so that a listing
            // of the target is enough to detect the loss of one of the pack's files.
            if self.repository.files_of(pack, true).await?.len() > pack.copies() {
                self.rewrite(pack, |_| true).await?;
            }
            if self.report.missed.is_empty() {
                self.repository.clear_damage_mark(pack).await?;
            }
        }
        let pruned = self.prune().await;
        self.repository.report_damage().await.and(pruned)
    }

    /// Saves the directory with the queue; see [`copy_directory`].
    async fn save_directory(&mut self) -> Result<(Vec<BlobAddress>, Vec<BackupError>)> {
        let copy = self.options.folder.join("directory.copy");
        let (mut file, unread) =
            copy_directory(self.options.parts, self.options.tracking, copy).await?;
        let mut parts = Vec::new();
        loop {
            let mut part = Vec::new();
            if (&mut file).take(DIRECTORY_CHUNK_SIZE).read_to_end(&mut part).await? == 0 {
                return Ok((parts, unread));
            }
            parts.push(self.packer.add_manifest(&Bytes::from(part)).await?);
        }
    }

    /// Saves all mailboxes. An unreadable mailbox is carried over from the previous restore point,
    /// so that one unavailable store does not prevent the backup of the others.
    async fn save_mailboxes(&mut self, before: Option<&RestorePoint>) -> Result<Vec<SavedMailbox>> {
        let parts = self.options.parts;
        let before = before.into_iter().flat_map(|point| &point.mailboxes);
        let before: HashMap<_, _> = before.map(|one| (one.id, one)).collect();
        let (all, list_error) = mailboxes::list(parts).await;
        self.options.progress.lock().mailboxes = all.len() as u64;
        let (mut saved, mut unavailable) = (Vec::new(), HashSet::new());
        for one in &all {
            let source = MailboxReader::new(&parts.stores, &parts.env, one.id, one.store);
            let before = before.get(&one.id).copied();
            let done = match unavailable.contains(&source.store())
                && !parts.stores.is_reachable(source.store())
            {
                true => Err(BackupError::unavailable("the mailbox's store is not responding")),
                false => self.save_mailbox(&source, &one.owner, before).await,
            };
            self.report.questions += source.requests.load(Ordering::Relaxed);
            match done {
                Ok(done) => saved.extend(done),
                Err(BackupError::Unavailable(reason)) => {
                    unavailable.insert(source.store());
                    self.report_skipped(&format!("{}: {reason}", one.owner.label()));
                    saved.extend(before.cloned());
                }
                Err(error) => return Err(error),
            }
            self.options.progress.lock().done += 1;
        }
        // A ledger would be ahead of a mailbox that was carried over.
        saved.retain(|one| unavailable.is_empty() || one.owner.kind != OwnerKind::MigrationLedger);
        if let Some(error) = list_error {
            self.report_skipped(&error.to_string());
            let volumes = before.into_values().filter(|one| one.owner.kind == OwnerKind::Archive);
            saved.extend(volumes.cloned());
        }
        Ok(saved)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{
        repository::keys::RepositoryKey,
        testing::{FaultyTarget, PASSPHRASE},
    };

    #[tokio::test(start_paused = true)]
    async fn silent_destination_is_given_up_after_the_stated_time() {
        let (target, key) = (Arc::new(FaultyTarget::default()), RepositoryKey::random());
        target.0.lock().is_silent = true;
        let wrapped = key.wrap(PASSPHRASE, 1).await.unwrap();
        let start = tokio::time::Instant::now();
        let error = first_contact(&Repository::new(target, key), &wrapped).await.unwrap_err();
        let waited = format!("not responded for {} seconds", start.elapsed().as_secs());
        assert!(error.to_string().contains(&waited), "{error}");
    }
}
