//! Renews the synchronisation states of stores that have lost changes. A request is a file named
//! `STORE-ID`, so it survives a restart and waits for the store.

use std::{fs, io, path::PathBuf};

use anyhow::Result;
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_datadir::{DataDirectory, write_file};
use posthouse_directory::{Actor, Change, ClockStatus, Feature};
use posthouse_jobs::NodeState;
use posthouse_store::{RequestId, Store, proposed_at};
use uuid::Uuid;

use crate::replica_removal::{file_names, sync_directory};

/// Marks a request that lacks only its audit entry, for example because the directory has diverged.
const APPLIED_EXTENSION: &str = "applied";
/// Keeps a wrong clock from using up the UIDs.
const MAX_DOWNTIME_MILLIS: u64 = 30 * 24 * 3_600_000;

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

/// How long each local store has been closed. A restored disk looks like a node that was off.
#[derive(Clone)]
pub struct Downtimes {
    at_start: ClockStatus,
    /// Records the time up to which numbers have been skipped. A lost history that skipped a period
    /// twice would get ahead of the restored one.
    file: PathBuf,
    last_activity: Vec<(GroupId, Timestamp)>,
}

impl Downtimes {
    /// `at_start` must be read before the directory catches up.
    pub(crate) fn new(layout: &DataDirectory, at_start: ClockStatus) -> Self {
        Self { at_start, file: layout.last_skip(), last_activity: Vec::new() }
    }

    /// Must precede the store's first command.
    pub(crate) async fn measure(&mut self, store: &Store) {
        let Ok(end) = store.group().log_end().await else { return };
        let last = match end.command.as_deref().and_then(proposed_at) {
            Some(last) => last,
            None if store.group().status().checkpoint == 0 => return,
            // A clean stop purges the log.
            None => self.at_start.guarded_time(),
        };
        self.last_activity.push((store.id(), last));
    }

    /// Makes the stores that only this node decides skip the numbers that they may have assigned in
    /// that time. This must run before clients connect.
    pub async fn skip(&self, parts: &NodeState) -> Result<()> {
        if !parts.directory.supports(Feature::DowntimeSkip) {
            return Ok(());
        }
        let (file, now) = (self.file.clone(), self.at_start.clock.0);
        let skipped =
            tokio::fs::read(&file).await.ok().and_then(|json| serde_json::from_slice(&json).ok());
        let mut outcome = Ok(());
        for store in stores_decided_here(parts).filter(|one| one.group().failure().is_none()) {
            if let Some(&(id, last)) = self.last_activity.iter().find(|one| one.0 == store.id()) {
                let millis =
                    now.saturating_sub(last.0.max(skipped.unwrap_or(0))).min(MAX_DOWNTIME_MILLIS);
                outcome = outcome.and(parts.stores.skip_downtime(id, millis).await);
            }
        }
        outcome?;
        tokio::task::spawn_blocking(move || write_file(&file, now.to_string().as_bytes(), true))
            .await?
    }
}

/// Returns the stores of which this node is the only voter. Other voters would still have what a
/// replica has lost.
pub(crate) fn stores_decided_here(parts: &NodeState) -> impl Iterator<Item = Store> {
    parts.stores.local().into_iter().filter(Store::is_sole_voter)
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
