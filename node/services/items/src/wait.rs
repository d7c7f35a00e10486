//! Lets requests wait for changes. One task reads the events of all stores and wakes only the
//! requests that watch the changed mailbox.

use std::{collections::HashMap, sync::Arc};

use futures_util::future::select_all;
use parking_lot::Mutex;
use posthouse_store::{Event, MailboxId};
use tokio::sync::{
    broadcast::{self, error::RecvError},
    watch,
};

use crate::ItemService;

/// The senders that wake waiting requests. An entry lives as long as a request listens to it, and its
/// value counts the changes of the mailbox's folder list.
#[derive(Default)]
pub struct Watchers(Mutex<HashMap<MailboxId, watch::Sender<u64>>>);

/// Subscribes to store events and wakes all requests, because a restarted job has missed events.
pub(crate) fn start_forwarding(service: Arc<ItemService>) -> impl Future<Output = ()> + Send {
    let events = service.stores.events();
    for sender in service.watchers.0.lock().values() {
        sender.send_modify(|count| *count += 1);
    }
    forward_events(service, events)
}

async fn forward_events(service: Arc<ItemService>, mut events: broadcast::Receiver<Event>) {
    while let Some(event) = service.shutdown.run_until_cancelled(events.recv()).await {
        let mailboxes = service.watchers.0.lock();
        let wake = |mailbox, folder_changes| {
            if let Some(sender) = mailboxes.get(&mailbox) {
                sender.send_modify(|count| *count += folder_changes);
            }
        };
        match event {
            Ok(Event::Folder { mailbox, .. }) => wake(mailbox, 0),
            Ok(Event::Folders { mailbox }) => wake(mailbox, 1),
            Ok(Event::Spool | Event::Documents { .. }) => {}
            Ok(Event::Missed) | Err(RecvError::Lagged(_)) => {
                mailboxes.keys().for_each(|one| wake(*one, 0))
            }
            Err(RecvError::Closed) => return,
        }
    }
}

/// Watches a set of mailboxes.
pub struct MailboxWatch {
    service: Arc<ItemService>,
    mailboxes: Vec<(MailboxId, watch::Receiver<u64>)>,
}

impl MailboxWatch {
    /// Starts to watch. The caller must read its folders afterwards, or it could miss a change.
    pub fn new(service: &Arc<ItemService>, mailboxes: impl IntoIterator<Item = MailboxId>) -> Self {
        let mut ids = Vec::from_iter(mailboxes);
        ids.sort_unstable();
        ids.dedup();
        let subscribe = |id| (id, service.watchers.0.lock().entry(id).or_default().subscribe());
        Self { service: service.clone(), mailboxes: ids.into_iter().map(subscribe).collect() }
    }

    /// Returns a number that changes whenever the folder list of a watched mailbox does.
    pub fn folder_changes(&self) -> u64 {
        self.mailboxes.iter().map(|(_, receiver)| *receiver.borrow()).sum()
    }

    /// Completes when a watched mailbox may have changed since the last completion. It is cancel
    /// safe. It does not complete when the node stops, so the caller must watch that too.
    pub async fn changed(&mut self) {
        if self.mailboxes.is_empty() {
            return std::future::pending().await;
        }
        let changes = self.mailboxes.iter_mut().map(|(_, receiver)| Box::pin(receiver.changed()));
        let _ = select_all(changes).await;
    }
}

impl Drop for MailboxWatch {
    fn drop(&mut self) {
        for (id, receiver) in self.mailboxes.drain(..) {
            drop(receiver);
            let mut senders = self.service.watchers.0.lock();
            if senders.get(&id).is_some_and(watch::Sender::is_closed) {
                senders.remove(&id);
            }
        }
    }
}
