//! Pruning. Expired restore points are deleted first, and then the packs that only they referred
//! to. An interruption therefore leaves extra files, never missing ones.

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    sync::Arc,
};

use posthouse_remote_storage::Fault;

use super::{Order, Run};
use crate::{
    Address, BackupError, Point, Repository, Result, SavedItem,
    repository::{Head, pack::PackId, point::MailboxList},
};

/// A pack is rewritten when less than this percentage of it is still referenced.
const WORTH: u64 = 75;
/// The number of bytes that a blob occupies in a pack in addition to its content.
const BESIDES: u64 = 64;

/// Returns the packs that these restore points refer to.
pub(super) fn needed(heads: &[Head]) -> BTreeSet<PackId> {
    heads.iter().flat_map(|head| head.packs.iter().copied()).collect()
}

/// The restore points on a target, compared with those that should exist.
pub(super) struct Census {
    /// The readable restore points, oldest first.
    pub(super) heads: Vec<Head>,
    pub(super) newest: Option<Arc<Point>>,
    /// The restore points that have not expired but are missing or damaged.
    pub(super) missing: Vec<u64>,
}

impl Census {
    /// Lists and checks the restore points. `last` is the newest one known to have been written.
    /// Fails if the listing omits a restore point that exists, because its packs would be treated
    /// as unreferenced.
    pub(super) async fn take(
        repository: &Repository,
        order: &Order<'_>,
        last: Option<u64>,
    ) -> Result<Self> {
        let (mut heads, mut newest) = (repository.heads().await?, None);
        // Summaries are cached, so their files may have been damaged since they were read.
        while newest.is_none()
            && let Some(id) = heads.last().map(|head| head.info.id)
        {
            match repository.point(id).await {
                Ok(point) => newest = Some(point),
                Err(BackupError::Lost(_) | BackupError::NoSuch(_)) => drop(heads.pop()),
                Err(error) => return Err(error),
            }
        }
        let mut expected = BTreeSet::new();
        if let Some(Point { info, earlier, .. }) = newest.as_deref() {
            let all = [earlier.as_slice(), &[(info.id, info.at, info.complete)]].concat();
            expected = order.retention.kept(&all, order.zone);
        }
        expected.extend(last.filter(|last| Some(last) > expected.last()));
        expected.retain(|id| heads.iter().all(|head| head.info.id != *id));
        for id in &expected {
            if repository.check_point(*id, false).await?.len() < 2 {
                let text = format!("the place has points/{id}-*, but does not list it");
                return Err(Fault::Failed.of(text).into());
            }
        }
        Ok(Self { heads, newest, missing: expected.into_iter().collect() })
    }
}

/// Deletes the expired restore points, except those in use by a restore. Returns the remaining
/// ones, the number deleted, and the packs that the deleted ones referred to.
pub(super) async fn expire(
    repository: &Repository,
    order: &Order<'_>,
    heads: Vec<Head>,
) -> Result<(Vec<Head>, u64, BTreeSet<PackId>)> {
    let all: Vec<_> =
        heads.iter().map(|one| (one.info.id, one.info.at, one.info.complete)).collect();
    let mut kept = order.retention.kept(&all, order.zone);
    kept.extend(crate::restore::points_in_use(&order.parts.directory, order.plan));
    let (stay, go): (Vec<_>, Vec<_>) =
        heads.into_iter().partition(|one| kept.contains(&one.info.id));
    for head in &go {
        repository.remove_point(head.info.id).await?;
    }
    Ok((stay, go.len() as u64, needed(&go)))
}

/// A Bloom filter of the referenced blobs, with 32 bits per blob. It has false positives but no
/// false negatives.
struct Marks(Vec<u64>);

impl Marks {
    fn place(&self, Address { pack, hash }: Address) -> (usize, u64) {
        let number = hash.0.first_chunk().map_or(0, |first| u64::from_le_bytes(*first)) ^ pack.0;
        ((number >> 6) as usize % self.0.len(), 1 << (number & 63))
    }

    fn has(&self, address: Address) -> bool {
        let (word, bit) = self.place(address);
        self.0[word] & bit != 0
    }

    /// Adds a blob and returns whether it was new.
    fn set(&mut self, address: Address) -> bool {
        let ((word, bit), is_new) = (self.place(address), !self.has(address));
        self.0[word] |= bit;
        is_new
    }
}

/// The blobs that any restore point refers to.
struct Needs {
    marks: Marks,
    /// The approximate number of referenced bytes in each pack.
    bytes: HashMap<PackId, u64>,
    lists: HashSet<Address>,
    /// The packs whose usage is unknown because a manifest is lost.
    spared: HashSet<PackId>,
}

impl Needs {
    fn add(&mut self, address: Address, bytes: u64) {
        if self.marks.set(address) {
            *self.bytes.entry(address.pack).or_default() += bytes + BESIDES;
        }
    }

