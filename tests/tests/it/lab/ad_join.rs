//! Tests joining a real Active Directory domain in one step: the machine account, its SPNs and
//! keys, Kerberos login, key rotation, leaving the domain, and the error messages.
//!
//! Requires root; see `tests/lab/README.md`.

use std::{
    path::PathBuf,
    process::Output,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    clients::{curl_gssapi_login, output_to_string, wait_for, wait_for_mapped_user},
    cluster::TestCluster,
    lab::{self, AdLab, AdminOp},
    load::ApiClient,
    node::{NodeOptions, TestNode},
    sasl::{Kerberos, KerberosOptions, SaslClient, TlsClientConfig, try_managesieve_login},
    wire::{Imap, LineStream, tls_config},
};
use serde_json::{Value, json};
use tokio::process::Command;

use super::transports::trust_answer;
use crate::cluster::backup::run_ok;

const HOST: &str = "mail.example.test";
const CLIENT_HOST: &str = "post.example.test";

fn node(options: NodeOptions) -> Result<TestNode> {
    TestNode::with(NodeOptions { listen: Some("standard"), ..options })
}

fn password_file(node: &TestNode, name: &str, password: &str) -> Result<String> {
    let path = node.scratch().join(name);
    std::fs::write(&path, format!("{password}\n"))?;
    Ok(path.display().to_string())
}

/// Runs `directory join` with `extra_args` appended.
pub(super) fn join(
    node: &TestNode,
    lab: &AdLab,
    user: (&str, &str),
    extra_args: &[&str],
) -> Result<Output> {
    let file = password_file(node, user.0, user.1)?;
    let ca = lab.ca.display().to_string();
    let mut args = vec![
        "directory",
        "join",
        "--domain",
        &lab.dns_domain,
        "--user",
        user.0,
        "--password-file",
        &file,
    ];
    if lab.has_tls {
        args.extend(["--ca-file", &ca]);
    }
    args.extend(extra_args);
    node.command(args)
}

pub(super) fn administrator(lab: &AdLab) -> (&str, &str) {
    ("Administrator", &lab.admin_password)
}

pub(super) fn join_as_administrator(
    node: &TestNode,
    lab: &AdLab,
    extra_args: &[&str],
) -> Result<()> {
    let output = join(node, lab, administrator(lab), extra_args)?;
    ensure!(output.status.success(), "{}\n{}", output_to_string(&output), node.log());
    Ok(())
}

/// Logs in to IMAP with a Kerberos ticket.
async fn gssapi_login(ccache: &str) -> Result<()> {
    gssapi_login_at(HOST, 143, ccache).await
}

async fn gssapi_login_at(host: &str, port: u16, ccache: &str) -> Result<()> {
    let (mut curl, server) = (Command::new("curl"), format!("{host}:{port}"));
    curl_gssapi_login(curl.env("KRB5CCNAME", ccache), &server, "alice@AD.EXAMPLE.TEST").await
}

/// Logs in to ManageSieve with a ticket for `service`.
fn managesieve_login(node: &TestNode, service: &str, ccache: &str) -> Result<()> {
    let options = KerberosOptions {
        ccache: ccache.to_owned(),
        spnego: false,
        service: format!("{service}@{HOST}"),
        binding: None,
        sasl: Some(String::new()),
    };
    let tls = TlsClientConfig::new(&node.ca(), None)?;
    try_managesieve_login(node, &tls, "GSSAPI", &|_| Ok(Box::new(Kerberos::new(&options)?)))?
        .map_err(|reply| anyhow::anyhow!("{service}: {reply}"))
}

/// Obtains an IMAP service ticket in a separate credential cache. Returns the cache and the
/// ticket's key version.
async fn ticket(lab: &AdLab, cache: &str) -> Result<(String, u32)> {
    ticket_for(lab, HOST, cache).await
}

async fn ticket_for(lab: &AdLab, host: &str, cache: &str) -> Result<(String, u32)> {
    let first = lab.kinit("alice").await?;
    let first = PathBuf::from(first.trim_start_matches("FILE:"));
    let own = first.with_file_name(cache);
    std::fs::copy(&first, &own)?;
    let ccache = format!("FILE:{}", own.display());
    let mut kvno = lab.exec("mail", "kvno");
    let output = kvno.arg(format!("imap/{host}")).env("KRB5CCNAME", &ccache).output().await?;
    let printed = output_to_string(&output);
    let version = printed.rsplit("kvno = ").next().and_then(|t| t.trim().parse().ok());
    Ok((ccache, version.with_context(|| printed)?))
}

