//! Tests the main use case with real clients: a user of a real Active Directory logs in to a node
//! with a ticket or a password, receives and sends mail, and looks up colleagues.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    auth_fixture::{GssClient, python},
    clients::{DirectoryUser, curl_gssapi_login, run_with_input, wait_for, wait_for_mapped_user},
    directory_checks::{SoftAssertions, imap_login, last_failure_code, recipients},
    lab::{self, AdLab, AdminOp},
    node::{NodeOptions, TestNode},
    wire::{Imap, LineStream},
};
use serde_json::json;
use tokio::process::Command;

use crate::lab::http_negotiate::KerberosChecks;

const HOST: &str = "mail.example.test";

/// Starts a node on the well-known ports of the lab's mail host. It maps the lab's directory and
/// uses its keytab.
fn node(lab: &AdLab, options: NodeOptions) -> Result<TestNode> {
    let extra_answers = lab.answers();
    TestNode::with(NodeOptions { extra_answers, listen: Some("standard"), ..options })
}

/// Returns the latest output of `auth explain` for a user.
async fn explanation(node: &TestNode, name: &str) -> Result<String> {
    let probe = async || {
        let output = node.command(["auth", "explain", name, "--limit", "1"]).ok()?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        text.contains('→').then_some(text)
    };
    wait_for(&format!("an explanation for {name}"), probe).await.with_context(|| node.log())
}

async fn imap_password(node: &TestNode, name: &str, password: &str) -> Result<String> {
    let user = format!("{name}@example.test:{password}");
    let mut curl = Command::new("curl");
    curl.args([
        "-sS",
        "--cacert",
        &node.ca().display().to_string(),
        "--login-options",
        "AUTH=PLAIN",
    ]);
    curl.args(["-u", &user, &format!("imaps://{HOST}/INBOX")]);
    run_with_input(&mut curl, "").await
}

#[test]
fn login_failures_are_explained_only_to_the_administrator() {
    lab::run_both(|lab| async move {
        let node = node(&lab, NodeOptions::default())?;
        wait_for_mapped_user(&node, "alice").await?;
        let right = |name: &str| lab.account(name).password.clone();
        let cases = [
            ("alice", "wrong-password-1".to_owned(), "password"),
            ("disabled", right("disabled"), "disabled"),
            ("expired", right("expired"), "expired"),
            ("oldpass", right("oldpass"), "password has expired"),
        ];
        let mut public = std::collections::BTreeSet::new();
        for (name, password, cause) in cases {
            public.insert(imap_password(&node, name, &password).await?);
            let explained = explanation(&node, name).await?;
            ensure!(explained.to_lowercase().contains(cause), "{name}: {explained}");
        }
        ensure!(public.len() == 1, "the client must not learn the cause: {public:?}");
        Ok(())
    });
}

#[test]
fn a_user_disabled_in_the_directory_is_signed_out_of_a_running_session() {
    lab::run_both(|lab| async move {
        let node = node(&lab, NodeOptions::default())?;
        wait_for_mapped_user(&node, "alice").await?;
        node.json(["setting", "set", "sources.interval_seconds", "5"]).ok();
        let password = lab.account("alice").password.clone();
        let mut imap = posthouse_tests::wire::Imap(posthouse_tests::wire::LineStream::tls(
            node.port("imaps"),
            &node.ca(),
        )?);
        imap.0.line()?;
        imap.ok(&format!("LOGIN alice {password}"))?;
        imap.ok("SELECT INBOX")?;
        imap.0.send(b"i IDLE\r\n")?;
        let idling = imap.0.line()?;
        ensure!(idling.starts_with('+'), "{idling}");
        lab.admin(&[AdminOp::Disable { name: "alice".into() }]).await?;
        let begin = Instant::now();
        node.json(["source", "sync", &lab.dns_domain])?;
        let bye = tokio::task::spawn_blocking(move || imap.0.line()).await??;
        ensure!(bye.starts_with("* BYE"), "{bye}");
        ensure!(begin.elapsed() < Duration::from_secs(60), "{:?}", begin.elapsed());
        Ok(())
    });
}

#[test]
fn clock_skew_is_reported_as_the_cause() {
    lab::run_both(|lab| async move {
        let options = NodeOptions {
            wrapper: ["faketime", "-f", "+10m"].map(str::to_owned).to_vec(),
            environment: vec![("DONT_FAKE_MONOTONIC".into(), "1".into())],
            ..NodeOptions::default()
        };
        let node = node(&lab, options)?;
        wait_for_mapped_user(&node, "alice").await?;
        let ccache = lab.kinit("alice").await?;
        let (mut curl, alice) = (Command::new("curl"), format!("alice@{}", lab.realm));
        ensure!(curl_gssapi_login(curl.env("KRB5CCNAME", ccache), HOST, &alice).await.is_err());
        let explained = explanation(&node, "last").await?;
        ensure!(explained.to_lowercase().contains("clock"), "{explained}");
        Ok(())
    });
}

