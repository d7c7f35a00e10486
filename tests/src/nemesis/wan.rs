//! The layout with two sites, and the faults of the link between them.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{Fault, Nemesis};
use crate::{
    cluster::{TIMEOUT, TestCluster, wait},
    link_proxy::LinkConditions,
    load::{NodeEndpoint, ORGANIZER},
};

/// The site of each node.
pub const SITES: [&str; 4] = ["main", "main", "main", "branch"];
/// The only node of the branch.
pub const BRANCH: usize = SITES.len();
const ONE_WAY_DELAY: Duration = Duration::from_millis(50);
/// The minimum of `cluster.replace_after_seconds`.
const REPLACE_AFTER_MILLIS: u64 = 30_000;
/// A node of each site, with a user whose mailbox is there. The branch's user also sends
/// invitations to the main site.
const USERS: [(usize, &str); 2] = [(1, "anna"), (BRANCH, ORGANIZER)];

/// Delays the WAN link, and gives the branch a mailbox in a store that works without the link.
pub fn set_up(cluster: &TestCluster) -> Result<()> {
    (1..BRANCH).for_each(|node| cluster.proxy.set_base_delay(node, BRANCH, ONE_WAY_DELAY));
    let store = branch_store(cluster)?["id"].as_u64().context("no id")?;
    for command in [
        "cluster set-branch branch independent --yes".to_owned(),
        format!("setting set cluster.replace_after_seconds {}", REPLACE_AFTER_MILLIS / 1000),
    ] {
        wait(TIMEOUT, || cluster.node(1).json(command.split(' ')))?;
    }
    cluster.move_mailbox(ORGANIZER, store)?;
    wait_until_independent(cluster)
}

/// Waits until the branch's node leads its store as the only voter.
pub fn wait_until_independent(cluster: &TestCluster) -> Result<()> {
    wait(TIMEOUT * 2, || {
        let store = branch_store(cluster)?;
        let replicas = store["replicas"].as_array().context("no replicas")?;
        let voters = replicas.iter().filter(|replica| replica["voter"] == true).count();
        let is_settled = (replicas.len(), voters) == (2, 1) && store["membership_change"].is_null();
        ensure!(is_settled && store["leader"] == BRANCH, "the branch depends on the link: {store}");
        Ok(())
    })
}

fn branch_store(cluster: &TestCluster) -> Result<Value> {
    let status = cluster.status(BRANCH)?;
    let mut stores = status["stores"].as_array().into_iter().flatten();
    stores.find(|store| store["home"] == BRANCH).cloned().context("the branch has no store")
}

impl Nemesis<'_> {
    /// Drops the traffic between the sites, in one direction for [`Fault::WanOneWay`].
    pub(super) fn cut_wan(&mut self, fault: Fault) -> String {
        let directions: &[bool] = match fault {
            Fault::WanOneWay => self.rng.pick(&[&[true], &[false]]),
            _ => &[true, false],
        };
        for node in 1..BRANCH {
            self.set_connected(node, BRANCH, false);
            for is_outbound in directions {
                let (from, to) = if *is_outbound { (BRANCH, node) } else { (node, BRANCH) };
                self.cluster.proxy.set(from, to, LinkConditions::BLACKHOLE);
            }
        }
        match directions {
            [true] => "nothing from the branch arrives",
            [false] => "nothing arrives at the branch",
            _ => "the WAN link is cut",
        }
        .to_owned()
    }

    /// Cuts the link until the cluster may replace the branch's node. Both sites must keep serving.
    pub(super) fn cut_wan_for_long(&mut self) -> Result<String> {
        wait_until_independent(self.cluster)?;
        self.cut_wan(Fault::LongWanCut);
        self.sleep_between(REPLACE_AFTER_MILLIS + 10_000, REPLACE_AFTER_MILLIS + 20_000);
        for (node, user) in USERS {
            let open = || {
                NodeEndpoint::for_node(self.cluster, node)?.imap(user, TIMEOUT)?.ok("EXAMINE INBOX")
            };
            wait(TIMEOUT, open).with_context(|| format!("{user} has no mail during the cut"))?;
        }
        self.heal_links()?;
        Ok("the WAN link is cut for longer than the replacement delay".to_owned())
    }
}
