//! Recovery operations that need an administrator's decision or a stopped node. The appliance has
//! no command line for them.

use std::path::Path;

use anyhow::{Context, Result};
use posthouse_api_types::{
    ClusterNode, ClusterNodeState, ClusterReplica, ClusterStatus, ClusterStore, PasskeyView,
};

use super::terminal;
use crate::{NODE_UNIT, SERVER_BINARY, system};

/// Recovers the cluster from the data on the surviving nodes after other nodes are permanently
/// lost.
pub(super) fn recover_cluster(data: &Path) -> Result<()> {
    println!(
        "Use this only for nodes that will never come back. Possible data loss is shown\n\
         before anything is changed. Shut the lost nodes down first: any data that they\n\
         still accept would be lost.\n"
    );
    let status = status(data)?;
    members(&status).iter().for_each(|line| println!("{line}"));
    let orphans = has_orphaned_store(&status);
    let validate =
        |text: &str| parse_node_ids(text).is_none().then_some("node numbers, such as 1 3");
    let none = if orphans { "already removed" } else { "back" };
    let question = format!("\nNumbers of the lost nodes (empty: {none})");
    let lost = parse_node_ids(&terminal::ask(&question, "", validate)?).unwrap_or_default();
    println!();
    let lost: Vec<String> = lost.iter().map(u64::to_string).collect();
    match (lost.is_empty(), orphans) {
        (true, false) => Ok(()),
        (true, true) => run_command(data, &["cluster", "recover"]).map(drop),
        (false, _) => {
            run_command(data, &["cluster", "recover", "--lost", &lost.join(",")]).map(drop)
        }
    }
}

/// Uses an invite code to rejoin a node that missed a CA rotation.
pub(super) fn rejoin(data: &Path) -> Result<()> {
    println!(
        "Use this if the other nodes reject this node because it was offline during a\n\
         CA rotation. The node keeps all its data. Create an invite code on another node,\n\
         in the admin console (System > Cluster) or in its appliance console.\n"
    );
    let code = terminal::ask("Invite code (empty: back)", "", |_| None)?;
    if code.is_empty() {
        return Ok(());
    }
    with_node_stopped(|| run_command(data, &["join", "--again", &code])).map(drop)
}

/// Sets a new password for a user who has lost it, in particular for the last administrator.
pub(super) fn reset_password(data: &Path) -> Result<()> {
    let name = terminal::ask("User name (empty: back)", "", |_| None)?;
    if name.is_empty() {
        return Ok(());
    }
    if run_command(data, &["user", "password", &name])?
        && terminal::confirm("Also remove the authenticator app and the passkeys", false)?
    {
        remove_second_factors(data, &name)?;
    }
    Ok(())
}

fn remove_second_factors(data: &Path, name: &str) -> Result<()> {
    let status: serde_json::Value = query(data, &["auth", "totp", "status", name, "--json"])?;
    if status.get("totp").and_then(serde_json::Value::as_bool) == Some(true) {
        run_command(data, &["auth", "totp", "off", name])?;
    }
    let passkeys: Vec<PasskeyView> = query(data, &["auth", "passkey", "list", name, "--json"])?;
    for passkey in passkeys {
        run_command(data, &["auth", "passkey", "remove", name, &passkey.id.to_string()])?;
    }
    Ok(())
}

/// Lifts the restriction of administration to networks, for administrators who are locked out.
pub(super) fn reset_admin_networks(data: &Path) -> Result<()> {
    if !terminal::confirm("Allow administration from all networks", false)? {
        return Ok(());
    }
    run_command(data, &["setting", "reset", "admin.networks"]).map(drop)
}

/// Runs an action while the node is stopped, and restarts the node whatever the outcome. A result
/// of false means that the action failed and has printed the reason.
fn with_node_stopped(action: impl FnOnce() -> Result<bool>) -> Result<bool> {
    let _lock = crate::lock_data_directory()?;
    system::run("systemctl", &["stop", NODE_UNIT])?;
    let done = action();
    println!("\nStarting the node.");
    system::run("systemctl", &["start", NODE_UNIT])?;
    done
}

