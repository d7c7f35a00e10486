//! Restores the items that only a diverged replica has.
//!
//! The restore compares the replica with the current data and adds what is missing, so it can be
//! repeated after an interruption. It does not replay flags, moves or deletions.

mod archive;
mod documents;
mod mailbox;
mod queue;

use std::path::PathBuf;

use posthouse_cluster::GroupId;
use posthouse_directory::{AccountId, BACKUP_FILE, Directory};
use posthouse_store::{BodyHash, DeliveryId, DetachedStore, MailboxId, StoreClient, Stores};
use serde::{Deserialize, Serialize};

use super::{RestoreError, saved_directory::SavedDirectory};
use crate::BackupError;

type Result<T> = std::result::Result<T, RestoreError>;

/// The number of problems that a report lists. The log has all of them.
const MAX_PROBLEMS: usize = 20;

/// The files of a diverged replica.
pub struct DivergedStore {
    pub store: GroupId,
    pub folder: PathBuf,
    /// The folders of diverged copies of the directory. They name the users that were lost too.
    pub directories: Vec<PathBuf>,
}

/// The result of a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DivergedReport {
    /// The number of restored items.
    pub restored: u64,
    /// What could not be restored, and why.
    pub problems: Vec<String>,
}

impl DivergedReport {
    /// Records the failure of one part, which does not stop the others.
    fn note(&mut self, part: &str, outcome: Result<()>) {
        let reason = match outcome {
            Ok(()) => return,
            Err(RestoreError::Folder(text) | RestoreError::Mailbox(text)) => text,
            Err(error) => BackupError::from(error).to_string(),
        };
        let problem = format!("{part}: {reason}");
        tracing::warn!(target: "warning", problem, "not restored from a diverged replica");
        if self.problems.len() < MAX_PROBLEMS && !self.problems.contains(&problem) {
            self.problems.push(problem);
        }
    }
}

impl DivergedStore {
    /// Adds the missing items to the cluster.
    pub async fn restore(self, directory: &Directory, stores: &Stores) -> DivergedReport {
        let mut report = DivergedReport::default();
        let outcome = self.run(directory, stores, &mut report).await;
        report.note("the diverged replica", outcome);
        report
    }

    async fn run(
        self,
        directory: &Directory,
        stores: &Stores,
        report: &mut DivergedReport,
    ) -> Result<()> {
        let copy = DetachedStore::open(directory.environment(), self.folder).await;
        let usable = stores.all().into_iter().filter(|store| !stores.is_lost(*store));
        let restore = Restore {
            directory,
            stores: stores.without_archiving(),
            store: usable.min_by_key(|store| *store != self.store).unwrap_or(self.store),
            copy: copy.map_err(BackupError::storage)?,
            lost_directories: crate::blocking(move || Ok(read_directories(&self.directories)))
                .await?,
        };
        for id in restore.copy.mailboxes().await.map_err(BackupError::storage)? {
            if id.is_archive() {
                let outcome = restore.archive_volume(id, report).await;
                report.note("the archive", outcome);
            } else if !id.is_migration_state() {
                let outcome = restore.mailbox(id, report).await;
                report.note(&restore.label(id), outcome);
                let outcome = restore.documents(id, report).await;
                report.note(&restore.label(id), outcome);
            }
        }
        let outcome = restore.queued_mail(report).await;
        report.note("the queue", outcome);
        restore.scheduled_mail(report).await
    }
}

/// Skips an unreadable copy. The mailboxes of its users are then reported as missing.
fn read_directories(folders: &[PathBuf]) -> Vec<SavedDirectory> {
    let read = |folder: &PathBuf| SavedDirectory::read(&folder.join(BACKUP_FILE), None).ok();
    folders.iter().filter_map(read).collect()
}

/// A running restore.
struct Restore<'a> {
    directory: &'a Directory,
    stores: Stores,
    /// The store that receives queued, scheduled and archived mail.
    store: GroupId,
    copy: DetachedStore,
    lost_directories: Vec<SavedDirectory>,
}

impl Restore<'_> {
    fn source(&self) -> StoreClient<'_> {
        StoreClient::new(&self.copy)
    }

    fn destination(&self) -> StoreClient<'_> {
        self.stores.in_store(self.store)
    }

    async fn has_body(&self, store: GroupId, body: BodyHash) -> Result<bool> {
        Ok(self.stores.in_store(store).missing_bodies(vec![body]).await?.is_empty())
    }

    /// Returns the address of a mailbox's owner, who may exist only in a diverged directory.
    fn address(&self, mailbox: MailboxId) -> Option<String> {
        let id = AccountId(mailbox.0);
        if let Some(account) = self.directory.account(id) {
            return self.directory.address_of(&account);
        }
        let lost = self.lost_directories.iter().find_map(|saved| saved.accounts.get(&id))?;
        let domain =
            self.directory.domains().into_iter().find(|domain| domain.id == lost.domain)?;
        Some(format!("{}@{}", lost.name, domain.name))
    }

    fn label(&self, mailbox: MailboxId) -> String {
        self.address(mailbox).unwrap_or_else(|| format!("mailbox {}", mailbox.0))
    }
}

/// Derives a delivery id that is the same when the restore is repeated.
fn derived_delivery(seed: &[u8]) -> DeliveryId {
    let mut id = [0; 16];
    blake3::Hasher::new().update(seed).finalize_xof().fill(&mut id);
    DeliveryId(u128::from_be_bytes(id))
}
