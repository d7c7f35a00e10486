//! Read-only connections on dedicated threads.

use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::Arc,
};

use parking_lot::Mutex;
use rusqlite::{Connection, OpenFlags};
use tokio::sync::{Semaphore, oneshot};

use super::file_handle::{self, SharedFile};
use crate::{Environment, MachineError};

type Job = Box<dyn FnOnce(&mut Connection) + Send>;

/// A fixed pool of read-only connections to one database. Cheap to clone.
#[derive(Clone)]
pub struct ReaderPool {
    sender: Arc<JobSender>,
}

/// The waiting jobs. The semaphore counts them, so that each job wakes only one thread.
struct JobQueue {
    jobs: Mutex<VecDeque<Job>>,
    available: Semaphore,
}

/// Ends the threads when it is dropped.
struct JobSender(Arc<JobQueue>);

impl Drop for JobSender {
    fn drop(&mut self) {
        self.0.available.close();
    }
}

impl ReaderPool {
    /// Opens `count` read-only connections (at least one), each on its own thread. The threads exit
    /// when the last clone is dropped.
    pub fn open(env: &Environment, path: &Path, count: usize) -> Result<Self, MachineError> {
        let queue = Arc::new(JobQueue { jobs: Mutex::default(), available: Semaphore::new(0) });
        let sender = Arc::new(JobSender(queue.clone()));
        for number in 0..count.max(1) {
            let connection = Connection::open_with_flags(
                path,
                OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX,
            )?;
            super::configure_connection(&connection)?;
            let (file, queue) = (file_handle::file(path)?, queue.clone());
            let serve = Box::pin(serve(file, connection, queue));
            env.spawner.worker(&format!("reader-{number}"), serve)?;
        }
        Ok(Self { sender })
    }

    /// Runs `query` on an idle connection in one read transaction, so that it sees a consistent
    /// state.
    pub async fn read<T, F>(&self, query: F) -> Result<T, MachineError>
    where
        T: Send + 'static,
        F: FnOnce(&Connection) -> Result<T, MachineError> + Send + 'static,
    {
        let (sender, result) = oneshot::channel();
        let job: Job = Box::new(move |connection| {
            // Skip the query if the caller has been cancelled.
            if !sender.is_closed() {
                let _ = sender.send(in_transaction(connection, query));
            }
        });
        let queue = &self.sender.0;
        queue.jobs.lock().push_back(job);
        queue.available.add_permits(1);
        result.await.map_err(|_| MachineError::Storage("the reader threads have exited".into()))?
    }
}

/// Runs jobs on one connection. `_file` is dropped after the connection.
async fn serve(_file: SharedFile, mut connection: Connection, queue: Arc<JobQueue>) {
    while let Ok(permit) = queue.available.acquire().await {
        permit.forget();
        let Some(job) = queue.jobs.lock().pop_front() else { continue };
        job(&mut connection);
    }
}

fn in_transaction<T>(
    connection: &mut Connection,
    query: impl FnOnce(&Connection) -> Result<T, MachineError>,
) -> Result<T, MachineError> {
    // The transaction is dropped without a commit, because it only reads.
    let transaction = connection.transaction()?;
    catch_unwind(AssertUnwindSafe(|| query(&transaction)))
        .unwrap_or_else(|_| Err(MachineError::Storage("a query panicked".into())))
}
