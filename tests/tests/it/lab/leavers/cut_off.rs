//! Tests that a node without a quorum follows a domain controller that it can reach.

use std::time::UNIX_EPOCH;

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TestCluster, wait},
    lab::{self, AdLab, AdminOp},
    sasl::TestCa,
};
use serde_json::json;

use super::{
    Credentials, LEAVER_PASSWORD, TIMEOUT, file_time, idle, read_until_closed, start,
    try_all_mechanisms,
};
use crate::cluster::blocks::{cut_off, problems, wait_until_settled};

const BRANCH: usize = 3;

fn change_directory(lab: &AdLab, operations: &[AdminOp]) -> Result<()> {
    tokio::runtime::Handle::current().block_on(lab.admin(operations))
}

fn wait_for_state(cluster: &TestCluster, node: usize, name: &str, enabled: bool) -> Result<()> {
    wait(TIMEOUT, || {
        let user = cluster.node(node).json(["user", "show", name])?;
        ensure!(user["enabled"] == enabled, "node {node}: {user}");
        Ok(())
    })
}

fn check_blocks(lab: &AdLab, cluster: &TestCluster, dora: &Credentials) -> Result<()> {
    let branch = cluster.node(BRANCH);
    branch.json(["setting", "set", "sources.interval_seconds", "5"])?;
    wait(TIMEOUT, || {
        let [_, refused] = try_all_mechanisms(branch, lab, dora)?;
        ensure!(refused.is_empty(), "{refused:?}");
        Ok(())
    })?;
    wait_for_state(cluster, BRANCH, "emil", true)?;
    let mut connection = idle(branch, "rita", LEAVER_PASSWORD)?;
    cut_off(cluster, &[BRANCH])?;
    let [worked, _] = try_all_mechanisms(branch, lab, dora)?;
    ensure!(worked.iter().any(|login| login.starts_with("Negotiate")), "{worked:?}");

    change_directory(lab, &["dora", "emil"].map(|name| AdminOp::Disable { name: name.into() }))?;
    for name in ["dora", "emil"] {
        wait_for_state(cluster, BRANCH, name, false)?;
    }
    let [worked, _] = try_all_mechanisms(branch, lab, dora)?;
    ensure!(worked.is_empty(), "{worked:?}");
    ensure!(problems(branch)?.contains("blocked dora@example.test (disabled in the directory)"));

    let attributes = json!({ "accountExpires": file_time(UNIX_EPOCH)? });
    let operations = [
        AdminOp::Modify { name: "expiring".into(), attributes },
        AdminOp::Delete { name: "deleted".into() },
        AdminOp::SetPassword { name: "rita".into(), password: "Brand-New-2027-x".into() },
    ];
    change_directory(lab, &operations)?;
    let farewell = read_until_closed(&mut connection)?;
    ensure!(farewell.contains("the password was changed"), "{farewell}");
    for name in ["expiring", "deleted"] {
        wait_for_state(cluster, BRANCH, name, false)?;
        ensure!(!branch.command(["user", "enable", name])?.status.success(), "{name}");
    }

    change_directory(lab, &[AdminOp::Enable { name: "emil".into() }])?;
    wait_for_state(cluster, BRANCH, "emil", true)?;

    cluster.heal()?;
    wait_until_settled(cluster)?;
    for node in [1, BRANCH] {
        wait_for_state(cluster, node, "dora", false)?;
        wait_for_state(cluster, node, "emil", true)?;
    }
    let audit = branch.json(["audit"])?.to_string();
    ensure!(audit.contains("blocked dora@") && audit.contains("lifted by sync of"), "{audit}");
    Ok(())
}

#[test]
fn node_without_quorum_blocks_users_while_they_are_disabled_in_the_directory() {
    lab::run_both(|lab| async move {
        let add = |name: &str| AdminOp::AddUser {
            name: name.into(),
            password: Some(LEAVER_PASSWORD.into()),
            attributes: json!({}),
        };
        lab.admin(&["dora", "emil", "expiring", "deleted", "rita"].map(add)).await?;
        let ccache = lab.kinit_with(&format!("dora@{}", lab.dns_domain), LEAVER_PASSWORD).await?;
        // The clients use blocking I/O.
        tokio::task::spawn_blocking(move || {
            let ca = TestCa::new()?;
            let cluster = start(&lab, &ca)?;
            let dora =
                Credentials { name: "dora", ccache, certificate: ca.issue("dora@example.test")? };
            check_blocks(&lab, &cluster, &dora).with_context(|| cluster.logs())
        })
        .await?
    });
}
