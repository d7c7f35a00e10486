//! Tests EWS with Thunderbird, whose user has a Kerberos ticket and never enters a password.

use anyhow::ensure;
use posthouse_tests::{
    clients::{output_to_string, wait_for_mapped_user},
    lab,
    node::{NodeOptions, PASSWORD, TestNode},
};

#[test]
fn thunderbird_uses_an_ews_account_with_a_ticket() {
    lab::run(|lab| async move {
        let (extra_answers, listen) = (lab.answers(), Some("standard"));
        let node = TestNode::with(NodeOptions { extra_answers, listen, ..Default::default() })?;
        wait_for_mapped_user(&node, "alice").await?;
        let mut python = lab.exec("mail", "python3");
        python.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/thunderbird_ews.py"));
        let output = python.arg(&lab.folder).arg(node.ca()).arg(PASSWORD).output().await?;
        let log = node.log();
        ensure!(output.status.success(), "{}\n{log}", output_to_string(&output));

        // The scenario's own steps sign in to IMAP and SMTP. NTLM within Negotiate is logged as NTLM.
        let is_own =
            |line: &&str| line.contains(r#"service="imap""#) || line.contains(r#"service="smtp""#);
        let logins = log.lines().filter(|line| line.contains(": login succeeded") && !is_own(line));
        let logins = Vec::from_iter(logins);
        let is_kerberos = |line: &&str| line.contains(r#"mechanism="Negotiate""#);
        ensure!(!logins.is_empty() && logins.iter().all(is_kerberos), "{log}");
        ensure!(!log.contains("login failed"), "{log}");
        Ok(())
    });
}
