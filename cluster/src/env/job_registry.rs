//! The names and last results of the background jobs of a node.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;

use super::Timestamp;

/// The state of a supervised job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobStatus {
    pub name: String,
    /// The end of the last run. It is `None` before the first run, and for a job that works
    /// continuously.
    pub last_run: Option<Timestamp>,
    /// The failure of the last run.
    pub failure: Option<JobFailure>,
    /// Whether another node is responsible for the job.
    pub on_standby: bool,
    /// The number of restarts after a panic.
    pub restarts: u32,
}

/// An unbroken series of failed runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobFailure {
    /// The error of the last run.
    pub error: String,
    /// The time from the first failed run to the last one.
    pub duration: Duration,
    /// The monotonic time of the first failed run.
    pub(crate) since: Duration,
}

/// The jobs that [`super::Environment::supervise`] is running. Cheap to clone.
#[derive(Clone, Default)]
pub struct JobRegistry(Arc<Mutex<Vec<Weak<Mutex<JobStatus>>>>>);

impl JobRegistry {
    /// Returns the status of each job, sorted by name.
    pub fn statuses(&self) -> Vec<JobStatus> {
        let jobs = self.0.lock();
        let mut statuses: Vec<_> =
            jobs.iter().filter_map(Weak::upgrade).map(|job| job.lock().clone()).collect();
        statuses.sort_by(|a, b| a.name.cmp(&b.name));
        statuses
    }

    /// Lists a job until the returned status is dropped.
    pub(crate) fn register(&self, name: &str) -> Arc<Mutex<JobStatus>> {
        let status = JobStatus { name: name.to_owned(), ..JobStatus::default() };
        let status = Arc::new(Mutex::new(status));
        let mut jobs = self.0.lock();
        jobs.retain(|job| job.strong_count() > 0);
        jobs.push(Arc::downgrade(&status));
        status
    }
}
