//! Sends the quarantine digests and deletes expired mail, on the leader of the domain group only.

use std::{sync::Arc, time::Duration};

use posthouse_api::HttpContext;
use posthouse_jobs::{Job, Leadership};
use posthouse_mta::Quarantine;
use posthouse_provisioning::NodeState;
use posthouse_retention::catch_up;

use super::cluster::Cluster;

const INTERVAL: Duration = Duration::from_secs(5 * 60);

/// Runs until the future is dropped. Expiry is irreversible, so it uses the earlier of two
/// consecutive readings of the cluster's time, and waits until the legal holds are current.
pub(super) async fn run(
    parts: NodeState,
    cluster: Arc<Cluster>,
    api: Arc<HttpContext>,
    quarantine: Quarantine,
) {
    let job = Job::every(INTERVAL, &parts.env);
    let mut job = job.only_on_leader(Leadership::WithQuorum, &parts.directory, parts.node);
    let mut previous_time = None;
    while job.next_run().await {
        let time = cluster.median_time();
        let Some(now) = previous_time.replace(time).map(|before| time.min(before)) else {
            continue;
        };
        let (mailboxes, _) = quarantine.mailboxes().await;
        if mailboxes.is_empty() || catch_up(&parts.directory).await.is_err() {
            continue;
        }
        for mailbox in &mailboxes {
            if let Err(error) = quarantine.expire(*mailbox, now).await {
                tracing::debug!(target: "debug", %error, "expiry of held mail deferred");
            }
        }
        if let Some(cutoff) = quarantine.digest_cutoff(now) {
            quarantine.send_digests(&mailboxes, cutoff, &api.public_url()).await;
        }
    }
}
