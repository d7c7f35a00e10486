//! Registers this node's addresses, key, version and supported feature level in the directory, at
//! startup and whenever they change.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::Backoff;
use posthouse_directory::{Actor, Change, ChangeError, NodeInfo};
use posthouse_jobs::{Job, fail_run};

use super::Cluster;

/// The interval at which the directory entry is compared with the actual values.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The delay after a failed directory change.
const BACKOFF: Backoff = Backoff::Schedule(&[Duration::from_secs(3)]);

/// Keeps this node's directory entry up to date until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let mut job = Job::every(CHECK_INTERVAL, &cluster.parts.env).start_immediately();
    let mut answer = cluster.load_branch_answer().await.unwrap_or_else(|error| {
        tracing::warn!(target: "warning",
            "{error:#}; declare the branch with `posthouse cluster set-branch`");
        None
    });
    while job.next_run().await {
        if let Some(branch) = answer {
            match cluster.declare_own_branch(branch).await {
                Ok(true) => answer = None,
                Ok(false) => {}
                Err(error) => fail_run(error),
            }
        }
        if let Err(error) = cluster.register().await {
            tracing::debug!(target: "debug", %error,
                "cannot register this node in the configuration database yet");
            fail_run(error);
            job.back_off(BACKOFF);
        }
    }
}

impl Cluster {
    async fn register(&self) -> Result<(), ChangeError> {
        let Some(info) = self.own_info() else { return Ok(()) };
        let Some(own) = self.own_peer() else { return Ok(()) };
        if !info.is_member() || is_current(&info, &own.addresses, &own.key, self.config.level()) {
            return Ok(());
        }
        let change = Change::NodeReport {
            id: self.parts.node,
            links: own.addresses,
            key: Some(own.key.to_vec()),
            version: crate::VERSION.to_owned(),
            level: self.config.level(),
        };
        self.parts.directory.change(Actor::System("node startup".into()), change).await
    }
}

fn is_current(info: &NodeInfo, links: &[String], key: &[u8], level: u32) -> bool {
    info.links == links && info.key == key && info.version == crate::VERSION && info.level == level
}