/// Removes the SPNs from the lab's existing mail service account, as the error message of the
/// failed join advises.
pub(super) async fn release_spns(lab: &AdLab) -> Result<()> {
    let attributes = json!({ "servicePrincipalName": null });
    lab.admin(&[AdminOp::Modify { name: "posthouse-mail".into(), attributes }]).await
}

/// Returns the command lines that are printed for the administrator of one kind of domain
/// controller.
fn printed_commands(node: &TestNode, lab: &AdLab, title: &str) -> Result<Vec<String>> {
    let all = node.json(["directory", "commands", "--domain", &lab.dns_domain])?;
    let all = all.as_array().context("no list")?;
    let part = all.iter().find(|part| part["title"] == title).context("no such controller")?;
    Ok(serde_json::from_value(part["lines"].clone())?)
}

#[test]
fn keytab_from_printed_samba_commands_accepts_tickets() {
    lab::run_both(|lab| async move {
        let extra_answers = lab.answers_without_keytab();
        let node = node(NodeOptions { extra_answers, ..NodeOptions::default() })?;
        wait_for_mapped_user(&node, "alice").await?;
        release_spns(&lab).await?;
        let folder = lab.folder.join("keytabs");
        for line in printed_commands(&node, &lab, "Samba domain controller")? {
            let mut shell = lab.exec("dc1", "sh");
            // `net` reads its password from `PASSWD`.
            shell.args(["-c", &line]).current_dir(&folder).env("PASSWD", &lab.admin_password);
            let output = shell.output().await?;
            ensure!(output.status.success(), "{line}: {}", output_to_string(&output));
        }
        let keytab = folder.join("posthouse.keytab").display().to_string();
        let put = node.command(["auth", "put-keytab", &keytab])?;
        ensure!(put.status.success(), "{}", output_to_string(&put));
        let (ccache, _) = ticket(&lab, "printed").await?;
        gssapi_login(&ccache).await.with_context(|| node.log())
    });
}

/// Returns the findings of `auth doctor`, and checks that it exits with an error exactly if a check
/// failed.
pub(super) fn doctor(node: &TestNode) -> Result<Value> {
    let output = node.command(["auth", "doctor", "--json"])?;
    let findings: Value =
        serde_json::from_slice(&output.stdout).with_context(|| output_to_string(&output))?;
    let failed = verdicts(&findings).iter().any(|(_, verdict)| verdict == "failed");
    ensure!(output.status.success() != failed, "{}: {findings:#}", output.status);
    Ok(findings)
}

fn verdicts(findings: &Value) -> Vec<(String, String)> {
    let word = |finding: &Value, name: &str| finding[name].as_str().unwrap_or("").to_owned();
    let all = findings.as_array().into_iter().flatten();
    all.map(|finding| (word(finding, "check"), word(finding, "verdict"))).collect()
}

/// Checks that the doctor's only complaint is about the directory's bob, whose name belongs to a
/// local user of the test node.
fn check_only_bob_is_reported(node: &TestNode) -> Result<()> {
    let findings = doctor(node)?;
    let mut others = verdicts(&findings);
    others.retain(|(_, verdict)| verdict != "ok");
    ensure!(others == [("conflicts".to_owned(), "warning".to_owned())], "{findings:#}");
    ensure!(findings.to_string().contains("bob is disabled as bob~"), "{findings:#}");
    Ok(())
}

#[test]
fn node_joins_domain_and_rotates_key_without_rejecting_tickets() {
    lab::run_both(|lab| async move {
        let node = node(NodeOptions::default())?;
        // The join fails before it creates anything, because another account has the SPNs.
        let output = join(&node, &lab, administrator(&lab), &[])?;
        let output_text = output_to_string(&output);
        ensure!(!output.status.success(), "{output_text}");
        for part in [
            "posthouse-mail has the service principal name",
            "setspn -D imap/mail.example.test posthouse-mail",
        ] {
            ensure!(output_text.contains(part), "{output_text}");
        }
        ensure!(node.json(["directory", "list"])? == json!([]));
        release_spns(&lab).await?;
        let begin = Instant::now();
        join_as_administrator(&node, &lab, &[])?;
        println!("joined in {:?}", begin.elapsed());
        ensure!(!node.log().contains(&lab.admin_password), "the password is in the log");
        wait_for_mapped_user(&node, "alice").await?;
        let (before, old) = ticket(&lab, "before").await?;
        gssapi_login(&before).await?;
        for service in ["sieve", "imap"] {
            managesieve_login(&node, service, &before).with_context(|| node.log())?;
        }
        check_only_bob_is_reported(&node)?;
        check_apple_profile(&node, &lab)?;
        // The same join again changes nothing, and another one does not take the account over.
        let again = join(&node, &lab, administrator(&lab), &["--json"])?;
        let result: Value =
            serde_json::from_slice(&again.stdout).with_context(|| output_to_string(&again))?;
        ensure!(again.status.success() && result["changed"] == false, "{result}");
        let other = join(&node, &lab, administrator(&lab), &["--user-filter", "(mail=*)"])?;
        let output_text = output_to_string(&other);
        ensure!(!other.status.success() && output_text.contains("--replace"), "{output_text}");
        // After a key rotation, tickets for both key versions are accepted.
        let rotated = node.json(["directory", "rotate-key"])?;
        ensure!(rotated["before"] == old && rotated["after"] == old + 1, "{rotated}");
        gssapi_login(&before).await?;
        let (after, new) = ticket(&lab, "after").await?;
        ensure!(new == old + 1, "the ticket has key version {new}");
        gssapi_login(&after).await?;
        node.json(["source", "sync", &lab.dns_domain])?;
        // Joining again with `--replace` sets new keys, and tickets for them are accepted.
        join_as_administrator(&node, &lab, &["--replace"])?;
        let (replaced, _) = ticket(&lab, "replaced").await?;
        gssapi_login(&replaced).await?;
        leave(&node, &lab).await
    });
}

