//! Tests the main use case with Open Directory. A node is set up with the directory in one step,
//! and a user with a ticket from that realm can use mail, the web UI and the address book until the
//! directory disables the account.
//!
//! Requires root; see `tests/lab/README.md`.

use std::{
    path::Path,
    process::{Output, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use posthouse_auth::Service;
use posthouse_tests::{
    clients::{DirectoryUser, output_to_string, wait_for_mapped_user},
    node::{NodeOptions, TestNode},
    od::{self, OdDirectory, OdLab},
    sasl::{self, Kerberos, KerberosOptions, SaslClient, TlsChannel, TlsClientConfig},
    wire::{Imap, LineStream},
};
use tokio::process::Command;

/// The documented maximum delay until a disabled user's sessions end.
const MAX_REVOCATION_DELAY: Duration = Duration::from_secs(60);

/// Sets up a node with the lab's directory in one step, using the directory administrator's
/// password.
async fn join(lab: &OdLab) -> Result<TestNode> {
    let by = format!("[directory.join]\nuser = 'diradmin'\npassword = '{}'\n", lab.admin_password);
    let node = set_up(lab, &by)?;
    ensure!(!node.log().contains(&lab.admin_password), "the password is in the log");
    wait_for_mapped_user(&node, "carla").await?;
    Ok(node)
}

/// Sets up a node with the lab's directory. The directory's own LDAP server runs on the same host
/// at another address.
pub(super) fn set_up(lab: &OdLab, join: &str) -> Result<TestNode> {
    set_up_with(lab, "open_directory", &lab.od, &lab.host, join)
}

fn set_up_with(
    lab: &OdLab,
    kind: &str,
    directory: &OdDirectory,
    host: &str,
    join: &str,
) -> Result<TestNode> {
    let extra_answers = format!(
        "[directory]\nkind = '{kind}'\nbase = '{}'\ndomain = '{}'\ncontrollers = ['{}']\nca_file = '{}'\nbind_name = '{}'\n\
         bind_password = '{}'\n{join}",
        directory.base,
        directory.domain,
        host,
        lab.ca.display(),
        directory.reader,
        lab.reader_password
    );
    // Neither DNS nor the system configuration names a KDC, so the node must derive it from its
    // source.
    let nothing = lab.folder.join("no-realms.conf");
    std::fs::write(&nothing, "[libdefaults]\ndns_lookup_kdc = false\n")?;
    let environment = vec![
        ("KRB5_CONFIG".to_owned(), nothing.display().to_string()),
        ("PATH".to_owned(), lab.appliance_path()),
    ];
    let node_toml = format!("[listen]\nldap = ['{0}:389']\nldaps = ['{0}:636']\n", lab.mail_ip);
    TestNode::with(NodeOptions {
        extra_answers,
        node_toml: Some(node_toml),
        listen: Some("standard"),
        environment,
        ..NodeOptions::default()
    })
}

fn put_keytab(node: &TestNode, file: &str) -> Result<()> {
    let put =
        node.command(["auth", "put-keytab", &node.scratch().join(file).display().to_string()])?;
    ensure!(put.status.success(), "{}", output_to_string(&put));
    Ok(())
}

/// One of the lab's realms, and the directory connection through which a node uses it.
struct Realm<'a> {
    kind: &'static str,
    directory: &'a OdDirectory,
    host: &'a str,
    /// A part of the title of the printed commands.
    software: &'static str,
    /// The name and password of a user without privileges.
    user: (&'static str, &'a str),
    /// The version of the keys that the printed commands create.
    first_version: u32,
}

/// Runs the commands that are printed for an administrator who does not want to enter the password.
/// They write the keytab to the node's scratch directory.
async fn run_commands(lab: &OdLab, node: &TestNode, realm: &Realm<'_>) -> Result<()> {
    let printed = node.json(["directory", "commands", "--domain", &realm.directory.domain])?;
    let is_ours = |part: &&serde_json::Value| part["title"].to_string().contains(realm.software);
    let ours = printed.as_array().into_iter().flatten().find(is_ours);
    for line in ours.context("no commands")?["lines"].as_array().context("no lines")? {
        lab.on_kdc(line.as_str().context("no line")?, node.scratch()).await?;
    }
    Ok(())
}

#[test]
fn administrator_creates_keys_in_open_directory() {
    od::run(|lab| async move {
        let (directory, host, user) = (&lab.od, &*lab.host, ("carla", &*lab.passwords["carla"]));
        let (kind, software) = ("open_directory", "Heimdal");
        check_keys(&lab, &Realm { kind, directory, host, software, user, first_version: 1 }).await
    });
}

#[test]
fn administrator_creates_keys_for_another_directory_with_either_kdc() {
    for software in ["MIT", "Heimdal"] {
        od::run(move |lab| async move {
            let (directory, host, user, first_version) = match software {
                "MIT" => (&lab.corp, &lab.corp_kdc_host, ("john", &*lab.passwords["john@corp"]), 2),
                _ => (&lab.od, &lab.host, ("carla", &*lab.passwords["carla"]), 1),
            };
            let realm = Realm { kind: "ldap", directory, host, software, user, first_version };
            check_keys(&lab, &realm).await
        });
    }
}

/// Creates keys both from the node and on the KDC.
async fn check_keys(lab: &OdLab, realm: &Realm<'_>) -> Result<()> {
    let node = set_up_with(lab, realm.kind, realm.directory, realm.host, "")?;
    let (domain, realm_name) = (&realm.directory.domain, &realm.directory.realm);
    let keys = |user: &str, password: &str, extra_args: &[&str]| -> Result<Output> {
        let file = node.scratch().join("password");
        std::fs::write(&file, format!("{password}\n"))?;
        let file = file.display().to_string();
        let args = ["directory", "keys", domain, "--user", user, "--password-file", &file];
        node.command([&args[..], extra_args].concat())
    };
    let expect_failure = |user: &str, password: &str, expected_parts: &[&str]| -> Result<()> {
        let output_text = keys(user, password, &[])?;
        ensure!(!output_text.status.success(), "{user} makes keys");
        let output_text = output_to_string(&output_text);
        ensure!(
            expected_parts.iter().all(|part| output_text.contains(part)),
            "{user}: {output_text}"
        );
        Ok(())
    };
    let (admin, right) = ("diradmin", lab.admin_password.as_str());
    expect_failure(admin, "wrong", &["rejected the name or password of diradmin"])?;
    expect_failure("nobody", "wrong", &["rejected the name or password of nobody"])?;
    expect_failure(realm.user.0, realm.user.1, &["Operation requires", "directory commands"])?;
    run_commands(lab, &node, realm).await?;
    expect_failure(admin, right, &["keys already exist for imap/mail.example.test", "--replace"])?;

    // A keytab that lacks services is reported before users are affected.
    let old = "old.example.test";
    let export = match realm.software {
        "MIT" => format!(
            "kadmin.local addprinc -randkey pop/{old} && kadmin.local ktadd -k old.keytab pop/{old}"
        ),
        _ => format!(
            "kadmin -l add -r --use-defaults pop/{old} && kadmin -l ext -k old.keytab pop/{old}"
        ),
    };
    lab.on_kdc(&export, node.scratch()).await?;
    put_keytab(&node, "old.keytab")?;
    node.command(["auth", "doctor"])?;
    let status = node.json(["status"])?["problems"].to_string();
    ensure!(status.contains(&format!("no keys in {realm_name} for imap/{old}")), "{status}");

    // With the complete keytab, only keys for a new name are created, and the existing keys are
    // unchanged.
    put_keytab(&node, "posthouse.keytab")?;
    let entries = || node.json(["auth", "keytab"]);
    let before = entries()?;
    for (extra_args, grows) in [(&[][..], false), (&["--name", "mx.example.test"], true)] {
        let made = keys(admin, right, extra_args)?;
        ensure!(made.status.success(), "{}", output_to_string(&made));
        let after = entries()?;
        let of = |all: &serde_json::Value| all["entries"].as_array().cloned().unwrap_or_default();
        ensure!(of(&before).iter().all(|entry| of(&after).contains(entry)), "{after}");
        ensure!((of(&after).len() > of(&before).len()) == grows, "{after}");
    }
    let replaced = keys(admin, right, &["--replace"])?;
    ensure!(replaced.status.success(), "{}", output_to_string(&replaced));
    let after = entries()?.to_string();
    let (service, old) = (format!("imap/mail.example.test@{realm_name}"), realm.first_version);
    ensure!(after.contains(&format!("{service} key version {}", old + 1)), "{after}");
    ensure!(
        !after.contains(&format!("mail.example.test@{realm_name} key version {old}")),
        "{after}"
    );
    ensure!(after.contains("imap/mx.example.test@"), "a key that nobody replaced is gone: {after}");

    // The KDC issues tickets for that same version.
    let ccache = lab.kinit(&format!("{}@{realm_name}", realm.user.0), realm.user.1).await?;
    let kvno = lab.exec("kvno").arg(&service).env("KRB5CCNAME", ccache).output().await?;
    let printed = output_to_string(&kvno);
    ensure!(printed.contains(&format!("kvno = {}", old + 1)), "{printed}");
    Ok(())
}

fn carla<'a>(lab: &'a OdLab, node: &'a TestNode, ccache: &'a str) -> DirectoryUser<'a> {
    DirectoryUser { node, host: &lab.mail_host, name: "carla", realm: &lab.od.realm, ccache }
}

