//! Tests headquarters with branches: the votes, the return of a store after an outage, and the
//! question that joining a branch asks.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use posthouse_tests::cluster::{ClusterOptions, TIMEOUT, TestCluster, wait};
use serde_json::{Value, json};

/// Waits until node 1 reports these fields for a store.
pub(super) fn wait_for_store(cluster: &TestCluster, store: usize, fields: Value) -> Result<()> {
    wait(TIMEOUT * 2, || {
        let mut found = cluster.status(1)?["stores"][store - 1].clone();
        let replicas = found["replicas"].as_array().context("no replicas")?;
        let nodes = |flag: &str| -> Value {
            replicas.iter().filter(|one| one[flag] == true).map(|one| one["node"].clone()).collect()
        };
        (found["voters"], found["complete"]) = (nodes("voter"), nodes("complete"));
        let mut fields = fields.as_object().into_iter().flatten();
        ensure!(fields.all(|(name, value)| found[name] == *value), "{found:#}");
        Ok(())
    })
    .with_context(|| format!("expected {fields}\n{}", cluster.logs()))
}

pub(super) fn wait_for_domain_voters(cluster: &TestCluster, voters: Value) -> Result<()> {
    wait(TIMEOUT, || {
        let group = cluster.status(1)?["domain_group"].clone();
        ensure!(group["voters"] == voters && group["quorum"] == true, "{group:#}");
        Ok(())
    })
}

pub(super) fn deliver(cluster: &TestCluster, node: usize, user: &str, id: &str) -> Result<()> {
    let reply = cluster.deliver(node, user, id)?;
    ensure!(reply.starts_with("250"), "{id}: {reply}");
    Ok(())
}

fn set_replace_after(cluster: &TestCluster, seconds: &str) -> Result<()> {
    let set = ["setting", "set", "cluster.replace_after_seconds", seconds];
    wait(TIMEOUT, || cluster.node(1).json(set)).map(drop)
}

#[test]
fn cut_leaves_headquarters_its_votes_and_the_branch_gets_its_store_back() -> Result<()> {
    let sites = ["main", "main", "branch", "main"].map(str::to_owned).to_vec();
    let mut cluster = TestCluster::with(ClusterOptions { sites, ..ClusterOptions::default() })?;
    wait_for_domain_voters(&cluster, json!([1, 2, 4]))?;
    wait_for_store(&cluster, 1, json!({ "voters": [1, 2, 4], "complete": [1, 2, 4] }))?;
    cluster.move_mailbox("anna", 3)?;
    cluster.move_mailbox("bob", 1)?;
    deliver(&cluster, 3, "anna", "before")?;

    cluster.partition(&[3]);
    cluster.kill(2)?;
    set_replace_after(&cluster, "30")?;
    deliver(&cluster, 1, "bob", "headquarters")?;
    cluster.wait_for_inbox(4, "bob", &["headquarters"])?;
    cluster.restart(2)?;

    wait_for_store(&cluster, 3, json!({ "site": "branch", "voters": [1, 2, 4] }))?;
    wait(TIMEOUT, || {
        let store = cluster.status(1)?["stores"][2].clone();
        ensure!(store["home"] != 3 && store["replicas"][3].is_null(), "{store:#}");
        Ok(())
    })?;
    deliver(&cluster, 1, "anna", "away")?;
    cluster.heal()?;
    wait_for_store(&cluster, 3, json!({ "site": "branch", "home": 3, "leader": 3 }))?;
    cluster.wait_for_inbox(3, "anna", &["before", "away"])?;

    assert!(cluster.node(1).json(["store", "set-site", "1", "moon", "--yes"]).is_err());
    cluster.node(1).json(["store", "set-site", "1", "branch", "--yes"])?;
    wait_for_store(&cluster, 1, json!({ "site": "branch", "home": 3, "leader": 3 }))?;
    cluster.wait_for_inbox(3, "bob", &["headquarters"])
}

#[test]
fn branch_that_joins_as_independent_keeps_its_mail_during_a_long_cut() -> Result<()> {
    let mut cluster = TestCluster::start(1)?;
    let invite = || cluster.node(1).json(["cluster", "invite", "--independent", "yes"]);
    let code = wait(TIMEOUT, invite)?["code"].as_str().context("no code")?.to_owned();
    let refusal = format!("{:#}", cluster.add_with("main", Some(code.clone())).unwrap_err());
    assert!(refusal.contains("the invite is for a branch"), "{refusal}");
    cluster.add_with("north", Some(code))?;
    // This node answers the question itself.
    cluster.options_mut().join_answers = "independent = true\n".to_owned();
    cluster.add("south")?;
    cluster.options_mut().join_answers.clear();
    for store in [2, 3] {
        let fields = json!({ "independent": true, "wanted": 2, "voters": [store] });
        wait_for_store(&cluster, store, fields)?;
    }
    wait_for_store(&cluster, 1, json!({ "voters": [1], "complete": [1, 2, 3] }))?;
    wait_for_domain_voters(&cluster, json!([1]))?;
    cluster.move_mailbox("anna", 2)?;
    cluster.wait_for_inbox(2, "anna", &[])?;

    set_replace_after(&cluster, "30")?;
    cluster.partition(&[2]);
    deliver(&cluster, 2, "anna", "cut-off")?;
    wait(TIMEOUT, || {
        let since = cluster.status(1)?["nodes"][1].clone();
        let since = since["since"].as_u64().filter(|_| since["reachable"] == false);
        let since = UNIX_EPOCH + Duration::from_millis(since.context("node 2 is reachable")?);
        ensure!(since.elapsed()? > Duration::from_secs(35), "its replacement is not due yet");
        Ok(())
    })?;
    cluster.wait_for_inbox(2, "anna", &["cut-off"])?;
    cluster.heal()?;
    wait_for_store(&cluster, 2, json!({ "home": 2, "leader": 2, "voters": [2] }))?;
    cluster.wait_for_inbox(1, "anna", &["cut-off"])?;

    cluster.add("north")?;
    for store in [2, 4] {
        wait_for_store(&cluster, store, json!({ "independent": true, "wanted": 3 }))?;
    }
    cluster.node(1).json(["cluster", "set-branch", "south", "dependent", "--yes"])?;
    wait_for_store(&cluster, 3, json!({ "independent": false, "wanted": 3 }))?;
    assert!(cluster.node(1).json(["cluster", "set-branch", "main", "dependent", "--yes"]).is_err());
    Ok(())
}
