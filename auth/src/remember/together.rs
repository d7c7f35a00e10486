//! Batches the concurrent writes of logins into one Raft command. The writes share its cost, and
//! each waits only for the preceding batch.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_directory::{Actor, Change, ChangeError};
use tokio::{sync::oneshot, time::timeout};

use crate::people::People;

/// The maximum number of changes in one command.
const MOST: usize = 256;

type Outcome = Result<(), ChangeError>;

/// Writes independent changes in batches.
pub(crate) struct Together {
    people: Arc<dyn People>,
    actor: Actor,
    /// The timeout of one command.
    patience: Duration,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    changes: Vec<(Change, oneshot::Sender<Outcome>)>,
    /// Whether a flush task is running.
    followed: bool,
}

impl Together {
    pub(crate) fn new(people: Arc<dyn People>, actor: Actor, patience: Duration) -> Arc<Self> {
        Arc::new(Self { people, actor, patience, waiting: Mutex::default() })
    }

    /// Writes one change. The change may take effect even if the caller stops waiting.
    pub(crate) async fn write(self: &Arc<Self>, change: Change) -> Outcome {
        let (sender, outcome) = oneshot::channel();
        let followed = {
            let mut waiting = self.waiting.lock();
            waiting.changes.push((change, sender));
            std::mem::replace(&mut waiting.followed, true)
        };
        if !followed {
            tokio::spawn(self.clone().follow());
        }
        outcome.await.unwrap_or_else(|_| Err(late()))
    }

    /// Writes batches until no change is pending.
    async fn follow(self: Arc<Self>) {
        loop {
            let batch: Vec<_> = {
                let mut waiting = self.waiting.lock();
                // If the caller has stopped waiting, its login has already been rejected.
                waiting.changes.retain(|(_, sender)| !sender.is_closed());
                let count = waiting.changes.len().min(MOST);
                waiting.followed = count > 0;
                if count == 0 {
                    return;
                }
                waiting.changes.drain(..count).collect()
            };
            let (changes, senders): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
            for (sender, outcome) in senders.into_iter().zip(self.all(changes).await) {
                // The caller may have stopped waiting.
                let _ = sender.send(outcome);
            }
        }
    }

    async fn all(&self, changes: Vec<Change>) -> Vec<Outcome> {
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

    async fn change(&self, change: Change) -> Outcome {
        let written = self.people.change(self.actor.clone(), change);
        timeout(self.patience, written).await.unwrap_or_else(|_| Err(late()))
    }
}

fn late() -> ChangeError {
    ChangeError::Unavailable("no answer in time".to_owned())
}
