//! Routes store events to the sessions that they affect, and wakes only those sessions.

use std::{
    collections::HashMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use posthouse_cluster::Environment;
use posthouse_store::{Event, FolderId, MailboxId};
use tokio::sync::{
    Notify,
    broadcast::{self, error::RecvError},
};

/// A value that is never used as a folder id.
const NO_FOLDER: u64 = u64::MAX;

/// The notification state of one session.
pub(crate) struct WatchState {
    folder: AtomicU64,
    changed: AtomicBool,
    notify: Notify,
}

/// The watching sessions, indexed by mailbox.
#[derive(Default)]
pub(crate) struct ChangeNotifier(Mutex<HashMap<MailboxId, Vec<Arc<WatchState>>>>);

/// A session's registration with the notifier. Dropping it unregisters the session.
pub(crate) struct FolderWatch {
    notifier: Arc<ChangeNotifier>,
    mailbox: MailboxId,
    state: Arc<WatchState>,
}

impl ChangeNotifier {
    /// Spawns the job that routes the events. The job ends when the notifier is dropped or the
    /// channel closes.
    pub(crate) fn start(env: &Environment, events: broadcast::Receiver<Event>) -> Arc<Self> {
        let notifier = Arc::new(Self::default());
        let run = move |notifier: Weak<Self>| {
            let events = events.resubscribe();
            // A restarted job has missed events.
            if let Some(notifier) = notifier.upgrade() {
                notifier.route(Event::Missed);
            }
            forward_events(notifier, events)
        };
        tokio::spawn(env.supervise("imap-events", Arc::downgrade(&notifier), run));
        notifier
    }

    fn route(&self, event: Event) {
        match event {
            Event::Folder { mailbox, folder, .. } => {
                self.notify_sessions(Some(mailbox), |state| {
                    let is_watched = state.folder.load(Ordering::SeqCst) == folder.0;
                    is_watched.then(|| state.changed.store(true, Ordering::SeqCst)).is_some()
                });
            }
            Event::Folders { .. } | Event::Spool | Event::Documents { .. } => {}
            Event::Missed => self.notify_sessions(None, |state| {
                state.changed.store(true, Ordering::SeqCst);
                true
            }),
        }
    }

    /// Registers a session for changes in a mailbox.
    pub(crate) fn watch(self: &Arc<Self>, mailbox: MailboxId) -> FolderWatch {
        let state = Arc::new(WatchState {
            folder: AtomicU64::new(NO_FOLDER),
            changed: AtomicBool::new(false),
            notify: Notify::new(),
        });
        self.0.lock().entry(mailbox).or_default().push(state.clone());
        FolderWatch { notifier: self.clone(), mailbox, state }
    }

    fn notify_sessions(
        &self,
        mailbox_filter: Option<MailboxId>,
        mark: impl Fn(&WatchState) -> bool,
    ) {
        let sessions = self.0.lock();
        let affected: Vec<&Arc<WatchState>> = match mailbox_filter {
            Some(mailbox) => sessions.get(&mailbox).into_iter().flatten().collect(),
            None => sessions.values().flatten().collect(),
        };
        for state in affected {
            if mark(state) {
                state.notify.notify_one();
            }
        }
    }
}

async fn forward_events(notifier: Weak<ChangeNotifier>, mut events: broadcast::Receiver<Event>) {
    loop {
        let event = match events.recv().await {
            Ok(event) => event,
            Err(RecvError::Lagged(_)) => Event::Missed,
            Err(RecvError::Closed) => return,
        };
        match notifier.upgrade() {
            Some(notifier) => notifier.route(event),
            None => return,
        }
    }
}

impl FolderWatch {
    pub(crate) fn mailbox(&self) -> MailboxId {
        self.mailbox
    }

    /// Sets the folder to watch and returns whether it differs from the previous one. Earlier
    /// changes in the new folder have not been recorded.
    pub(crate) fn set_folder(&self, folder: Option<FolderId>) -> bool {
        let folder = folder.map_or(NO_FOLDER, |folder| folder.0);
        self.state.folder.swap(folder, Ordering::SeqCst) != folder
    }

    /// Returns whether the folder may have changed since the last call.
    pub(crate) fn take_changed(&self) -> bool {
        self.state.changed.swap(false, Ordering::SeqCst)
    }

    /// Waits until the folder may have changed.
    pub(crate) async fn notified(&self) {
        self.state.notify.notified().await;
    }
}

impl Drop for FolderWatch {
    fn drop(&mut self) {
        let mut sessions = self.notifier.0.lock();
        if let Some(states) = sessions.get_mut(&self.mailbox) {
            states.retain(|state| !Arc::ptr_eq(state, &self.state));
            if states.is_empty() {
                sessions.remove(&self.mailbox);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn set_folder_reports_whether_the_watched_folder_changed() {
        let (_events, receiver) = broadcast::channel(1);
        let watch = ChangeNotifier::start(&Environment::real(), receiver)
            .watch(MailboxId(uuid::Uuid::from_u128(1)));
        for (folder, is_new) in
            [(None, false), (Some(7), true), (Some(7), false), (Some(8), true), (None, true)]
        {
            assert_eq!(watch.set_folder(folder.map(FolderId)), is_new, "{folder:?}");
        }
    }
}