fn check_apple_profile(node: &TestNode, lab: &AdLab) -> Result<()> {
    let (tls, timeout) = (tls_config(&node.ca())?, Duration::from_secs(30));
    let admin = ApiClient::login(node.port("https"), tls, timeout)?;
    let (status, _, profile) = admin.request("GET", "/api/v1/keytab/apple-profile", None)?;
    let has = |text: &str| profile.contains(&format!("<string>{text}</string>"));
    ensure!(status == 200 && has(&lab.realm) && has(HOST), "{status} {profile}");
    Ok(())
}

async fn leave(node: &TestNode, lab: &AdLab) -> Result<()> {
    let file = password_file(node, "leave", &lab.admin_password)?;
    let left = node.json([
        "directory",
        "leave",
        "--yes",
        "--user",
        "Administrator",
        "--password-file",
        &file,
    ])?;
    ensure!(left["notes"] == json!([]), "{left}");
    ensure!(node.json(["directory", "list"])? == json!([]));
    ensure!(node.json(["auth", "keytab"])?["entries"] == json!([]));
    let alice = user(node, "alice").await.context("alice is gone")?;
    ensure!(!enabled(&alice), "{alice}");
    let mut kvno = lab.exec("mail", "kvno");
    let ccache = lab.kinit("alice").await?;
    let output = kvno.arg(format!("imap/{HOST}")).env("KRB5CCNAME", ccache).output().await?;
    ensure!(!output.status.success(), "the account is still there: {}", output_to_string(&output));
    Ok(())
}

/// Creates a user whose only right is to create computers in one organizational unit.
async fn delegate(lab: &AdLab, name: &str, ou: &str) -> Result<String> {
    let password = "Joiner-Pass-2026".to_owned();
    let add = AdminOp::AddUser {
        name: name.into(),
        password: Some(password.clone()),
        attributes: json!({}),
    };
    lab.admin(&[AdminOp::AddOu { name: ou.into() }, add]).await?;
    let mut show = lab.exec("dc1", "samba-tool");
    let shown = show.args(["user", "show", name, "--attributes=objectSid"]).output().await?;
    let shown = output_to_string(&shown);
    let sid = shown.lines().find_map(|line| line.strip_prefix("objectSid: ")).context("no SID")?;
    // The ACE grants CreateChild for the computer class.
    let sddl = format!("(OA;CI;CC;bf967a86-0de6-11d0-a285-00aa003049e2;;{sid})");
    let mut acl = lab.exec("dc1", "samba-tool");
    acl.args(["dsacl", "set", "--objectdn", &format!("OU={ou},{}", lab.base_dn), "--sddl", &sddl]);
    let output = acl.output().await?;
    ensure!(output.status.success(), "{}", output_to_string(&output));
    Ok(password)
}

/// Runs a join that must fail, checks that its output contains `parts`, and returns the output.
fn expect_join_failure(node: &TestNode, args: &[&str], parts: &[&str]) -> Result<String> {
    let output = node.command(args)?;
    let output_text = output_to_string(&output);
    ensure!(!output.status.success(), "{args:?} should be refused: {output_text}");
    for part in parts {
        ensure!(output_text.contains(part), "{part:?} is missing in: {output_text}");
    }
    ensure!(node.json(["directory", "list"])? == json!([]));
    Ok(output_text)
}

