//! Checks the target before a backup and repairs missing or damaged files.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use futures_util::stream::{self, StreamExt, TryStreamExt};
use posthouse_store::BodyHash;

use super::BackupRun;
use crate::{
    Result,
    repository::{
        pack::{PackFile, PackId},
        packs::{CONCURRENT_REQUESTS, PackInventory},
    },
    views::add_report_line,
};

/// The number of whole files that are read concurrently.
const CONCURRENT_FULL_READS: usize = 2;

impl BackupRun<'_> {
    /// Restores the second copy of each restore point that has lost one.
    pub(super) async fn repair_points(&mut self) -> Result<()> {
        let files = self.repository.point_files().await?;
        let newest = files.last_key_value().map(|(id, _)| *id);
        for (id, has_both_copies) in &files {
            if *has_both_copies && Some(*id) != newest && !self.options.checks_all_points {
                continue;
            }
            for path in self.repository.check_point(*id, true).await? {
                // A restore point newer than `last_point` was still being written when its run was
                // interrupted, so its missing copy is not reported as damage.
                if Some(*id) <= self.options.last_point {
                    add_report_line(&mut self.report.damaged, &path);
                }
            }
        }
        Ok(())
    }

    /// Reports restore points that should exist but are missing. Whatever removed them may also
    /// have overwritten packs, which a listing does not reveal, so the deduplication index is
    /// cleared and all pack indexes are read again.
    pub(super) async fn report_missing_points(&mut self, missing: &[u64]) -> Result<()> {
        for id in missing {
            add_report_line(&mut self.report.damaged, &format!("points/{id}-*"));
        }
        self.has_missing_points = !missing.is_empty();
        if self.has_missing_points {
            self.packer.index.retain_files(Vec::new()).await?;
        }
        Ok(())
    }

    /// Finds damaged packs, salvages their intact blobs and updates the deduplication index.
    /// `needed` holds the packs that any restore point refers to.
    pub(super) async fn repair_packs(
        &mut self,
        needed: &BTreeSet<PackId>,
        latest_packs: &[PackId],
    ) -> Result<PackInventory> {
        let inventory = self.repository.inventory().await?;
        let marked = self.repository.marked_packs().await?;
        let lacks_copies = |pack: &&PackId| inventory.files_of(**pack).len() < pack.copies();
        let has_some = |pack: &&PackId| !inventory.files_of(**pack).is_empty();
        let mut damaged: BTreeSet<_> = latest_packs.iter().filter(lacks_copies).copied().collect();
        damaged.extend(needed.iter().filter(lacks_copies).filter(has_some));
        damaged.extend(
            marked.iter().chain(&inventory.wrong_size).chain(&self.repository.damaged_packs()),
        );
        // A pack that no restore point refers to may never have been verified after its upload, so
        // it is read in full before it is indexed.
        damaged.extend(self.index_new_files(&inventory, |pack| !needed.contains(&pack)).await?);
        let mut changed = false;
        for pack in damaged.iter().copied() {
            if needed.contains(&pack) {
                add_report_line(&mut self.report.damaged, &pack.display_path());
            }
            // The marker is written first, because nothing else identifies a half-repaired pack as
            // damaged.
            if !marked.contains(&pack) {
                self.repository.mark_damaged(pack).await?;
            }
            self.rewrite(pack, |_| true).await?;
            self.packer.index.remove_pack(pack).await?;
            changed = true;
        }
        for (pack, files) in &inventory.packs {
            if files.len() != pack.copies() && !damaged.contains(pack) {
                self.rewrite(*pack, |_| true).await?;
                changed = true;
            }
        }
        let inventory = if changed { self.repository.inventory().await? } else { inventory };
        if changed {
            self.index_new_files(&inventory, |pack| damaged.contains(&pack)).await?;
        }
        self.damaged = damaged;
        Ok(inventory)
    }

    /// Indexes the files that this node does not know yet. Suspect packs are read in full, and only
    /// the pack index is read from the others. Returns the damaged packs.
    async fn index_new_files(
        &mut self,
        inventory: &PackInventory,
        is_suspect: impl Fn(PackId) -> bool,
    ) -> Result<BTreeSet<PackId>> {
        let (repository, known) = (self.repository.clone(), self.packer.index.clone());
        let unknown = known.retain_files(inventory.files().collect()).await?;
        let (suspect, trusted): (Vec<_>, Vec<_>) =
            unknown.into_iter().partition(|one| is_suspect(one.pack));
        let mut bad = BTreeSet::new();
        for (files, read_fully, concurrency) in
            [(suspect, true, CONCURRENT_FULL_READS), (trusted, false, CONCURRENT_REQUESTS)]
        {
            let repository = &repository;
            let read = |file: PackFile| async move {
                let (hashes, is_intact): (Vec<BodyHash>, bool) = if read_fully {
                    let (blobs, is_intact) = repository.read_all(file).await?;
                    (blobs.into_iter().map(|(hash, _)| hash).collect(), is_intact)
                } else {
                    let index = repository.read_index(file).await?;
                    (
                        index.iter().flat_map(|index| index.keys().copied()).collect(),
                        index.is_some(),
                    )
                };
                Result::<_>::Ok((file, hashes, is_intact))
            };
            let mut read = stream::iter(files).map(read).buffer_unordered(concurrency);
            while let Some((file, hashes, is_intact)) = read.try_next().await? {
                match is_intact {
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
            let (intact, is_complete) = self.repository.read_all(file).await?;
            let is_readable =
                is_complete || self.repository.is_readable(&file.path(), file.size).await;
            // A damaged file is read twice. If the second read yields more intact blobs, the read
            // errors are transient and the file does not count as salvaged.
            let is_salvaged = is_complete
                || (is_readable && self.repository.read_all(file).await?.0.len() <= intact.len());
            blobs.extend(
                intact.into_iter().filter(|(hash, _)| is_wanted(hash) && seen.insert(*hash)),
            );
            old.insert(file.path(), is_salvaged);
        }
        if !blobs.is_empty() {
            self.packer.start_upload(pack, blobs).await?;
            self.packer.finish_upload().await?;
        }
        for (path, _) in old.into_iter().filter(|(_, is_salvaged)| *is_salvaged) {
            self.remove(&path).await?;
        }
        Ok(())
    }
}
