//! Read-only connections on dedicated threads.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::Arc,
};

use rusqlite::{Connection, OpenFlags};
use tokio::sync::{Mutex, mpsc, oneshot};

use super::file_handle::{self, SharedFile};
use crate::{Environment, MachineError};

type Job = Box<dyn FnOnce(&mut Connection) + Send>;

/// A fixed pool of read-only connections to one database. Cheap to clone.
#[derive(Clone)]
pub struct ReaderPool {
    jobs: mpsc::UnboundedSender<Job>,
}

impl ReaderPool {
    /// Opens `count` read-only connections (at least one), each on its own thread. The threads exit
    /// when the last clone is dropped.
    pub fn open(env: &Environment, path: &Path, count: usize) -> Result<Self, MachineError> {
        let (jobs, queue) = mpsc::unbounded_channel::<Job>();
        let queue = Arc::new(Mutex::new(queue));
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
        Ok(Self { jobs })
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
        let gone = || MachineError::Storage("the reader threads have exited".into());
        self.jobs.send(job).map_err(|_| gone())?;
        result.await.map_err(|_| gone())?
    }
}

/// Runs jobs on one connection. `_file` is dropped after the connection.
async fn serve(
    _file: SharedFile,
    mut connection: Connection,
    queue: Arc<Mutex<mpsc::UnboundedReceiver<Job>>>,
) {
    loop {
        // One reader waits for the next job, and the others wait for the lock.
        let job = queue.lock().await.recv().await;
        let Some(job) = job else { return };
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