#[test]
fn failed_join_creates_nothing_and_suggests_a_remedy() {
    lab::run_both(|lab| async move {
        release_spns(&lab).await?;
        let node = node(NodeOptions::default())?;
        let good = password_file(&node, "good", &lab.admin_password)?;
        let wrong = password_file(&node, "wrong", "not the password")?;
        let alice = password_file(&node, "alice", &lab.account("alice").password)?;
        let (ca, other_ca) = (lab.ca.display().to_string(), lab.other_ca.display().to_string());
        let args = |domain: &str, user: &str, file: &str, ca: &str| -> Vec<String> {
            let mut args = vec![
                "directory",
                "join",
                "--domain",
                domain,
                "--user",
                user,
                "--password-file",
                file,
            ];
            if lab.has_tls {
                args.extend(["--ca-file", ca]);
            }
            args.into_iter().map(str::to_owned).collect()
        };
        let domain = lab.dns_domain.as_str();
        let cases: &[(Vec<String>, &[&str], &[&str])] = &[
            (
                args(domain, "Administrator", &wrong, &ca),
                &[],
                &[
                    "rejected the name or password of Administrator",
                    "Enter the name and password again",
                ],
            ),
            (args(domain, "disabled", &good, &ca), &[], &["rejected the name or password"]),
            (
                args("no.such.test", "Administrator", &good, &ca),
                &[],
                &["no domain controllers of no.such.test", "DNS server"],
            ),
            (
                args(domain, "Administrator", &good, &ca),
                &["--ou", "OU=Nowhere"],
                &["OU=Nowhere,DC=ad,DC=example,DC=test does not exist"],
            ),
            (
                args(domain, "Administrator", &good, &ca),
                &["--computer", "a_b"],
                &["is not a valid computer name"],
            ),
            (
                args(domain, "Administrator", &good, &ca),
                &["--controller", &lab.dead_ip],
                &["is not responding", "firewall"],
            ),
            (
                args(domain, "alice", &alice, &ca),
                &["--ou", "OU=Services"],
                &["is not permitted to create the computer account"],
            ),
        ];
        let certificate_cases: &[(Vec<String>, &[&str], &[&str])] = &[
            (
                args(domain, "Administrator", &good, &other_ca),
                &[],
                &["not issued by a trusted CA", "fingerprint", "--trust"],
            ),
            (
                args(domain, "Administrator", &good, &other_ca),
                &["--trust", "00:11"],
                &["certificate does not match --trust"],
            ),
        ];
        for (args, extra_args, parts) in
            cases.iter().chain(certificate_cases.iter().filter(|_| lab.has_tls))
        {
            let all: Vec<&str> =
                args.iter().map(String::as_str).chain(extra_args.iter().copied()).collect();
            expect_join_failure(&node, &all, parts)?;
        }
        // This user may only create computers in one organizational unit.
        let password =
            password_file(&node, "joiner", &delegate(&lab, "joiner", "Machines").await?)?;
        let mut all = args(domain, "joiner", &password, &other_ca);
        all.extend(["--ou", "OU=Machines"].map(str::to_owned));
        if lab.has_tls {
            // An untrusted certificate is accepted by its fingerprint.
            let look =
                node.json(["directory", "discover", "--domain", domain, "--ca-file", &other_ca])?;
            ensure!(look["trusted"] == false, "{look}");
            let fingerprint =
                look["certificate"]["fingerprint"].as_str().context("no fingerprint")?;
            all.extend(["--trust", fingerprint].map(str::to_owned));
        }
        let output = node.command(&all)?;
        ensure!(output.status.success(), "{}\n{}", output_to_string(&output), node.log());
        println!("{}", output_to_string(&output));
        wait_for_mapped_user(&node, "alice").await?;
        let lines = LineStream::tls(node.port("imaps"), &node.ca())?;
        let mut imap = posthouse_tests::wire::Imap(lines);
        imap.0.line()?;
        imap.ok(&format!("LOGIN alice {}", lab.account("alice").password))?;
        let (ccache, _) = ticket(&lab, "pinned").await?;
        gssapi_login(&ccache).await?;
        let findings = doctor(&node)?;
        ensure!(verdicts(&findings).iter().all(|(_, verdict)| verdict != "failed"), "{findings:#}");
        Ok(())
    });
}

#[test]
fn join_reports_clock_skew_before_creating_anything() {
    lab::run_both(|lab| async move {
        release_spns(&lab).await?;
        let node = node(NodeOptions {
            wrapper: ["faketime", "-f", "+10m"].map(str::to_owned).to_vec(),
            environment: vec![("DONT_FAKE_MONOTONIC".into(), "1".into())],
            ..NodeOptions::default()
        })?;
        let output_text = output_to_string(&join(&node, &lab, administrator(&lab), &[])?);
        ensure!(
            (output_text.contains("is 10 min") || output_text.contains("is 9 min 5"))
                && output_text.contains("NTP"),
            "{output_text}"
        );
        ensure!(node.json(["directory", "list"])? == json!([]));
        Ok(())
    });
}

