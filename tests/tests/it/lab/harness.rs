//! Tests the properties of the lab that other tests rely on.

use anyhow::{Result, ensure};
use posthouse_tests::{
    clients::{output_to_string, run_with_input},
    lab::{self, AdLab, AdminOp},
};

#[test]
fn a_user_of_the_lab_gets_a_ticket_for_the_mail_service() {
    lab::run(|lab| async move {
        let ccache = lab.kinit("alice").await?;
        let output = lab
            .exec("mail", "kvno")
            .arg(format!("imap/{}", lab.mail_host))
            .env("KRB5CCNAME", &ccache)
            .output()
            .await?;
        assert!(output.status.success(), "{output:?}");
        let other_suffix = lab.kinit("heidi").await?;
        assert_ne!(ccache, other_suffix);
        let bad = lab.kinit_with("alice", "wrong").await;
        assert!(bad.is_err(), "a wrong password got a ticket");
        Ok(())
    });
}

#[test]
fn commands_in_the_mail_host_keep_their_pid_and_end_with_the_lab() {
    lab::run(|lab| async move {
        let mut command = lab.exec("mail", "sleep");
        command.arg("1000").kill_on_drop(false);
        let mut child = command.spawn()?;
        let pid = child.id().ok_or_else(|| anyhow::anyhow!("no pid"))?;
        let name = || std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        while !name().starts_with("sleep") {
            tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        }
        let folder = lab.folder.clone();
        drop(lab);
        let status =
            tokio::time::timeout(std::time::Duration::from_secs(30), child.wait()).await??;
        assert!(!status.success());
        assert!(!folder.exists());
        Ok(())
    });
}

#[test]
fn concurrent_labs_are_independent() {
    let other = AdLab::start_blocking().unwrap();
    lab::run(move |lab| async move {
        lab.admin(&[AdminOp::SetPassword {
            name: "alice".into(),
            password: "Another-Pass-1".into(),
        }])
        .await?;
        lab.kinit_with("alice", "Another-Pass-1").await?;
        assert!(lab.kinit("alice").await.is_err());
        other.kinit("alice").await?;
        lab.dc_stop().await?;
        assert!(lab.kinit("bob").await.is_err());
        lab.dc_start().await?;
        lab.kinit("bob").await?;
        Ok(())
    });
}

/// Reads the domain's entry with `ldapsearch`, and returns all that it prints.
pub(super) async fn ldapsearch(lab: &AdLab, url: &str, bind: &[&str]) -> Result<String> {
    let mut search = lab.exec("mail", "ldapsearch");
    search.args(["-H", url, "-b", &lab.base_dn, "-s", "base"]).args(bind).arg("dn");
    Ok(output_to_string(&search.env("LDAPTLS_CACERT", &lab.ca).output().await?))
}

pub(super) const FOUND: &str = "numEntries: 1";

/// Checks that `host` accepts only Kerberos binds with protection, even of `protected-admin`.
pub(super) async fn check_only_protected_binds(lab: &AdLab, host: &str) -> Result<()> {
    let (alice, admin) = (lab.account("alice"), lab.account("protected-admin"));
    let mut kinit = lab.exec("mail", "kinit");
    run_with_input(kinit.arg("protected-admin"), &format!("{}\n", admin.password)).await?;
    let simple = ["-x", "-D", &alice.upn, "-w", &alice.password];
    let cases: [(&str, &[&str], &str); 5] = [
        ("ldaps", &simple, "Can't contact LDAP server"),
        ("ldap", &["-x", "-ZZ"], "ldap_start_tls: "),
        ("ldap", &simple, "authentication required (8)"),
        ("ldap", &["-N", "-Y", "GSSAPI", "-O", "maxssf=0"], "authentication required (8)"),
        ("ldap", &["-N", "-Y", "GSSAPI", "-O", "minssf=56"], FOUND),
    ];
    for (scheme, bind, expected) in cases {
        let printed = ldapsearch(lab, &format!("{scheme}://{host}"), bind).await?;
        ensure!(printed.contains(expected), "{host} {scheme} {bind:?}: {printed}");
    }
    Ok(())
}

#[test]
fn controller_without_certificate_accepts_only_protected_binds() {
    lab::run_without_tls(|lab| async move {
        ensure!(!lab.has_tls && !lab.answers().contains("ca_file"));
        check_only_protected_binds(&lab, &lab.dc_host).await
    });
}

#[test]
fn simple_bind_accepts_the_previous_password_but_no_protected_user() {
    lab::run(|lab| async move {
        let (name, password) = ("alice".into(), "Another-Pass-1".into());
        lab.admin(&[AdminOp::SetPassword { name, password }]).await?;
        // Only a controller with a certificate examines the password of a simple bind.
        let [previous, protected] = match lab.has_tls {
            true => [FOUND, "data 52f"],
            false => ["authentication required (8)"; 2],
        };
        let url = format!("{}://{}", if lab.has_tls { "ldaps" } else { "ldap" }, lab.dc_host);
        for (name, expected) in [("alice", previous), ("protected-admin", protected)] {
            let account = lab.account(name);
            let bind = ["-x", "-D", &account.upn, "-w", &account.password];
            let printed = ldapsearch(&lab, &url, &bind).await?;
            ensure!(printed.contains(expected), "{name}: {printed}");
        }
        Ok(())
    });
}
