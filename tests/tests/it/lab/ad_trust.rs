//! Tests a cluster's trust in a real Active Directory: renewed controller certificates and
//! externally created keys.
//!
//! Requires root; see `tests/lab/README.md`.

use std::process::Output;

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::{curl_gssapi_login, output_to_string, run_with_input, wait_for_mapped_user},
    lab::{self, AdLab, AdminOp},
    node::{NodeOptions, TestNode},
    wire::Imap,
};
use serde_json::{Value, json};

/// Publishes the lab's CA as an enterprise CA does (MS-WCCE §3.2.1.4.3.1).
const PUBLISH_CA_SCRIPT: &str = r#"
import ssl, sys
from ldb import SCOPE_ONELEVEL
from samba.auth import system_session
from samba.param import LoadParm
from samba.samdb import SamDB
lp = LoadParm()
lp.load("/etc/samba/smb.conf")
sam = SamDB(url="/var/lib/samba/private/sam.ldb", session_info=system_session(), lp=lp)
place = f"CN=Services,{sam.get_config_basedn()}"
for name in ["Public Key Services", "Certification Authorities"]:
    present = sam.search(base=place, scope=SCOPE_ONELEVEL, expression=f"(cn={name})")
    place = f"CN={name},{place}"
    if not present:
        sam.add({"dn": place, "objectClass": "container"})
der = ssl.PEM_cert_to_DER_cert(open(sys.argv[1]).read())
sam.add({"dn": f"CN=Lab CA,{place}", "objectClass": "certificationAuthority", "cACertificate": der,
         "authorityRevocationList": b"\0", "certificateRevocationList": b"\0"})
"#;

/// Gives the controller a new key and a new certificate from the same CA.
const RENEW_CERTIFICATE_SCRIPT: &str = "
openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout new.key -out new.csr -subj \"/CN=$1\"
printf 'subjectAltName = DNS:%s\\nextendedKeyUsage = serverAuth\\n' \"$1\" >new.ext
openssl x509 -req -in new.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 365 -out new.pem -extfile new.ext
cp new.key /var/lib/samba/private/lab-tls/dc1.key
cp new.pem /var/lib/samba/private/lab-tls/dc1.pem";

async fn on_controller(lab: &AdLab, args: &[&str]) -> Result<()> {
    let (program, arguments) = args.split_first().context("no command")?;
    let mut command = lab.exec("dc1", program);
    let output = command.args(arguments).current_dir(lab.folder.join("tls")).output().await?;
    ensure!(output.status.success(), "{args:?}: {}", output_to_string(&output));
    Ok(())
}

async fn renew(lab: &AdLab) -> Result<()> {
    on_controller(lab, &["sh", "-ec", RENEW_CERTIFICATE_SCRIPT, "sh", &lab.dc_host]).await?;
    lab.dc_stop().await?;
    lab.dc_start().await
}

fn node(options: NodeOptions) -> Result<TestNode> {
    TestNode::with(NodeOptions { listen: Some("standard"), ..options })
}

/// Removes the SPNs from the lab's existing mail service account.
async fn release_spns(lab: &AdLab) -> Result<()> {
    let attributes = json!({ "servicePrincipalName": null });
    lab.admin(&[AdminOp::Modify { name: "posthouse-mail".into(), attributes }]).await
}

/// Joins the domain, trusting only the fingerprint of the controller's certificate.
fn join_by_fingerprint(node: &TestNode, lab: &AdLab, extra_args: &[&str]) -> Result<Output> {
    let look = node.json(["directory", "discover", "--domain", &lab.dns_domain])?;
    ensure!(look["trusted"] == false && look["certificate"]["authority"] == false, "{look}");
    let fingerprint = look["certificate"]["fingerprint"].as_str().context("no fingerprint")?;
    let file = password_file(node, &lab.admin_password)?;
    let mut args = vec!["directory", "join", "--domain", &lab.dns_domain, "--user"];
    args.extend(["Administrator", "--password-file", &file, "--trust", fingerprint]);
    args.extend(extra_args);
    let output = node.command(args)?;
    ensure!(output.status.success(), "{}\n{}", output_to_string(&output), node.log());
    Ok(output)
}

fn password_file(node: &TestNode, password: &str) -> Result<String> {
    let path = node.scratch().join("password");
    std::fs::write(&path, format!("{password}\n"))?;
    Ok(path.display().to_string())
}

/// Checks that directory sync and password login work.
fn check_sync_and_login(node: &TestNode, lab: &AdLab) -> Result<()> {
    let synced = node.command(["source", "sync", &lab.dns_domain])?;
    ensure!(synced.status.success(), "{}", output_to_string(&synced));
    let alice = lab.account("alice");
    Imap::login(node.port("imaps"), &node.ca(), "alice", &alice.password)?;
    Ok(())
}

/// Returns the finding of `auth doctor` for one check.
fn finding(node: &TestNode, check: &str) -> Result<Value> {
    let output = node.command(["auth", "doctor", "--json"])?;
    let findings: Value =
        serde_json::from_slice(&output.stdout).with_context(|| output_to_string(&output))?;
    let found = findings.as_array().into_iter().flatten().find(|one| one["check"] == check);
    found.cloned().with_context(|| format!("no {check} in {findings:#}"))
}

