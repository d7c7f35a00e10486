//! Tests the LDAP bind methods of the computer account.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::{output_to_string, wait_for_mapped_user},
    cluster::{TIMEOUT, wait},
    lab::{self, AdLab},
    node::TestNode,
    wire::Imap,
};

use super::ad_join::{doctor, join_as_administrator, release_spns};

async fn run_on_controller(lab: &AdLab, program: &str, args: &[&str]) -> Result<String> {
    let output = lab.exec("dc1", program).args(args).output().await?;
    let text = output_to_string(&output);
    ensure!(output.status.success(), "{program}: {text}");
    Ok(text)
}

/// Restarts the controller so that it accepts SASL over TLS and logs every authentication.
async fn allow_kerberos_binds(lab: &AdLab) -> Result<()> {
    const EDIT: &str =
        r"s/log level = 1/& auth_audit:3\nldap server require strong auth = allow_sasl_over_tls/";
    lab.dc_stop().await?;
    run_on_controller(lab, "sed", &["-i", EDIT, "/etc/samba/smb.conf"]).await?;
    lab.dc_start().await?;
    // The KDC opens its port before it is ready to respond.
    lab.kinit("alice").await.map(drop)
}

fn expect_bind(node: &TestNode, expected: &str) -> Result<()> {
    let findings = doctor(node)?;
    let bind = findings.as_array().into_iter().flatten().find(|one| one["check"] == "bind");
    let bind = bind.with_context(|| format!("{findings:#}"))?;
    ensure!(bind["verdict"] == "ok" && bind.to_string().contains(expected), "{bind}");
    Ok(())
}

#[test]
fn computer_account_binds_with_kerberos_and_falls_back_to_a_simple_bind() {
    lab::run(|lab| async move {
        release_spns(&lab).await?;
        let mut node = TestNode::start()?;
        // This name of the controller is an alias without an SPN.
        join_as_administrator(&node, &lab, &["--controller", &lab.dc2_host])?;
        wait_for_mapped_user(&node, "alice").await?;
        // Samba 4.17 refuses SASL over TLS by default.
        expect_bind(&node, "simple bind because Kerberos failed: dc2")?;

        node.stop()?;
        allow_kerberos_binds(&lab).await?;
        node.spawn()?;
        wait(TIMEOUT, || node.json(["source", "sync", &lab.dns_domain]))?;
        expect_bind(&node, "uses a Kerberos bind")?;
        // After a wrong password, the computer account checks whether the user's entry has moved.
        ensure!(Imap::login(node.port("imaps"), &node.ca(), "alice", "wrong").is_err());
        let search = ["-a", "simple bind", "/var/log/samba/samba.log"];
        let binds = run_on_controller(&lab, "grep", &search).await?.to_lowercase();
        ensure!(binds.contains("alice") && !binds.contains("posthouse$"), "{binds}");

        node.json(["directory", "rotate-key"])?;
        node.json(["source", "sync", &lab.dns_domain])?;
        expect_bind(&node, "uses a Kerberos bind")
    });
}
