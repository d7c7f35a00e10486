//! Routes store events to the sessions that they affect, and wakes only those sessions.

use std::{
    collections::HashMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use posthouse_store::{Event, FolderId, MailboxId};
use tokio::sync::{
    Notify,
    broadcast::{self, error::RecvError},
};

/// A value that is never used as a folder id.
const NOTHING: u64 = u64::MAX;

/// The notification state of one session.
pub(crate) struct Signal {
    folder: AtomicU64,
    changed: AtomicBool,
    notify: Notify,
}

/// The watching sessions, indexed by mailbox.
#[derive(Default)]
pub(crate) struct Hub(Mutex<HashMap<MailboxId, Vec<Arc<Signal>>>>);

/// A session's registration with the notifier. Dropping it unregisters the session.
pub(crate) struct Watch {
    hub: Arc<Hub>,
    mailbox: MailboxId,
    signal: Arc<Signal>,
}

impl Hub {
    /// Spawns the task that routes the events. The task ends when the notifier is dropped or the
    /// channel closes.
    pub(crate) fn start(events: broadcast::Receiver<Event>) -> Arc<Self> {
        let hub = Arc::new(Self::default());
        tokio::spawn(follow(Arc::downgrade(&hub), events, |hub, event| match event {
            Some(Event::Folder { mailbox, folder, .. }) => {
                hub.tell(Some(mailbox), |signal| {
                    let is_watched = signal.folder.load(Ordering::SeqCst) == folder.0;
                    is_watched.then(|| signal.changed.store(true, Ordering::SeqCst)).is_some()
                });
            }
            Some(Event::Folders { .. } | Event::Spool) => {}
            Some(Event::Missed) | None => hub.tell(None, |signal| {
                signal.changed.store(true, Ordering::SeqCst);
                true
            }),
        }));
        hub
    }

    /// Registers a session for changes in a mailbox.
    pub(crate) fn watch(self: &Arc<Self>, mailbox: MailboxId) -> Watch {
        let signal = Arc::new(Signal {
            folder: AtomicU64::new(NOTHING),
            changed: AtomicBool::new(false),
            notify: Notify::new(),
        });
        self.0.lock().entry(mailbox).or_default().push(signal.clone());
        Watch { hub: self.clone(), mailbox, signal }
    }

    fn tell(&self, whose: Option<MailboxId>, mark: impl Fn(&Signal) -> bool) {
        let sessions = self.0.lock();
        let concerned: Vec<&Arc<Signal>> = match whose {
            Some(mailbox) => sessions.get(&mailbox).into_iter().flatten().collect(),
            None => sessions.values().flatten().collect(),
        };
        for signal in concerned {
            if mark(signal) {
                signal.notify.notify_one();
            }
        }
    }
}

/// Passes each event to `on_event`, or `None` if the receiver lagged and missed events.
async fn follow<E: Clone>(
    hub: Weak<Hub>,
    mut events: broadcast::Receiver<E>,
    on_event: impl Fn(&Hub, Option<E>),
) {
    loop {
        let event = match events.recv().await {
            Ok(event) => Some(event),
            Err(RecvError::Lagged(_)) => None,
            Err(RecvError::Closed) => return,
        };
        match hub.upgrade() {
            Some(hub) => on_event(&hub, event),
            None => return,
        }
    }
}

impl Watch {
    pub(crate) fn mailbox(&self) -> MailboxId {
        self.mailbox
    }

    /// Sets the folder to watch and returns whether it differs from the previous one. Earlier
    /// changes in the new folder have not been recorded.
    pub(crate) fn folder(&self, folder: Option<FolderId>) -> bool {
        let folder = folder.map_or(NOTHING, |folder| folder.0);
        self.signal.folder.swap(folder, Ordering::SeqCst) != folder
    }

    /// Returns whether the folder may have changed since the last call.
    pub(crate) fn take_changed(&self) -> bool {
        self.signal.changed.swap(false, Ordering::SeqCst)
    }

    /// Waits until the folder may have changed.
    pub(crate) async fn notified(&self) {
        self.signal.notify.notified().await;
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let mut sessions = self.hub.0.lock();
        if let Some(signals) = sessions.get_mut(&self.mailbox) {
            signals.retain(|signal| !Arc::ptr_eq(signal, &self.signal));
            if signals.is_empty() {
                sessions.remove(&self.mailbox);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_session_that_watches_another_folder_is_told_to_look_at_it() {
        let (_events, receiver) = broadcast::channel(1);
        let watch = Hub::start(receiver).watch(MailboxId(uuid::Uuid::from_u128(1)));
        for (folder, is_new) in
            [(None, false), (Some(7), true), (Some(7), false), (Some(8), true), (None, true)]
        {
            assert_eq!(watch.folder(folder.map(FolderId)), is_new, "{folder:?}");
        }
    }
}
