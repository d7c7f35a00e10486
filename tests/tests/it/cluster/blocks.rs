//! Tests that a site without a quorum can shut users out, and still limits their outbound mail.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::{MECHANISMS, Mechanism, Service};
use posthouse_tests::{
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    load::ApiClient,
    node::{PASSWORD, TestNode},
    sasl::{
        Basic, Login, Ntlm, Plain, SaslClient, Scram, TlsChannel, TlsClientConfig, http_request,
        try_login,
    },
    wire::{Imap, LineStream, Smtp, tls_config},
};
use serde_json::{Value, json};

use super::scim::text;

fn cli(node: &TestNode, line: &str) -> Result<Value> {
    node.json(line.split(' '))
}

fn web(node: &TestNode, name: &str) -> Result<ApiClient> {
    ApiClient::login_as(node.port("https"), tls_config(&node.ca())?, TIMEOUT, name, PASSWORD)
}

fn is_signed_in(session: &ApiClient) -> Result<bool> {
    Ok(session.request("GET", "/api/v1/session", None)?.0 == 200)
}

fn is_enabled(node: &TestNode, name: &str) -> Result<bool> {
    cli(node, &format!("user show {name}"))?["enabled"].as_bool().context("no state")
}

/// Returns the node's findings.
pub(crate) fn problems(node: &TestNode) -> Result<String> {
    Ok(cli(node, "status")?["problems"].to_string())
}

/// Cuts the nodes off, and waits until they know that they have no quorum.
pub(crate) fn cut_off(cluster: &TestCluster, nodes: &[usize]) -> Result<()> {
    cluster.partition(nodes);
    nodes.iter().try_for_each(|number| {
        wait(TIMEOUT, || {
            ensure!(cluster.status(*number)?["settings_writable"] == false, "it has a quorum");
            Ok(())
        })
    })
}

/// Waits until no running node has a pending block.
pub(crate) fn wait_until_settled(cluster: &TestCluster) -> Result<()> {
    cluster.running().into_iter().try_for_each(|number| {
        wait(TIMEOUT, || {
            let pending =
                std::fs::read_to_string(cluster.node(number).data().join("auth/blocks.json"));
            ensure!(pending.as_deref().unwrap_or("[]") == "[]", "node {number}: {pending:?}");
            Ok(())
        })
    })
}

/// Anna's credentials, other than her password.
struct Credentials {
    app_password: String,
    calendar_path: String,
    session: ApiClient,
}

impl Credentials {
    fn issue(node: &TestNode) -> Result<Self> {
        for setting in [
            "scram always",
            "ntlm.networks 127.0.0.0/8",
            "ntlm.local_hashes true",
            "lockout.address_failures 100000",
        ] {
            cli(node, &format!("setting set auth.{setting}"))?;
        }
        // Setting the password again derives the NT hash.
        let path = format!("/api/v1/users/{}/password", text(&cli(node, "user show anna")?, "id")?);
        let body = json!({ "password": PASSWORD });
        let (status, _, response) = web(node, "admin")?.request("PUT", &path, Some(&body))?;
        ensure!(status == 204, "{response}");
        let services: String =
            Service::ALL.iter().flat_map(|one| [" --service ", one.keyword()]).collect();
        let created = cli(node, &format!("auth app-password add anna phone{services}"))?;
        let link = text(&cli(node, "calendar publish anna Calendar")?, "address")?;
        Ok(Self {
            app_password: text(&created, "password")?,
            calendar_path: link.splitn(4, '/').last().context("no path")?.to_owned(),
            session: web(node, "anna")?,
        })
    }