/// Authenticates with a ticket and returns the open connection.
fn session(
    lab: &OdLab,
    node: &TestNode,
    ccache: &str,
    service: Service,
) -> Result<Result<TlsChannel, String>> {
    let client = |_: &TlsChannel| -> Result<Box<dyn SaslClient>> {
        Ok(Box::new(Kerberos::new(&KerberosOptions {
            ccache: ccache.to_owned(),
            spnego: service == Service::Http,
            service: format!("{}@{}", service.kerberos_name(), lab.mail_host),
            binding: None,
            sasl: (service != Service::Http).then(String::new),
        })?))
    };
    let mechanism = if service == Service::Http { "Negotiate" } else { "GSSAPI" };
    sasl::login(node, service, &TlsClientConfig::new(&node.ca(), None)?, mechanism, &client)
}

const CONNECTION_SERVICES: [Service; 4] =
    [Service::Imap, Service::Pop3, Service::Submission, Service::Ldap];

#[test]
fn user_disabled_in_open_directory_loses_sessions_within_a_minute() {
    od::run(|lab| async move {
        let node = join(&lab).await?;
        let ccache = lab.kinit("carla@OD.EXAMPLE.TEST", &lab.passwords["carla"]).await?;
        let carla = carla(&lab, &node, &ccache);
        let jar = carla.web_login().await?;
        let mut open = Vec::new();
        for service in CONNECTION_SERVICES {
            let channel = session(&lab, &node, &ccache, service)?;
            let mut channel = channel.map_err(anyhow::Error::msg).context(service.title())?;
            if service == Service::Imap {
                channel.send(b"b SELECT INBOX\r\nc IDLE\r\n")?;
                while !channel.line()?.starts_with('+') {}
            }
            open.push((service, channel));
        }
        let (status, output_text) = carla.api_request(&jar, "GET", "/session", "").await?;
        ensure!(status == "200", "{status} {output_text}");

        lab.set_disabled("carla", true).await?;
        let began = Instant::now();
        let waiting = open.into_iter().map(|(service, mut channel)| {
            tokio::task::spawn_blocking(move || {
                channel.set_read_timeout(MAX_REVOCATION_DELAY)?;
                channel.read_to_end().with_context(|| format!("{} goes on", service.title()))?;
                Ok::<_, anyhow::Error>((service.title(), began.elapsed()))
            })
        });
        for ended in waiting.collect::<Vec<_>>() {
            let (service, after) = ended.await??;
            println!("{service}: {after:?}");
            ensure!(after < MAX_REVOCATION_DELAY, "{service} ended after {after:?}");
        }
        let (status, output_text) = carla.api_request(&jar, "GET", "/session", "").await?;
        ensure!(status == "401", "web UI: {status} {output_text}");
        // The ticket is still valid, but the account is disabled.
        for service in CONNECTION_SERVICES.into_iter().chain([Service::Http]) {
            let again = session(&lab, &node, &ccache, service)?;
            ensure!(again.is_err(), "{} takes the ticket again", service.title());
        }
        Ok(())
    });
}

