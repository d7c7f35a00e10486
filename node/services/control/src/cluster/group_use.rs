//! Merges the nodes' records of when groups and aliases last received mail.

use posthouse_api_types::RecordingPeriod;

use super::{Cluster, requests::NodeRequest, run_blocking};
use crate::interface::ClusterGroupUse;

impl Cluster {
    pub(super) async fn local_group_use(&self) -> ClusterGroupUse {
        let host = self.config.host.clone();
        let missing = ClusterGroupUse { silent: vec![host.clone()], ..Default::default() };
        let Some(tracking) = self.tracking.clone() else { return missing };
        match run_blocking(move || Ok(tracking.group_use()?)).await {
            Ok(own) => ClusterGroupUse {
                last_received: own.last_received,
                nodes: vec![RecordingPeriod { host, since: own.since }],
                silent: Vec::new(),
            },
            Err(error) => {
                tracing::warn!(target: "warning", %error, "cannot read the message tracking database");
                missing
            }
        }
    }

    pub(crate) async fn group_use(&self) -> ClusterGroupUse {
        let request = NodeRequest::GroupUse;
        let (mut all, (others, silent)) =
            tokio::join!(self.local_group_use(), self.query_peers::<ClusterGroupUse>(&request));
        all.silent.extend(silent);
        for other in others {
            all.nodes.extend(other.nodes);
            all.silent.extend(other.silent);
            for (id, at) in other.last_received {
                let latest = all.last_received.entry(id).or_default();
                *latest = at.max(*latest);
            }
        }
        all
    }
}
