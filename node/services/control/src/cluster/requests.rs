//! The requests that nodes send to each other.

use std::time::Duration;

use bytes::Bytes;
use posthouse_api_types::MessageSearch;
use posthouse_cluster::{
    GroupId, NodeId,
    network::{LinkError, Network, Service},
};
use posthouse_directory::SourceId;
use serde::{Deserialize, Serialize};

use super::{Cluster, floating_address::FloatingRequest};

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// A request to another node.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum NodeRequest {
    /// Returns the node's status.
    Status,
    /// Transfers the leadership of a group.
    Transfer {
        group: GroupId,
        /// The new leader.
        to: NodeId,
    },
    /// Synchronises the accounts of an external directory now.
    ReadSource {
        id: SourceId,
        /// Confirms the removal of accounts that have disappeared from the external directory, even
        /// if their number exceeds the removal threshold.
        confirm: bool,
    },
    /// Makes the learner on the receiving node the only voter of a store.
    Promote { group: GroupId },
    /// Forwards a request to the domain controllers. Only the `auth` crate interprets the payload.
    AskDomain(String),
    /// Returns the node's failed logins.
    Failures {
        /// Restricts the result to this name or principal.
        name: Option<String>,
        /// The maximum number of results.
        limit: usize,
    },
    /// Searches the node's message tracking log.
    Messages(MessageSearch),
    /// Returns the node's mail statistics since the given day.
    MailCounts(u64),
    /// Returns the reports that other mail servers have sent to the node since the given time.
    MailReports(u64),
    /// Trains the spam filter with a message, if the node accepted or rejected it.
    Correct {
        /// The id of the message in the logs.
        id: String,
        is_spam: bool,
    },
    /// Searches the node's recent log lines.
    Log(posthouse_api_types::LogSearch),
    /// Returns the node's client connections.
    Connections(posthouse_api_types::ConnectionSearch),
    /// Ends the connection or web session with this ID, if the node knows it.
    Disconnect(String),
    /// Searches the node's log lines within a time range. Older versions would ignore the range in
    /// `Log`; they reject this request instead.
    LogRange(posthouse_api_types::LogSearch),
    /// Changes the node's debug topics if a change is given, and returns them.
    DebugLogging(Option<posthouse_api_types::DebugLoggingInput>),
    /// Returns the node's tracking events of the messages with these log ids.
    MessageEvents(Vec<String>),
    /// Concerns the floating addresses of a site.
    FloatingAddress(FloatingRequest),
    /// Returns the status of the node's virus scanners.
    Antivirus {
        /// Also starts a signature update.
        update: bool,
    },
    /// Returns when each mail rule last matched on the node.
    MailRuleUse,
    /// Rebuilds the node's search index of a mailbox, if the node has a replica.
    RebuildSearchIndex(posthouse_store::MailboxId),
    /// Returns the node's background jobs.
    Jobs,
    /// Returns the status of the node's services.
    Services,
    /// Returns the node's performance history for the period that ends with `until`.
    Performance {
        period: posthouse_api_types::PerformancePeriod,
        until: posthouse_cluster::Timestamp,
    },
    /// Ranks the senders and recipients of the messages that the node has accepted since then.
    TopAddresses(u64),
    /// Acts on a diverged replica that the node keeps.
    Diverged { id: String, action: super::diverged::DivergedAction },
    /// Merges these blocks into the node's own, and returns the result.
    Blocks(Vec<posthouse_auth::Block>),
    /// Makes the node poll the status of the sender, which has begun to stop.
    Stopping,
    /// Returns when each group and alias last received mail on the node.
    GroupUse,
}

impl Cluster {
    /// Sends a request to another node, with the default timeout.
    pub(super) async fn send_request(
        &self,
        node: u64,
        request: &NodeRequest,
    ) -> Result<Bytes, LinkError> {
        self.send_request_with_timeout(node, request, REQUEST_TIMEOUT).await
    }

    pub(super) async fn send_request_with_timeout(
        &self,
        node: u64,
        request: &NodeRequest,
        timeout: Duration,
    ) -> Result<Bytes, LinkError> {
        let to = NodeId(node);
        let bytes = serde_json::to_vec(request)
            .map_err(|error| LinkError::Unreachable(to, error.to_string()))?;
        self.links.request(to, Service::NODE, bytes.into(), timeout).await
    }
}
