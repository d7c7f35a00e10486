//! Runs cluster operations: shows the plan, asks for confirmation and submits the operation.

use anyhow::{Result, bail, ensure};
use clap::Args;
use posthouse_api_types::{
    ClusterOperation, ClusterOperationInput, ClusterOutcome, ClusterPlan, ClusterStatus, MoveState,
    MoveView,
};

use super::{
    CliSession, cluster_invites::print_invite, output::sanitized, prompt::prompt_to_continue,
};

/// Confirmation options.
#[derive(Clone, Copy, Debug, Args)]
pub struct ConfirmOptions {
    /// Show what would be done without doing it.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
}

impl ConfirmOptions {
    /// Returns true to proceed, or false for a dry run. Prompts unless `--yes` was given, and
    /// returns an error if the user declines. The caller must show the plan first.
    fn should_proceed(self, json: bool) -> Result<bool> {
        if self.dry_run {
            return Ok(false);
        }
        ensure!(self.yes || prompt_to_continue(json)?, "nothing was changed");
        Ok(true)
    }
}

impl CliSession {
    /// Shows the plan of an operation, asks for confirmation and submits it. `done` is the success
    /// message.
    pub(super) async fn run_operation(
        &self,
        operation: ClusterOperation,
        confirm: ConfirmOptions,
        done: &str,
    ) -> Result<()> {
        match self.confirm_and_submit(operation, confirm).await? {
            Some(outcome) => self.print_success(done, &serde_json::to_value(&outcome)?),
            None => Ok(()),
        }
    }

    /// Does the same as `run_operation` without printing the success message. Returns `None` after
    /// a dry run, whose output is already complete.
    pub(super) async fn confirm_and_submit(
        &self,
        operation: ClusterOperation,
        confirm: ConfirmOptions,
    ) -> Result<Option<ClusterOutcome>> {
        let preview = self.submit_operation(&operation, true).await?;
        if confirm.dry_run && self.json {
            return self.print_object(&serde_json::to_value(&preview)?).map(|()| None);
        }
        if self.is_refused_as_done(&operation, &preview.plan).await? {
            self.override_changed(false);
            return Ok(Some(ClusterOutcome::default()));
        }
        if !self.json {
            for line in plan_lines(&preview.plan) {
                say!("{line}");
            }
        }
        if !preview.plan.refuses.is_empty() {
            bail!(
                "the operation was rejected, and nothing was changed: {}",
                preview.plan.refuses.join(" ")
            );
        }
        if !confirm.should_proceed(self.json)? {
            say!("Nothing was changed (--dry-run).");
            return Ok(None);
        }
        let is_repeated = self.is_in_effect(&operation).await?;
        let outcome = self.submit_operation(&operation, false).await?;
        if is_repeated {
            self.override_changed(false);
        }
        if let Some(invite) = &outcome.invite
            && !self.json
        {
            print_invite(invite);
        }
        Ok(Some(outcome))
    }

    async fn submit_operation(
        &self,
        operation: &ClusterOperation,
        dry_run: bool,
    ) -> Result<ClusterOutcome> {
        let input = ClusterOperationInput { order: operation.clone(), dry_run };
        let path = "cluster/orders";
        match dry_run {
            true => Ok(self.preview_as(path, &input).await?.body),
            false => Ok(self.post_as(path, &input).await?.body),
        }
    }

    /// Returns whether the only objection to an operation is that it has been carried out.
    async fn is_refused_as_done(
        &self,
        operation: &ClusterOperation,
        plan: &ClusterPlan,
    ) -> Result<bool> {
        let [reason] = plan.refuses.as_slice() else { return Ok(false) };
        Ok(match operation {
            ClusterOperation::Activate { .. } => reason.ends_with("is already active"),
            ClusterOperation::MoveMailbox { account, store }
                if reason.ends_with(&format!("is already in store {store}")) =>
            {
                // A move that is under way would take the mailbox elsewhere.
                let moves = self.get_as::<Vec<MoveView>>("cluster/moves").await?.body;
                moves.iter().filter(|one| one.account == *account).all(|one| {
                    matches!(one.state, MoveState::Done | MoveState::Cancelled | MoveState::Failed)
                })
            }
            _ => false,
        })
    }

