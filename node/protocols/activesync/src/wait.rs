//! Lets Ping and Sync wait for changes, for as long as the device has access and has not sent a newer
//! request.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use posthouse_devices::DeviceKey;
use posthouse_directory::key;
use posthouse_items::wait::MailboxWatch;
use posthouse_store::MailboxId;
use tokio::sync::watch;

use crate::{
    admission, collection::Collection, error::Result, request_line::Command, session::Session,
};

const MIN_HEARTBEAT_SECONDS: u64 = 60;

/// The senders that wake waiting requests. An entry lives as long as a request listens to it.
#[derive(Default)]
pub(crate) struct Waiters {
    /// Signals that the device has sent a newer request with the same command.
    requests: Mutex<HashMap<(DeviceKey, Command), watch::Sender<()>>>,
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
    mailboxes: MailboxWatch,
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
        let mailboxes =
            MailboxWatch::new(&session.service, ids.chain([MailboxId(session.account().id.0)]));
        let mut requests = waiters.requests.lock();
        let request = requests.entry((session.device_key(), session.line.command)).or_default();
        request.send_replace(());
        let superseded = Some(request.subscribe());
        drop(requests);
        let deadline = session.server.env.clock.monotonic() + heartbeat;
        Self { session, deadline, mailboxes, superseded }
    }

    /// Returns a number that changes whenever the folder list of a watched mailbox does.
    pub(crate) fn folder_changes(&self) -> u64 {
        self.mailboxes.folder_changes()
    }

    /// Waits for a change. It fails if the device has lost its access in the meantime.
    pub(crate) async fn wait(&mut self) -> Result<Wake> {
        let (session, server) = (self.session, &self.session.server);
        let Some(superseded) = &mut self.superseded else { return Ok(Wake::Finished) };
        let remaining = self.deadline.saturating_sub(server.env.clock.monotonic());
        let _counted = Counted::new();
        tokio::select! {
            biased;
            () = admission::changed(session) => Box::pin(admission::check(&mut session.clone())).await?,
            () = server.shutdown.cancelled() => {}
            _ = superseded.changed() => {}
            () = server.env.clock.sleep(remaining) => {}
            () = self.mailboxes.changed() => return Ok(Wake::Changed),
        }
        Ok(Wake::Finished)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.superseded = None;
        let key = (self.session.device_key(), self.session.line.command);
        let mut requests = self.session.server.state.waiters.requests.lock();
        if requests.get(&key).is_some_and(watch::Sender::is_closed) {
            requests.remove(&key);
        }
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