    /// Checks that every combination of a credential and a protocol gives access, or that none does.
    fn expect_access(&self, node: &TestNode, expected: bool) -> Result<()> {
        let tls = TlsClientConfig::new(&node.ca(), None)?;
        let mut channel = TlsChannel::open(node.port("https"), &tls)?;
        let calendar =
            http_request(&mut channel, &format!("GET /{}", self.calendar_path), &[], "")?;
        let mut results = BTreeMap::from([
            ("calendar link".to_owned(), calendar.status == 200),
            ("web session".to_owned(), is_signed_in(&self.session)?),
            ("web form".to_owned(), web(node, "anna").is_ok()),
        ]);
        for spec in MECHANISMS {
            let passwords = [("password", PASSWORD), ("app password", self.app_password.as_str())];
            let usable = match spec.mechanism {
                Mechanism::Plain | Mechanism::Login | Mechanism::Basic => &passwords[..],
                Mechanism::Ntlm | Mechanism::ScramSha256 => &passwords[..1],
                _ => &[],
            };
            for (kind, password) in usable {
                for &service in spec.services {
                    let make = |channel: &TlsChannel| Ok(client(spec.mechanism, password, channel));
                    let label = format!("{kind} by {} on {}", spec.name, service.title());
                    let result = try_login(node, service, &tls, spec.name, &make);
                    results.insert(label.clone(), result.context(label)?.is_ok());
                }
            }
        }
        results.retain(|_, has_access| *has_access != expected);
        ensure!(results.is_empty(), "{results:?}");
        Ok(())
    }
}

fn client(mechanism: Mechanism, password: &str, channel: &TlsChannel) -> Box<dyn SaslClient> {
    let name = "anna".to_owned();
    let password = password.to_owned();
    match mechanism {
        Mechanism::Plain => Box::new(Plain { authzid: String::new(), name, password }),
        Mechanism::Login => Box::new(Login { name, password }),
        Mechanism::Basic => Box::new(Basic { name, password }),
        Mechanism::Ntlm => {
            Box::new(Ntlm::new("", &name, &password, Some(channel.end_point.to_vec())))
        }
        _ => Box::new(Scram::new("n,,", Vec::new(), &name, &password)),
    }
}

#[test]
fn block_covers_every_credential_until_it_is_lifted() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    let branch = cluster.node(2);
    cluster.move_mailbox("anna", 2)?;
    let credentials = Credentials::issue(branch)?;
    cut_off(&cluster, &[2])?;
    let mut imap = Imap::login(branch.port("imaps"), &branch.ca(), "anna", PASSWORD)?;

    let console = web(branch, "admin")?;
    let user = format!("/api/v1/users/{}", text(&cli(branch, "user show anna")?, "id")?);
    let disable = json!({ "enabled": false });
    let (status, _, response) = console.request("PUT", &format!("{user}/state"), Some(&disable))?;
    ensure!(status == 202 && response.contains(&TestCluster::host(1)), "{status} {response}");
    let bye = imap.0.line()?;
    assert!(bye.starts_with("* BYE") && bye.ends_with("no longer enabled"), "{bye}");
    credentials.expect_access(branch, false)?;
    assert!(cli(branch, "user list")?.to_string().contains("disabled by an administrator"));
    assert!(problems(branch)?.contains("blocked anna@example.test"));
    let refused = cli(branch, "user disable admin").unwrap_err();
    assert!(format!("{refused:#}").contains("last full administrator"), "{refused:#}");

    let other_change = json!({ "enabled": true, "description": "x" });
    assert_eq!(console.request("PATCH", &user, Some(&other_change))?.0, 503);
    assert_eq!(console.request("PATCH", &user, Some(&json!({ "enabled": true })))?.0, 200);
    credentials.expect_access(branch, true)?;
    assert!(!problems(branch)?.contains("blocked anna"));

    cluster.heal()?;
    wait_until_settled(&cluster)?;
    assert!(is_enabled(branch, "anna")?);
    assert!(cli(branch, "audit")?.to_string().contains("lifted by admin@example.test"));
    Ok(())
}