    /// Returns whether an operation declares what is already so.
    async fn is_in_effect(&self, operation: &ClusterOperation) -> Result<bool> {
        Ok(match operation {
            ClusterOperation::SetSite { node, site } => {
                let nodes = self.cluster_status().await?.nodes;
                nodes.iter().any(|one| one.id == *node && one.site == *site)
            }
            ClusterOperation::SetStoreSite { store, site } => {
                let stores = self.cluster_status().await?.stores;
                stores.iter().any(|one| one.id == *store && one.site == *site)
            }
            ClusterOperation::SetReplicas { store, replicas } => {
                let stores = self.cluster_status().await?.stores;
                stores.iter().any(|one| one.id == *store && one.wanted == *replicas)
            }
            ClusterOperation::Transfer { store, node } => {
                let stores = self.cluster_status().await?.stores;
                stores.iter().any(|one| one.id == *store && one.leader == Some(*node))
            }
            ClusterOperation::SetBranch { site, independent } => {
                let stores = self.cluster_status().await?.stores;
                stores.iter().any(|one| one.site == *site && one.independent == *independent)
            }
            _ => false,
        })
    }

    /// Fetches the cluster status.
    pub(super) async fn cluster_status(&self) -> Result<ClusterStatus> {
        Ok(self.get_as("cluster").await?.body)
    }

    /// Resolves a node number, a host name or the first label of a host name to a node id.
    pub(super) async fn node_id(&self, name: &str) -> Result<u64> {
        if let Ok(id) = name.parse() {
            return Ok(id);
        }
        find_node(&self.cluster_status().await?, name)
    }
}

/// Returns the host name of a node, or its number if it is no longer known.
pub(super) fn node_name(status: &ClusterStatus, id: u64) -> String {
    let node = status.nodes.iter().find(|node| node.id == id);
    node.map_or_else(|| id.to_string(), |node| node.host.clone())
}

fn find_node(status: &ClusterStatus, name: &str) -> Result<u64> {
    let wanted = name.to_lowercase();
    let label = |host: &str| host.split('.').next().unwrap_or(host).to_owned();
    let exact = status.nodes.iter().filter(|node| node.host.to_lowercase() == wanted);
    let mut found: Vec<u64> = exact.map(|node| node.id).collect();
    if found.is_empty() {
        let by_label = status.nodes.iter().filter(|node| label(&node.host) == wanted);
        found = by_label.map(|node| node.id).collect();
    }
    match found.as_slice() {
        [] => bail!("node {name} was not found: `posthouse cluster status` lists the nodes"),
        [id] => Ok(*id),
        several => bail!("several nodes are named {name} ({several:?}): specify the node number"),
    }
}

fn plan_lines(plan: &ClusterPlan) -> Vec<String> {
    let steps = plan.steps.iter().enumerate();
    let mut lines: Vec<String> =
        steps.map(|(number, step)| format!("{}. {}", number + 1, sanitized(step))).collect();
    lines.extend(plan.warnings.iter().map(|text| format!("! {}", sanitized(text))));
    lines
}

#[cfg(test)]
mod tests {
    use posthouse_api_types::ClusterNode;

    use super::*;

    #[test]
    fn nodes_are_found_by_host_name_or_first_label() {
        let node = |id, host: &str| ClusterNode { id, host: host.to_owned(), ..Default::default() };
        let status = ClusterStatus {
            nodes: vec![node(1, "n1.a.test"), node(2, "n2.a.test"), node(3, "n2.b.test")],
            ..Default::default()
        };
        assert_eq!(find_node(&status, "N1").unwrap(), 1);
        assert_eq!(find_node(&status, "n2.b.test").unwrap(), 3);
        assert!(find_node(&status, "n2").unwrap_err().to_string().contains("[2, 3]"));
        assert!(find_node(&status, "n4").is_err());
    }

    #[test]
    fn plan_steps_are_numbered_and_sanitised() {
        let plan = ClusterPlan {
            steps: vec!["Empty it.".to_owned(), "Remove \u{1b}[2Jit.".to_owned()],
            warnings: vec!["It takes long.".to_owned()],
            refuses: Vec::new(),
        };
        let lines = plan_lines(&plan);
        assert_eq!(lines, ["1. Empty it.", "2. Remove \u{fffd}[2Jit.", "! It takes long."]);
    }
}