fn password_of(name: &str) -> String {
    format!("Pass-2026-{}", name.chars().rev().collect::<String>())
}

fn new_user(name: &str, attributes: serde_json::Value) -> AdminOp {
    AdminOp::AddUser { name: name.to_owned(), password: Some(password_of(name)), attributes }
}

/// Runs `kinit` without canonicalization, with the password of `owner`, and returns the credential cache.
async fn kinit(lab: &AdLab, arguments: &[&str], owner: &str) -> Result<String> {
    let ccache = format!("FILE:{}", lab.folder.join("cc").join(owner).display());
    let mut kinit = lab.exec("mail", "kinit");
    kinit.args(["-c", &ccache]).args(arguments);
    let output_text = run_with_input(&mut kinit, &format!("{}\n", password_of(owner))).await?;
    ensure!(!output_text.contains("kinit:"), "{output_text}");
    Ok(ccache)
}

/// Creates a folder in the user's mailbox by which [`imap_owner`] recognises it.
fn mark_mailbox(node: &TestNode, name: &str) -> Result<()> {
    let signed_in = imap_login(node, &format!("EXAMPLE\\{name}"), &password_of(name))?;
    signed_in.map_err(anyhow::Error::msg)?.ok(&format!("CREATE owner-{name}")).map(drop)
}

/// Authenticates to IMAP with a ticket. Returns the marker of the mailbox, or the failure code.
async fn imap_owner(lab: &AdLab, node: &TestNode, ccache: &str, sasl: &str) -> Result<String> {
    let arguments: &[&str] = match sasl {
        "GSSAPI" => &["krb5", "imap@mail.example.test", "--sasl", ""],
        _ => &["spnego", "imap@mail.example.test"],
    };
    let mut client = GssClient::start(python(lab, ccache), arguments)?;
    let mut imap = Imap(LineStream::tls(node.port("imaps"), &node.ca())?);
    imap.0.line()?;
    imap.0.send(format!("a AUTHENTICATE {sasl}\r\n").as_bytes())?;
    let mut line = imap.0.line()?;
    let mut token = client.read_token().await?;
    while line.starts_with('+') {
        imap.0.send(format!("{}\r\n", STANDARD.encode(&token)).as_bytes())?;
        line = imap.0.line()?;
        // With SPNEGO, the only challenge is the final token, and the response to it is empty.
        token.clear();
        if let Some(challenge) = line.strip_prefix('+').filter(|_| sasl == "GSSAPI") {
            client.write_token(&STANDARD.decode(challenge.trim())?).await?;
            token = client.read_token().await?;
        }
    }
    if line.starts_with("a NO") {
        return last_failure_code(node);
    }
    ensure!(line.starts_with("a OK"), "{line}");
    let folders = imap.ok("LIST \"\" owner-*")?.join("\n");
    let (_, rest) = folders.split_once("owner-").with_context(|| folders.clone())?;
    Ok(rest.chars().take_while(char::is_ascii_alphanumeric).collect())
}

/// Authenticates with HTTP Negotiate. Returns the user's address, or the failure code.
async fn web_user(node: &TestNode, ccache: &str) -> Result<String> {
    let mut curl = Command::new("curl");
    curl.env("KRB5CCNAME", ccache).args(["-sS", "--negotiate", "-u", ":", "--cacert"]);
    curl.arg(node.ca()).arg(format!("https://{HOST}/api/v1/session/negotiate"));
    let output_text = run_with_input(&mut curl, "").await?;
    let session: serde_json::Value =
        serde_json::from_str(&output_text).with_context(|| output_text.clone())?;
    session["mail"].as_str().map_or_else(|| last_failure_code(node), |mail| Ok(mail.to_owned()))
}

