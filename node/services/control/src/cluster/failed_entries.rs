//! Reports the log entries that cannot be applied, and skips them at an administrator's request.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_alerts::{Finding, kind};
use posthouse_api_types::{ClusterPlan, FailedLogEntry};
use posthouse_cluster::{FailedEntry, GroupId, NodeId, SkipError, SkipPlan};
use posthouse_directory::Actor;

use super::{Cluster, status::NodeStatuses};
use crate::interface::ClusterError;

const REMEDY: &str = "This is an internal error, not a disk fault. Create a support bundle \
    and report it. If it began with an update, roll the update back. Otherwise skip the entry \
    under System › Cluster, or with posthouse cluster skip-entry.";
const REPLICA_REMEDY: &str = "Other replicas have continued. If an attempt to skip the entry was \
    interrupted, repeat it. Otherwise restart the stopped node. If it stops again, power it off, \
    select Replace under System › Cluster, and join a newly installed node, which gets new \
    replicas.";

/// Returns the entries at which any node has stopped.
pub(super) fn list(statuses: &NodeStatuses) -> Vec<FailedLogEntry> {
    let mut nodes = BTreeMap::<_, Vec<u64>>::new();
    for (node, status) in statuses {
        for group in &status.groups {
            if let Some(entry) = &group.failed_entry {
                nodes.entry((group.id.0, entry.index, entry.kind.clone())).or_default().push(*node);
            }
        }
    }
    let view = |((group, index, kind), nodes)| {
        let mut replicas = statuses.values().flat_map(|status| &status.groups);
        let others_continued = replicas.any(|it| it.id.0 == group && it.applied >= index);
        FailedLogEntry { group, index, kind, nodes, others_continued }
    };
    nodes.into_iter().map(view).collect()
}

pub(super) fn finding(entry: &FailedLogEntry) -> Finding {
    let FailedLogEntry { group, index, kind, nodes, others_continued } = entry;
    let remedy = if *others_continued { REPLICA_REMEDY } else { REMEDY };
    let nodes = nodes.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
    let message = format!(
        "log entry {index} ({kind}) of group {group} cannot be applied, and has stopped the \
         replicas on these nodes: {nodes}"
    );
    Finding::new(kind::LOG_ENTRY_FAILED, &format!("{group} {index}"), message, remedy)
}

impl Cluster {
    pub(super) async fn plan_skip(
        &self,
        group: GroupId,
        index: u64,
        plan: &mut ClusterPlan,
    ) -> Result<(), ClusterError> {
        let (entry, replicas) = self.find_failed_entry(group, index).await?;
        match self.node.plan_skip(group, &entry, &replicas).await {
            Ok(SkipPlan::Skip | SkipPlan::Complete) => {
                plan.steps.push(format!("all replicas skip log entry {index} ({})", entry.kind));
                plan.warnings.push("the change in this entry is discarded permanently".into());
            }
            Ok(SkipPlan::Cancel(node)) => plan.steps.push(format!(
                "an interrupted attempt to skip the entry is cancelled, because {node} has applied it"
            )),
            Err(error) => {
                plan.refuses.push(error.to_string());
                return Ok(());
            }
        }
        plan.steps
            .push("the nodes of these replicas restart, which closes their connections".into());
        Ok(())
    }

    pub(super) async fn skip_entry(
        &self,
        actor: Actor,
        group: GroupId,
        index: u64,
    ) -> Result<(), ClusterError> {
        let (entry, replicas) = self.find_failed_entry(group, index).await?;
        let result = self.node.skip_entry(group, &entry, &replicas).await;
        let outcome = match result {
            Ok(SkipPlan::Skip | SkipPlan::Complete) => "skipped",
            Ok(SkipPlan::Cancel(_)) => "cancelled the attempt to skip",
            Err(_) => "attempted to skip",
        };
        let text = format!("{outcome} log entry {index} ({}) of group {}", entry.kind, group.0);
        self.audit_when_writable(actor, text).await;
        result.map(drop).map_err(|error| match error {
            SkipError::Applied(_) => ClusterError::Refused(error.to_string()),
            SkipError::Unavailable(..) => ClusterError::Unavailable(error.to_string()),
        })
    }

    /// Returns the failed entry at `index`, and each node that any replica regards as a member of
    /// the group. Removed nodes are left out, because they can never return.
    async fn find_failed_entry(
        &self,
        group: GroupId,
        index: u64,
    ) -> Result<(FailedEntry, BTreeSet<NodeId>), ClusterError> {
        let mut failed = None;
        let mut replicas = BTreeSet::new();
        for (node, status) in self.node_statuses().await {
            let Some(status) = status.groups.into_iter().find(|status| status.id == group) else {
                continue;
            };
            failed = failed.or(status.failed_entry.filter(|entry| entry.index == index));
            replicas.insert(NodeId(node));
            replicas.extend(status.known.voters);
            replicas.extend(status.known.learners);
        }
        for node in self.parts.directory.nodes().iter().filter(|node| !node.is_member()) {
            replicas.remove(&NodeId(node.id));
        }
        let entry = failed.ok_or_else(|| ClusterError::NotFound("failed log entry".into()))?;
        Ok((entry, replicas))
    }
}
