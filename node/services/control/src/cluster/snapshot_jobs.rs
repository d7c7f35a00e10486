//! The jobs that act on the replicas which this node has set aside.

use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use anyhow::Result;
use posthouse_backup::restore::diverged::DivergedStore;
use posthouse_cluster::{Backoff, GroupId};
use posthouse_directory::{Actor, Change};
use posthouse_jobs::{Job, fail_run};

use super::{Cluster, run_blocking, snapshot_health::describe_loss};
use crate::{diverged_replica::DivergedCopy, replica_removal, sync_renewal};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const BACKOFF: Backoff =
    Backoff::Exponential { initial: POLL_INTERVAL, max: Duration::from_secs(60) };
const CLEANUP_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// The delay before the first cleanup, so that a node that restarts daily also runs it.
const CLEANUP_DELAY: Duration = Duration::from_secs(600);

/// Carries out the pending renewals of synchronisation states.
pub(super) async fn renew_sync_states(cluster: Arc<Cluster>) {
    let mut job = Job::every(POLL_INTERVAL, &cluster.parts.env).start_immediately();
    while job.next_run().await {
        if let Err(error) = sync_renewal::run_pending(&cluster.layout, &cluster.parts).await {
            tracing::warn!(target: "warning", "cannot renew synchronisation states yet: {error:#}");
            fail_run(error);
            job.back_off(BACKOFF);
        }
    }
}

/// Writes an audit entry for each new diverged replica, and runs the requested restores.
pub(super) async fn process_diverged(cluster: Arc<Cluster>) {
    let mut job = Job::every(POLL_INTERVAL, &cluster.parts.env).start_immediately();
    while job.next_run().await {
        if let Err(error) = cluster.process_copies().await {
            tracing::warn!(target: "warning", "cannot process a diverged replica yet: {error:#}");
            fail_run(error);
            job.back_off(BACKOFF);
        }
    }
}

/// Deletes the expired corrupt databases of replicas that are complete again.
pub(super) async fn delete_damaged(cluster: Arc<Cluster>) {
    let mut job = Job::every(CLEANUP_INTERVAL, &cluster.parts.env).start_after(CLEANUP_DELAY);
    while job.next_run().await {
        let mut stores = cluster.parts.stores.local();
        stores.retain(|store| store.is_complete() && store.damage().is_none());
        let mut groups = vec![cluster.parts.directory.group()];
        groups.extend(stores.iter().map(|store| store.group()));
        for group in groups {
            // Only a replica that has applied all committed entries replaces the corrupt one.
            if group.read_barrier().await.is_err() {
                continue;
            }
            let folder = replica_removal::replica_folder(&cluster.layout, group.status().id);
            let status = cluster.parts.directory.clock_status();
            let now = status.expiry_time_for(replica_removal::QUARANTINE_RETENTION);
            let now = UNIX_EPOCH + Duration::from_millis(now.0);
            let delete = move || Ok(replica_removal::delete_expired_corrupt(&folder, now)?);
            if let Err(error) = run_blocking(delete).await {
                tracing::warn!(target: "warning", "cannot delete a damaged database: {error:#}");
                fail_run(error);
            }
        }
    }
}

impl Cluster {
    async fn process_copies(&self) -> Result<()> {
        for copy in DivergedCopy::list(&self.layout)? {
            if !copy.is_audited() {
                let entry = Change::Audit(describe_loss(&copy.view()));
                self.parts.directory.change(sync_renewal::actor(), entry).await?;
                run_blocking(move || copy.mark_audited()).await?;
            } else if let Some(by) = copy.restore_request() {
                self.restore_copy(copy, by).await?;
            }
        }
        Ok(())
    }

    async fn restore_copy(&self, copy: DivergedCopy, by: Actor) -> Result<()> {
        let mut directories = DivergedCopy::list(&self.layout)?;
        directories.retain(|other| other.group == GroupId::DOMAIN);
        let source = DivergedStore {
            store: copy.group,
            folder: copy.folder.clone(),
            directories: directories.into_iter().map(|other| other.folder).collect(),
        };
        let report = source.restore(&self.parts.directory, &self.parts.stores).await;
        let rest = if report.problems.is_empty() { "" } else { ", but not all missing ones" };
        let text = format!(
            "restored {} items from the diverged replica {}{rest}",
            report.restored, copy.id
        );
        run_blocking(move || copy.finish_restore(&report)).await?;
        Ok(self.parts.directory.change(by, Change::Audit(text)).await?)
    }
}
