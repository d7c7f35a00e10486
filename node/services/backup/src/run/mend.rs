//! Checks the target before a backup and repairs missing or damaged files.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use futures_util::stream::{self, StreamExt, TryStreamExt};
use posthouse_store::BodyHash;

use super::Run;
use crate::{
    Result,
    repository::{
        pack::{PackFile, PackId},
        packs::{AT_ONCE, Inventory},
    },
    views::note,
};

/// The number of whole files that are read concurrently.
const WHOLE: usize = 2;

impl Run<'_> {
    /// Restores the second copy of each restore point that has lost one.
    pub(super) async fn mend_points(&mut self) -> Result<()> {
        let files = self.repository.point_files().await?;
        let newest = files.last_key_value().map(|(id, _)| *id);
        for (id, _) in files.iter().filter(|(id, is_twice)| !**is_twice || Some(**id) == newest) {
            for path in self.repository.check_point(*id, true).await? {
                // A newer restore point was still being written when its run was interrupted, which
                // is not damage.
                if Some(*id) <= self.order.last_point {
                    note(&mut self.report.damaged, &path);
                }
            }
        }
        Ok(())
    }

    /// Reports the expected restore points that are missing. The same cause may have overwritten
    /// packs, which a listing does not reveal, so all pack indexes are read again.
    pub(super) async fn miss_points(&mut self, missing: &[u64]) -> Result<()> {
        for id in missing {
            note(&mut self.report.damaged, &format!("points/{id}-*"));
        }
        self.misses_points = !missing.is_empty();
        if self.misses_points {
            self.packer.known.only(Vec::new()).await?;
        }
        Ok(())
    }

    /// Finds damaged packs, salvages their intact blobs and updates the deduplication index.
    /// `needed` holds the packs that any restore point refers to.
    pub(super) async fn survey(
        &mut self,
        needed: &BTreeSet<PackId>,
        by_last: &[PackId],
    ) -> Result<Inventory> {
        let inventory = self.repository.inventory().await?;
        let marked = self.repository.marked().await?;
        let lacks = |pack: &&PackId| inventory.of(**pack).len() < pack.copies();
        let has_some = |pack: &&PackId| !inventory.of(**pack).is_empty();
        let mut hurt: BTreeSet<_> = by_last.iter().filter(lacks).copied().collect();
        hurt.extend(needed.iter().filter(lacks).filter(has_some));
        hurt.extend(marked.iter().chain(&inventory.misshapen).chain(&self.repository.damage()));
        // A pack that no restore point refers to may never have been verified after its upload.
        hurt.extend(self.learn(&inventory, |pack| !needed.contains(&pack)).await?);
        let mut changed = false;
        for pack in hurt.iter().copied() {
            if needed.contains(&pack) {
                note(&mut self.report.damaged, &pack.shown());
            }
            // The marker is written first, because nothing else identifies a half-repaired pack as
            // damaged.
            if !marked.contains(&pack) {
                self.repository.mark(pack).await?;
            }
            self.rewrite(pack, |_| true).await?;
            self.packer.known.forget(pack).await?;
            changed = true;
        }
        for (pack, files) in &inventory.packs {
            if files.len() != pack.copies() && !hurt.contains(pack) {
                self.rewrite(*pack, |_| true).await?;
                changed = true;
            }
        }
        let inventory = if changed { self.repository.inventory().await? } else { inventory };
        if changed {
            self.learn(&inventory, |pack| hurt.contains(&pack)).await?;
        }
        self.hurt = hurt;
        Ok(inventory)
    }

    /// Indexes the files that this node does not know yet. Suspect packs are read in full, and only
    /// the pack index is read from the others. Returns the damaged packs.
    async fn learn(
        &mut self,
        inventory: &Inventory,
        doubted: impl Fn(PackId) -> bool,
    ) -> Result<BTreeSet<PackId>> {
        let (repository, known) = (self.repository.clone(), self.packer.known.clone());
        let unknown = known.only(inventory.files().collect()).await?;
        let (wholly, by_table): (Vec<_>, Vec<_>) =
            unknown.into_iter().partition(|one| doubted(one.pack));
        let mut bad = BTreeSet::new();
        for (files, is_doubted, at_once) in [(wholly, true, WHOLE), (by_table, false, AT_ONCE)] {
            let repository = &repository;
            let read = |file: PackFile| async move {
                let (hashes, is_whole): (Vec<BodyHash>, bool) = if is_doubted {
                    let (blobs, is_whole) = repository.read_all(file).await?;
                    (blobs.into_iter().map(|(hash, _)| hash).collect(), is_whole)
                } else {
                    let table = repository.table(file).await?;
                    (
                        table.iter().flat_map(|table| table.keys().copied()).collect(),
                        table.is_some(),
                    )
                };
                Result::<_>::Ok((file, hashes, is_whole))
            };
            let mut read = stream::iter(files).map(read).buffer_unordered(at_once);
            while let Some((file, hashes, is_whole)) = read.try_next().await? {
                match is_whole {
                    true => known.add(file, hashes).await?,
                    false => drop(bad.insert(file.pack)),
                }
            }
        }
        Ok(bad)
    }

    /// Rewrites a pack with the intact, wanted blobs from all its files, and then deletes those
    /// files. A file that the target fails to read is kept, because the error may be transient.
    pub(super) async fn rewrite(
        &mut self,
        pack: PackId,
        is_wanted: impl Fn(&BodyHash) -> bool,
    ) -> Result<()> {
        let (mut blobs, mut old, mut seen) = (Vec::new(), BTreeMap::new(), HashSet::new());
        for file in self.repository.files_of(pack, true).await? {
            let (whole, is_all) = self.repository.read_all(file).await?;
            let has_given = is_all || self.repository.gives(&file.path(), file.size).await;
            // If a second read yields more intact blobs, the file has not been fully salvaged.
            let is_saved = is_all
                || (has_given && self.repository.read_all(file).await?.0.len() <= whole.len());
            blobs.extend(
                whole.into_iter().filter(|(hash, _)| is_wanted(hash) && seen.insert(*hash)),
            );
            old.insert(file.path(), is_saved);
        }
        if !blobs.is_empty() {
            self.packer.send(pack, blobs).await?;
            self.packer.wait().await?;
        }
        for (path, _) in old.into_iter().filter(|(_, is_saved)| *is_saved) {
            self.remove(&path).await?;
        }
        Ok(())
    }
}
