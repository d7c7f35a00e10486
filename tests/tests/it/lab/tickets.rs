//! Tests tickets from a real domain controller on real nodes: replayed to the same node, replayed
//! to other nodes, and presented at the wrong time (attacks A26 and A27).

use std::{
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TestCluster, wait},
    lab::AdLab,
    node::{NodeOptions, TestNode},
    wire::LineStream,
};

const TIMEOUT: Duration = Duration::from_secs(60);
/// The failure reason for a valid ticket whose user is not mapped.
const ACCEPTED_UNMAPPED: &str = "no account matches";
const REPLAY: &str = "the Kerberos authenticator was replayed";

/// Creates tokens as a client does, with the same ticket and a new authenticator each time.
struct TicketClient {
    lab: AdLab,
    runtime: tokio::runtime::Runtime,
    ccache: String,
}

impl TicketClient {
    fn start() -> Result<Self> {
        let lab = AdLab::start_blocking()?;
        let runtime = tokio::runtime::Runtime::new()?;
        let ccache = runtime.block_on(lab.kinit("alice"))?;
        Ok(Self { lab, runtime, ccache })
    }

    /// Returns an initial GSS-SPNEGO token in base64.
    fn token(&self) -> Result<String> {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tools/gss-client.py");
        let mut command = self.lab.exec("mail", "/usr/bin/python3");
        command.args([script, "spnego", "imap@mail.example.test"]);
        command.env("KRB5CCNAME", &self.ccache).stdin(Stdio::null());
        let output = self.runtime.block_on(async { command.output().await })?;
        let text = String::from_utf8(output.stdout)?;
        Ok(text.lines().next().with_context(|| format!("{:?}", output.stderr))?.to_owned())
    }
}

/// Presents a token to a node over IMAP. Returns the failure reason that the administrator sees,
/// and the response time.
fn present_token(node: &TestNode, token: &str) -> Result<(String, Duration)> {
    let mut imap = LineStream::tls(node.port("imaps"), &node.ca())?;
    imap.line()?;
    let began = Instant::now();
    imap.send(format!("a AUTHENTICATE GSS-SPNEGO {token}\r\n").as_bytes())?;
    let response = imap.line()?;
    let took = began.elapsed();
    ensure!(response.starts_with("a NO"), "{response}");
    let newest = node.json(["auth", "explain", "last", "--limit", "1"])?;
    let newest = newest.get("items").unwrap_or(&newest);
    Ok((newest[0]["reason"].as_str().context("no reason")?.to_owned(), took))
}

pub(super) fn put_keytab(node: &TestNode, lab: &AdLab) -> Result<()> {
    let keytab = lab.keytab.display().to_string();
    let put = node.command(["auth", "put-keytab", &keytab])?;
    ensure!(put.status.success(), "{put:?}");
    Ok(())
}

