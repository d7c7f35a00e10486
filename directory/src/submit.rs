//! Submits changes to the leader of the domain group, and reports why a submission failed.

use std::{pin::pin, time::Duration};

use bytes::Bytes;
use posthouse_cluster::{Group, NodeId, ProposeError, env::Clock, network::Network};

use crate::{ChangeError, ChangeRefusal};

/// How long a change waits for a quorum. An election takes less time than this.
const PATIENCE: Duration = Duration::from_secs(3);
/// The interval between quorum checks.
const LOOK: Duration = Duration::from_millis(50);

/// Submits a command from any node. The command's id makes retries idempotent.
///
/// Nothing is submitted until a quorum is known to exist, so [`ChangeError::NoQuorum`] guarantees
/// that the change has not been and will not be applied. If the quorum is lost after submission,
/// the result is [`ChangeError::Unavailable`] and the outcome is unknown.
pub(crate) async fn submit(
    group: &Group,
    clock: &dyn Clock,
    network: &dyn Network,
    command: Bytes,
) -> Result<Bytes, ChangeError> {
    if !regained(group, clock).await {
        return Err(ChangeError::NoMajority(missing(group, network)));
    }
    tokio::select! {
        biased;
        answer = pin!(group.submit(command)) => answer.map_err(|error| match error {
            ProposeError::TooLarge(size) => {
                let text = format!("the change of {size} bytes is too large");
                ChangeRefusal::Invalid(text).into()
            }
            ProposeError::Storage(text) => ChangeError::Storage(text),
            ProposeError::DiskFull => ChangeError::DiskFull,
            ProposeError::NotLeader { .. } | ProposeError::Unavailable | ProposeError::Stopping => {
                ChangeError::Unavailable(error.to_string())
            }
        }),
        () = lost(group, clock) => Err(ChangeError::Unavailable(format!(
            "this node has lost the majority of the cluster meanwhile{}; look later whether it was done",
            missing(group, network)
        ))),
    }
}

/// Returns whether a quorum exists or appears within [`QUORUM_TIMEOUT`].
async fn regained(group: &Group, clock: &dyn Clock) -> bool {
    let end = clock.monotonic() + PATIENCE;
    loop {
        if group.status().quorum {
            return true;
        }
        if clock.monotonic() >= end {
            return false;
        }
        clock.sleep(LOOK).await;
    }
}

/// Returns once the quorum has been missing for [`QUORUM_TIMEOUT`].
async fn lost(group: &Group, clock: &dyn Clock) {
    loop {
        clock.sleep(PATIENCE).await;
        if !regained(group, clock).await {
            return;
        }
    }
}

/// Describes the unreachable voters for [`ChangeError::NoQuorum`]. Returns an empty string if none
/// is known.
pub(crate) fn missing(group: &Group, network: &dyn Network) -> String {
    let members = group.members();
    let silent: Vec<NodeId> = network
        .peers()
        .into_iter()
        .filter(|peer| !peer.reachable && members.voters.contains(&peer.node))
        .map(|peer| peer.node)
        .collect();
    match silent.as_slice() {
        [] => String::new(),
        [one] => format!(" ({one} does not answer)"),
        many => {
            let numbers: Vec<String> = many.iter().map(|node| node.0.to_string()).collect();
            format!(" (nodes {} do not answer)", numbers.join(", "))
        }
    }
}
