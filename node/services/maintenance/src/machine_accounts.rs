//! Maintains the machine accounts in external directories and checks the prerequisites of
//! authentication. Every node probes the controllers, and the leader of the domain group does the rest.

use std::time::Duration;

use posthouse_auth::membership::{ControllerMonitor, Membership};
use posthouse_jobs::{Job, Leadership, NodeState};

/// The delay before the first run, which finishes a password change that a crash interrupted.
const INITIAL_DELAY: Duration = Duration::from_secs(2);
/// The interval between maintenance runs. It bounds the delay before a new host name gets its
/// Kerberos keys.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(15);

/// The interval at which the controllers are probed and a due health check (`Membership::doctor`)
/// is run.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Maintains the machine accounts until the future is dropped.
pub(super) async fn run(parts: NodeState) {
    let membership = Membership::new(parts.auth.clone(), parts.directory.clone());
    let (mut delay, mut since_check) = (INITIAL_DELAY, Duration::ZERO);
    let mut monitor = ControllerMonitor::default();
    let mut job = Job::every(MAINTENANCE_INTERVAL, &parts.env).start_after(INITIAL_DELAY);
    while job.next_run().await {
        since_check += delay;
        delay = MAINTENANCE_INTERVAL;
        membership.update_metrics();
        let is_leader = Leadership::Elected.is_held(&parts.directory, parts.node);
        if is_leader {
            membership.maintain().await;
            if let Err(error) = parts.auth.unlink_disabled_accounts().await {
                tracing::warn!(target: "warning", %error,
                    "cannot unlink disabled users from the identity provider");
            }
        }
        if since_check >= CHECK_INTERVAL {
            since_check = Duration::ZERO;
            let has_changed = monitor.check(&membership).await;
            if is_leader && (has_changed || membership.is_health_check_due()) {
                membership.doctor().await;
            }
        }
        if !is_leader {
            job.stand_by();
        }
    }
}
