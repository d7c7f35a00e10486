//! Maintains the machine accounts in external directories and checks the prerequisites of
//! authentication. Only the leader of the domain group does this.

use std::time::Duration;

use posthouse_auth::membership::Membership;
use posthouse_cluster::NodeId;
use posthouse_provisioning::Parts;
use tokio_util::sync::CancellationToken;

/// The delay before the first run, which finishes a password change that a crash interrupted.
const FIRST: Duration = Duration::from_secs(2);
/// The interval between runs, which bounds how long a new host name waits for its keys.
const PAUSE: Duration = Duration::from_secs(15);

/// The delay between startup and the first doctor run, and between runs whose result could not be
/// saved.
const SETTLED: Duration = Duration::from_secs(60);

/// Runs until `stop` is cancelled.
pub(super) async fn run(parts: Parts, stop: CancellationToken) {
    let membership = Membership::new(parts.auth.clone(), parts.directory.clone());
    let (mut pause, mut settled) = (FIRST, Duration::ZERO);
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = parts.env.clock.sleep(pause) => {}
        }
        settled += pause;
        pause = PAUSE;
        membership.count();
        if parts.directory.leader() != Some(NodeId(parts.node)) {
            continue;
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = membership.tend() => {}
        }
        if settled < SETTLED || !membership.is_check_up_due() {
            continue;
        }
        settled = Duration::ZERO;
        tokio::select! {
            () = stop.cancelled() => return,
            _ = membership.doctor() => {}
        }
    }
}