    /// Reads and marks a manifest, or returns an empty one if it was already visited. `packs` are
    /// the packs that it refers to.
    async fn list<T: serde::de::DeserializeOwned + Default>(
        &mut self,
        repository: &Repository,
        list: Address,
        packs: &[PackId],
    ) -> Result<T> {
        if !self.lists.insert(list) {
            return Ok(T::default());
        }
        match repository.body(list).await {
            Ok(bytes) => {
                self.add(list, bytes.len() as u64);
                crate::repository::point::decode(&bytes)
            }
            Err(BackupError::Lost(_)) => {
                self.spared.extend(packs);
                Ok(T::default())
            }
            Err(error) => Err(error),
        }
    }
}

impl Run<'_> {
    /// Deletes expired restore points and the leftovers of interrupted runs, after a restore point
    /// has been written.
    pub(super) async fn prune(&mut self) -> Result<()> {
        self.repository.check_turn(self.turn).await?;
        let written = self.report.point.as_ref().map(|point| point.id);
        let Census { heads, missing, .. } =
            Census::take(self.repository, self.order, written).await?;
        if let Some(id) = missing.first() {
            let text = format!("points/{id}-* has gone while the backup was made");
            return Err(BackupError::Unavailable(text));
        }
        let (heads, removed, _) = expire(self.repository, self.order, heads).await?;
        self.report.removed += removed;
        let (needed, inventory) = (needed(&heads), self.repository.inventory().await?);
        let lacks = |head: &&Head| head.packs.iter().any(|pack| inventory.of(*pack).is_empty());
        self.report.lacking = heads.iter().filter(lacks).map(|head| head.info.id).collect();
        // A missing restore point may reappear or be copied back, so its packs are kept until the
        // next run.
        if self.misses_points {
            self.report.stored = inventory.files().map(|file| file.size).sum();
            return self.repository.clear_up(self.turn).await;
        }
        // A restore point with both copies damaged is deleted once all older ones have expired.
        let oldest = heads.first().map(|head| head.info.id);
        for id in self.repository.point_files().await?.into_keys().filter(|id| Some(*id) < oldest) {
            self.repository.remove_point(id).await?;
        }
        let unneeded = inventory.files().filter(|file| !needed.contains(&file.pack));
        let unneeded: Vec<_> = unneeded.map(|file| file.path()).collect();
        for path in unneeded.iter().chain(&inventory.unfinished) {
            self.remove(path).await?;
        }
        self.repository.clear_up(self.turn).await?;
        let sizes = inventory.files().filter(|file| needed.contains(&file.pack));
        self.report.stored = sizes.map(|file| file.size).sum();
        if self.order.may_thin && self.report.removed > 0 {
            self.step("making room");
            self.thin(&heads).await?;
            self.report.stored =
                self.repository.inventory().await?.files().map(|one| one.size).sum();
            self.has_thinned = true;
        }
        Ok(())
    }

    /// Reads each manifest of each restore point once, and rewrites the packs that hold much
    /// unreferenced data.
    async fn thin(&mut self, heads: &[Head]) -> Result<()> {
        let most = heads.iter().map(|head| head.info.messages).max().unwrap_or(0);
        let marks = Marks(vec![0; most as usize / 2 + (1 << 16)]);
        let (bytes, lists, spared) = Default::default();
        let (mut needs, repository) = (Needs { marks, bytes, lists, spared }, self.repository);
        for head in heads {
            let point = repository.point(head.info.id).await?;
            for part in &point.directory {
                // The chunk's size is unknown here. An underestimate only causes the pack to be
                // examined.
                needs.add(*part, 0);
            }
            for mailbox in &point.mailboxes {
                let MailboxList { folders, trail } =
                    needs.list(repository, mailbox.list, &mailbox.packs).await?;
                trail.iter().for_each(|part| needs.add(part.list, 0));
                for piece in folders.iter().flat_map(|folder| &folder.pieces) {
                    for one in
                        needs.list::<Vec<SavedItem>>(repository, piece.list, &piece.packs).await?
                    {
                        needs.add(one.address(), u64::from(one.item.size));
                    }
                }
            }
        }
        let is_thin = |bytes: u64, of: u64| bytes * 100 < of * WORTH;
        for (pack, files) in repository.inventory().await?.packs {
            let bytes = needs.bytes.get(&pack).copied().unwrap_or(0);
            let Some(file) = files.first().filter(|file| is_thin(bytes, file.size)) else {
                continue;
            };
            if needs.spared.contains(&pack) || repository.damage().contains(&pack) {
                continue;
            }
            let Some(table) = repository.table(*file).await? else { continue };
            let is_needed = |hash: &_| needs.marks.has(Address { pack, hash: *hash });
            let needed = table.iter().filter(|(hash, _)| is_needed(hash));
            let bytes = needed.map(|(_, at)| at.end - at.start).sum();
            if is_thin(bytes, file.size - file.table) && repository.read_all(*file).await?.1 {
                self.rewrite(pack, is_needed).await?;
            }
        }
        self.packer.known.sweep().await
    }
}