#[test]
fn answers_file_joins_node_to_domain() {
    lab::run_both(|lab| async move {
        let answers = |password: &str| {
            format!(
                "[directory]\ndomain = '{}'\ncontrollers = ['{}']\n{}\n[directory.join]\nuser = 'Administrator'\npassword = '{password}'\n",
                lab.dns_domain,
                lab.dc_host,
                trust_answer(&lab)
            )
        };
        // Neither DNS nor the system configuration names a KDC, so the node must use the
        // controllers from its answers file.
        let nothing = lab.folder.join("no-realms.conf");
        std::fs::write(&nothing, "[libdefaults]\ndns_lookup_kdc = false\n")?;
        let options = NodeOptions {
            extra_answers: answers(&lab.admin_password),
            environment: vec![("KRB5_CONFIG".to_owned(), nothing.display().to_string())],
            ..NodeOptions::default()
        };
        // A failed join creates nothing, either on the node or in the domain.
        let error = node(options.clone()).err().map(|e| format!("{e:#}")).unwrap_or_default();
        ensure!(error.contains("posthouse-mail has the service principal name"), "{error}");
        release_spns(&lab).await?;
        let node = node(options)?;
        wait_for_mapped_user(&node, "alice").await?;
        let (ccache, _) = ticket(&lab, "answers").await?;
        gssapi_login(&ccache).await?;
        ensure!(!node.log().contains(&lab.admin_password), "the password is in the log");
        let list = node.json(["directory", "list"])?;
        ensure!(list[0]["account"] == "POSTHOUSE$", "{list}");
        // Outlook requests this SPN.
        let outlook = lab
            .exec("mail", "kvno")
            .arg(format!("SMTPSVC/{HOST}"))
            .env("KRB5CCNAME", &ccache)
            .output()
            .await?;
        ensure!(outlook.status.success(), "{}", output_to_string(&outlook));
        check_only_bob_is_reported(&node)?;
        check_change_notifications(&lab, &node).await?;
        check_unusual_login_names(&lab, &node).await?;
        check_recreated_user(&lab, &node).await
    });
}

const NEW_USER_PASSWORD: &str = "New-User-Pass-2026";

fn add_user(name: &str, attributes: Value) -> AdminOp {
    AdminOp::AddUser { name: name.into(), password: Some(NEW_USER_PASSWORD.into()), attributes }
}

/// Logs in to IMAP with SASL PLAIN, which allows any UTF-8 name.
fn password_login(node: &TestNode, name: &str, password: &str) -> Result<()> {
    let mut imap = Imap(LineStream::tls(node.port("imaps"), &node.ca())?);
    imap.0.line()?;
    let response = STANDARD.encode(format!("\0{name}\0{password}"));
    imap.ok(&format!("AUTHENTICATE PLAIN {response}")).with_context(|| name.to_owned())?;
    Ok(())
}

/// Checks that users whose login names are not valid in an address can log in with those names.
async fn check_unusual_login_names(lab: &AdLab, node: &TestNode) -> Result<()> {
    let users = [("søren", "soren"), ("anne marie", "anne.marie"), ("o'brien", "obrien")];
    lab.admin(&users.map(|(login, _)| add_user(login, json!({})))).await?;
    node.json(["source", "sync", &lab.dns_domain])?;
    for (login, username) in users {
        wait_for_mapped_user(node, username).await?;
        password_login(node, login, NEW_USER_PASSWORD)?;
    }
    password_login(node, "zoë", &lab.account("zoë").password)
}

/// Checks that a user who is deleted and created again is reported, and that the remedy works.
async fn check_recreated_user(lab: &AdLab, node: &TestNode) -> Result<()> {
    const REMEDY: &str = "posthouse user remove leaver@example.test";
    let add = || add_user("leaver", json!({ "mail": "leaver@example.test" }));
    lab.admin(&[add()]).await?;
    node.json(["source", "sync", &lab.dns_domain])?;
    wait_for_mapped_user(node, "leaver").await?;
    lab.admin(&[AdminOp::Delete { name: "leaver".into() }, add()]).await?;
    node.json(["source", "sync", &lab.dns_domain])?;
    let is_reported =
        || anyhow::Ok(node.json(["status"])?["problems"].to_string().contains(REMEDY));
    wait_for("the report of the conflict", async || is_reported().ok()?.then_some(())).await?;
    ensure!(password_login(node, "leaver", NEW_USER_PASSWORD).is_err(), "the old mailbox opens");
    for command in [&["auth", "explain", "leaver"][..], &["auth", "doctor"], &["source", "list"]] {
        let printed = output_to_string(&node.command(command)?);
        ensure!(printed.contains(REMEDY), "{command:?}: {printed}");
    }
    node.json(["user", "remove", "leaver@example.test"])?;
    ensure!(!is_reported()?, "the conflict is still reported");
    password_login(node, "leaver", NEW_USER_PASSWORD)
}

