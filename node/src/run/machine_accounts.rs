//! Maintains the machine accounts in external directories and checks the prerequisites of
//! authentication. Only the leader of the domain group does this.

use std::time::Duration;

use posthouse_auth::membership::Membership;
use posthouse_cluster::NodeId;
use posthouse_provisioning::NodeState;
use tokio_util::sync::CancellationToken;

/// The delay before the first run, which finishes a password change that a crash interrupted.
const INITIAL_DELAY: Duration = Duration::from_secs(2);
/// The interval between runs, which bounds how long a new host name waits for its keys.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(15);

/// The delay between startup and the first doctor run, and between runs whose result could not be
/// saved.
const DOCTOR_DELAY: Duration = Duration::from_secs(60);

/// Runs until `stop` is cancelled.
pub(super) async fn run(parts: NodeState, stop: CancellationToken) {
    let membership = Membership::new(parts.auth.clone(), parts.directory.clone());
    let (mut delay, mut since_doctor) = (INITIAL_DELAY, Duration::ZERO);
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = parts.env.clock.sleep(delay) => {}
        }
        since_doctor += delay;
        delay = MAINTENANCE_INTERVAL;
        membership.update_metrics();
        if parts.directory.leader() != Some(NodeId(parts.node)) {
            continue;
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = membership.maintain() => {}
        }
        if since_doctor < DOCTOR_DELAY || !membership.is_health_check_due() {
            continue;
        }
        since_doctor = Duration::ZERO;
        tokio::select! {
            () = stop.cancelled() => return,
            _ = membership.doctor() => {}
        }
    }
}
