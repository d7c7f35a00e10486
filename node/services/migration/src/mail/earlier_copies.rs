//! Recognises the meeting mail that earlier releases imported from PST files. They stored it with
//! readpst's random values, so its hash matches only after the stored copy has been normalised.

use std::collections::{HashMap, HashSet};

use posthouse_import::files::pst_meetings;
use posthouse_store::FolderId;

use super::{FolderSync, MailImporter};
use crate::{
    ledger::{ShortHash, hash, shorten},
    target::{RunError, split_refusal},
};

/// The local meeting messages that no item of the source accounts for. They are loaded on first use.
#[derive(Default)]
pub(super) struct EarlierCopies {
    /// The local folder and the stored hash of each copy, by the hash of its normalised form.
    by_hash: HashMap<ShortHash, Vec<(u64, ShortHash)>>,
    /// The target folders whose unmatched messages have been examined.
    targets: HashSet<u64>,
}

impl MailImporter<'_> {
    /// Returns the hashes under which a fetched message may already be stored, best match first.
    pub(super) async fn stored_hashes(
        &mut self,
        sync: &FolderSync<'_>,
        message: &[u8],
        own: ShortHash,
    ) -> Result<Vec<ShortHash>, RunError> {
        if !pst_meetings::is_meeting(message) {
            return Ok(vec![own]);
        }
        let target = self.target_folder(sync).await?.id.0;
        if self.earlier_copies.targets.is_empty() {
            // The user may have moved a copy to any folder.
            let missing = self.missing.keys().copied().collect();
            let folders: Vec<u64> = self.local_folders.keys().copied().collect();
            for folder in folders {
                self.find_earlier_copies(folder, &missing).await?;
            }
        }
        if self.earlier_copies.targets.insert(target) {
            let unmatched = self.unmatched_messages(target).await?.keys().copied().collect();
            self.find_earlier_copies(target, &unmatched).await?;
        }
        let mut copies = self.earlier_copies.by_hash.get(&own).cloned().unwrap_or_default();
        // Surplus copies count as deleted in the source, so the one that is in place must match.
        copies.sort_by_key(|(folder, _)| *folder != target);
        Ok([own].into_iter().chain(copies.into_iter().map(|(_, stored)| stored)).collect())
    }

    async fn find_earlier_copies(
        &mut self,
        folder: u64,
        candidates: &HashSet<ShortHash>,
    ) -> Result<(), RunError> {
        if candidates.is_empty() {
            return Ok(());
        }
        let target = &self.source_run.run.target;
        let uids = target.uids(FolderId(folder)).await?;
        let mut items = target.items(FolderId(folder), &uids).await?;
        items.retain(|item| candidates.contains(&shorten(item.body)));
        for item in items {
            if let Ok(body) = split_refusal(target.client().body(item.body).await)?
                && pst_meetings::is_meeting(&body)
            {
                let normalized = hash(&pst_meetings::normalize(body));
                let copies = self.earlier_copies.by_hash.entry(normalized).or_default();
                copies.push((folder, shorten(item.body)));
            }
        }
        Ok(())
    }
}