/// Returns the user as `user list` reports it, if the user exists.
async fn user(node: &TestNode, name: &str) -> Option<Value> {
    let users = node.json(["user", "list", name]).ok()?;
    users["items"].as_array()?.iter().find(|user| user["name"] == name).cloned()
}

/// Checks that the directory's change notifications trigger a sync long before the next scheduled
/// one.
async fn check_change_notifications(lab: &AdLab, node: &TestNode) -> Result<()> {
    node.json(["setting", "set", "sources.interval_seconds", "3600"])?;
    let add = AdminOp::AddUser {
        name: "newcomer".into(),
        password: None,
        attributes: json!({ "displayName": "New Comer" }),
    };
    type UserPredicate = fn(Option<Value>) -> bool;
    let steps: [(&str, AdminOp, UserPredicate); 3] = [
        ("a new user", add, |user| user.is_some()),
        (
            "another name",
            AdminOp::Modify {
                name: "newcomer".into(),
                attributes: json!({ "displayName": "Old Hand" }),
            },
            |user| user.is_some_and(|user| user["display_name"] == "Old Hand"),
        ),
        ("a disabled user", AdminOp::Disable { name: "newcomer".into() }, |user| {
            user.is_some_and(|user| !enabled(&user))
        }),
    ];
    for (what, operation, seen) in steps {
        lab.admin(&[operation]).await?;
        let begin = Instant::now();
        let changed = async || seen(user(node, "newcomer").await).then_some(());
        wait_for(what, changed).await.with_context(|| node.log())?;
        println!("{what} arrived after {:?}", begin.elapsed());
        ensure!(begin.elapsed() < Duration::from_secs(25), "{what} took {:?}", begin.elapsed());
    }
    Ok(())
}

fn enabled(user: &Value) -> bool {
    user["enabled"] == true
}

/// Kills the node during a change of the machine password: before, around and after the moment at
/// which the directory stores it.
#[test]
fn tickets_stay_valid_after_crash_during_key_rotation() {
    lab::run_both(|lab| async move {
        release_spns(&lab).await?;
        let mut node = node(NodeOptions::default())?;
        join_as_administrator(&node, &lab, &[])?;
        wait_for_mapped_user(&node, "alice").await?;
        let mut versions = Vec::new();
        for (round, delay) in [400, 1_040, 1_070, 1_110].into_iter().enumerate() {
            let (before, _) = ticket(&lab, &format!("before-{round}")).await?;
            let mut rotating = Command::new(posthouse_tests::node::server_binary());
            rotating.args(["directory", "rotate-key", "--data"]).arg(node.data());
            rotating.stdout(std::process::Stdio::null()).stderr(std::process::Stdio::null());
            let mut rotating = rotating.kill_on_drop(true).spawn()?;
            tokio::time::sleep(Duration::from_millis(delay)).await;
            node.kill()?;
            rotating.wait().await?;
            node.spawn()?;
            gssapi_login(&before).await.context("the old ticket")?;
            let (after, version) = ticket(&lab, &format!("after-{round}")).await?;
            gssapi_login(&after)
                .await
                .with_context(|| format!("a new ticket, version {version}"))?;
            let settled = async || {
                let findings = node.json(["auth", "doctor"]).ok()?;
                let bad = verdicts(&findings).into_iter().any(|(_, verdict)| verdict == "failed");
                (!bad).then_some(())
            };
            wait_for("an account in order", settled).await.with_context(|| node.log())?;
            versions.push(version);
        }
        println!("key versions after each death: {versions:?}");
        let rotated = node.json(["directory", "rotate-key"])?;
        ensure!(rotated["after"].as_u64() > rotated["before"].as_u64(), "{rotated}");
        Ok(())
    });
}

/// Adds the cluster's nodes to the lab's `/etc/hosts`.
fn add_nodes_to_hosts_file(lab: &AdLab, cluster: &TestCluster) -> Result<()> {
    use std::io::Write;
    // This thread runs inside the lab's host, whose files are discarded with the lab.
    let present = std::fs::read_to_string("/etc/hosts")?;
    ensure!(present.contains(&lab.dc_host), "not inside the lab");
    let mut hosts = std::fs::OpenOptions::new().append(true).open("/etc/hosts")?;
    for number in 1..=cluster.count() {
        let address = cluster.node(number).port("imap").ip();
        writeln!(hosts, "{address} {}", TestCluster::host(number))?;
    }
    Ok(())
}

