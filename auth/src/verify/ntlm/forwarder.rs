//! Forwards requests to the node that holds the Netlogon secure channel.

use std::time::Duration;

use posthouse_cluster::{env::BoxFuture, network::LinkError};
use posthouse_netlogon::LogonError;
use serde::de::DeserializeOwned;

/// A link to the node that holds the Netlogon secure channel.
pub trait NetlogonForwarder: Send + Sync + 'static {
    /// Sends a request to [`crate::Authenticator::handle_netlogon_request`] on that node. Returns
    /// `None` if this node holds the channel or no holder is reachable.
    fn forward(
        &self,
        request: String,
        time_limit: Duration,
    ) -> Option<BoxFuture<Result<Vec<u8>, LinkError>>>;
}

/// Forwards a request and returns the result. Returns `None` only if it is certain that no
/// controller received the request, so that it can be retried locally.
pub(super) async fn forward_request<T: DeserializeOwned>(
    forwarder: &dyn NetlogonForwarder,
    request: String,
    time_limit: Duration,
) -> Option<Result<T, LogonError>> {
    let lost = |text: String| Some(Err(LogonError::OutcomeUnknown(text)));
    match forwarder.forward(request, time_limit)?.await {
        Ok(response) => match serde_json::from_slice(&response) {
            Ok(Err(LogonError::NotSent(text))) => {
                tracing::debug!(target: "debug", text,
                    "the node that holds the secure channel cannot reach a domain controller");
                None
            }
            Ok(response) => Some(response),
            Err(error) => lost(format!("cannot parse the response from another node: {error}")),
        },
        Err(LinkError::Lost(node, text)) => {
            lost(format!("the request forwarded to {node} failed: {text}"))
        }
        // The request was not delivered, or the other node's release does not support it.
        Err(LinkError::Unreachable(..) | LinkError::Refused(..)) => None,
    }
}