/// Presents an IMAP ticket from the realm to which `krb5_conf` maps the host, and returns the
/// failure code.
async fn rejected_ticket_code(
    lab: &OdLab,
    node: &TestNode,
    ccache: &str,
    krb5_conf: &Path,
) -> Result<String> {
    let mut python = Command::new("/usr/bin/python3");
    python.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tools/gss-client.py"));
    python.args(["spnego", &format!("imap@{}", lab.mail_host)]).stdin(Stdio::null());
    let output = python.env("KRB5CCNAME", ccache).env("KRB5_CONFIG", krb5_conf).output().await?;
    let output_text = output_to_string(&output);
    ensure!(!output.stdout.is_empty(), "no ticket: {output_text}");
    let mut imap = LineStream::tls(node.port("imaps"), &node.ca())?;
    imap.line()?;
    let token = output_text.lines().next().unwrap_or_default();
    imap.send(format!("a AUTHENTICATE GSS-SPNEGO {token}\r\n").as_bytes())?;
    let response = imap.line()?;
    ensure!(response.starts_with("a NO"), "{response}");
    last_failure_code(node)
}

/// Returns the code of the latest authentication failure, as the guide lists it.
fn last_failure_code(node: &TestNode) -> Result<String> {
    let all = node.json(["auth", "explain", "last", "--limit", "1"])?;
    let one = &all.get("items").unwrap_or(&all)[0];
    Ok(one["codes"][0].as_str().with_context(|| format!("{all}"))?.to_owned())
}

