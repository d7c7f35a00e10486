//! Merges the nodes' records of when groups and aliases last received mail.

use std::collections::BTreeMap;

use anyhow::Result;
use posthouse_api_types::RecordingPeriod;
use posthouse_directory::AccountId;
use posthouse_mta::tracking::MessageTracker;
use serde::{Deserialize, Serialize};

use super::{Answers, Nodes, Query};

/// The combined records of some nodes about the mail for groups, mailing lists and aliases.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ClusterGroupUse {
    /// The time of each account's last mail, in milliseconds since the Unix epoch.
    pub last_received: BTreeMap<AccountId, u64>,
    pub nodes: Vec<RecordingPeriod>,
    /// The nodes whose records are missing.
    pub silent: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct GroupUse;

impl Query for GroupUse {
    type Item = ClusterGroupUse;
    const NAME: &'static str = "GroupUse";

    async fn answer(&self, node: &Nodes) -> Result<Vec<ClusterGroupUse>> {
        let own = node.read_tracking(MessageTracker::group_use).await?;
        let nodes = vec![RecordingPeriod { host: node.host.clone(), since: own.since }];
        Ok(vec![ClusterGroupUse { last_received: own.last_received, nodes, silent: Vec::new() }])
    }
}

impl Nodes {
    /// Returns when each group, mailing list and alias last received mail on any node.
    pub async fn group_use(&self) -> ClusterGroupUse {
        let Answers { items, silent } = self.ask_all(GroupUse).await;
        let mut all = ClusterGroupUse { silent, ..Default::default() };
        for one in items {
            all.nodes.extend(one.nodes);
            all.silent.extend(one.silent);
            for (id, at) in one.last_received {
                let latest = all.last_received.entry(id).or_default();
                *latest = at.max(*latest);
            }
        }
        all
    }
}
