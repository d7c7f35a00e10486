//! The state that the restore jobs on one node share.

use std::path::PathBuf;

use posthouse_jobs::Leadership;
use tokio::sync::Mutex;
use uuid::Uuid;

use super::{RestoreError, RestoreService, jobs::JobRecord};

/// Decides whether this node may work on a job, and serialises the jobs of each mailbox.
pub(super) struct RestoreWorker {
    pub(super) restores: RestoreService,
    node: u64,
    /// The folder in which each job may create a temporary subfolder.
    pub(super) scratch: PathBuf,
    /// Striped per-mailbox locks. Two concurrent jobs on one mailbox would each restore the missing
    /// items.
    mailbox_locks: [Mutex<()>; 64],
}

impl RestoreWorker {
    pub(super) fn new(restores: RestoreService, node: u64, scratch: PathBuf) -> Self {
        Self { restores, node, scratch, mailbox_locks: std::array::from_fn(|_| Mutex::new(())) }
    }

    pub(super) fn is_leader(&self) -> bool {
        Leadership::WithQuorum.is_held(&self.restores.directory, self.node)
    }

    pub(super) fn check_active(&self, job: Uuid) -> Result<(), RestoreError> {
        let jobs = self.restores.jobs();
        let is_active = self.is_leader() && jobs.is_active(job) && jobs.has(job, JobRecord::Job);
        if is_active { Ok(()) } else { Err(RestoreError::Aborted) }
    }

    pub(super) fn mailbox_lock(&self, mailbox: Uuid) -> Option<&Mutex<()>> {
        self.mailbox_locks.get((mailbox.as_u128() % self.mailbox_locks.len() as u128) as usize)
    }
}
