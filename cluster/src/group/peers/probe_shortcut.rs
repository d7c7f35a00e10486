//! Shortens a new leader's search for the end of a follower's log.
//!
//! openraft bisects the whole log, which takes a dozen round trips during which nothing commits. A
//! follower usually lacks only the last few entries, so the first probe is replaced by one for a
//! recent entry. A follower that has this entry has all earlier ones too (Raft's log matching
//! property), and the probes for those are answered locally.

use std::time::Duration;

use openraft::{
    errors::RPCError,
    raft::{AppendEntriesRequest, AppendEntriesResponse},
};

use super::RaftClient;
use crate::{Group, raft::Types};

/// The number of applied entries that a working follower may still lack.
const USUAL_LAG: u64 = 8;

/// What is known about one follower's log. All positions are log indexes.
#[derive(Clone, Copy)]
pub(super) enum ProbeShortcut {
    /// The follower probably has this entry. It is committed, so no later leader replaces it.
    Untested {
        recent: u64,
    },
    /// The follower has the entries up to `recent`, and openraft knows of those up to `reported`.
    Confirmed {
        recent: u64,
        reported: u64,
    },
    Off,
}

impl ProbeShortcut {
    pub(super) fn new(group: &Group) -> Self {
        Self::Untested { recent: group.inner.applied.borrow().next.saturating_sub(USUAL_LAG) }
    }
}

/// The response to a probe, or `None` if the probe must be sent as it is.
type ProbeResult = Result<Option<AppendEntriesResponse<Types>>, RPCError<Types>>;

impl RaftClient {
    pub(super) async fn shortcut_probe(
        &mut self,
        probe: &AppendEntriesRequest<Types>,
        timeout: Duration,
    ) -> ProbeResult {
        let (Some(prev), Some(last)) = (probe.prev_log_id, probe.entries.last()) else {
            return Ok(None);
        };
        match self.shortcut {
            ProbeShortcut::Untested { recent } if last.log_id.index < recent => {
                let response = self.probe_at(recent, probe, timeout).await?;
                self.shortcut = match response {
                    Some(AppendEntriesResponse::Success) => {
                        ProbeShortcut::Confirmed { recent, reported: last.log_id.index }
                    }
                    _ => ProbeShortcut::Off,
                };
                Ok(response)
            }
            ProbeShortcut::Confirmed { recent, reported }
                if reported < prev.index && prev.index <= recent =>
            {
                self.shortcut = ProbeShortcut::Confirmed { recent, reported: prev.index };
                // No entry of the probe may be acknowledged. openraft would count that as contact
                // with the follower, and extend a lease that the follower has not granted.
                Ok(Some(AppendEntriesResponse::PartialSuccess(Some(prev))))
            }
            _ => {
                self.shortcut = ProbeShortcut::Off;
                Ok(None)
            }
        }
    }

    /// Asks the follower whether it has the entry at `index`, which follows those of `probe`.
    async fn probe_at(
        &self,
        index: u64,
        probe: &AppendEntriesRequest<Types>,
        timeout: Duration,
    ) -> ProbeResult {
        let Ok(group) = self.peers.registry.get(self.peers.group) else { return Ok(None) };
        let Ok(Some(prev)) = group.inner.log.log_id_at(index).await else { return Ok(None) };
        drop(group);
        let request =
            AppendEntriesRequest { prev_log_id: Some(prev), entries: Vec::new(), ..*probe };
        let response = self.append(request, timeout).await?;
        Ok(Some(response).filter(|response| !response.is_conflict()))
    }
}
