//! Forwards requests to the node that holds the Netlogon secure channel.

use std::time::Duration;

use posthouse_cluster::{env::BoxFuture, network::LinkError};
use posthouse_netlogon::Failure;
use serde::de::DeserializeOwned;

/// A link to the node that holds the Netlogon secure channel.
pub trait ChannelHolder: Send + Sync + 'static {
    /// Sends a request to [`crate::Authenticator::handle_netlogon_request`] on that node. Returns
    /// `None` if this node holds the channel or no holder is reachable.
    fn ask(
        &self,
        question: String,
        patience: Duration,
    ) -> Option<BoxFuture<Result<Vec<u8>, LinkError>>>;
}

/// Forwards a request and returns the result. Returns `None` only if it is certain that no
/// controller received the request, so that it can be retried locally.
pub(super) async fn hand_over<T: DeserializeOwned>(
    holder: &dyn ChannelHolder,
    question: String,
    patience: Duration,
) -> Option<Result<T, Failure>> {
    let lost = |text: String| Some(Err(Failure::Lost(text)));
    match holder.ask(question, patience)?.await {
        Ok(answer) => match serde_json::from_slice(&answer) {
            Ok(Err(Failure::NotAsked(text))) => {
                tracing::debug!(target: "debug", text, "the holder of the secure channel reaches no controller");
                None
            }
            Ok(answer) => Some(answer),
            Err(error) => lost(format!("another node answers what is not known here: {error}")),
        },
        Err(LinkError::Lost(node, text)) => lost(format!("{node} asks the controllers: {text}")),
        // The request was not delivered, or the other node's release does not support it.
        Err(LinkError::Unreachable(..) | LinkError::Refused(..)) => None,
    }
}
