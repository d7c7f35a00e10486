//! Shows with stock clients that the company lab has the properties that other tests rely on.

use std::time::Duration;

use anyhow::{Result, ensure};
use posthouse_tests::{
    clients::run_with_input,
    lab::{
        self, AdminOp, CompanyLab,
        Controller::{self, Dc1, Dc2, Partner, Rodc},
        Site,
    },
};
use serde_json::json;
use tokio::{net::TcpStream, time::timeout};

use super::harness::{FOUND, check_only_protected_binds};

const SEALED: [&str; 4] = ["-N", "-Q", "-Y", "GSSAPI"];

/// Runs a client that uses the KDC of `controller`, and returns all that it prints.
async fn client(
    lab: &CompanyLab,
    controller: Controller,
    command: &[&str],
    input: &str,
) -> Result<String> {
    let mut env = lab.exec("mail", "env");
    env.arg(format!("KRB5_CONFIG={}", lab.krb5_conf_for(controller).display())).args(command);
    run_with_input(&mut env, input).await
}

async fn kinit(lab: &CompanyLab, controller: Controller, name: &str, password: &str) -> Result<()> {
    let printed = client(lab, controller, &["kinit", "-V", name], &format!("{password}\n")).await?;
    ensure!(printed.contains("Authenticated to Kerberos"), "{name} at {controller:?}: {printed}");
    Ok(())
}

async fn kinit_user(lab: &CompanyLab, controller: Controller, name: &str) -> Result<()> {
    kinit(lab, controller, name, &lab.account(name).password).await
}

/// Searches the company's domain with the ticket of the latest `kinit`.
async fn search(lab: &CompanyLab, controller: Controller, filter: &str) -> Result<String> {
    let url = format!("ldap://{}", lab.host(controller));
    let command = ["ldapsearch", "-o", "ldif_wrap=no", "-H", &url, "-b", &lab.base_dn];
    let printed = client(lab, controller, &[&command[..], &SEALED, &[filter]].concat(), "").await?;
    ensure!(printed.contains("result: 0 Success"), "{controller:?} {filter}: {printed}");
    Ok(printed)
}

async fn has_user(lab: &CompanyLab, controller: Controller, name: &str) -> Result<bool> {
    Ok(search(lab, controller, &format!("(sAMAccountName={name})")).await?.contains(FOUND))
}

async fn add_user(lab: &CompanyLab, controller: Controller, name: &str) -> Result<()> {
    let add = AdminOp::AddUser { name: name.into(), password: None, attributes: json!({}) };
    lab.admin_on(controller, &[add]).await
}

/// Returns the controllers that an SRV record of the domain names.
async fn registered(lab: &CompanyLab, record: &str) -> Result<Vec<Controller>> {
    let name = format!("{record}.{}.", lab.dns_domain);
    let printed = client(lab, Dc1, &["host", "-t", "SRV", &name], "").await?;
    Ok([Dc1, Dc2, Rodc].into_iter().filter(|one| printed.contains(&lab.host(*one))).collect())
}

async fn expect_no_response(ip: &str) -> Result<()> {
    let outcome = timeout(Duration::from_secs(1), TcpStream::connect((ip, 389))).await;
    ensure!(outcome.is_err(), "{ip}: {outcome:?}");
    Ok(())
}

#[test]
fn paused_controller_diverges_and_serves_alone() {
    lab::run_company(Site::Headquarters, &[Dc1, Dc2], |lab| async move {
        check_only_protected_binds(&lab, &lab.host(Dc2)).await?;
        lab.pause_replication(Dc2).await?;
        let changes = [(Dc1, Dc2, "first"), (Dc2, Dc1, "second")];
        for (from, to, name) in changes {
            add_user(&lab, from, name).await?;
            ensure!(lab.replicate(from, to).await.is_err(), "{from:?} replicates in a pause");
            ensure!(has_user(&lab, from, name).await? && !has_user(&lab, to, name).await?);
        }
        lab.resume_replication(Dc2).await?;
        for (from, to, name) in changes {
            lab.replicate(from, to).await?;
            ensure!(has_user(&lab, to, name).await?, "{to:?} lacks {name}");
        }

        // Clients find the remaining KDC by DNS.
        lab.stop(Dc1).await?;
        lab.kinit("alice").await?;
        lab.start(Dc1).await?;
        lab.set_disconnected(Dc2, true).await?;
        lab.kinit("alice").await?;
        expect_no_response(&lab.dc2_ip).await
    });
}

#[test]
fn branch_has_only_a_read_only_controller() {
    lab::run_company(Site::Branch, &[Dc1, Rodc], |lab| async move {
        for (record, expected) in [
            ("_ldap._tcp.dc._msdcs", &[Dc1, Dc2][..]),
            ("_kerberos._udp", &[Dc1, Dc2]),
            ("_ldap._tcp.Branch._sites.dc._msdcs", &[Rodc]),
            ("_kerberos._tcp.Branch._sites", &[Rodc]),
        ] {
            assert_eq!(registered(&lab, record).await?, expected, "{record}");
        }
        let info = client(&lab, Dc1, &["samba-tool", "domain", "info", &lab.dc_ip], "").await?;
        ensure!(info.contains("Client site      : Branch"), "{info}");

        check_only_protected_binds(&lab, &lab.host(Rodc)).await?;
        let url = format!("ldap://{}", lab.host(Rodc));
        let change = format!(
            "dn: {}\nchangetype: modify\nreplace: title\ntitle: x\n",
            lab.account("bob").dn
        );
        let modify = [&["ldapmodify", "-H", &url][..], &SEALED].concat();
        let printed = client(&lab, Rodc, &modify, &change).await?;
        ensure!(printed.contains("Referral (10)"), "{printed}");

        lab.pause_replication(Rodc).await?;
        add_user(&lab, Dc1, "hired").await?;
        ensure!(!has_user(&lab, Rodc, "hired").await?);
        lab.resume_replication(Rodc).await?;
        lab.replicate(Dc1, Rodc).await?;
        ensure!(has_user(&lab, Rodc, "hired").await?);

        // It forwards the passwords that it does not store.
        kinit_user(&lab, Rodc, "bob").await?;
        lab.set_wan_down(true).await?;
        kinit_user(&lab, Rodc, "alice").await?;
        ensure!(has_user(&lab, Rodc, "hired").await?);
        expect_no_response(&lab.dc_ip).await
    });
}

#[test]
fn user_of_the_trusted_forest_gets_tickets_and_is_a_foreign_member() {
    lab::run_company(Site::Headquarters, &[Dc1, Partner], |lab| async move {
        kinit(&lab, Partner, "pat", &lab.partner.accounts["pat"].password).await?;
        let service = format!("imap/{}@{}", lab.mail_host, lab.realm);
        let printed = client(&lab, Partner, &["kvno", &service], "").await?;
        ensure!(printed.contains("kvno = "), "{printed}");

        kinit_user(&lab, Dc1, "alice").await?;
        for (filter, expected) in [
            ("(cn=joint-project)", ",CN=ForeignSecurityPrincipals,"),
            ("(objectClass=msExchDynamicDistributionList)", "mail: all-staff@"),
            ("(msExchRecipientTypeDetails=549755813888)", "dn: CN=HealthMailbox"),
        ] {
            let printed = search(&lab, Dc1, filter).await?;
            ensure!(printed.contains(expected), "{filter}: {printed}");
        }
        Ok(())
    });
}