#[test]
fn authenticator_is_accepted_once_across_three_nodes() {
    let client = TicketClient::start().unwrap();
    let cluster = TestCluster::start(3).unwrap();
    put_keytab(cluster.node(1), &client.lab).unwrap();
    for number in 1..=3 {
        wait(TIMEOUT, || {
            let entries = cluster.node(number).json(["auth", "keytab"])?;
            ensure!(!entries["entries"].as_array().context("no list")?.is_empty());
            Ok(())
        })
        .unwrap();
    }
    // Whichever node accepted the token first, every node detects the replay.
    for first_node in 1..=3 {
        let token = client.token().unwrap();
        let (reason, _) = present_token(cluster.node(first_node), &token).unwrap();
        assert!(reason.starts_with(ACCEPTED_UNMAPPED), "node {first_node}: {reason}");
        for number in 1..=3 {
            let (reason, _) = present_token(cluster.node(number), &token).unwrap();
            assert_eq!(reason, REPLAY, "node {first_node} had it, shown to node {number}");
        }
    }
    // The response to a new authenticator waits for quorum, and the response to a known one does
    // not. Both latencies are printed.
    let mut new: Vec<_> = (0..9).map(|_| client.token().unwrap()).collect();
    let mut took: Vec<_> =
        new.iter().map(|token| present_token(cluster.node(2), token).unwrap().1).collect();
    took.sort();
    let mut known: Vec<_> =
        new.drain(..).map(|token| present_token(cluster.node(3), &token).unwrap().1).collect();
    known.sort();
    println!("a new authenticator: {:?}, a known one on another node: {:?}", took[4], known[4]);

    // A partitioned node accepts tickets, logs a warning, and replicates the used authenticators
    // later.
    cluster.partition(&[3]);
    wait(TIMEOUT, || {
        let status = cluster.node(3).json(["cluster", "status"]);
        let refused =
            cluster.node(3).command(["setting", "set", "sources.interval_seconds", "31"])?;
        let output_text = String::from_utf8_lossy(&refused.stderr).into_owned();
        ensure!(
            output_text.contains("read-only"),
            "node 3 still has a majority: {output_text} {status:?}"
        );
        Ok(())
    })
    .unwrap();
    let token = client.token().unwrap();
    let (reason, took) = present_token(cluster.node(3), &token).unwrap();
    assert!(reason.starts_with(ACCEPTED_UNMAPPED), "{reason}");
    assert!(took < Duration::from_secs(10), "the login waited for the quorum timeout: {took:?}");
    cluster.node(3).wait_for_log(&["replay cache entry; it applies on this node only"]).unwrap();
    assert_eq!(present_token(cluster.node(3), &token).unwrap().0, REPLAY);
    cluster.heal().unwrap();
    cluster.node(3).wait_for_log(&["pending Kerberos replay cache entries replicated"]).unwrap();
    assert_eq!(present_token(cluster.node(1), &token).unwrap().0, REPLAY);
}

#[test]
fn ticket_is_accepted_only_within_its_validity_period() {
    let client = TicketClient::start().unwrap();
    for (offset, expected_reason) in [
        ("+0s", ACCEPTED_UNMAPPED),
        ("+3m", ACCEPTED_UNMAPPED),
        ("+10m", "clock skew too great"),
        ("-10m", "the ticket has expired or is not yet valid"),
        ("+11h", "the ticket has expired or is not yet valid"),
    ] {
        let node = TestNode::with(NodeOptions {
            wrapper: vec!["faketime".into(), "-f".into(), offset.into()],
            environment: vec![("DONT_FAKE_MONOTONIC".into(), "1".into())],
            ..NodeOptions::default()
        })
        .unwrap();
        put_keytab(&node, &client.lab).unwrap();
        let (reason, _) = present_token(&node, &client.token().unwrap()).unwrap();
        assert!(reason.starts_with(expected_reason), "{offset}: {reason}");
    }
}

/// The follower still hears from its leader, which it must not mistake for a quorum.
#[test]
fn follower_that_is_cut_off_with_its_leader_accepts_every_ticket() -> Result<()> {
    let client = TicketClient::start()?;
    let cluster = TestCluster::start(4)?;
    cluster.wait_until_healthy()?;
    let leader = cluster.wait_for_leader(1, 0, |_| true)?;
    let status = cluster.status(leader)?;
    let voters = status["domain_group"]["voters"].as_array().context("no voters")?;
    let follower = (1..=4_usize)
        .find(|number| !voters.contains(&(*number).into()))
        .context("all nodes vote")?;
    let node = cluster.node(follower);
    node.json(["setting", "set", "auth.lockout.address_failures", "100000"])?;
    put_keytab(node, &client.lab)?;
    let check_ticket = || {
        let (reason, _) = present_token(node, &client.token()?)?;
        ensure!(reason.starts_with(ACCEPTED_UNMAPPED), "{reason}");
        anyhow::Ok(())
    };
    wait(TIMEOUT, check_ticket)?;

    cluster.partition(&[leader, follower]);
    wait(TIMEOUT, || {
        let output = node.command(["setting", "set", "sources.interval_seconds", "31"])?;
        ensure!(String::from_utf8_lossy(&output.stderr).contains("read-only"), "{output:?}");
        Ok(())
    })?;
    for attempt in 1..=12 {
        check_ticket().with_context(|| format!("attempt {attempt}"))?;
    }
    node.wait_for_log(&["replay cache entry; it applies on this node only"])?;
    Ok(())
}
