//! Tests the users of a second, trusted forest, who have their own mail domain.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::{curl_gssapi_login, output_to_string, run_with_input, wait_for_mapped_user},
    directory_checks::imap_login,
    lab::{self, CompanyLab, Controller, Site},
    node::{NodeOptions, TestNode},
};
use serde_json::Value;
use tokio::process::Command;

/// Starts a node that has keys only in the company's realm, and connects both forests.
async fn node(lab: &CompanyLab) -> Result<TestNode> {
    let (extra_answers, listen) = (lab.answers(), Some("standard"));
    let node = TestNode::with(NodeOptions { extra_answers, listen, ..NodeOptions::default() })?;
    wait_for_mapped_user(&node, "alice").await?;
    let domain = node.json(["domain", "add", "partner.test"])?;
    let reader = &lab.partner.accounts["posthouse-read"];
    let source = format!(
        "name = 'partner'\ndomain = {}\ndirectory_domain = '{}'\ntls = 'kerberos'\n\
         bind_name = '{}'\nbind_password = '{}'\n",
        domain["id"], lab.partner.dns_domain, reader.upn, reader.password
    );
    let file = node.scratch().join("partner.toml");
    std::fs::write(&file, source)?;
    node.json(["source", "add", &file.display().to_string()])?;
    wait_for_mapped_user(&node, "pat").await?;
    Ok(node)
}

#[test]
fn users_of_a_trusted_forest_sign_in_with_their_own_names() {
    let controllers = [Controller::Dc1, Controller::Partner];
    lab::run_company(Site::Headquarters, &controllers, |lab| async move {
        let node = node(&lab).await?;
        // The company's own domain has an alice too.
        for name in ["pat", "alice"] {
            let account = &lab.partner.accounts[name];
            let principal = format!("{name}@{}", lab.partner.realm);
            let ccache = format!("FILE:{}", node.scratch().join(name).display());
            let mut kinit = Command::new("kinit");
            run_with_input(kinit.args(["-c", &ccache, &principal]), &account.password).await?;
            let mut curl = Command::new("curl");
            curl.env("KRB5CCNAME", ccache).args(["--sasl-authzid", name]);
            let login = curl_gssapi_login(&mut curl, &lab.mail_host, &principal).await;
            login.with_context(|| node.log())?;
            let by_password = imap_login(&node, name, &account.password)?.map(drop);
            ensure!(by_password.is_ok() == (name == "pat"), "{name}: {by_password:?}");
        }
        ensure!(imap_login(&node, "pat@ad.partner.test", "Wrong-Pass-2026")?.is_err());
        let explained = output_to_string(&node.command(["auth", "explain", "pat"])?);
        ensure!(explained.contains("password is incorrect"), "{explained}");

        let doctor = node.command(["auth", "doctor", "--json"])?;
        let mut findings: Vec<Value> = serde_json::from_slice(&doctor.stdout)?;
        findings.retain(|finding| finding["directory"] == lab.partner.dns_domain);
        let verdict =
            |check| findings.iter().find(|it| it["check"] == check).map(|it| &it["verdict"]);
        ensure!(verdict("trust").is_some_and(|verdict| verdict == "ok"), "{findings:#?}");
        ensure!(verdict("keys").or(verdict("account")).is_none(), "{findings:#?}");
        Ok(())
    });
}
