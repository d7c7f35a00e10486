//! The administrator's operations after the cluster has lost changes: restoring and discarding a
//! diverged replica, and declaring that the node was restored.

use std::time::Duration;

use anyhow::{Context, ensure};
use posthouse_api_types::{
    ClusterOperation, ClusterPlan, DivergedReplica, DivergedState, format_utc,
};
use posthouse_datadir::DataDirectory;
use posthouse_directory::{Actor, lost_audit_entries};
use serde::{Deserialize, Serialize};

use super::{Cluster, requests::NodeRequest, run_blocking};
use crate::{diverged_replica::DivergedCopy, interface::ClusterError, sync_renewal};

/// Deleting a large copy takes longer than other requests.
const ACTION_TIMEOUT: Duration = Duration::from_secs(25);
/// The number of lost configuration changes that a plan lists.
const MAX_LISTED_CHANGES: usize = 2000;
const RESTORE_RUNNING: &str = "a restore from this diverged replica is running";
const NOT_RESTORED: &str = "no complete restore has run, so this replica may have the only copy \
    of some items: restore the missing items first";
const RESYNC_WARNING: &str = "clients of the affected mailboxes download their data again, and \
    POP3 clients that leave mail on the server receive it a second time";

/// An operation on the node that keeps a diverged replica.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum DivergedAction {
    /// Describes the configuration changes that only the copy has.
    ListChanges,
    Restore(Actor),
    Discard,
}

impl Cluster {
    fn diverged_replica(&self, id: &str) -> Result<DivergedReplica, ClusterError> {
        let found = self.diverged_replicas().into_iter().find(|replica| replica.id == id);
        found.ok_or_else(|| ClusterError::NotFound("diverged replica".into()))
    }

    pub(super) fn plan_diverged_restore(
        &self,
        id: &str,
        plan: &mut ClusterPlan,
    ) -> Result<(), ClusterError> {
        let replica = self.diverged_replica(id)?;
        if replica.store.is_none() {
            plan.refuses.push(format!(
                "configuration changes cannot be merged: list them with `posthouse cluster \
                 diverged discard {id} --dry-run`, and repeat them"
            ));
            return Ok(());
        }
        if replica.state == DivergedState::Restoring {
            plan.refuses.push(RESTORE_RUNNING.into());
        }
        plan.steps.extend([
            "missing messages, events, tasks, notes and contacts are added to their folders".into(),
            "missing rules and settings of mailboxes are added, and later versions restored".into(),
            "missing queued, scheduled, quarantined and archived mail is added".into(),
        ]);
        plan.warnings.extend([
            "items that were erased permanently since the loss are added again".into(),
            "the restore does not repeat flag changes, moves or deletions".into(),
            "the items of a user who no longer exists go to the current user with that address"
                .into(),
        ]);
        Ok(())
    }

    pub(super) async fn plan_diverged_discard(
        &self,
        id: &str,
        plan: &mut ClusterPlan,
    ) -> Result<(), ClusterError> {
        let replica = self.diverged_replica(id)?;
        plan.steps.push("the diverged replica is permanently deleted".into());
        match replica.state {
            DivergedState::Restoring => plan.refuses.push(RESTORE_RUNNING.into()),
            DivergedState::Restored => {}
            DivergedState::Kept | DivergedState::Incomplete if replica.store.is_some() => {
                plan.warnings.push(NOT_RESTORED.into());
            }
            DivergedState::Kept | DivergedState::Incomplete => {
                plan.warnings.push("it may be the only copy of the lost changes".into());
            }
        }
        if replica.store.is_none() {
            plan.warnings.extend(self.act_on_copy(id, DivergedAction::ListChanges).await?);
        }
        Ok(())
    }

    pub(super) fn plan_renewal(&self, plan: &mut ClusterPlan) {
        plan.steps.push("the synchronisation states of all mailboxes are renewed".into());
        plan.warnings.push(RESYNC_WARNING.into());
    }

    /// Warns if another operation renews synchronisation states or abandons a diverged replica.
    pub(super) fn warn_about_lost_changes(
        &self,
        operation: &ClusterOperation,
        plan: &mut ClusterPlan,
    ) {
        let leaving = match operation {
            ClusterOperation::Promote { .. } | ClusterOperation::Recover { .. } => {
                return plan.warnings.push(RESYNC_WARNING.into());
            }
            ClusterOperation::Remove { node, .. } => *node,
            ClusterOperation::Leave => self.parts.node,
            _ => return,
        };
        if self.diverged_replicas().iter().any(|replica| replica.node == leaving) {
            plan.warnings
                .push("the diverged replicas on the node can no longer be restored".into());
        }
    }

    pub(super) async fn request_renewals(&self) -> Result<(), ClusterError> {
        for store in self.parts.stores.all() {
            let requested = sync_renewal::request(&self.layout, store).await;
            requested.map_err(|error| ClusterError::Unavailable(format!("{error:#}")))?;
        }
        Ok(())
    }

    /// Runs an action on whichever node keeps the copy, and returns its output.
    pub(super) async fn act_on_copy(
        &self,
        id: &str,
        action: DivergedAction,
    ) -> Result<Vec<String>, ClusterError> {
        let DivergedReplica { id, node, .. } = self.diverged_replica(id)?;
        if node == self.parts.node {
            return self.act_on_local_copy(id, action).await.map_err(ClusterError::Unavailable);
        }
        let request = NodeRequest::Diverged { id, action };
        let response = self.send_request_with_timeout(node, &request, ACTION_TIMEOUT).await;
        let response = response.map_err(|error| ClusterError::Unavailable(error.to_string()))?;
        // The caller's next look at the status must show the effect.
        self.poll_all_statuses().await;
        serde_json::from_slice(&response)
            .map_err(|error| ClusterError::Unavailable(error.to_string()))
    }

    pub(super) async fn act_on_local_copy(
        &self,
        id: String,
        action: DivergedAction,
    ) -> Result<Vec<String>, String> {
        let layout = self.layout.clone();
        run_blocking(move || act(&layout, &id, action)).await.map_err(|error| format!("{error:#}"))
    }
}

fn act(layout: &DataDirectory, id: &str, action: DivergedAction) -> anyhow::Result<Vec<String>> {
    let copy = DivergedCopy::list(layout)?.into_iter().find(|copy| copy.id == id);
    let copy = copy.context("the diverged replica no longer exists")?;
    ensure!(copy.restore_request().is_none(), RESTORE_RUNNING);
    match action {
        DivergedAction::ListChanges => return Ok(lost_changes(layout, &copy)),
        DivergedAction::Restore(by) => copy.request_restore(&by)?,
        DivergedAction::Discard => std::fs::remove_dir_all(&copy.folder)?,
    }
    Ok(Vec::new())
}

/// Describes the lost changes. An error is part of the list, so that a damaged copy can be discarded.
fn lost_changes(layout: &DataDirectory, copy: &DivergedCopy) -> Vec<String> {
    let entries = match lost_audit_entries(&copy.folder, &layout.domain()) {
        Ok(entries) => entries,
        Err(error) => return vec![format!("the lost changes cannot be listed: {error}")],
    };
    let listed = entries.iter().take(MAX_LISTED_CHANGES);
    let mut lines: Vec<_> = listed
        .map(|entry| format!("lost change of {}: {}", format_utc(entry.at.0), entry.line()))
        .collect();
    if entries.len() > lines.len() {
        lines.push(format!("{} later changes are not listed", entries.len() - lines.len()));
    }
    lines
}
