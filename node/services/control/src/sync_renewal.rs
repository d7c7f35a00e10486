//! Renews the synchronisation states of stores that have lost changes. A request is a file named
//! `STORE-ID`, so it survives a restart and waits for the store.

use std::{fs, io, path::PathBuf};

use anyhow::Result;
use posthouse_cluster::GroupId;
use posthouse_datadir::{DataDirectory, write_file};
use posthouse_directory::{Actor, Change};
use posthouse_jobs::NodeState;
use posthouse_store::RequestId;
use uuid::Uuid;

use crate::replica_removal::{file_names, sync_directory};

/// Marks a request that lacks only its audit entry, for example because the directory has diverged.
const APPLIED_EXTENSION: &str = "applied";

/// A renewal that has not finished.
pub(crate) struct PendingRenewal {
    pub(crate) store: GroupId,
    pub(crate) is_applied: bool,
    id: RequestId,
    file: PathBuf,
}

/// Durably records that the synchronisation states of a store must be renewed.
pub(crate) async fn request(layout: &DataDirectory, store: GroupId) -> Result<()> {
    let layout = layout.clone();
    let write = move || {
        fs::create_dir_all(layout.renewals())?;
        sync_directory(&layout.data)?;
        write_file(&layout.renewals().join(format!("{}-{}", store.0, Uuid::new_v4())), b"", true)
    };
    tokio::task::spawn_blocking(write).await?
}

pub(crate) fn pending(layout: &DataDirectory) -> io::Result<Vec<PendingRenewal>> {
    let from_name = |name: &String| {
        let (stem, extension) = name.split_once('.').unwrap_or((name, ""));
        let (store, id) = stem.split_once('-')?;
        let is_applied = extension == APPLIED_EXTENSION;
        // A file with another extension is still being written.
        (is_applied || extension.is_empty()).then_some(PendingRenewal {
            is_applied,
            store: GroupId(store.parse().ok()?),
            id: RequestId(Uuid::parse_str(id).ok()?.as_u128()),
            file: layout.renewals().join(name),
        })
    };
    Ok(file_names(&layout.renewals())?.iter().filter_map(from_name).collect())
}

/// Attempts all pending renewals, and returns the first error.
pub(crate) async fn run_pending(layout: &DataDirectory, parts: &NodeState) -> Result<()> {
    let mut outcome = Ok(());
    for renewal in pending(layout)? {
        outcome = outcome.and(renewal.run(parts).await);
    }
    outcome
}

impl PendingRenewal {
    async fn run(mut self, parts: &NodeState) -> Result<()> {
        let exists =
            || parts.stores.all().contains(&self.store) && !parts.stores.is_lost(self.store);
        if !exists() {
            // A directory that is being refilled may not list the store yet.
            parts.directory.group().read_barrier().await?;
        }
        if exists() {
            if !self.is_applied {
                parts.stores.renew_sync_states(self.store, self.id).await?;
                let applied = self.file.with_extension(APPLIED_EXTENSION);
                tokio::fs::rename(&self.file, &applied).await?;
                self.file = applied;
            }
            let text = format!("renewed the synchronisation states of store {}", self.store.0);
            parts.directory.change(actor(), Change::Audit(text)).await?;
        }
        Ok(tokio::fs::remove_file(self.file).await?)
    }
}

/// Returns the author of audit entries about lost changes.
pub(crate) fn actor() -> Actor {
    Actor::System("data loss detection".into())
}
