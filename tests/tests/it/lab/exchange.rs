//! Tests a domain in which Exchange was used for ten years. The source filters on the group whose
//! members have mail. `tests/lab/ad-exchange.py` describes the contents.
//!
//! Requires root; see `tests/lab/README.md`.

use std::{
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::Result;
use posthouse_tests::{
    clients::{output_to_string, wait_for_mapped_user},
    directory_checks::{
        MAX_SYNC_DELAY, SoftAssertions, imap_login, inbound_rcpt_reply, recipients,
        search_address_book, shorten_sync_interval, submission_rcpt_reply,
    },
    lab::{self, AdLab, AdminOp},
    node::{NodeOptions, TestNode},
};
use serde_json::json;

fn node(lab: &AdLab) -> Result<TestNode> {
    let filter = format!("user_filter = '(memberOf=CN=Mail,OU=Groups,{})'\n", lab.base_dn);
    // Without TLS, a password is verified with a ticket, which needs the keytab.
    let answers = if lab.has_tls { lab.answers_without_keytab() } else { lab.answers() };
    let extra_answers = answers + &filter;
    TestNode::with(NodeOptions { extra_answers, ..NodeOptions::default() })
}

fn check_mail_routing(node: &TestNode) -> Result<SoftAssertions> {
    let mut checks = SoftAssertions::default();
    // One user's login name is the address of another user, who was created either earlier or
    // later.
    for (address, owner) in [
        ("mueller", "mueller"),
        ("hans.mueller", "hans.mueller"),
        ("weber", "weber"),
        ("karl.weber", "karl.weber"),
        ("lead", "karl.weber"),
        ("sabine.berg", "sabine.berg"),
        ("stefan.schmidt", "stefan.schmidt"),
        ("hilda", "hilda"),
        ("info", "info"),
        ("accounts", "accounts"),
        // These users forward their mail, with and without a local copy.
        ("cora", "cora hans.mueller"),
        ("otto", "otto@elsewhere.test otto"),
        ("arno", "piet@partner.test"),
    ] {
        let found = recipients(node, &format!("{address}@example.test"))?;
        let qualify = |name: &str| match name.contains('@') {
            true => name.to_owned(),
            false => format!("{name}@example.test"),
        };
        let expected: Vec<_> = owner.split(' ').map(qualify).collect();
        checks.check(found == expected, || format!("{address}@ goes to {found:?}"));
    }
    for (to, reply) in [
        ("hans.mueller", "250"),
        ("hilda", "250"),
        ("info", "250"),
        ("accounts", "250"),
        ("orders", "250"),
        ("everybody", "550 5.7.1"),
        ("board", "550 5.7.1"),
        ("news", "550 5.7.1"),
    ] {
        let rcpt_reply =
            inbound_rcpt_reply(node, "somebody@elsewhere.test", &format!("{to}@example.test"))?;
        checks.check(rcpt_reply.starts_with(reply), || {
            format!("mail from outside for {to}@: {rcpt_reply}")
        });
    }
    Ok(checks)
}

/// Checks distribution lists with sender restrictions, and a mailbox with an individual quota.
fn check_restrictions(lab: &AdLab, node: &TestNode) -> Result<SoftAssertions> {
    let mut checks = SoftAssertions::default();
    for (name, from, to, reply) in [
        ("schmidt2", "stefan.schmidt", "everybody", "250"),
        ("mueller", "hans.mueller", "board", "250"),
        ("schmidt2", "stefan.schmidt", "board", "550 5.7.1"),
        ("mueller2", "mueller", "news", "250"),
        ("schmidt2", "stefan.schmidt", "news", "550 5.7.1"),
    ] {
        let credentials = (&*format!("EXAMPLE\\{name}"), &*lab.account(name).password);
        let [from, to] = [from, to].map(|name| format!("{name}@example.test"));
        let rcpt_reply = submission_rcpt_reply(node, credentials, &from, &to)
            .unwrap_or_else(|error| error.to_string());
        checks.check(rcpt_reply.starts_with(reply), || {
            format!("{from} writes to {to}: {rcpt_reply}")
        });
    }
    let quota = &node.json(["user", "show", "quentin@example.test"])?["quota_bytes"];
    checks.check(*quota == 2_u64 << 30, || format!("a mailbox may have {quota} bytes"));
    Ok(checks)
}

fn check_login(lab: &AdLab, node: &TestNode) -> Result<SoftAssertions> {
    let mut checks = SoftAssertions::default();
    let try_with = |name: &str, owner: &str| {
        let result = imap_login(node, &format!("EXAMPLE\\{name}"), &lab.account(owner).password)?;
        Ok::<_, anyhow::Error>(result.err())
    };
    // Unlike Windows (MS-KILE §3.3.5.6.1), Samba's KDC prefers another user's UPN to a login name,
    // so it issues no ticket to schmidt.
    let shadowed = lab.has_tls.then_some("schmidt");
    let names = ["mueller", "mueller2", "weber", "weber2", "schmidt2", "hidden"];
    for name in names.into_iter().chain(shadowed) {
        let refused = try_with(name, name)?;
        checks.check(refused.is_none(), || format!("{name} cannot sign in: {refused:?}"));
    }
    // The controller accepts this password for schmidt@ad.example.test, because that is the UPN of
    // schmidt2.
    let refused = try_with("schmidt", "schmidt2")?;
    checks.check(refused.is_some(), || "schmidt2 is in the mailbox of schmidt".to_owned());
    for name in ["info", "accounts"] {
        checks.check(try_with(name, name)?.is_some(), || format!("{name} can sign in"));
    }
    // A user opens a shared mailbox by appending its name to the login name.
    for (name, mailbox, allowed) in
        [("mueller", "info", true), ("weber", "accounts", true), ("weber", "info", false)]
    {
        let refused = try_with(&format!("{name}\\{mailbox}"), name)?;
        checks
            .check(refused.is_none() == allowed, || format!("{name} opens {mailbox}: {refused:?}"));
    }
    // A member of Protected Users can obtain a ticket, but cannot bind. The reported cause must not
    // be a wrong password.
    let refused = try_with("protected", "protected")?;
    let named = refused.as_deref().is_some_and(|code| code != "wrong-password");
    let is_expected = if lab.has_tls { named } else { refused.is_none() };
    checks.check(is_expected, || format!("a member of Protected Users: {refused:?}"));
    Ok(checks)
}

fn check_address_book(node: &TestNode) -> Result<SoftAssertions> {
    let mut checks = SoftAssertions::default();
    let names = search_address_book(node, "(objectClass=*)", "displayName")?;
    for name in
        ["Karl Weber", "Sabine Berg", "Information", "Accounts", "Oak Room", "everybody", "orders"]
    {
        checks.check(names.iter().any(|found| found == name), || format!("{name} is not found"));
    }
    for name in [
        "Hilda Hidden",
        "Piet Partner",
        "project-x",
        "FS-HR-dismissals-RW",
        "Mail",
        "DnsAdmins",
        "developers",
    ] {
        checks.check(names.iter().all(|found| found != name), || format!("{name} is shown"));
    }
    Ok(checks)
}

async fn check_directory_changes(lab: &AdLab, node: &TestNode) -> Result<SoftAssertions> {
    let mut checks = SoftAssertions::default();
    let goes_to = |address: &str, owner: &str| -> Result<bool> {
        Ok(recipients(node, &format!("{address}@example.test"))?
            == [format!("{owner}@example.test")])
    };
    let enabled = |name: &str| Ok(node.json(["user", "show", name])?["enabled"] == true);
    let members = |name: &str| (String::from("Mail"), vec![name.to_owned()]);
    let (group, newcomer) = members("newcomer");
    let (_, leaver) = members("weber2");
    let addresses = |values: &[&str]| json!({ "proxyAddresses": values });
    lab.admin(&[
        AdminOp::AddMembers { group: group.clone(), members: newcomer },
        AdminOp::RemoveMembers { group: group.clone(), members: leaver.clone() },
        // The address lead@ moves to another user.
        AdminOp::Modify {
            name: "weber".into(),
            attributes: addresses(&["SMTP:karl.weber@example.test"]),
        },
        AdminOp::Modify {
            name: "mueller2".into(),
            attributes: addresses(&["SMTP:mueller@example.test", "smtp:lead@example.test"]),
        },
    ])
    .await?;
    checks
        .eventually(MAX_SYNC_DELAY, "who was put into the group has a mailbox", || {
            goes_to("nina", "nina")
        })
        .await?;
    checks
        .eventually(MAX_SYNC_DELAY, "who was taken out of it is out", || Ok(!enabled("weber2")?))
        .await?;
    checks
        .eventually(MAX_SYNC_DELAY, "an address goes to somebody else", || {
            goes_to("lead", "mueller")
        })
        .await?;
    lab.admin(&[AdminOp::AddMembers { group, members: leaver }]).await?;
    checks.eventually(MAX_SYNC_DELAY, "who was put back is back", || enabled("weber2")).await?;
    Ok(checks)
}

/// Checks the error for a controller certificate signed with SHA-1, which Windows accepts and
/// Posthouse rejects.
async fn check_sha1_ca(lab: &AdLab, node: &TestNode) -> Result<SoftAssertions> {
    let mut checks = SoftAssertions::default();
    let tls = |name: &str| lab.folder.join("tls").join(name).display().to_string();
    let mut server = lab.exec("dc1", "openssl");
    server.args(["s_server", "-quiet", "-accept", &format!("{}:6360", lab.dc2_ip)]);
    server.args([
        "-cipher",
        "DEFAULT:@SECLEVEL=0",
        "-cert",
        &tls("old.pem"),
        "-key",
        &tls("old.key"),
    ]);
    let _server =
        server.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    let reader = lab.account("posthouse-read");
    let file = node.scratch().join("source.toml");
    let source = format!(
        "name = 'old'\ndirectory_domain = '{}'\ncontrollers = ['{}:6360']\nbind_name = '{}'\nbind_password = '{}'\nca = '''{}'''\n",
        lab.dns_domain,
        lab.dc2_host,
        reader.upn,
        reader.password,
        std::fs::read_to_string(tls("old-ca.pem"))?
    );
    std::fs::write(&file, source)?;
    let file = file.display().to_string();
    let began = Instant::now();
    let output_text = loop {
        let output_text = output_to_string(&node.command(["source", "add", "--dry-run", &file])?);
        if !output_text.contains("is not responding") || began.elapsed() > Duration::from_secs(10) {
            break output_text;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    checks.check(output_text.contains("SHA-1"), || {
        format!("an authority that signs with SHA-1: {output_text}")
    });
    Ok(checks)
}

#[test]
fn users_keep_their_exchange_addresses_logins_and_address_book() {
    lab::run_exchange(|lab| async move {
        let node = node(&lab)?;
        shorten_sync_interval(&node)?;
        wait_for_mapped_user(&node, "stefan").await?;
        let mut checks = SoftAssertions::default();
        checks.merge(check_mail_routing(&node));
        checks.merge(check_login(&lab, &node));
        checks.merge(check_restrictions(&lab, &node));
        checks.merge(check_address_book(&node));
        if lab.has_tls {
            checks.merge(check_sha1_ca(&lab, &node).await);
        }
        checks.merge(check_directory_changes(&lab, &node).await);
        checks.finish()
    });
}
