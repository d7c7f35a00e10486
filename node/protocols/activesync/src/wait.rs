//! Lets Ping and Sync wait for changes. One task reads the events of all stores and wakes only the
//! requests that watch the changed mailbox.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures_util::future::select_all;
use parking_lot::Mutex;
use posthouse_devices::DeviceKey;
use posthouse_directory::key;
use posthouse_store::{Event, MailboxId};
use tokio::sync::{broadcast::error::RecvError, watch};

use crate::{
    ActiveSync, admission, collection::Collection, error::Result, request_line::Command,
    session::Session,
};

const MIN_HEARTBEAT_SECONDS: u64 = 60;

/// The senders that wake waiting requests. An entry lives as long as a request listens to it.
#[derive(Default)]
pub(crate) struct Waiters {
    /// The value counts the changes of the mailbox's folder list.
    mailboxes: Mutex<HashMap<MailboxId, watch::Sender<u64>>>,
    /// Signals that the device has sent a newer request with the same command.
    requests: Mutex<HashMap<(DeviceKey, Command), watch::Sender<()>>>,
}

pub(crate) async fn forward_events(server: Arc<ActiveSync>) {
    let mut events = server.stores.events();
    while let Some(event) = server.shutdown.run_until_cancelled(events.recv()).await {
        let mailboxes = server.state.waiters.mailboxes.lock();
        let wake = |mailbox, folder_changes| {
            if let Some(sender) = mailboxes.get(&mailbox) {
                sender.send_modify(|count| *count += folder_changes);
            }
        };
        match event {
            Ok(Event::Folder { mailbox, .. }) => wake(mailbox, 0),
            Ok(Event::Folders { mailbox }) => wake(mailbox, 1),
            Ok(Event::Spool) => {}
            Ok(Event::Missed) | Err(RecvError::Lagged(_)) => {
                mailboxes.keys().for_each(|one| wake(*one, 0))
            }
            Err(RecvError::Closed) => return,
        }
    }
}

/// Checks a heartbeat interval. The error is the nearest interval that is allowed.
pub(crate) fn check_heartbeat(session: &Session, seconds: u64) -> Result<Duration, u64> {
    let max = session.server.directory.integer(key::ACTIVESYNC_MAX_HEARTBEAT_SECONDS);
    let allowed = seconds.min(max).max(MIN_HEARTBEAT_SECONDS);
    if allowed == seconds { Ok(Duration::from_secs(seconds)) } else { Err(allowed) }
}

/// Ends the device's waiting request with this command, if this node has one.
pub(crate) fn end_waiting(session: &Session, command: Command) {
    if let Some(request) =
        session.server.state.waiters.requests.lock().get(&(session.device_key(), command))
    {
        request.send_replace(());
    }
}

/// The reason why a wait has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wake {
    /// A watched mailbox has changed, and the request must look at it again.
    Changed,
    /// The heartbeat interval has passed, or the request must end for another reason.
    Finished,
}

/// One waiting request.
pub(crate) struct Waiter<'a> {
    session: &'a Session,
    deadline: Duration,
    mailboxes: Vec<(MailboxId, watch::Receiver<u64>)>,
    superseded: Option<watch::Receiver<()>>,
}

impl<'a> Waiter<'a> {
    /// Starts to watch the mailboxes of `collections`, and ends the device's previous request. The
    /// caller must read the collections again afterwards, or it could miss a change.
    pub(crate) fn new(
        session: &'a Session,
        collections: &[Result<Collection>],
        heartbeat: Duration,
    ) -> Self {
        let waiters = &session.server.state.waiters;
        let ids = collections.iter().flatten().filter_map(Collection::state).map(|(id, ..)| id);
        let mut ids: Vec<_> = ids.chain([MailboxId(session.account().id.0)]).collect();
        ids.sort_unstable();
        ids.dedup();
        let subscribe = |id| (id, waiters.mailboxes.lock().entry(id).or_default().subscribe());
        let mut requests = waiters.requests.lock();
        let request = requests.entry((session.device_key(), session.line.command)).or_default();
        request.send_replace(());
        let superseded = Some(request.subscribe());
        drop(requests);
        let deadline = session.server.env.clock.monotonic() + heartbeat;
        Self { session, deadline, mailboxes: ids.into_iter().map(subscribe).collect(), superseded }
    }

    /// Returns a number that changes whenever the folder list of a watched mailbox does.
    pub(crate) fn folder_changes(&self) -> u64 {
        self.mailboxes.iter().map(|(_, receiver)| *receiver.borrow()).sum()
    }

    /// Waits for a change. It fails if the device has lost its access in the meantime.
    pub(crate) async fn wait(&mut self) -> Result<Wake> {
        let (session, server) = (self.session, &self.session.server);
        let Some(superseded) = &mut self.superseded else { return Ok(Wake::Finished) };
        let remaining = self.deadline.saturating_sub(server.env.clock.monotonic());
        let changes = self.mailboxes.iter_mut().map(|(_, receiver)| Box::pin(receiver.changed()));
        let _counted = Counted::new();
        tokio::select! {
            biased;
            () = admission::changed(session) => Box::pin(admission::check(&mut session.clone())).await?,
            () = server.shutdown.cancelled() => {}
            _ = superseded.changed() => {}
            () = server.env.clock.sleep(remaining) => {}
            _ = select_all(changes) => return Ok(Wake::Changed),
        }
        Ok(Wake::Finished)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let waiters = &self.session.server.state.waiters;
        for (id, receiver) in self.mailboxes.drain(..) {
            drop(receiver);
            remove_if_unused(&waiters.mailboxes, &id);
        }
        self.superseded = None;
        remove_if_unused(
            &waiters.requests,
            &(self.session.device_key(), self.session.line.command),
        );
    }
}

/// Counts a request in the gauge for as long as it waits.
struct Counted(metrics::Gauge);

impl Counted {
    fn new() -> Self {
        let gauge = metrics::gauge!("posthouse_activesync_waiting_requests");
        gauge.increment(1);
        Self(gauge)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.decrement(1);
    }
}

fn remove_if_unused<K: Eq + std::hash::Hash, T>(
    senders: &Mutex<HashMap<K, watch::Sender<T>>>,
    key: &K,
) {
    let mut senders = senders.lock();
    if senders.get(key).is_some_and(watch::Sender::is_closed) {
        senders.remove(key);
    }
}