#[test]
fn kdc_and_cross_realm_failures_are_explained() {
    od::run(|lab| async move {
        let node = join(&lab).await?;
        let scratch = node.scratch().to_owned();
        let kdc = async |command: &str| lab.on_kdc(command, &scratch).await;
        let (od, corp) = (lab.od.realm.as_str(), lab.corp.realm.as_str());

        // One realm trusts the other, whose users are not mapped.
        for add in ["kadmin -l add --use-defaults -p", "kadmin.local addprinc -pw"] {
            kdc(&format!("{add} Trust-Pass-2026 krbtgt/{od}@{corp}")).await?;
        }
        let john = lab.kinit(&format!("john@{corp}"), &lab.passwords["john@corp"]).await?;
        let code = rejected_ticket_code(&lab, &node, &john, &lab.krb5_conf).await?;
        assert_eq!(code, "not-mapped", "somebody of a trusted realm");

        // The client maps the host to the other realm.
        kdc(&format!("kadmin.local addprinc -randkey imap/{}", lab.mail_host)).await?;
        let wrong = scratch.join("krb5.conf");
        let ours = format!("{} = {od}", lab.mail_host);
        let conf = std::fs::read_to_string(&lab.krb5_conf)?;
        std::fs::write(&wrong, conf.replace(&ours, &format!("{} = {corp}", lab.mail_host)))?;
        let code = rejected_ticket_code(&lab, &node, &john, &wrong).await?;
        assert_eq!(code, "other-realm", "a service of another realm");

        // New keys are created on the KDC, and only later installed on the node.
        let password = &lab.passwords["carla"];
        let before = lab.kinit(&format!("carla@{od}"), password).await?;
        let mut kvno = Command::new("kvno");
        let service = format!("imap/{}", lab.mail_host);
        let got = kvno.arg(&service).env("KRB5CCNAME", &before).output().await?;
        ensure!(got.status.success(), "{}", output_to_string(&got));
        kdc(&format!("kadmin -l cpw --random-key {service}")).await?;
        kdc(&format!("kadmin -l ext_keytab -k new.keytab {service}")).await?;
        let old = scratch.join("before");
        std::fs::copy(before.trim_start_matches("FILE:"), &old)?;
        let after = lab.kinit(&format!("carla@{od}"), password).await?;
        let code = rejected_ticket_code(&lab, &node, &after, &lab.krb5_conf).await?;
        assert_eq!(code, "old-keytab");
        put_keytab(&node, "new.keytab")?;
        let old = format!("FILE:{}", old.display());
        assert_eq!(rejected_ticket_code(&lab, &node, &old, &lab.krb5_conf).await?, "old-ticket");

        // The KDC verifies these passwords.
        node.json(["setting", "set", "auth.password_by_kerberos", "true"])?;
        for (query, name, code) in [
            ("--expiration-time=2020-01-01", "carla", "expired"),
            ("--pw-expiration-time=2020-01-01", "juergen", "password-expired"),
            ("--attributes=+disallow-all-tix", "alice", "disabled"),
        ] {
            kdc(&format!("kadmin -l modify {query} {name}")).await?;
            wait_for_mapped_user(&node, name).await?;
            let mut imap = Imap(LineStream::tls(node.port("imaps"), &node.ca())?);
            imap.0.line()?;
            let output_text = imap.command(&format!("LOGIN {name} {}", lab.passwords[name]))?;
            ensure!(
                output_text.last().is_some_and(|line| line.starts_with("t NO")),
                "{name}: {output_text:?}"
            );
            assert_eq!(last_failure_code(&node)?, code, "{query}");
        }
        Ok(())
    });
}

