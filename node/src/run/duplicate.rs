//! Keeps a process out of service after the cluster has refused it as a copy of a running node.

use posthouse_cluster::link::Links;
use posthouse_datadir::notice::publish_not_ready;
use tokio_util::sync::CancellationToken;

use super::signals;

const MESSAGE: &str = "another instance of this node is running in the cluster, so this copy \
    serves no clients. Shut it down. To use it instead of the original, shut down the original \
    and restart this copy";

/// Returns a token that is cancelled with `stop`, and also when this process is refused.
pub(super) fn stop_when_refused(links: &Links, stop: &CancellationToken) -> CancellationToken {
    let token = stop.child_token();
    let cancelled = token.clone();
    let links = links.clone();
    tokio::spawn(async move {
        cancelled.run_until_cancelled(links.refused_as_duplicate()).await;
        cancelled.cancel();
    });
    token
}

/// Reports the refusal and waits for `stop`. If the process exited, systemd would restart it until
/// it found the original down and took its place.
pub(super) async fn idle(stop: &CancellationToken) {
    tracing::error!(target: "error", "{MESSAGE}");
    publish_not_ready(Some(MESSAGE));
    signals::notify_ready(MESSAGE);
    stop.cancelled().await;
}
