//! Starts and stops the protocol trace of a user, and collects it from the
//! [`posthouse_auth::TraceRecorder`] of each node.

use std::{cmp::Reverse, sync::Arc, time::Duration};

use posthouse_cluster::{NodeId, Timestamp};
use posthouse_directory::{AccountId, Actor, Change, ChangeError, DirectoryUpdate, DocumentSpace};
use serde::{Deserialize, Serialize};
use tokio::sync::broadcast::error::RecvError;

use crate::{DeviceService, UserOptions};

/// The longest time for which a trace runs.
pub const MAX_TRACE_DURATION: Duration = Duration::from_secs(24 * 3600);
/// How long an entry is kept.
const RETENTION: Duration = Duration::from_secs(24 * 3600);

/// A login, an HTTP request with its response, or one command or response of a connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceEntry {
    /// The time at which the entry was recorded.
    pub at: Timestamp,
    pub node: NodeId,
    pub text: String,
}

/// The trace of a user from all nodes.
#[derive(Debug)]
pub struct Trace {
    /// The entries, oldest first.
    pub entries: Vec<TraceEntry>,
    /// The nodes that have not responded.
    pub silent: Vec<NodeId>,
}

impl DeviceService {
    /// Traces a user's requests for `duration` from now. A zero duration stops the trace.
    pub async fn set_trace(
        &self,
        actor: Actor,
        account: AccountId,
        duration: Duration,
    ) -> Result<(), ChangeError> {
        let _lock = self.lock_records(account).await?;
        let (duration, user) = (duration.min(MAX_TRACE_DURATION), self.user_name(account));
        let trace_until = (!duration.is_zero()).then(|| self.env.clock.now().after(duration));
        let text = match duration.as_secs() / 60 {
            0 => format!("stopped the protocol trace of {user}"),
            minutes => format!("started a protocol trace of {user} for {minutes} min"),
        };
        let mut options = self.user_options(account);
        if trace_until.is_none()
            && let Some(end) = options.trace_until
        {
            options.trace_stopped = Some(end.min(self.env.clock.now()));
        }
        options.trace_until = trace_until;
        self.apply_audited(actor, vec![Change::put(account, &options)], text).await?;
        self.reload_traces();
        Ok(())
    }

    /// Tells this node's recorder which traces are running.
    pub(crate) fn reload_traces(&self) {
        self.auth.trace_recorder().reload(|| {
            let users = self.directory.get_all::<UserOptions>().into_iter();
            users.filter_map(|(account, options)| Some((account, options.trace_until?))).collect()
        });
    }

    /// Applies the starts and stops of traces that were requested on other nodes.
    pub(crate) async fn follow_traces(self: Arc<Self>) {
        let mut updates = self.directory.updates();
        self.reload_traces();
        loop {
            match updates.recv().await {
                Ok(DirectoryUpdate::Document(DocumentSpace::DeviceUser))
                | Err(RecvError::Lagged(_)) => self.reload_traces(),
                Ok(_) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }

    /// Forgets the traces that have ended and the entries that have expired.
    pub(crate) fn prune_traces(&self) {
        self.reload_traces();
        self.auth.trace_recorder().remove_older_than(RETENTION);
    }

    /// Returns the users whose traces can still have entries, starting with the latest end.
    pub fn traced_users(&self) -> Vec<AccountId> {
        let now = self.env.clock.now();
        let mut users = Vec::new();
        for (account, options) in self.directory.get_all::<UserOptions>() {
            if let Some(end) = options.trace_until.or(options.trace_stopped)
                && now.since(end) < RETENTION
            {
                users.push((account, end));
            }
        }
        users.sort_by_key(|(_, end)| Reverse(*end));
        users.into_iter().map(|(account, _)| account).collect()
    }

    /// Returns the end of a user's trace, if it is running.
    pub fn trace_end(&self, account: AccountId) -> Option<Timestamp> {
        self.user_options(account).trace_until.filter(|end| self.env.clock.now() < *end)
    }

    /// Adds an entry to a user's trace. `text` is called only if the trace is running.
    pub fn add_to_trace(&self, account: AccountId, text: impl FnOnce() -> String) {
        self.auth.trace_recorder().record(account, text);
    }

    pub(crate) fn local_trace(&self, account: AccountId) -> Vec<TraceEntry> {
        let entries = self.auth.trace_recorder().entries(account).into_iter();
        entries.map(|(at, text)| TraceEntry { at, node: self.node, text: text.into() }).collect()
    }

    /// Collects a user's trace from all nodes.
    pub async fn trace(&self, account: AccountId) -> Trace {
        let mut trace = self.peer_traces(account).await;
        trace.entries.extend(self.local_trace(account));
        trace.entries.sort_by_key(|entry| entry.at);
        trace
    }
}
