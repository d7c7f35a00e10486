//! Declares sites as branches, and assigns stores to sites.
//!
//! Whether a branch must work without its WAN link can be answered with the invite or on the joining
//! node. The join request has no field for it, so that node keeps its answer in a file until it runs.

use std::io::ErrorKind;

use anyhow::Context;
use posthouse_api_types::ClusterPlan;
use posthouse_cluster::{Timestamp, join::JoinRefusal, placement::ClusterView};
use posthouse_datadir::{DataDirectory, write_file};
use posthouse_directory::{Actor, Branch, Change, InviteId, NodeInfo};

use super::{Cluster, run_blocking};
use crate::interface::ClusterError;

/// The file in which a node that has joined keeps its answer until the directory has it.
const ANSWER_FILE: &str = "branch";
/// The directory's key space for the answers that were given with invites.
const INVITE_SPACE: &str = "invited branch";

/// Saves the answer of a joining node. This writes a file.
pub fn save_branch_answer(layout: &DataDirectory, independent: bool) -> anyhow::Result<()> {
    let text = serde_json::to_vec(&Branch { independent })?;
    write_file(&layout.links().join(ANSWER_FILE), &text, false)
}

/// Returns the change that keeps the answer given with an invite for as long as the invite is valid.
pub(super) fn invite_answer(invite: InviteId, independent: bool, expires: Timestamp) -> Change {
    Change::PutEphemeral {
        space: INVITE_SPACE.to_owned(),
        key: invite.to_vec(),
        value: serde_json::to_vec(&Branch { independent }).ok(),
        expires,
        only_new: false,
    }
}

impl Cluster {
    /// Returns the change that declares `site` a branch, if the invite says that it is one.
    pub(super) async fn invited_branch(
        &self,
        invite: &InviteId,
        site: &str,
    ) -> Result<Option<Change>, JoinRefusal> {
        let answer = self.parts.directory.ephemeral(INVITE_SPACE, invite);
        let branch = answer.and_then(|text| serde_json::from_slice::<Branch>(&text).ok());
        let Some(branch) = branch else { return Ok(None) };
        let site = site.trim();
        if self.placement_view().await.headquarters() == Some(site) {
            return Err(JoinRefusal::Invalid(format!(
                "the invite is for a branch, but {site} is the headquarters: specify the site of \
                 the branch"
            )));
        }
        Ok(Some(Change::put(site.to_owned(), &branch)))
    }

    /// Reads the answer with which this node joined, unless the directory already has it.
    pub(super) async fn load_branch_answer(&self) -> anyhow::Result<Option<Branch>> {
        let path = self.layout.links().join(ANSWER_FILE);
        run_blocking(move || match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => {
                let parse = || anyhow::Ok(serde_json::from_slice(&read?)?);
                parse().with_context(|| format!("cannot read {}", path.display()))
            }
        })
        .await
    }

    /// Declares this node's site a branch. Returns false if the node is not registered yet.
    pub(super) async fn declare_own_branch(&self, branch: Branch) -> anyhow::Result<bool> {
        let directory = &self.parts.directory;
        let Some(NodeInfo { id, host, site, .. }) = self.own_info() else { return Ok(false) };
        let mut view = self.placement_view().await;
        view.nodes.retain(|node| node.id.0 != id);
        if view.headquarters() == Some(site.as_str()) {
            tracing::warn!(target: "warning", site,
                "this node joined as part of a branch, but its site is the headquarters and stays so");
        } else {
            let actor = Actor::System(format!("join of {host}"));
            directory.change(actor, Change::put(site, &branch)).await?;
        }
        let path = self.layout.links().join(ANSWER_FILE);
        run_blocking(move || Ok(std::fs::remove_file(path)?)).await?;
        Ok(true)
    }

    pub(super) async fn plan_branch(
        &self,
        site: &str,
        independent: Option<bool>,
        plan: &mut ClusterPlan,
    ) {
        let mut view = self.placement_view().await;
        self.check_site(&view, site, plan);
        match independent {
            Some(independent) => view.branches.insert(site.to_owned(), independent),
            None => view.branches.remove(site),
        };
        if view.nodes.iter().all(|node| view.branches.contains_key(&node.site)) {
            plan.refuses.push("one site must remain the headquarters".into());
        }
        plan.steps.push(match independent {
            Some(true) => format!(
                "the stores of site {site} get no more replicas than lets them work without the \
                 WAN link"
            ),
            Some(false) => format!("site {site} is a branch that may depend on the WAN link"),
            None => format!("site {site} is not a branch"),
        });
        if let Some(headquarters) = view.headquarters() {
            plan.steps.push(format!("site {headquarters} holds the quorum for settings"));
        }
        let nodes = view.nodes.iter().filter(|node| node.site == site).count();
        if independent == Some(true) && nodes == 1 {
            plan.warnings.push(format!(
                "if the only node of site {site} is lost, its stores must be recovered manually, \
                 and their latest changes can be lost"
            ));
        }
    }

    pub(super) async fn plan_store_site(
        &self,
        store: u64,
        site: &str,
        plan: &mut ClusterPlan,
    ) -> Result<(), ClusterError> {
        self.store_info(store)?;
        self.check_site(&self.placement_view().await, site, plan);
        plan.steps.push(format!("store {store} and its mailboxes are assigned to site {site}"));
        plan.steps.push(
            "its replicas are copied there one at a time while it remains in use, and its home node \
             follows"
                .into(),
        );
        Ok(())
    }

    fn check_site(&self, view: &ClusterView, site: &str, plan: &mut ClusterPlan) {
        if !view.nodes.iter().any(|node| node.site == site) {
            plan.refuses.push(format!("no node is in site {site}: check its name"));
        }
    }
}