#[test]
fn ticket_maps_to_account_by_sid_not_by_name() {
    lab::run_both(|lab| async move {
        let upn = |name: &str| format!("{name}@{}", lab.dns_domain);
        let boss = |proxy: &str| json!({ "mail": "boss@example.test", "proxyAddresses": proxy });
        lab.admin(&[
            new_user("wolf", json!({ "mail": "wanda@example.test" })),
            new_user("vogel", json!({ "userPrincipalName": upn("berg") })),
            new_user("vogel2", json!({})),
            new_user("stale", boss("SMTP:stale@example.test")),
            new_user("chief", boss("SMTP:boss@example.test")),
        ])
        .await?;
        let node = node(&lab, NodeOptions::default())?;
        let sync = || node.json(["source", "sync", &lab.dns_domain]);
        wait_for_mapped_user(&node, "wolf").await?;
        sync()?;
        for name in ["wolf", "vogel", "vogel2"] {
            mark_mailbox(&node, name)?;
        }
        // Current domain controllers refuse to create this clash, but they keep an existing one.
        let vogel2 = format!("CN=vogel2,OU=People,{}", lab.base_dn);
        lab.force_attribute(&vogel2, "userPrincipalName", &upn("vogel")).await?;
        // An ordinary change makes the next synchronisation read the entry.
        let attributes = json!({ "description": "changed" });
        lab.admin(&[AdminOp::Modify { name: "vogel2".into(), attributes }]).await?;
        sync()?;
        let mut checks = SoftAssertions::default();
        let boss = recipients(&node, "boss@example.test")?;
        checks.check(boss == ["boss@example.test"], || format!("boss@ is delivered to {boss:?}"));
        let mut expect = async |case: &str, ccache: &str, expected: [&str; 2]| -> Result<()> {
            for sasl in ["GSSAPI", "GSS-SPNEGO"] {
                let found = imap_owner(&lab, &node, ccache, sasl).await?;
                checks.check(found == expected[0], || format!("{case}, {sasl}: {found}"));
            }
            let found = web_user(&node, ccache).await?;
            checks.check(found == expected[1], || format!("{case}, Negotiate: {found}"));
            Ok(())
        };

        // The first sign-in caches the service tickets, which outlive the rename.
        let wanda = kinit(&lab, &["wolf"], "wolf").await?;
        expect("before the rename", &wanda, ["wolf", "wanda@example.test"]).await?;
        let rename =
            |name: &str, to: &str| AdminOp::Rename { name: name.into(), new_name: to.into() };
        let willi = new_user("willi", json!({ "mail": "willi@example.test" }));
        lab.admin(&[rename("wolf", "wanda.fink"), willi]).await?;
        sync()?;
        mark_mailbox(&node, "willi")?;
        lab.admin(&[rename("willi", "wolf")]).await?;
        sync()?;
        expect("reassigned name", &wanda, ["wolf", "wanda@example.test"]).await?;
        let willi = kinit(&lab, &["wolf"], "willi").await?;
        expect("new owner of the name", &willi, ["willi", "willi@example.test"]).await?;

        // The KDC resolves `vogel` to the user who has that UPN.
        let clash = kinit(&lab, &["vogel"], "vogel2").await?;
        expect("UPN clash", &clash, ["vogel2", "vogel2@example.test"]).await?;
        let clash = kinit(&lab, &["--no-request-pac", "vogel"], "vogel2").await?;
        expect("UPN clash without a PAC", &clash, ["no-pac"; 2]).await?;
        let clash = kinit(&lab, &["vogel"], "vogel2").await?;
        let file = node.scratch().join("bind-password");
        std::fs::write(&file, &lab.account("posthouse-read").password)?;
        let (filter, file) = ("user_filter=(!(sAMAccountName=vogel2))", file.display().to_string());
        node.json(["source", "set", &lab.dns_domain, filter, "--password-file", &file])?;
        sync()?;
        expect("UPN clash outside the filter", &clash, ["disabled"; 2]).await?;

        node.json(["setting", "set", posthouse_directory::key::PASSWORD_BY_KERBEROS, "true"])?;
        let refused = imap_login(&node, "EXAMPLE\\vogel", &password_of("vogel2"))?.is_err();
        checks.check(refused, || "the password of vogel2 opens the mailbox of vogel".to_owned());
        checks.finish()
    });
}

/// This test starts a browser, which must not run beside a cluster.
mod exclusive {
    use super::*;

    #[test]
    fn a_domain_user_with_a_ticket_can_use_mail_web_ui_and_ldap() {
        lab::run(|lab| async move {
            let node = node(&lab, NodeOptions::default())?;
            wait_for_mapped_user(&node, "alice").await?;
            let ccache = lab.kinit("alice").await?;
            let (node, ccache, realm) = (&node, ccache.as_str(), lab.realm.as_str());
            let alice = DirectoryUser { node, host: HOST, name: "alice", realm, ccache };
            alice.check_imap(&lab.account("alice").password).await?;
            alice.check_submission().await?;
            for (mechanism, filter) in [
                ("GSSAPI", "(cn=*ob*)"),
                ("GSS-SPNEGO", "(mail=bo*)"),
                ("GSSAPI", "(telephoneNumber=*30*)"),
            ] {
                let found = alice.ldapsearch(mechanism, filter, &["mail"]).await?;
                ensure!(found.contains("@example.test"), "{mechanism} {filter}: {found}");
            }
            let mut anonymous = alice.command("ldapsearch");
            anonymous.args([
                "-LLL",
                "-x",
                "-ZZ",
                "-H",
                &format!("ldap://{HOST}"),
                "-b",
                "",
                "(cn=*)",
            ]);
            let found = run_with_input(&mut anonymous, "").await?;
            ensure!(!found.contains("@example.test"), "anonymous search: {found}");
            alice.web_login().await?;
            alice.check_browser_login().await?;
            KerberosChecks { lab: &lab, node, ccache }.run().await
        });
    }
}
