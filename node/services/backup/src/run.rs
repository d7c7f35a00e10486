//! One backup run: repairs damaged packs, saves new data, verifies the packs, writes the restore
//! point and prunes.

mod known;
pub(crate) mod label;
mod mend;
mod packer;
mod prune;
mod save;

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

use self::{known::Known, packer::Packer, prune::Census};
use crate::{
    Address, BackupError, Holder, Parts, Point, PointInfo, Progress, Repository, Result, Retention,
    RunReport, SavedMailbox,
    file::{Start, make::copy_directory},
    mailbox::Source,
    mailboxes,
    repository::{Turn, keys::Wrapped, pack::PackId, packs::Inventory},
    views::note,
};

/// The target size of a pack: large enough that 1 TB takes 65,000 files, and small enough to upload
/// again after a failure.
pub(crate) const PACK: usize = 16 << 20;
/// The size of a directory chunk. Chunks whose database pages are unchanged are not uploaded again.
const PART: u64 = 64 << 10;

/// The parameters of a backup run.
pub(crate) struct Order<'a> {
    pub(crate) parts: &'a Parts,
    pub(crate) plan: Uuid,
    pub(crate) start: Start,
    /// The wrapped key that the target should hold.
    pub(crate) wrapped: &'a Wrapped,
    /// The local directory for this node's cache of the repository.
    pub(crate) folder: &'a Path,
    pub(crate) retention: Retention,
    pub(crate) zone: &'a TimeZone,
    /// The newest restore point that the cluster knows of.
    pub(crate) last_point: Option<u64>,
    /// Whether the run may read all manifests to reclaim the space of individual messages.
    pub(crate) may_thin: bool,
    /// See [`PACK_SIZE`].
    pub(crate) pack: usize,
    pub(crate) progress: &'a Mutex<Progress>,
}

struct Run<'a> {
    order: &'a Order<'a>,
    repository: &'a Repository,
    turn: Turn,
    packer: Packer,
    /// The packs that may be missing blobs.
    hurt: BTreeSet<PackId>,
    report: &'a mut RunReport,
    has_thinned: bool,
    /// Whether an expected restore point could not be read.
    misses_points: bool,
}

/// Creates a restore point and returns whether packs were compacted. `report` records the progress
/// even if the run fails.
pub(crate) async fn run(
    repository: &Repository,
    order: &Order<'_>,
    report: &mut RunReport,
) -> Result<bool> {
    let cluster = order.parts.directory.cluster_id().unwrap_or_default();
    order.progress.lock().step = "looking at the place".into();
    let wrapped = repository.newest_key(order.wrapped).await?;
    repository.is_of(cluster).await?;
    // Expiry runs before anything is written, so that a shorter retention frees a full target.
    // Failures to delete are reported by the pruning after the backup.
    match make_room(repository, order).await {
        Ok(removed) => report.removed = removed,
        Err(error) => tracing::debug!(target: "debug", %error, "no room is made before a backup"),
    }
    let turn = repository.take_turn(cluster, false).await?;
    for path in repository.keep_key(&wrapped).await? {
        if order.last_point.is_some() {
            note(&mut report.damaged, &path);
        }
    }
    tokio::fs::create_dir_all(order.folder).await?;
    let packer = Packer::new(repository.clone(), Known::open(order.folder).await?, order.pack);
    let hurt = BTreeSet::new();
    let mut run = Run {
        order,
        repository,
        turn,
        packer,
        hurt,
        report,
        has_thinned: false,
        misses_points: false,
    };
    let made = run.make_point(cluster).await;
    if made.is_ok() {
        let tidied = run.finish().await;
        run.report.untidy = tidied.err().map(|error| error.to_string());
    }
    run.report.sent += run.packer.sent;
    made.map(|()| run.has_thinned)
}

/// Removes expired restore points and the packs that only they refer to. Packs uploaded by an
/// interrupted run are kept.
async fn make_room(repository: &Repository, order: &Order<'_>) -> Result<u64> {
    let heads = Census::take(repository, order, order.last_point).await?.heads;
    let (heads, removed, theirs) = prune::expire(repository, order, heads).await?;
    let theirs = &theirs - &prune::needed(&heads);
    for pack in theirs {
        for file in repository.files_of(pack, true).await? {
            repository.remove(&file.path()).await?;
        }
    }
    Ok(removed)
}

