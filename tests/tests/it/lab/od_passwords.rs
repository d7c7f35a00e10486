//! Tests passwords against Open Directory, which answers every failed simple bind with result 50.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::{output_to_string, wait_for_mapped_user},
    directory_checks::{imap_login, last_failure_code},
    node::TestNode,
    od,
    wire::{Imap, LineStream},
};

use super::od_user::set_up;

#[test]
fn failed_simple_binds_are_answered_as_by_apples_server() {
    od::run(|lab| async move {
        lab.on_kdc("kadmin -l modify --pw-expiration-time=2020-01-01 ben", &lab.folder).await?;
        for (uid, password, expected) in [
            ("anna", "Anna-Pass-2026", "dn:uid=anna,cn=users,dc=od,dc=example,dc=test"),
            ("anna", "wrong", "ldap_bind: Insufficient access (50)"),
            ("ben", "Ben-Pass-2026", "ldap_bind: Insufficient access (50)"),
            ("gone", "Gone-Pass-2026", "ldap_bind: Insufficient access (50)"),
            ("nobody", "wrong", "ldap_bind: Invalid credentials (49)"),
        ] {
            let mut whoami = lab.exec("ldapwhoami");
            whoami.args(["-x", "-H", &format!("ldap://{}", lab.ip), "-w", password]);
            whoami.args(["-D", &format!("uid={uid},cn=users,{}", lab.od.base)]);
            assert_eq!(output_to_string(&whoami.output().await?).trim(), expected, "{uid}");
        }
        Ok(())
    });
}

fn login_response(node: &TestNode, name: &str, password: &str) -> Result<String> {
    let mut imap = Imap(LineStream::tls(node.port("imaps"), &node.ca())?);
    imap.0.line()?;
    imap.command(&format!("LOGIN {name} {password}"))?.pop().context("no response")
}

#[test]
fn guessing_is_limited_and_an_expired_password_is_told_apart() {
    od::run(|lab| async move {
        let node = set_up(&lab, "")?;
        wait_for_mapped_user(&node, "carla").await?;
        lab.on_kdc("kadmin -l modify --pw-expiration-time=2020-01-01 ben", &lab.folder).await?;
        let refused = imap_login(&node, "ben", &lab.passwords["ben"])?.err();
        assert_eq!(refused.as_deref(), Some("password-expired"));

        for attempt in 1..=12 {
            let response = login_response(&node, "carla", &format!("Guess-{attempt}"))?;
            ensure!(response.starts_with("t NO [AUTHENTICATIONFAILED]"), "{attempt}: {response}");
        }
        let forwarded = lab.refused_binds("carla")?;
        ensure!((1..=3).contains(&forwarded), "{forwarded} guesses reached the directory");
        assert_eq!(last_failure_code(&node)?, "locked-out");
        Ok(())
    });
}
