//! Tests what a node reads from a real Active Directory on demand: the expiry of passwords, and the
//! revocation lists of client certificates.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use posthouse_auth::Service;
use posthouse_tests::{
    clients::{DirectoryUser, output_to_string, run_with_input, wait_for_mapped_user},
    lab::{self, AdLab, AdminOp},
    node::{NodeOptions, TestNode},
    sasl::{External, TestCa, TlsClientConfig, try_login},
};
use serde_json::Value;

const HOST: &str = "mail.example.test";

/// Adds the entry `argv[1]` with the revocation list in the file `argv[2]`.
const PUBLISH_LIST_SCRIPT: &str = r#"
import sys
from samba.auth import system_session
from samba.param import LoadParm
from samba.samdb import SamDB
lp = LoadParm()
lp.load("/etc/samba/smb.conf")
sam = SamDB(url="/var/lib/samba/private/sam.ldb", session_info=system_session(), lp=lp)
sam.add({"dn": sys.argv[1], "objectClass": "cRLDistributionPoint",
         "certificateRevocationList": open(sys.argv[2], "rb").read()})
"#;

async fn node(lab: &AdLab) -> Result<TestNode> {
    let (extra_answers, listen) = (lab.answers(), Some("standard"));
    let node = TestNode::with(NodeOptions { extra_answers, listen, ..NodeOptions::default() })?;
    wait_for_mapped_user(&node, "alice").await?;
    Ok(node)
}

/// Signs in to webmail with a ticket, and returns what webmail learns about the password.
async fn expiry(lab: &AdLab, node: &TestNode, name: &str, password: &str) -> Result<Value> {
    let ccache = lab.kinit_with(&lab.account(name).upn, password).await?;
    let user = DirectoryUser { node, host: HOST, name, realm: &lab.realm, ccache: &ccache };
    let mut curl = user.command("curl");
    curl.args(["-sS", "--cacert"]).arg(node.ca()).arg("-b").arg(user.web_login().await?);
    curl.arg(format!("https://{HOST}/api/v1/session/password/expiry"));
    let printed = run_with_input(&mut curl, "").await?;
    serde_json::from_str(&printed).context(printed)
}

#[test]
fn user_with_a_ticket_learns_when_the_password_expires() {
    lab::run_both(|lab| async move {
        // A fine-grained policy limits this user's password to two days.
        let (name, password) = ("oldpass", "Fresh-Pass-2027");
        lab.admin(&[AdminOp::SetPassword { name: name.into(), password: password.into() }]).await?;
        let expected = SystemTime::now().duration_since(UNIX_EPOCH)? + Duration::from_hours(48);
        let node = node(&lab).await?;
        let soon = expiry(&lab, &node, name, password).await?;
        let at = Duration::from_millis(soon["expires"].as_u64().with_context(|| node.log())?);
        ensure!(soon["is_near"] == true && at.abs_diff(expected).as_secs() < 600, "{soon}");
        let never = expiry(&lab, &node, "alice", &lab.account("alice").password).await?;
        ensure!(never["is_near"] == false && never["expires"].is_null(), "{never}");
        Ok(())
    });
}

#[test]
fn revocation_list_is_read_from_the_directory() {
    lab::run_both(|lab| async move {
        let (node, ca) = (node(&lab).await?, TestCa::new()?);
        let dn = format!("CN=Lab CA,CN=Services,CN=Configuration,{}", lab.base_dn);
        let file = lab.folder.join("list.crl");
        std::fs::write(&file, ca.revocation_list(2)?)?;
        let mut python = lab.exec("dc1", "/usr/bin/python3");
        let output = python.args(["-c", PUBLISH_LIST_SCRIPT, &dn]).arg(file).output().await?;
        ensure!(output.status.success(), "{}", output_to_string(&output));
        let trusted_cas = Value::from(ca.pem.as_str()).to_string();
        node.json(["setting", "set", "auth.certificates.trusted_cas", &trusted_cas])?;
        node.json(["setting", "set", "auth.certificates.ask", "true"])?;

        let url = format!("ldap:///{}?certificateRevocationList?base", dn.replace(' ', "%20"));
        for (serial, is_valid) in [(1, true), (2, false)] {
            let own = ca.issue_revocable("alice@example.test", serial, &url)?;
            let tls = TlsClientConfig::new(&node.ca(), Some((&own.chain, &own.key)))?;
            let outcome = try_login(&node, Service::Imap, &tls, "EXTERNAL", &|_| {
                Ok(Box::new(External { authzid: String::new() }))
            })?;
            ensure!(outcome.is_ok() == is_valid, "{serial}: {outcome:?}\n{}", node.log());
        }
        ensure!(node.log().contains("its CA has revoked it"), "{}", node.log());
        Ok(())
    });
}
