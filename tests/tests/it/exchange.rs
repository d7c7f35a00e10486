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
    clients::{mapped, text},
    company::{PROMISE, Wrong, finds, hurry, offered, recipients, signs_on, writes},
    lab::{self, AdLab, AdminOp},
    node::{NodeOptions, TestNode},
};
use serde_json::json;

fn node(lab: &AdLab) -> Result<TestNode> {
    let reader = lab.account("posthouse-read");
    let more_answers = format!(
        "[directory]\ndomain = '{}'\ncontrollers = ['{}']\nca_file = '{}'\nbind_name = '{}'\nbind_password = '{}'\n\
         user_filter = '(memberOf=CN=Mail,OU=Groups,{})'\n",
        lab.dns_domain,
        lab.dc_host,
        lab.ca.display(),
        reader.upn,
        reader.password,
        lab.base_dn
    );
    TestNode::with(NodeOptions { more_answers, ..NodeOptions::default() })
}

fn mail(node: &TestNode) -> Result<Wrong> {
    let mut wrong = Wrong::default();
    // One user's login name is the address of another user, who was created either earlier or
    // later.
    for (address, whose) in [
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
        let whole = |name: &str| match name.contains('@') {
            true => name.to_owned(),
            false => format!("{name}@example.test"),
        };
        let right: Vec<_> = whose.split(' ').map(whole).collect();
        wrong.unless(found == right, || format!("{address}@ goes to {found:?}"));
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
        let said = offered(node, "somebody@elsewhere.test", &format!("{to}@example.test"))?;
        wrong.unless(said.starts_with(reply), || format!("mail from outside for {to}@: {said}"));
    }
    Ok(wrong)
}

/// Checks distribution lists with sender restrictions, and a mailbox with an individual quota.
fn limits(lab: &AdLab, node: &TestNode) -> Result<Wrong> {
    let mut wrong = Wrong::default();
    for (name, from, to, reply) in [
        ("schmidt2", "stefan.schmidt", "everybody", "250"),
        ("mueller", "hans.mueller", "board", "250"),
        ("schmidt2", "stefan.schmidt", "board", "550 5.7.1"),
        ("mueller2", "mueller", "news", "250"),
        ("schmidt2", "stefan.schmidt", "news", "550 5.7.1"),
    ] {
        let who = (&*format!("EXAMPLE\\{name}"), &*lab.account(name).password);
        let [from, to] = [from, to].map(|name| format!("{name}@example.test"));
        let said = writes(node, who, &from, &to).unwrap_or_else(|error| error.to_string());
        wrong.unless(said.starts_with(reply), || format!("{from} writes to {to}: {said}"));
    }
    let quota = &node.json(["user", "show", "quentin@example.test"])?["quota_bytes"];
    wrong.unless(*quota == 2_u64 << 30, || format!("a mailbox may have {quota} bytes"));
    Ok(wrong)
}

fn sign_on(lab: &AdLab, node: &TestNode) -> Result<Wrong> {
    let mut wrong = Wrong::default();
    let try_with = |name: &str, whose: &str| {
        let entered = signs_on(node, &format!("EXAMPLE\\{name}"), &lab.account(whose).password)?;
        Ok::<_, anyhow::Error>(entered.err())
    };
    for name in ["mueller", "mueller2", "weber", "weber2", "schmidt", "schmidt2", "hidden"] {
        let refused = try_with(name, name)?;
        wrong.unless(refused.is_none(), || format!("{name} cannot sign on: {refused:?}"));
    }
    // The controller accepts this password for schmidt@ad.example.test, because that is the UPN of
    // schmidt2.
    let refused = try_with("schmidt", "schmidt2")?;
    wrong.unless(refused.is_some(), || "schmidt2 is in the mailbox of schmidt".to_owned());
    for name in ["info", "accounts"] {
        wrong.unless(try_with(name, name)?.is_some(), || format!("{name} signs on"));
    }
    // A user opens a shared mailbox by appending its name to the login name.
    for (name, mailbox, may) in
        [("mueller", "info", true), ("weber", "accounts", true), ("weber", "info", false)]
    {
        let refused = try_with(&format!("{name}\\{mailbox}"), name)?;
        wrong.unless(refused.is_none() == may, || format!("{name} opens {mailbox}: {refused:?}"));
    }
    // Password login always fails for a member of Protected Users, but the reported cause must not
    // be a wrong password.
    let refused = try_with("protected", "protected")?;
    let named = refused.as_deref().is_some_and(|code| code != "wrong-password");
    wrong.unless(named, || format!("a member of Protected Users: {refused:?}"));
    Ok(wrong)
}

fn address_book(node: &TestNode) -> Result<Wrong> {
    let mut wrong = Wrong::default();
    let names = finds(node, "(objectClass=*)", "displayName")?;
    for name in
        ["Karl Weber", "Sabine Berg", "Information", "Accounts", "Oak Room", "everybody", "orders"]
    {
        wrong.unless(names.iter().any(|found| found == name), || format!("{name} is not found"));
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
        wrong.unless(names.iter().all(|found| found != name), || format!("{name} is shown"));
    }
    Ok(wrong)
}

async fn changes(lab: &AdLab, node: &TestNode) -> Result<Wrong> {
    let mut wrong = Wrong::default();
    let goes_to = |address: &str, whose: &str| -> Result<bool> {
        Ok(recipients(node, &format!("{address}@example.test"))?
            == [format!("{whose}@example.test")])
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
    wrong
        .within(PROMISE, "who was put into the group has a mailbox", || goes_to("nina", "nina"))
        .await?;
    wrong.within(PROMISE, "who was taken out of it is out", || Ok(!enabled("weber2")?)).await?;
    wrong
        .within(PROMISE, "an address goes to somebody else", || goes_to("lead", "mueller"))
        .await?;
    lab.admin(&[AdminOp::AddMembers { group, members: leaver }]).await?;
    wrong.within(PROMISE, "who was put back is back", || enabled("weber2")).await?;
    Ok(wrong)
}

/// Checks the error for a controller certificate signed with SHA-1, which Windows accepts and
/// Posthouse rejects.
async fn old_authority(lab: &AdLab, node: &TestNode) -> Result<Wrong> {
    let mut wrong = Wrong::default();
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
    let said = loop {
        let said = text(&node.command(["source", "add", "--dry-run", &file])?);
        if !said.contains("does not answer") || began.elapsed() > Duration::from_secs(10) {
            break said;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    wrong.unless(said.contains("SHA-1"), || format!("an authority that signs with SHA-1: {said}"));
    Ok(wrong)
}

#[test]
fn people_have_the_mail_the_sign_on_and_the_address_book_that_they_had_with_exchange() {
    lab::run_exchange(|lab| async move {
        let node = node(&lab)?;
        hurry(&node)?;
        mapped(&node, "stefan").await?;
        let mut wrong = Wrong::default();
        wrong.add(mail(&node));
        wrong.add(sign_on(&lab, &node));
        wrong.add(limits(&lab, &node));
        wrong.add(address_book(&node));
        wrong.add(old_authority(&lab, &node).await);
        wrong.add(changes(&lab, &node).await);
        wrong.end()
    });
}