#[test]
fn blocks_reach_the_whole_site_survive_restarts_and_are_reconciled() -> Result<()> {
    let sites = ["main", "main", "main", "branch", "branch"].map(str::to_owned).to_vec();
    let mut cluster = TestCluster::with(ClusterOptions { sites, ..ClusterOptions::default() })?;
    let bob_at_main = web(cluster.node(1), "bob")?;
    let bob_at_branch = web(cluster.node(5), "bob")?;
    cut_off(&cluster, &[4, 5])?;

    let signed_out = cli(cluster.node(4), "auth sign-out bob")?;
    assert_eq!(signed_out["unreachable"], json!([1, 2, 3].map(TestCluster::host)));
    assert!(!is_signed_in(&bob_at_branch)? && is_signed_in(&bob_at_main)?);

    cluster.kill(5)?;
    cli(cluster.node(4), "user disable anna --because dismissed")?;
    cluster.kill(4)?;
    for number in [4, 5] {
        cluster.restart(number)?;
        assert!(!is_enabled(cluster.node(number), "anna")?, "node {number}");
        assert!(web(cluster.node(number), "anna").is_err(), "node {number}");
    }
    let later_session = web(cluster.node(5), "bob")?;
    // The main site does not know of the block, so its decisions cannot lift it.
    cli(cluster.node(1), "user disable anna")?;
    cli(cluster.node(1), "user enable anna")?;

    cluster.heal()?;
    wait_until_settled(&cluster)?;
    assert_eq!(cli(cluster.node(1), "user show anna")?["disabled_because"], "dismissed");
    assert!(!is_signed_in(&bob_at_main)? && is_signed_in(&later_session)?);
    let audit = cli(cluster.node(4), "audit")?.to_string();
    for action in ["blocked anna@example.test (dismissed)", "signed out bob@example.test"] {
        let entry = format!("{} {action}", TestCluster::host(4));
        assert_eq!(cluster.node(4).count_audit_entries(&entry)?, 1, "{audit}");
    }
    cli(cluster.node(1), "user enable anna")?;
    wait(TIMEOUT, || web(cluster.node(4), "anna").map(drop))
}

/// Submits messages with one external recipient, and returns how many are accepted.
fn submit(node: &TestNode, count: usize) -> Result<usize> {
    let mut smtp = Smtp::greet(LineStream::tls(node.port("submissions"), &node.ca())?)?;
    smtp.command(&format!("AUTH PLAIN {}", STANDARD.encode(format!("\0anna\0{PASSWORD}"))))?;
    let mut accepted = 0;
    for number in 0..count {
        for command in ["MAIL FROM:<anna@example.test>", "RCPT TO:<x@remote.example>", "DATA"] {
            smtp.command(command)?;
        }
        let reply =
            smtp.command(&format!("From: anna@example.test\r\nSubject: {number}\r\n\r\nx\r\n."))?;
        ensure!(reply.starts_with("250") || reply.contains("limit exceeded"), "{reply}");
        accepted += usize::from(reply.starts_with("250"));
    }
    Ok(accepted)
}

#[test]
fn outbound_limit_holds_across_nodes_and_without_a_quorum() -> Result<()> {
    for is_cut_off in [false, true] {
        let cluster = TestCluster::start(2)?;
        let branch = cluster.node(2);
        cluster.move_mailbox("anna", 2)?;
        cli(branch, "queue hold")?;
        cli(branch, "setting set smtp.external_recipients_daily 8")?;
        assert_eq!(submit(cluster.node(1), 3)?, 3);
        // The branch has applied the claims of node 1 when it has made a later change.
        cli(branch, "setting set smtp.external_recipients_hourly 0")?;
        if is_cut_off {
            cut_off(&cluster, &[2])?;
        }
        assert_eq!(submit(branch, 7)?, 5, "cut off: {is_cut_off}");
    }
    Ok(())
}

#[test]
fn restored_node_admits_nobody_until_it_has_reached_a_quorum() -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    let file = cluster.node(3).scratch().join("vmgenid_guid");
    let variable = ("POSTHOUSE_VM_GENERATION_FILE".into(), file.display().to_string());
    cluster.node_mut(3).options_mut().environment.push(variable);
    for number in [3, 2, 1] {
        cluster.stop(number)?;
    }
    // The first ID is only recorded, and a further restart must not end the wait.
    for (id, is_admitted) in [(1, true), (2, false), (2, false)] {
        std::fs::write(&file, [&[0; 40][..], &[id; 16]].concat())?;
        cluster.restart(3)?;
        ensure!(web(cluster.node(3), "anna").is_ok() == is_admitted, "{}", cluster.logs());
        cluster.stop(3)?;
    }
    for number in [3, 1, 2] {
        cluster.restart(number)?;
    }
    wait(TIMEOUT, || web(cluster.node(3), "anna").map(drop))?;
    ensure!(!cluster.node(3).data().join("vm-restored").exists());
    Ok(())
}