async fn gssapi_login_to_node(lab: &AdLab, cluster: &TestCluster, number: usize) -> Result<()> {
    let host = TestCluster::host(number);
    let (ccache, _) = ticket_for(lab, &host, &host).await?;
    let port = cluster.node(number).port("imap").port();
    let authenticated = gssapi_login_at(&host, port, &ccache).await;
    authenticated.with_context(|| cluster.node(number).log())
}

/// Returns the authentication methods that autoconfig lists for IMAP, in order.
fn autoconfig_methods(node: &TestNode) -> Result<Vec<String>> {
    let config = node.get("/mail/config-v1.1.xml")?;
    let (imap, _) = config.split_once("</incomingServer>").context("no IMAP server")?;
    let elements = imap.split("<authentication>").skip(1);
    Ok(elements.filter_map(|rest| Some(rest.split_once('<')?.0.to_owned())).collect())
}

/// Checks that `node` accepts tickets for the client host name and offers Kerberos as configured.
async fn check_client_host_name(lab: &AdLab, node: &TestNode) -> Result<()> {
    let (ccache, _) = ticket_for(lab, CLIENT_HOST, CLIENT_HOST).await?;
    let mut client = Kerberos::new(&KerberosOptions {
        ccache,
        spnego: true,
        service: format!("HTTP@{CLIENT_HOST}"),
        binding: None,
        sasl: None,
    })?;
    let token = STANDARD.encode(client.initial_response()?.context("no token")?);
    let url = format!("https://{}/api/v1/session/negotiate", node.port("admin"));
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--insecure", "--fail-with-body", "-H", "x-posthouse-request: 1"]);
    let output =
        curl.args(["-H", &format!("Authorization: Negotiate {token}"), &url]).output().await?;
    ensure!(output.status.success(), "{}", output_to_string(&output));
    for (position, expected) in [
        ("first", &["GSSAPI", "password-cleartext"][..]),
        ("last", &["password-cleartext", "GSSAPI"]),
        ("off", &["password-cleartext"]),
    ] {
        node.json(["setting", "set", "clients.autoconfig_kerberos", position])?;
        let methods = autoconfig_methods(node)?;
        ensure!(methods == expected, "{position}: {methods:?}");
    }
    Ok(())
}

#[test]
fn existing_and_new_nodes_share_one_machine_account() {
    lab::run_both(|lab| async move {
        let mut cluster = TestCluster::start(2)?;
        let shared = ["--name", "shared.example.test"];
        join_as_administrator(cluster.node(2), &lab, &shared)?;
        wait_for_mapped_user(cluster.node(1), "alice").await?;
        add_nodes_to_hosts_file(&lab, &cluster)?;
        for number in [1, 2] {
            gssapi_login_to_node(&lab, &cluster, number).await?;
        }
        // The keytab follows a third node and a client host name automatically, but registering
        // their SPNs requires an administrator.
        cluster.node(1).json(["setting", "set", "clients.host_name", CLIENT_HOST])?;
        cluster.add("main")?;
        cluster.wait_until_healthy()?;
        add_nodes_to_hosts_file(&lab, &cluster)?;
        let third = TestCluster::host(3);
        let follows = async || {
            let list = cluster.node(1).json(["directory", "list"]).ok()?;
            list[0]["hosts"].as_array()?.iter().any(|host| *host == third).then_some(list)
        };
        let list = wait_for("the name of the third node", follows).await?;
        ensure!(list[0]["missing"].to_string().contains(&format!("imap/{third}")), "{list}");
        let findings = doctor(cluster.node(3))?;
        ensure!(findings.to_string().contains(&format!("setspn -S imap/{third}")), "{findings:#}");
        let remedy = format!("setspn -S imap/{CLIENT_HOST}");
        ensure!(findings.to_string().contains(&remedy), "{findings:#}");
        let methods = autoconfig_methods(cluster.node(1))?;
        ensure!(methods == ["password-cleartext"], "the SPN is not registered: {methods:?}");
        let file = password_file(cluster.node(3), "admin", &lab.admin_password)?;
        let set = cluster.node(3).json([
            "directory",
            "set-names",
            "--user",
            "Administrator",
            "--password-file",
            &file,
        ])?;
        ensure!(set["notes"] == json!([]), "{set}");
        gssapi_login_to_node(&lab, &cluster, 3).await?;
        check_client_host_name(&lab, cluster.node(3)).await?;
        // All nodes accept a rotated key.
        cluster.node(1).json(["directory", "rotate-key"])?;
        for number in 1..=3 {
            gssapi_login_to_node(&lab, &cluster, number).await?;
        }
        Ok(())
    });
}

