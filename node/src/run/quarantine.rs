//! Sends the quarantine digests, deletes expired mail and scans unscanned mail, on the leader of the
//! domain group only.

use std::{sync::Arc, time::Duration};

use posthouse_control::cluster::Cluster;
use posthouse_jobs::{Job, Leadership, NodeState, fail_run};
use posthouse_mta::{Quarantine, QuarantineError};
use posthouse_retention::catch_up;

use super::services::PublicUrl;

const INTERVAL: Duration = Duration::from_secs(5 * 60);

/// Runs until the future is dropped. Expiry is irreversible, so it waits until the legal holds are
/// current.
pub(super) async fn run(
    parts: NodeState,
    cluster: Arc<Cluster>,
    public_url: PublicUrl,
    quarantine: Quarantine,
) {
    let job = Job::every(INTERVAL, &parts.env);
    let mut job = job.only_on_leader(Leadership::WithQuorum, &parts.directory, parts.node);
    while job.next_run().await {
        let (mailboxes, _) = quarantine.mailboxes().await;
        if mailboxes.is_empty() || catch_up(&parts.directory).await.is_err() {
            continue;
        }
        for mailbox in &mailboxes {
            if let Err(error) = quarantine.expire_due(*mailbox).await {
                tracing::debug!(target: "debug", %error, "expiry of held mail deferred");
                fail_run(error);
            }
        }
        if let Some(cutoff) = quarantine.digest_cutoff(cluster.median_time()) {
            let (_, failed) = quarantine.send_digests(&mailboxes, cutoff, &public_url()).await;
            if failed > 0 {
                fail_run(format!("cannot deliver {failed} of the digests"));
            }
        }
    }
}

/// Runs until the future is dropped. It is a job of its own, because scans can take long.
pub(super) async fn scan_pending(parts: NodeState, quarantine: Quarantine) {
    let job = Job::every(INTERVAL, &parts.env);
    let mut job = job.only_on_leader(Leadership::WithQuorum, &parts.directory, parts.node);
    while job.next_run().await {
        let (mailboxes, _) = quarantine.mailboxes().await;
        for mailbox in mailboxes {
            match quarantine.scan_pending(mailbox).await {
                Ok(()) => {}
                // The outage has its own finding.
                Err(QuarantineError::ScannerUnavailable) => break,
                Err(error) => fail_run(error),
            }
        }
    }
}