impl Run<'_> {
    fn step(&self, step: &str) {
        self.order.progress.lock().step = step.into();
    }

    fn miss(&mut self, what: &str) {
        note(&mut self.report.missed, what);
    }

    fn count_read(&mut self, bytes: u64) {
        self.report.read += bytes;
        self.order.progress.lock().bytes += bytes;
    }

    /// Removes a file if this run still holds the fencing token, since another run might otherwise
    /// depend on the file.
    async fn remove(&mut self, path: &str) -> Result<()> {
        self.repository.check_turn(self.turn).await?;
        self.repository.remove(path).await
    }

    async fn make_point(&mut self, cluster: u128) -> Result<()> {
        self.mend_points().await?;
        let Census { heads, newest: before, missing } =
            Census::take(self.repository, self.order, self.order.last_point).await?;
        self.miss_points(&missing).await?;
        let by_last = heads.last().map(|head| head.packs.clone()).unwrap_or_default();
        let inventory = self.survey(&prune::needed(&heads), &by_last).await?;
        self.step("saving");
        let directory = self.directory().await?;
        // The modseqs of another cluster's mailboxes are not comparable with those of this cluster.
        let mailboxes =
            self.mailboxes(before.as_deref().filter(|one| one.cluster == cluster)).await?;
        self.packer.flush().await?;
        self.step("checking");
        let at = self.order.start.at;
        let last =
            self.repository.point_files().await?.into_keys().max().max(self.order.last_point);
        let info = PointInfo {
            id: at.0.max(last.map_or(0, |last| last + 1)),
            at,
            mailboxes: mailboxes.len() as u64,
            messages: mailboxes.iter().map(|one| one.messages).sum(),
            bytes: mailboxes.iter().map(|one| one.bytes).sum(),
            complete: self.report.missed.is_empty(),
        };
        let all = heads.iter().map(|one| &one.info).chain([&info]);
        let mut earlier: Vec<_> = all.map(|one| (one.id, one.at, one.complete)).collect();
        // Points that expire now are omitted, so that they are not reported as missing if the
        // retention is extended later.
        let kept = self.order.retention.kept(&earlier, self.order.zone);
        earlier.retain(|one| one.0 != info.id && kept.contains(&one.0));
        let start = self.order.start.clone();
        let point = Point { info: info.clone(), mailboxes, cluster, start, directory, earlier };
        self.check(&point, &inventory).await?;
        self.report.sent += self.repository.write_point(point).await?;
        self.report.point = Some(info);
        Ok(())
    }

    /// Verifies that all packs of the restore point exist, and that no file that the run relied on
    /// has disappeared.
    async fn check(&mut self, point: &Point, before: &Inventory) -> Result<()> {
        let now = self.repository.inventory().await?;
        self.repository.check_turn(self.turn).await?;
        for pack in point.packs() {
            let has_all = before.of(pack).iter().all(|file| now.of(pack).contains(file));
            let is_whole = has_all && !now.of(pack).is_empty() && !now.misshapen.contains(&pack);
            // The packs of a mailbox that could not be read were not repaired either.
            let is_excused = !point.info.complete && self.hurt.contains(&pack);
            if !is_whole && !is_excused {
                self.repository.note_damage(pack);
                let text = format!("{} has gone while the backup was made", pack.shown());
                return Err(BackupError::Unavailable(text));
            }
        }
        Ok(())
    }

    async fn finish(&mut self) -> Result<()> {
        self.step("tidying up");
        for pack in self.hurt.clone() {
            // The pack is merged into one file again, so that a listing reveals its loss.
            if self.repository.files_of(pack, true).await?.len() > pack.copies() {
                self.rewrite(pack, |_| true).await?;
            }
            if self.report.missed.is_empty() {
                self.repository.unmark(pack).await?;
            }
        }
        let pruned = self.prune().await;
        self.repository.report_damage().await.and(pruned)
    }

    async fn directory(&mut self) -> Result<Vec<Address>> {
        let copy = self.order.folder.join("directory.copy");
        let (mut file, mut parts) = (copy_directory(self.order.parts, copy).await?, Vec::new());
        loop {
            let mut part = Vec::new();
            if (&mut file).take(PART).read_to_end(&mut part).await? == 0 {
                return Ok(parts);
            }
            parts.push(self.packer.list(&Bytes::from(part)).await?);
        }
    }

    /// Saves all mailboxes. An unreadable mailbox is carried over from the previous restore point,
    /// so that one unavailable store does not prevent the backup of the others.
    async fn mailboxes(&mut self, before: Option<&Point>) -> Result<Vec<SavedMailbox>> {
        let parts = self.order.parts;
        let before = before.into_iter().flat_map(|point| &point.mailboxes);
        let before: HashMap<_, _> = before.map(|one| (one.id, one)).collect();
        let (all, unlisted) = mailboxes::all(parts).await;
        self.order.progress.lock().mailboxes = all.len() as u64;
        let (mut saved, mut away) = (Vec::new(), HashSet::new());
        for one in &all {
            let source = Source::new(&parts.stores, &parts.env, one.id, one.store);
            let before = before.get(&one.id).copied();
            let done = match away.contains(&source.store()) && !parts.stores.answers(source.store())
            {
                true => Err(BackupError::unavailable("its store does not answer")),
                false => self.save(&source, &one.whose, before).await,
            };
            self.report.questions += source.questions.load(Ordering::Relaxed);
            match done {
                Ok(done) => saved.extend(done),
                Err(BackupError::Unavailable(why)) => {
                    away.insert(source.store());
                    self.miss(&format!("{}: {why}", one.whose.shown()));
                    saved.extend(before.cloned());
                }
                Err(error) => return Err(error),
            }
            self.order.progress.lock().done += 1;
        }
        if let Some(error) = unlisted {
            self.miss(&error.to_string());
            let volumes = before.into_values().filter(|one| one.whose.holder == Holder::Archive);
            saved.extend(volumes.cloned());
        }
        Ok(saved)
    }
}