/// Every node stores the machine account's password and the keys of all services on its disk.
#[test]
fn removing_a_node_invalidates_its_domain_credentials() {
    lab::run_both(|lab| async move {
        let mut cluster = TestCluster::start(3)?;
        join_as_administrator(cluster.node(1), &lab, &["--name", "shared.example.test"])?;
        wait_for_mapped_user(cluster.node(2), "alice").await?;
        add_nodes_to_hosts_file(&lab, &cluster)?;
        let host = TestCluster::host(1);
        let (before, old) = ticket_for(&lab, &host, "before").await?;
        let at_first = cluster.node(1).port("imap").port();
        gssapi_login_at(&host, at_first, &before).await?;
        let stolen = machine_keys(&lab).await?;
        ensure!(
            keys_authenticate_machine(&lab, &stolen).await?,
            "these are the keys of the account"
        );

        // A forced removal rotates the machine password and revokes the keys that the node had.
        cluster.kill(3)?;
        cluster.node(1).json(["cluster", "remove", "3", "--force", "--yes"])?;
        let changed = async || {
            let list = cluster.node(1).json(["directory", "list"]).ok()?;
            (list[0]["key_version"].as_u64()? > old.into()).then_some(())
        };
        wait_for("another password", changed).await.with_context(|| cluster.logs())?;
        ensure!(!keys_authenticate_machine(&lab, &stolen).await?, "the domain takes the old keys");
        let revoked = gssapi_login_at(&host, at_first, &before).await.is_err();
        ensure!(revoked, "a ticket for the removed node's keys is accepted");
        ensure!(cluster.logs().contains("the vault key was rotated"), "{}", cluster.logs());
        for number in [1, 2] {
            gssapi_login_to_node(&lab, &cluster, number).await?;
        }

        // `--now` revokes the keys without a removal.
        let (between, _) = ticket_for(&lab, &host, "between").await?;
        cluster.node(2).json(["directory", "rotate-key", "--now"])?;
        for (ticket, what) in [(&before, "before"), (&between, "between")] {
            let result = gssapi_login_at(&host, at_first, ticket).await;
            ensure!(result.is_err(), "a ticket from {what} is taken");
        }
        for number in [1, 2] {
            gssapi_login_to_node(&lab, &cluster, number).await?;
            let node = cluster.node(number);
            let alice = lab.account("alice");
            Imap::login(node.port("imaps"), &node.ca(), "alice", &alice.password)?;
        }
        Ok(())
    });
}

#[test]
fn restored_copy_leaves_the_machine_account_alone() {
    lab::run_both(|lab| async move {
        let original = node(NodeOptions::default())?;
        release_spns(&lab).await?;
        join_as_administrator(&original, &lab, &[])?;
        wait_for_mapped_user(&original, "alice").await?;
        let (ticket_before, version) = ticket(&lab, "before").await?;
        let backup = original.scratch().join("backup");
        run_ok(&original, &["backup", "create"], &backup);

        let mut copy = TestNode::start()?;
        copy.stop()?;
        copy.wipe_data()?;
        run_ok(&copy, &["backup", "restore"], &backup);
        copy.spawn()?;
        // Reading the directory is allowed, so that a drill can check the sign-in.
        password_login(&copy, "alice", &lab.account("alice").password)?;
        let refusal = copy.json(["directory", "rotate-key"]).unwrap_err().to_string();
        ensure!(refusal.contains("standby"), "{refusal}");
        let (ticket_after, unchanged) = ticket(&lab, "after").await?;
        ensure!(unchanged == version, "the key version has changed to {unchanged}");
        gssapi_login(&ticket_before).await?;
        gssapi_login(&ticket_after).await?;

        drop(original);
        copy.json(["backup", "take-over", "--yes"])?;
        ensure!(ticket(&lab, "taken").await?.1 > version, "the original's keys are still valid");
        Ok(())
    });
}

/// Exports the machine account's keys from the domain controller.
async fn machine_keys(lab: &AdLab) -> Result<PathBuf> {
    let file = lab.folder.join("keytabs/stolen.keytab");
    let mut export = lab.exec("dc1", "samba-tool");
    export.args(["domain", "exportkeytab", "--principal=POSTHOUSE$"]).arg(&file);
    let output = export.output().await?;
    ensure!(output.status.success(), "{}", output_to_string(&output));
    Ok(file)
}

/// Returns whether the domain accepts these keys for the machine account.
async fn keys_authenticate_machine(lab: &AdLab, keys: &std::path::Path) -> Result<bool> {
    let mut kinit = lab.exec("mail", "kinit");
    kinit.args(["-k", "-c", "MEMORY:", "-t"]).arg(keys).arg("POSTHOUSE$");
    let output = kinit.output().await?;
    let output_text = output_to_string(&output);
    ensure!(
        output.status.success() || output_text.contains("reauthentication failed"),
        "{output_text}"
    );
    Ok(output.status.success())
}
