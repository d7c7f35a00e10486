//! Submits changes to the leader of the domain group, and reports why a submission failed.

use std::{pin::pin, time::Duration};

use bytes::Bytes;
use posthouse_cluster::{Group, NodeId, ProposeError, env::Clock, network::Network};

use crate::{ChangeError, ChangeRefusedError};

/// How long a change waits for a quorum. An election takes less time than this.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval between quorum checks.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Submits a command from any node. The command's id makes retries idempotent.
///
/// [`ChangeError::NoQuorum`] guarantees that no leader accepted the change, so it has not been and
/// will not be applied. If the quorum is lost after a leader may have accepted it, the result is
/// [`ChangeError::Unavailable`] and the outcome is unknown.
pub(crate) async fn submit(
    group: &Group,
    clock: &dyn Clock,
    network: &dyn Network,
    command: Bytes,
) -> Result<Bytes, ChangeError> {
    if is_cut_off(group, clock, network) || !wait_for_quorum(group, clock).await {
        return Err(read_only_error(group, network));
    }
    tokio::select! {
        biased;
        response = pin!(group.submit(command)) => response.map_err(|error| match error {
            ProposeError::TooLarge(size) => {
                let text = format!("the change of {size} bytes is too large");
                ChangeRefusedError::Invalid(text).into()
            }
            ProposeError::Storage(text) => ChangeError::Storage(text),
            ProposeError::DiskFull => ChangeError::DiskFull,
            ProposeError::NotLeader { .. } => read_only_error(group, network),
            ProposeError::Unavailable | ProposeError::Stopping => {
                ChangeError::Unavailable(error.to_string())
            }
        }),
        () = wait_for_quorum_loss(group, clock) => Err(ChangeError::Unavailable(format!(
            "this node lost the cluster quorum during the change{}; check later whether the \
             change was applied",
            describe_unreachable_voters(group, network)
        ))),
    }
}

/// Returns the error for a change that no leader has accepted. A replica that has failed loses
/// contact with the quorum too, but its remedy is not to wait for the other nodes.
pub(crate) fn read_only_error(group: &Group, network: &dyn Network) -> ChangeError {
    let status = group.status();
    match status.failed {
        Some(_) if status.stopped_by_full_disk => ChangeError::DiskFull,
        Some(reason) => ChangeError::Storage(reason),
        None => ChangeError::NoQuorum(describe_unreachable_voters(group, network)),
    }
}

/// Runs a read barrier, and gives up after [`QUORUM_TIMEOUT`].
pub(crate) async fn read_barrier(
    group: &Group,
    clock: &dyn Clock,
    network: &dyn Network,
) -> Result<(), ChangeError> {
    if is_cut_off(group, clock, network) {
        return Err(ChangeError::NoQuorum(String::new()));
    }
    tokio::select! {
        biased;
        result = group.read_barrier() => {
            result.map_err(|error| ChangeError::Unavailable(error.to_string()))
        }
        () = clock.sleep(QUORUM_TIMEOUT) => Err(ChangeError::NoQuorum(String::new())),
    }
}

/// Returns whether the quorum is known to be missing, because too many voters have been unreachable
/// for as long as a change would wait.
fn is_cut_off(group: &Group, clock: &dyn Clock, network: &dyn Network) -> bool {
    if group.status().quorum {
        return false;
    }
    let now = clock.monotonic();
    let voters = group.members().voters;
    let lost = network.peers().into_iter().filter(|peer| {
        !peer.reachable && voters.contains(&peer.node) && now >= peer.since + QUORUM_TIMEOUT
    });
    !voters.is_empty() && lost.count() * 2 >= voters.len()
}

/// Returns whether a quorum exists or appears within [`QUORUM_TIMEOUT`].
async fn wait_for_quorum(group: &Group, clock: &dyn Clock) -> bool {
    let deadline = clock.monotonic() + QUORUM_TIMEOUT;
    loop {
        if group.status().quorum {
            return true;
        }
        if clock.monotonic() >= deadline {
            return false;
        }
        clock.sleep(POLL_INTERVAL).await;
    }
}

/// Returns once the quorum has been missing for [`QUORUM_TIMEOUT`]. The initial delay lets
/// [`Group::submit`] report first that no leader accepted the command.
async fn wait_for_quorum_loss(group: &Group, clock: &dyn Clock) {
    loop {
        clock.sleep(QUORUM_TIMEOUT).await;
        if !wait_for_quorum(group, clock).await {
            return;
        }
    }
}

/// Describes the unreachable voters for [`ChangeError::NoQuorum`]. Returns an empty string if none
/// is known.
fn describe_unreachable_voters(group: &Group, network: &dyn Network) -> String {
    let members = group.members();
    let unreachable: Vec<NodeId> = network
        .peers()
        .into_iter()
        .filter(|peer| !peer.reachable && members.voters.contains(&peer.node))
        .map(|peer| peer.node)
        .collect();
    match unreachable.as_slice() {
        [] => String::new(),
        [one] => format!(" ({one} is not responding)"),
        many => {
            let numbers: Vec<String> = many.iter().map(|node| node.0.to_string()).collect();
            format!(" (nodes {} are not responding)", numbers.join(", "))
        }
    }
}
