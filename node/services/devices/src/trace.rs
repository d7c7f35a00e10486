//! The trace of one user's ActiveSync and EWS requests. The protocol removes the user's text before
//! it adds an entry.

use std::{collections::VecDeque, time::Duration};

use posthouse_cluster::{NodeId, Timestamp};
use posthouse_directory::{AccountId, Actor, Change, ChangeError};
use serde::{Deserialize, Serialize};

use crate::{DeviceService, UserOptions};

/// The longest time for which a trace runs.
pub const MAX_TRACE_DURATION: Duration = Duration::from_secs(24 * 3600);
/// The size of one user's trace on one node. The oldest entries are dropped first.
const MAX_BUFFER_BYTES: usize = 2 << 20;

/// One request with its response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceEntry {
    /// The time at which the request was completed.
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

#[derive(Default)]
pub(crate) struct TraceBuffer {
    entries: VecDeque<TraceEntry>,
    bytes: usize,
}

impl TraceBuffer {
    fn push(&mut self, entry: TraceEntry) {
        self.bytes += entry.text.len();
        self.entries.push_back(entry);
        while self.bytes > MAX_BUFFER_BYTES {
            self.remove_oldest();
        }
    }

    fn remove_oldest(&mut self) {
        self.bytes -= self.entries.pop_front().map_or(0, |entry| entry.text.len());
    }

    pub(crate) fn remove_while(&mut self, is_expired: impl Fn(&TraceEntry) -> bool) {
        while self.entries.front().is_some_and(&is_expired) {
            self.remove_oldest();
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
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
        let options = UserOptions { trace_until, ..self.user_options(account) };
        self.apply_audited(actor, vec![Change::put(account, &options)], text).await
    }

    /// Returns the end of a user's trace, if it is running.
    pub fn trace_end(&self, account: AccountId) -> Option<Timestamp> {
        self.user_options(account).trace_until.filter(|end| self.env.clock.now() < *end)
    }

    /// Adds an entry to a user's trace. `text` is called only if the trace is running.
    pub fn add_to_trace(&self, account: AccountId, text: impl FnOnce() -> String) {
        if self.trace_end(account).is_some() {
            let entry = TraceEntry { at: self.env.clock.now(), node: self.node, text: text() };
            self.memory.lock().user(account).trace.push(entry);
        }
    }

    pub(crate) fn local_trace(&self, account: AccountId) -> Vec<TraceEntry> {
        self.memory.lock().user(account).trace.entries.iter().cloned().collect()
    }

    /// Collects a user's trace from all nodes.
    pub async fn trace(&self, account: AccountId) -> Trace {
        let mut trace = self.peer_traces(account).await;
        trace.entries.extend(self.local_trace(account));
        trace.entries.sort_by_key(|entry| entry.at);
        trace
    }
}
