//! Maintains the machine accounts in external directories and checks the prerequisites of
//! authentication. Only the leader of the domain group does this.

use std::time::Duration;

use posthouse_auth::membership::Membership;
use posthouse_jobs::{Job, Leadership, NodeState};

/// The delay before the first run, which finishes a password change that a crash interrupted.
const INITIAL_DELAY: Duration = Duration::from_secs(2);
/// The interval between maintenance runs. It bounds the delay before a new host name gets its
/// Kerberos keys.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(15);

/// The delay between startup and the first health check (`Membership::doctor`). It is also the
/// delay before a check is repeated if its result could not be saved.
const DOCTOR_DELAY: Duration = Duration::from_secs(60);

/// Maintains the machine accounts until the future is dropped.
pub(super) async fn run(parts: NodeState) {
    let membership = Membership::new(parts.auth.clone(), parts.directory.clone());
    let (mut delay, mut since_doctor) = (INITIAL_DELAY, Duration::ZERO);
    let mut job = Job::every(MAINTENANCE_INTERVAL, &parts.env).start_after(INITIAL_DELAY);
    while job.next_run().await {
        since_doctor += delay;
        delay = MAINTENANCE_INTERVAL;
        // The metrics are updated before the leadership check, because every node exports them.
        membership.update_metrics();
        if !Leadership::Elected.is_held(&parts.directory, parts.node) {
            job.stand_by();
            continue;
        }
        membership.maintain().await;
        if since_doctor >= DOCTOR_DELAY && membership.is_health_check_due() {
            since_doctor = Duration::ZERO;
            membership.doctor().await;
        }
    }
}
