//! Tests a domain without certificates whose controllers are read-only, behind or unreachable.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::{DirectoryUser, output_to_string, run_with_input, wait_for_mapped_user},
    cluster::{TIMEOUT, wait},
    lab::{self, AdminOp, CompanyLab, Controller, Site},
    node::{NodeOptions, TestNode},
    wire::Imap,
};
use serde_json::Value;
use tokio::process::Command;

use super::ad_join::{doctor, release_spns};

/// Starts a node that joins the domain by its name alone, and caches no passwords.
async fn joined_node(lab: &CompanyLab) -> Result<TestNode> {
    release_spns(lab).await?;
    let extra_answers = format!(
        "[directory]\ndomain = '{}'\n[directory.join]\nuser = 'protected-admin'\npassword = '{}'\n",
        lab.dns_domain,
        lab.account("protected-admin").password
    );
    let options = NodeOptions { extra_answers, listen: Some("standard"), ..NodeOptions::default() };
    let node = TestNode::with(options)?;
    wait_for_mapped_user(&node, "alice").await?;
    node.json(["setting", "set", "auth.cached_passwords_hours", "0"])?;
    node.json(["setting", "set", "auth.ntlm.networks", "10.77.0.0/16"])?;
    Ok(node)
}

/// Signs in with the password, and then with NTLM.
async fn sign_in(node: &TestNode, lab: &CompanyLab, name: &str) -> Result<()> {
    let password = &lab.account(name).password;
    Imap::login(node.port("imaps"), &node.ca(), name, password).with_context(|| node.log())?;
    let python =
        posthouse_tests::clients::installed("need-python", &["pyspnego", "pyspnego==0.12.4"])?;
    let mut client = Command::new(python.join("python"));
    client.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/ntlm_client.py"));
    client.args(["imap", "--port", "993", "--password", password, "--ca"]).arg(node.ca());
    client.args(["--user", &format!("{}\\{name}", lab.netbios)]);
    let output = run_with_input(&mut client, "").await?;
    ensure!(output.starts_with("OK"), "NTLM: {output}\n{}", node.log());
    Ok(())
}

/// Returns the doctor's verdict and text for one controller.
fn state_of(node: &TestNode, lab: &CompanyLab, controller: Controller) -> Result<String> {
    let (findings, host) = (doctor(node)?, lab.host(controller));
    let is_its = |one: &&Value| one["check"] == "controller" && one.to_string().contains(&host);
    let finding = findings.as_array().into_iter().flatten().find(is_its);
    let finding = finding.with_context(|| format!("{findings:#}"))?;
    Ok(format!("{} {}", finding["verdict"], finding["detail"]))
}

