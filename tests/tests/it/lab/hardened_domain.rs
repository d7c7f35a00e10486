//! Tests a domain in which ordinary accounts may not read `userAccountControl`.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::output_to_string,
    cluster::{TIMEOUT, wait},
    lab::{self, AdLab, AdminOp},
    node::TestNode,
    wire::Imap,
};
use serde_json::{Value, json};

use super::ad_join::{administrator, join, release_spns};

const GROUP: &str = "Pre-Windows 2000 Compatible Access";

async fn harden(lab: &AdLab) -> Result<()> {
    lab.admin(&[AdminOp::Modify { name: GROUP.into(), attributes: json!({ "member": null }) }])
        .await
}

async fn apply_remedy(lab: &AdLab) -> Result<()> {
    lab.admin(&[AdminOp::AddMembers { group: GROUP.into(), members: vec!["POSTHOUSE$".into()] }])
        .await
}

fn add_user(name: &str) -> AdminOp {
    AdminOp::AddUser { name: name.into(), password: None, attributes: json!({}) }
}

/// Synchronises, and checks the alert and which of the users are enabled.
fn expect(node: &TestNode, lab: &AdLab, has_alert: bool, users: &[(&str, bool)]) -> Result<()> {
    node.json(["source", "sync", &lab.dns_domain])?;
    for (name, is_enabled) in users {
        let user = node.json(["user", "show", name])?;
        ensure!(user["enabled"] == *is_enabled, "{user}");
    }
    wait(TIMEOUT, || {
        let status = node.json(["status"])?;
        let problems = status["problems"].as_array().context("no problems")?;
        let is_alert = |one: &Value| one["grave"] == true && one.to_string().contains(GROUP);
        ensure!(problems.iter().any(is_alert) == has_alert, "{problems:?}");
        Ok(())
    })
}

#[test]
fn unreadable_account_state_is_reported_and_enables_or_disables_nobody() {
    lab::run_both(|lab| async move {
        release_spns(&lab).await?;
        lab.admin(&["stays", "left", "leaves"].map(add_user)).await?;
        lab.admin(&[AdminOp::Disable { name: "left".into() }]).await?;
        harden(&lab).await?;
        let mut node = TestNode::start()?;
        let joined = output_to_string(&join(&node, &lab, administrator(&lab), &[])?);
        expect(&node, &lab, true, &[("left", false), ("stays", false)]).context(joined.clone())?;
        let preview =
            node.json(["source", "preview", &lab.dns_domain, "--entry", "left"])?.to_string();
        let doctor = output_to_string(&node.command(["auth", "doctor"])?);
        let list = node.json(["source", "list"])?.to_string();
        for report in [joined, preview, doctor, list] {
            ensure!(report.contains("userAccountControl") && report.contains(GROUP), "{report}");
        }

        apply_remedy(&lab).await?;
        let known = [("stays", true), ("left", false), ("leaves", true)];
        expect(&node, &lab, false, &known)?;
        let created = node.json(["auth", "app-password", "add", "stays", "phone"])?;
        let password = created["password"].as_str().context("no app password")?;
        let works = |node: &TestNode| {
            Imap::login(node.port("imaps"), &node.ca(), "stays", password).is_ok()
        };

        // As after an update, the node starts with a watermark and no record of the problem.
        node.stop()?;
        harden(&lab).await?;
        node.spawn()?;
        wait(TIMEOUT, || node.json(["source", "sync", &lab.dns_domain]))?;
        expect(&node, &lab, true, &known)?;
        ensure!(!works(&node), "the user may have been disabled");
        lab.admin(&[add_user("hired"), AdminOp::Disable { name: "leaves".into() }]).await?;
        expect(&node, &lab, true, &[("stays", true), ("left", false), ("hired", false)])?;

        // The changes that were hidden are found although the node has restarted since.
        node.stop()?;
        apply_remedy(&lab).await?;
        node.spawn()?;
        wait(TIMEOUT, || node.json(["source", "sync", &lab.dns_domain]))?;
        expect(&node, &lab, false, &[("stays", true), ("leaves", false), ("hired", true)])?;
        ensure!(works(&node), "the state is readable again");
        Ok(())
    });
}
