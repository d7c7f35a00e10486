//! Keeps this node's [`FolderCache`] current, whether or not its users list the folders.

use std::{collections::BTreeSet, future::pending, io, time::Duration};

use parking_lot::Mutex;
use posthouse_jobs::{Job, NodeState, fail_run};
use posthouse_mailbox::{FolderCache, FolderList};
use posthouse_store::{Event, MailboxId};
use tokio::sync::broadcast::{Receiver, error::RecvError};

const INTERVAL: Duration = Duration::from_secs(10);

/// The mailboxes whose folders have not changed since they were cached.
type Current = Mutex<BTreeSet<MailboxId>>;

/// Runs until the future is dropped.
pub(super) async fn run(parts: NodeState, cache: FolderCache) {
    let current = Current::default();
    let events = parts.stores.events();
    let refresh_periodically = async {
        let mut job = Job::every(INTERVAL, &parts.env);
        while job.next_run().await {
            if let Err(error) = refresh(&parts, &cache, &current).await {
                fail_run(format!("cannot write the cache of shared folders: {error}"));
            }
        }
    };
    tokio::select! {
        () = refresh_periodically => {}
        () = observe_events(&current, events) => {}
    }
}

async fn refresh(parts: &NodeState, cache: &FolderCache, current: &Current) -> io::Result<()> {
    if parts.directory.is_single_node() {
        return Ok(());
    }
    let wanted = FolderCache::shared_mailboxes(&parts.directory);
    current.lock().retain(|mailbox| wanted.contains(mailbox));
    cache.retain(&wanted).await?;
    for mailbox in wanted {
        // The mark comes first, so that a change during the request removes it again.
        if !current.lock().insert(mailbox) {
            continue;
        }
        let stored = match FolderList::fetch(&parts.stores, mailbox).await {
            Ok(list) => cache.put(mailbox, &list).await.map(|()| true),
            // An unreachable store has a finding of its own.
            Err(_) => Ok(false),
        };
        if !matches!(stored, Ok(true)) {
            current.lock().remove(&mailbox);
        }
        stored?;
    }
    Ok(())
}

/// Never completes.
async fn observe_events(current: &Current, mut events: Receiver<Event>) {
    loop {
        match events.recv().await {
            Ok(Event::Folders { mailbox }) => {
                current.lock().remove(&mailbox);
            }
            Ok(Event::Missed) | Err(RecvError::Lagged(_)) => current.lock().clear(),
            Ok(_) => {}
            Err(RecvError::Closed) => return pending().await,
        }
    }
}
