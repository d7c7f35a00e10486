//! Recognises mail that was imported from a PST file in another form. There are two such forms:
//! readpst's conversion of a message that is now converted from its MAPI properties, and meeting
//! mail that earlier releases stored with readpst's random values.

use std::collections::{HashMap, HashSet};

use posthouse_import::files::{is_pst_folder, pst_copies, pst_meetings};
use posthouse_store::FolderId;

use super::{FolderSync, MailImporter};
use crate::{
    ledger::{ShortHash, hash, shorten},
    target::{RunError, split_refusal},
};

/// The messages from readpst that no item of the source accounts for. They are loaded on first use.
#[derive(Default)]
pub(super) struct EarlierCopies {
    /// The local folder and the stored hash of each copy, by the hash of its normalised form and by
    /// that of its identity.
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
        let keys = if is_pst_folder(sync.folder) {
            pst_copies::identities(message).iter().map(|it| hash(it.as_bytes())).collect()
        } else if pst_meetings::is_meeting(message) {
            vec![own]
        } else {
            return Ok(vec![own]);
        };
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
        let copies = keys.iter().filter_map(|key| self.earlier_copies.by_hash.get(key));
        let mut copies: Vec<_> = copies.flatten().copied().collect();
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
            let Ok(body) = split_refusal(target.client().body(item.body).await)? else { continue };
            let identity = pst_copies::identity_of_copy(&body).map(|it| hash(it.as_bytes()));
            let normalized =
                pst_meetings::is_meeting(&body).then(|| hash(&pst_meetings::normalize(body)));
            for key in identity.into_iter().chain(normalized) {
                let copies = self.earlier_copies.by_hash.entry(key).or_default();
                copies.push((folder, shorten(item.body)));
            }
        }
        Ok(())
    }
}