#[test]
fn branch_with_only_a_read_only_controller_joins_and_changes_passwords() {
    lab::run_company(Site::Branch, &[Controller::Dc1, Controller::Rodc], |lab| async move {
        let node = joined_node(&lab).await?;
        let probe = node.json(["directory", "discover", "--domain", &lab.dns_domain])?;
        let nearest = format!("{}:389", lab.host(Controller::Rodc));
        ensure!(probe["controllers"][0] == nearest && probe["tls"] == "kerberos", "{probe}");
        // The read-only controller stores the password of only one of them.
        for name in ["alice", "carol"] {
            sign_in(&node, &lab, name).await?;
        }
        node.json(["directory", "rotate-key"])?;
        node.json(["source", "sync", &lab.dns_domain])?;
        lab.replicate(Controller::Dc1, Controller::Rodc).await?;
        let state = state_of(&node, &lab, Controller::Rodc)?;
        ensure!(state.contains("ok") && state.contains("read-only"), "{state}");

        let ccache = lab.kinit("carol").await?;
        let (host, realm) = (&lab.mail_host, &lab.realm);
        let carol = DirectoryUser { node: &node, host, name: "carol", realm, ccache: &ccache };
        let password = &lab.account("carol").password;
        carol.check_imap(password).await?;
        let jar = carol.web_login().await?;
        let change = format!(r#"{{"old": "{password}", "new": "Changed-Pass-2027"}}"#);
        let (status, body) = carol.api_request(&jar, "PUT", "/session/password", &change).await?;
        ensure!(status == "204", "{status} {body}");
        Imap::login(node.port("imaps"), &node.ca(), "carol", "Changed-Pass-2027")?;

        // With the keys of a user and of the computer account, the branch works while it is cut off.
        let group = "Allowed RODC Password Replication Group".to_owned();
        lab.admin(&[AdminOp::AddMembers { group, members: vec!["POSTHOUSE$".into()] }]).await?;
        let mut preload = lab.exec("rodc", "samba-tool");
        preload.args(["rodc", "preload", "POSTHOUSE$", "--server", &lab.dc_host]);
        let preloaded = preload.output().await?;
        ensure!(preloaded.status.success(), "{}", output_to_string(&preloaded));
        lab.set_wan_down(true).await?;
        // The controller cannot verify Dave, which must not make it count as failed for others.
        let dave = &lab.account("dave").password;
        ensure!(Imap::login(node.port("imaps"), &node.ca(), "dave", dave).is_err());
        let skips =
            |line: &str| line.contains("cannot use domain controller") && line.contains("rodc");
        ensure!(!node.log().lines().any(skips), "{}", node.log());
        Imap::login(node.port("imaps"), &node.ca(), "alice", &lab.account("alice").password)?;
        node.json(["source", "sync", &lab.dns_domain])?;
        let refused = output_to_string(&node.command(["directory", "rotate-key"])?);
        ensure!(refused.contains("is not responding"), "{refused}");
        let findings = doctor(&node)?.to_string();
        ensure!(findings.contains("only read-only domain controllers"), "{findings}");
        Ok(())
    });
}

#[test]
fn user_who_is_deleted_after_a_change_of_controller_is_disabled() {
    lab::run_company(Site::Headquarters, &[Controller::Dc1], |lab| async move {
        let node = joined_node(&lab).await?;
        lab.start(Controller::Dc2).await?;
        lab.replicate(Controller::Dc1, Controller::Dc2).await?;
        lab.stop(Controller::Dc1).await?;
        node.json(["source", "sync", &lab.dns_domain])?;
        lab.admin_on(Controller::Dc2, &[AdminOp::Delete { name: "dave".into() }]).await?;
        node.json(["source", "sync", &lab.dns_domain])?;
        let dave = node.json(["user", "show", "dave"])?;
        ensure!(dave["directory_state"] == "removed", "{dave}");
        Ok(())
    });
}

#[test]
fn controller_that_has_not_replicated_a_rotation_serves_alone() {
    lab::run_company(Site::Headquarters, &[Controller::Dc1], |lab| async move {
        let node = joined_node(&lab).await?;
        lab.start(Controller::Dc2).await?;
        lab.replicate(Controller::Dc1, Controller::Dc2).await?;
        lab.stop(Controller::Dc2).await?;
        lab.pause_replication(Controller::Dc1).await?;
        node.json(["directory", "rotate-key"])?;
        let reset = AdminOp::SetPassword { name: "dave".into(), password: "New-Pass-2027".into() };
        lab.admin(&[reset]).await?;
        node.json(["source", "sync", &lab.dns_domain])?;
        sign_in(&node, &lab, "alice").await?;
        let state = state_of(&node, &lab, Controller::Dc2)?;
        ensure!(state.contains("warning") && state.contains("not responding"), "{state}");

        lab.start(Controller::Dc2).await?;
        // Sign-ins skip a failed controller until its next probe.
        let back = format!("{}:88", lab.host(Controller::Dc2));
        if node
            .log()
            .lines()
            .any(|line| line.contains("temporarily skipped") && line.contains(&back))
        {
            node.wait_for_log(&["back in use", &back])?;
        }
        let state = state_of(&node, &lab, Controller::Dc2)?;
        ensure!(state.contains("not yet replicated"), "{state}");
        lab.set_disconnected(Controller::Dc1, true).await?;
        sign_in(&node, &lab, "alice").await?;
        let previous = &lab.account("dave").password;
        let admitted = Imap::login(node.port("imaps"), &node.ca(), "dave", previous).is_ok();
        ensure!(!admitted, "a replaced password was accepted");
        lab.admin_on(Controller::Dc2, &[AdminOp::Disable { name: "carol".into() }]).await?;
        node.json(["source", "sync", &lab.dns_domain])?;
        ensure!(node.json(["user", "show", "carol"])?["enabled"] == false);

        let series = |controller, value| {
            let labels = format!("controller=\"{}:389\"}} {value}", lab.host(controller));
            let metrics = node.get("/metrics")?;
            ensure!(metrics.contains(&labels), "no {labels}");
            Ok(())
        };
        // Each node probes the controllers once a minute.
        wait(TIMEOUT * 2, || series(Controller::Dc1, 0).and(series(Controller::Dc2, 1)))?;
        wait(TIMEOUT, || {
            let problems = node.json(["status"])?["problems"].to_string();
            let host = lab.host(Controller::Dc1);
            ensure!(problems.contains(&format!("{host}:389 is not responding")), "{problems}");
            Ok(())
        })
    });
}