/// Runs a `posthouse` command on this terminal and returns whether it succeeded.
pub(super) fn run_command(data: &Path, words: &[&str]) -> Result<bool> {
    system::interactive(SERVER_BINARY, &arguments(data, words)?)
}

fn arguments<'a>(data: &'a Path, words: &[&'a str]) -> Result<Vec<&'a str>> {
    let data = system::utf8(data)?;
    Ok([words, &["--data", data]].concat())
}

fn status(data: &Path) -> Result<ClusterStatus> {
    query(data, &["cluster", "status", "--json"])
}

/// Runs a `posthouse` command that prints JSON, and returns its result.
fn query<T: serde::de::DeserializeOwned>(data: &Path, words: &[&str]) -> Result<T> {
    let text = system::output(SERVER_BINARY, &arguments(data, words)?)?;
    serde_json::from_str(&text)
        .context("the node's response does not match this version of Posthouse")
}

/// Returns whether a store has no leader and no replica except on this node. This happens if the
/// other nodes were removed and the recovery was not completed.
fn has_orphaned_store(status: &ClusterStatus) -> bool {
    let is_local = |one: &ClusterReplica| one.node == status.this_node;
    let orphan = |store: &ClusterStore| {
        let mut left = store.replicas.iter().filter(|one| !is_removed(status, one.node)).peekable();
        store.leader.is_none() && left.peek().is_some() && left.all(is_local)
    };
    status.stores.iter().any(orphan)
}

/// Returns one line per node. The full cluster status would not fit on the screen.
fn members(status: &ClusterStatus) -> Vec<String> {
    let members = status.nodes.iter().filter(|node| !is_removed(status, node.id));
    let state = |node: &ClusterNode| match node.reachable {
        _ if node.id == status.this_node => "this node",
        true => "responding",
        false => "NOT RESPONDING",
    };
    members.map(|node| format!("  {}  {}: {}", node.id, node.host, state(node))).collect()
}

fn is_removed(status: &ClusterStatus, node: u64) -> bool {
    let removed = |known: &ClusterNode| known.state == ClusterNodeState::Removed;
    status.nodes.iter().any(|known| known.id == node && removed(known))
}

/// Parses numbers separated by spaces or commas. Returns `None` for any other input.
fn parse_node_ids(text: &str) -> Option<Vec<u64>> {
    let parts = text.split([' ', ',']).filter(|part| !part.is_empty());
    parts.map(|part| part.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_lost_node_ids() {
        for (text, found) in [
            ("", Some(vec![])),
            ("3", Some(vec![3])),
            (" 1, 2 ,4 ", Some(vec![1, 2, 4])),
            ("n3", None),
            ("1 -2", None),
        ] {
            assert_eq!(parse_node_ids(text), found, "{text:?}");
        }
    }

    #[test]
    fn detects_leaderless_store_with_only_a_local_replica() {
        let store = |id, leader, nodes: &[u64]| ClusterStore {
            id,
            leader,
            replicas: nodes
                .iter()
                .map(|node| ClusterReplica { node: *node, ..ClusterReplica::default() })
                .collect(),
            ..ClusterStore::default()
        };
        let mut status = ClusterStatus {
            this_node: 2,
            stores: vec![
                store(1, None, &[1, 2]),
                store(2, Some(2), &[1, 2]),
                store(3, None, &[1, 3]),
                store(4, None, &[2, 4]),
                store(5, None, &[]),
            ],
            nodes: vec![ClusterNode {
                id: 4,
                state: ClusterNodeState::Removed,
                ..ClusterNode::default()
            }],
            ..ClusterStatus::default()
        };
        assert!(has_orphaned_store(&status), "store 4 has no replica elsewhere");
        status.stores.retain(|store| store.id != 4);
        assert!(!has_orphaned_store(&status), "the other replicas may come back");
    }
}
