//! Batches the concurrent writes of logins into one Raft command. The writes share its cost, and
//! each waits only for the preceding batch.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_directory::{Actor, Change, ChangeError};
use tokio::{sync::oneshot, time::timeout};

use crate::directory_access::DirectoryAccess;

/// The maximum number of changes in one command.
const MAX_BATCH_SIZE: usize = 256;

type WriteResult = Result<(), ChangeError>;

/// Writes independent changes in batches.
pub(crate) struct WriteBatcher {
    directory: Arc<dyn DirectoryAccess>,
    actor: Actor,
    /// The timeout of one command.
    write_timeout: Duration,
    pending: Mutex<PendingWrites>,
}

#[derive(Default)]
struct PendingWrites {
    changes: Vec<(Change, oneshot::Sender<WriteResult>)>,
    /// Whether a flush task is running.
    flushing: bool,
}

impl WriteBatcher {
    pub(crate) fn new(
        directory: Arc<dyn DirectoryAccess>,
        actor: Actor,
        write_timeout: Duration,
    ) -> Arc<Self> {
        Arc::new(Self { directory, actor, write_timeout, pending: Mutex::default() })
    }

    /// Writes one change. The change may take effect even if the caller stops waiting.
    pub(crate) async fn write(self: &Arc<Self>, change: Change) -> WriteResult {
        let (sender, outcome) = oneshot::channel();
        let flushing = {
            let mut pending = self.pending.lock();
            pending.changes.push((change, sender));
            std::mem::replace(&mut pending.flushing, true)
        };
        if !flushing {
            tokio::spawn(self.clone().flush());
        }
        outcome.await.unwrap_or_else(|_| Err(timeout_error()))
    }

    /// Writes batches until no change is pending.
    async fn flush(self: Arc<Self>) {
        loop {
            let batch: Vec<_> = {
                let mut pending = self.pending.lock();
                // A change whose caller has stopped waiting is dropped, because its login has
                // already been rejected.
                pending.changes.retain(|(_, sender)| !sender.is_closed());
                let count = pending.changes.len().min(MAX_BATCH_SIZE);
                pending.flushing = count > 0;
                if count == 0 {
                    return;
                }
                pending.changes.drain(..count).collect()
            };
            let (changes, senders): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
            for (sender, outcome) in senders.into_iter().zip(self.write_batch(changes).await) {
                // The caller may have stopped waiting.
                let _ = sender.send(outcome);
            }
        }
    }

    async fn write_batch(&self, changes: Vec<Change>) -> Vec<WriteResult> {
        match self.change(Change::All(changes.clone())).await {
            // One rejected change fails the whole batch without effect, so each change is retried
            // separately.
            Err(ChangeError::Refused(_)) if changes.len() > 1 => {
                let each = changes.into_iter().map(|change| self.change(change));
                futures_util::future::join_all(each).await
            }
            outcome => vec![outcome; changes.len()],
        }
    }

    async fn change(&self, change: Change) -> WriteResult {
        let written = self.directory.change(self.actor.clone(), change);
        timeout(self.write_timeout, written).await.unwrap_or_else(|_| Err(timeout_error()))
    }
}

fn timeout_error() -> ChangeError {
    ChangeError::Unavailable("timed out".to_owned())
}