/// This test starts a browser, which must not run beside a cluster.
mod exclusive {
    use super::*;

    #[test]
    fn open_directory_ticket_works_for_mail_web_ui_and_ldap() {
        od::run(|lab| async move {
            // Groups without a mail address are not in the address book.
            for group in ["staff", "editors"] {
                let ldif = format!(
                    "dn: cn={group},cn=groups,{}\nchangetype: modify\nadd: mail\nmail: {group}@example.test\n",
                    lab.od.base
                );
                lab.modify(&lab.od, &ldif).await?;
            }
            let node = join(&lab).await?;
            let password = lab.passwords["carla"].clone();
            let ccache = lab.kinit("carla@OD.EXAMPLE.TEST", &password).await?;
            let carla = carla(&lab, &node, &ccache);
            carla.check_imap(&password).await?;
            carla.check_pop3().await?;
            carla.check_submission().await?;

            // The nested group and its member are both referenced only by GUID.
            for mechanism in ["GSSAPI", "GSS-SPNEGO"] {
                let staff = carla.ldapsearch(mechanism, "(cn=staff)", &["member"]).await?;
                ensure!(staff.contains("member: cn=editors,ou=groups,"), "{mechanism}: {staff}");
            }
            let editors = carla.ldapsearch("GSSAPI", "(cn=editors)", &["member"]).await?;
            ensure!(editors.contains("member: uid=carla,ou=people,"), "{editors}");

            // In the web UI, a password change goes to the KDC through the kpasswd protocol.
            let jar = carla.web_login().await?;
            carla.check_browser_login().await?;
            let change = |old: &str, new: &str| format!(r#"{{"old": "{old}", "new": "{new}"}}"#);
            let short = change(&password, "short-1");
            let (status, output_text) =
                carla.api_request(&jar, "PUT", "/session/password", &short).await?;
            ensure!(
                status == "422" && output_text.contains("Password too short"),
                "{status} {output_text}"
            );
            let good = change(&password, "Changed-Pass-2027");
            let (status, output_text) =
                carla.api_request(&jar, "PUT", "/session/password", &good).await?;
            ensure!(status == "204", "{status} {output_text}");
            lab.kinit("carla@OD.EXAMPLE.TEST", "Changed-Pass-2027").await?;
            ensure!(
                lab.kinit("carla@OD.EXAMPLE.TEST", &password).await.is_err(),
                "the old one works"
            );
            Ok(())
        });
    }
}
