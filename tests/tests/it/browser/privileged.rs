//! Browsers and desktop clients that need a lab or a namespace, and therefore root.

mod ews_evolution;
mod ews_thunderbird;

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::wait_for_mapped_user,
    cluster::{ClusterOptions, TestCluster},
    lab::{self, AdLab, AdminOp, Controller, Site},
    node::{NodeOptions, TestNode},
};
use serde_json::json;

use super::{address, run, scenarios, setup_code};

#[test]
fn two_colleagues_use_webmail_by_keyboard_during_node_failure() -> Result<()> {
    lab::run(|lab| async move {
        let extra_answers = lab.answers();
        let cluster =
            TestCluster::with(ClusterOptions { extra_answers, ..ClusterOptions::nodes(3) })?;
        for (number, name) in [(1, "alice"), (2, "dave")] {
            wait_for_mapped_user(cluster.node(number), name).await?;
            cluster.move_mailbox(name, number as u64)?;
        }
        let nodes = [1, 2, 3].map(|number| cluster.node(number));
        let nodes =
            nodes.map(|node| json!({ "port": node.port("https").port(), "pid": node.pid() }));
        let tickets =
            json!({ "alice": lab.kinit("alice").await?, "dave": lab.kinit("dave").await? });
        let mut command = scenarios("webmail-day.test.js");
        command.env("POSTHOUSE_NODES", json!(nodes).to_string());
        command.env("POSTHOUSE_TICKETS", tickets.to_string());
        run(&mut command, "the day").with_context(|| cluster.logs())
    });
    Ok(())
}

async fn join_in_the_browser(lab: &AdLab, user: &str, password: &str) -> Result<()> {
    // The lab's existing mail service account has the SPNs that the cluster needs.
    let attributes = serde_json::json!({ "servicePrincipalName": null });
    lab.admin(&[AdminOp::Modify { name: "posthouse-mail".into(), attributes }]).await?;
    let node = TestNode::with(NodeOptions { no_answers: true, ..NodeOptions::default() })?;
    let mut command = scenarios("setup-directory.test.js");
    command
        .env("POSTHOUSE_SETUP_URL", address(&node)?)
        .env("POSTHOUSE_SETUP_CODE", setup_code(&node)?)
        .env("POSTHOUSE_SETUP_ADDRESSES", node.data().join("addresses.json"))
        .env("POSTHOUSE_AD_DOMAIN", &lab.dns_domain)
        .env("POSTHOUSE_AD_HAS_TLS", lab.has_tls.to_string())
        .env("POSTHOUSE_AD_USER", user)
        .env("POSTHOUSE_AD_PASSWORD", password);
    run(&mut command, "joining a directory").with_context(|| node.log())?;
    ensure!(!node.log().contains(password), "the password is in the log");
    Ok(())
}

#[test]
fn a_new_domain_joins_a_directory_in_the_browser() {
    lab::run(
        |lab| async move { join_in_the_browser(&lab, "Administrator", &lab.admin_password).await },
    );
}

#[test]
fn a_protected_administrator_joins_from_a_branch_without_certificates() {
    lab::run_company(Site::Branch, &[Controller::Dc1, Controller::Rodc], |lab| async move {
        let user = "protected-admin";
        join_in_the_browser(&lab, user, &lab.account(user).password).await
    });
}