#[test]
fn cluster_joined_by_fingerprint_survives_certificate_renewal() {
    lab::run(|lab| async move {
        release_spns(&lab).await?;
        let node = node(NodeOptions::default())?;
        // The directory publishes no CA, so the join warns about certificate renewal.
        let output_text = output_to_string(&join_by_fingerprint(&node, &lab, &[])?);
        for part in ["Only the current certificate of dc1.", "fail when it is renewed", "--ca-file"]
        {
            ensure!(output_text.contains(part), "{part}: {output_text}");
        }
        wait_for_mapped_user(&node, "alice").await?;
        // Once a CA is published, the doctor finds it.
        let ca_path = lab.ca.display().to_string();
        on_controller(&lab, &["/usr/bin/python3", "-c", PUBLISH_CA_SCRIPT, &ca_path]).await?;
        let found = finding(&node, "certificate")?;
        ensure!(found["verdict"] == "ok" && !found.to_string().contains("pinned"), "{found}");
        // The source can still be changed without the password of the machine account.
        let set =
            node.command(["source", "set", &lab.dns_domain, "removal_threshold_percent=11"])?;
        ensure!(set.status.success(), "{}", output_to_string(&set));
        renew(&lab).await?;
        check_sync_and_login(&node, &lab).with_context(|| node.log())?;
        // The join of another cluster finds the published CA automatically.
        drop(node);
        let node = self::node(NodeOptions::default())?;
        let output_text = output_to_string(&join_by_fingerprint(&node, &lab, &["--replace"])?);
        ensure!(!output_text.contains("Only the current certificate"), "{output_text}");
        wait_for_mapped_user(&node, "alice").await?;
        renew(&lab).await?;
        check_sync_and_login(&node, &lab).with_context(|| node.log())
    });
}

/// Logs in to IMAP with a Kerberos ticket.
async fn gssapi_login(lab: &AdLab) -> Result<()> {
    let ccache = lab.kinit("alice").await?;
    let (mut curl, principal) = (lab.exec("mail", "curl"), format!("alice@{}", lab.realm));
    curl_gssapi_login(curl.env("KRB5CCNAME", ccache), &lab.mail_host, &principal).await
}

/// Creates a keytab as `ktpass` does, with AES-256 keys and this salt.
async fn keytab(lab: &AdLab, services: &[String], salt: &str, password: &str) -> Result<String> {
    let path = lab.folder.join(format!("keytabs/{}.keytab", salt.len()));
    let _ = std::fs::remove_file(&path);
    let mut input = String::new();
    for service in services {
        let realm = &lab.realm;
        input += &format!("addent -password -p {service}@{realm} -k 1 -e aes256-cts -s {salt}\n");
        input += &format!("{password}\n");
    }
    input += &format!("wkt {}\nquit\n", path.display());
    let output_text = run_with_input(&mut lab.exec("mail", "ktutil"), &input).await?;
    ensure!(path.is_file(), "{output_text}");
    Ok(path.display().to_string())
}

#[test]
fn keytab_needs_the_account_salt_and_doctor_reports_a_mismatch() {
    lab::run_both(|lab| async move {
        let (extra_answers, password) = (lab.answers_without_keytab(), "Keys-Of-2026");
        let node = node(NodeOptions { extra_answers, ..NodeOptions::default() })?;
        wait_for_mapped_user(&node, "alice").await?;
        release_spns(&lab).await?;
        let commands = node.json(["directory", "commands", "--domain", &lab.dns_domain])?;
        let lines: Vec<String> = serde_json::from_value(commands[0]["lines"].clone())?;
        let after = |word: &'static str| {
            let value = |line: &String| {
                let rest = line.split_once(word)?.1.trim_start();
                Some(rest.split(['"', ' ', '@']).find(|part| !part.is_empty())?.to_owned())
            };
            lines.iter().filter_map(value).collect::<Vec<_>>()
        };
        let (services, salts) = (after("ktpass -princ"), after("-rawsalt"));
        ensure!(services.len() == salts.len() && services.len() > 5, "{lines:#?}");
        // These are the Samba equivalents of the commands that the administrator runs.
        let attributes =
            json!({ "servicePrincipalName": services, "msDS-SupportedEncryptionTypes": "24" });
        let name = || "posthouse".to_owned();
        let add = AdminOp::AddUser { name: name(), password: None, attributes };
        let set = AdminOp::SetPassword { name: name(), password: password.into() };
        lab.admin(&[add]).await?;
        lab.admin(&[set, AdminOp::Enable { name: name() }]).await?;
        let service_salt = format!("{}imap{}", lab.realm, lab.mail_host);
        for (salt, verdict) in [(&service_salt, "failed"), (&salts[0], "ok")] {
            let file = keytab(&lab, &services, salt, password).await?;
            let put = node.command(["auth", "put-keytab", &file])?;
            ensure!(put.status.success(), "{}", output_to_string(&put));
            let found = finding(&node, "keys")?;
            ensure!(found["verdict"] == verdict, "{salt}: {found}");
            ensure!(gssapi_login(&lab).await.is_ok() == (verdict == "ok"), "{salt}");
        }
        // Alternatively, a node derives the keys itself.
        let wrong = keytab(&lab, &services, &service_salt, password).await?;
        node.command(["auth", "put-keytab", &wrong])?;
        let file = password_file(&node, password)?;
        let args = ["directory", "keys", &lab.dns_domain, "--user", "posthouse"];
        let made = node.command(args.into_iter().chain(["--password-file", &file]))?;
        ensure!(made.status.success(), "{}", output_to_string(&made));
        gssapi_login(&lab).await.with_context(|| node.log())
    });
}
