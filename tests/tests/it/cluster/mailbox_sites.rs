//! Tests that mailboxes are created in the sites of their users, and are moved there on request.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    fake_ldap::{BASE, FakeEntry, FakeLdap},
    node::TestNode,
    wire::Smtp,
};
use serde_json::{Value, json};

use super::scim;

fn run(node: &TestNode, command: &str) -> Result<Value> {
    node.json(command.split(' '))
}

/// Waits until these users or resources have their mailboxes in `site`.
fn wait_for_site(node: &TestNode, kind: &str, names: &[&str], site: &str) -> Result<()> {
    wait(TIMEOUT * 2, || {
        for name in names {
            let account = node.json([kind, "show", name])?;
            ensure!(account["mailbox_site"] == site, "{name} is not in {site}: {account}");
        }
        Ok(())
    })
}

fn misplaced(node: &TestNode) -> Result<Vec<String>> {
    let page = run(node, "store misplaced")?;
    let items = page["items"].as_array().context("no items")?;
    items.iter().map(|item| Ok(scim::text(item, "name")?.replace("@example.test", ""))).collect()
}

/// Returns four users whose names end with `suffix`. Three of them match one rule each.
fn staff(first_key: u128, suffix: &str) -> Vec<FakeEntry> {
    let names = (first_key..).zip(["unit", "member", "city", "plain"]);
    let mut users: Vec<_> =
        names.map(|(key, name)| FakeEntry::user(key, &format!("{name}{suffix}"), &[])).collect();
    users[0].dn = format!("uid=unit{suffix},ou=branch,{BASE}");
    users[2].set("l", &["Hamburg"]);
    users
}

fn group(members: &[&str]) -> FakeEntry {
    let members: Vec<_> = members.iter().map(|uid| format!("uid={uid},ou=people,{BASE}")).collect();
    FakeEntry::group(100, "north", "north@example.test", &members)
}

fn check_ldap_users(node: &TestNode) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let ldap =
        runtime.block_on(FakeLdap::start([staff(1, "1"), vec![group(&["member1"])]].concat()))?;
    let file = node.scratch().join("input").to_string_lossy().into_owned();
    std::fs::write(&file, ldap.source("office"))?;
    node.json(["source", "add", &file])?;
    wait_for_site(node, "user", &["unit1", "member1", "city1", "plain1"], "hq")?;

    let rules = format!(
        "source sites office --default hq --rule branch ou ou=branch,{BASE} \
         --rule branch group north --rule branch site_attribute ham*"
    );
    assert_eq!(run(node, &format!("{rules} --dry-run"))?["preview"]["misplaced"], 2);
    assert_eq!(misplaced(node)?, [""; 0]);
    run(node, &rules)?;

    std::fs::write(&file, json!({"attributes": {"site_attribute": ["l"]}}).to_string())?;
    node.json(["source", "mapping", "office", "--set", &file])?;
    run(node, "source sync office")?;
    let entries = [staff(1, "1"), staff(11, "2"), vec![group(&["member1", "member2"])]].concat();
    ldap.with(|state| state.entries = entries);
    run(node, "source sync office")?;
    wait_for_site(node, "user", &["unit2", "member2", "city2"], "branch")?;
    wait_for_site(node, "user", &["plain2", "unit1", "member1", "city1"], "hq")?;
    assert_eq!(misplaced(node)?, ["city1", "member1", "unit1"]);
    run(node, "source set office enabled=false").map(drop)
}

fn check_scim_users(node: &TestNode) -> Result<()> {
    let token = scim::text(&run(node, "source add-scim entra")?, "token")?;
    run(node, "source sites entra --rule branch office Hamburg")?;
    for (name, office, site) in [("dora", "Hamburg", "branch"), ("emil", "Berlin", "hq")] {
        let user = json!({"userName": format!("{name}@example.test"),
            "addresses": [{"type": "work", "formatted": office}]});
        assert_eq!(scim::send(node, &token, "POST", "Users", &user).0, 201);
        wait_for_site(node, "user", &[name], site)?;
    }
    Ok(())
}

#[test]
fn mailboxes_are_created_in_their_sites_and_moved_there() -> Result<()> {
    let sites = ["hq", "branch"].map(str::to_owned).into();
    let cluster = TestCluster::with(ClusterOptions { sites, ..ClusterOptions::default() })?;
    let node = cluster.node(1);
    check_ldap_users(node)?;
    check_scim_users(node)?;
    run(node, "user add finn --generate-password --site branch")?;
    run(node, "resource add harbour --site branch")?;
    run(node, "resource add tower")?;
    wait_for_site(node, "user", &["finn"], "branch")?;
    wait_for_site(node, "resource", &["harbour"], "branch")?;
    wait_for_site(node, "resource", &["tower"], "hq")?;

    // The body is random, so that compression cannot reduce it to less than 50 KB.
    let lines: Vec<_> = (0..4_000).map(|_| uuid::Uuid::new_v4().to_string()).collect();
    let message = format!("Message-ID: <large>\r\nSubject: Large\r\n\r\n{}", lines.join("\r\n"));
    let reply = Smtp::connect(node.port("smtp"))?.deliver("anna@example.test", &message)?;
    ensure!(reply.starts_with("250"), "{reply}");
    cluster.wait_until_delivered()?;
    run(node, "user set anna site=branch")?;
    run(node, "resource set tower site=branch")?;
    let started = Instant::now();
    run(node, "store move-to-site anna --bandwidth 10KB/s")?;
    wait_for_site(node, "user", &["anna"], "branch")?;
    assert!(started.elapsed() > Duration::from_secs(5), "the limit was ignored");
    cluster.wait_for_inbox(2, "anna", &["large"])?;
    assert_eq!(misplaced(node)?, ["city1", "member1", "tower", "unit1"]);

    run(node, "cluster set-site 2 hamburg --yes")?;
    run(node, "store move-to-site --all --yes --bandwidth 0")?;
    wait_for_site(node, "user", &["city1", "member1", "unit1", "anna"], "hamburg")?;
    wait_for_site(node, "resource", &["tower"], "hamburg")?;
    assert_eq!(misplaced(node)?, [""; 0]);
    Ok(())
}
