//! Tests the KDC proxy with MIT Kerberos: a client that cannot reach a domain controller obtains
//! tickets and changes its password over HTTPS.

use std::{fs, process::Stdio, time::Duration};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    lab::{self, AdLab},
    node::{NodeOptions, TestNode},
};
use tokio::{io::AsyncWriteExt, process::Command};

const TIMEOUT: Duration = Duration::from_secs(30);

fn node(lab: &AdLab) -> Result<TestNode> {
    let extra_answers = lab.answers();
    TestNode::with(NodeOptions {
        extra_answers,
        listen: Some("standard"),
        ..NodeOptions::default()
    })
}

/// A Kerberos client that can reach a domain controller only through the proxy.
struct ExternalClient {
    config: String,
    ccache: String,
    realm: String,
}

impl ExternalClient {
    fn new(lab: &AdLab, node: &TestNode) -> Result<Self> {
        let config = node.scratch().join("outside.conf");
        let realm = lab.dns_domain.to_uppercase();
        let text = format!(
            "[libdefaults]\ndefault_realm = {realm}\ndns_lookup_kdc = false\ndns_lookup_realm = false\nrdns = false\n\
             [realms]\n{realm} = {{\nkdc = https://mail.example.test/KdcProxy\nkpasswd_server = https://mail.example.test/KdcProxy\n\
             http_anchors = FILE:{}\n}}\n[domain_realm]\nmail.example.test = {realm}\n",
            node.ca().display()
        );
        fs::write(&config, text)?;
        let ccache = format!("FILE:{}", node.scratch().join("outside.ccache").display());
        Ok(Self { config: config.display().to_string(), ccache, realm })
    }

    async fn run(&self, program: &str, args: &[&str], input: &str) -> Result<(bool, String)> {
        let mut command = Command::new(program);
        command.args(args).env("KRB5_CONFIG", &self.config).env("KRB5CCNAME", &self.ccache);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.kill_on_drop(true).spawn()?;
        child.stdin.take().context("no stdin")?.write_all(input.as_bytes()).await?;
        let output = tokio::time::timeout(TIMEOUT, child.wait_with_output()).await??;
        let text = [output.stdout, output.stderr].concat();
        Ok((output.status.success(), String::from_utf8_lossy(&text).into_owned()))
    }

    async fn kinit(&self, user: &str, password: &str) -> Result<(bool, String)> {
        self.run("kinit", &[&format!("{user}@{}", self.realm)], &format!("{password}\n")).await
    }
}

/// Posts `bytes` to the proxy and returns the HTTP status.
async fn post_status(node: &TestNode, file: &str, bytes: &[u8]) -> Result<String> {
    let path = node.scratch().join(file);
    fs::write(&path, bytes)?;
    let mut curl = Command::new("curl");
    curl.args(["-s", "-o", "/dev/null", "-w", "%{http_code}", "--cacert"]).arg(node.ca());
    curl.args(["-H", "Content-Type: application/kerberos", "--data-binary"]);
    curl.arg(format!("@{}", path.display())).arg("https://mail.example.test/KdcProxy");
    Ok(String::from_utf8_lossy(&curl.output().await?.stdout).into_owned())
}

fn kdc_proxy_message(message: &[u8], realm: &str) -> Vec<u8> {
    let request = posthouse_auth::KdcRequest {
        message: [&(message.len() as u32).to_be_bytes()[..], message].concat(),
        realm: Some(realm.to_owned()),
        service: posthouse_auth::KdcService::Kerberos,
    };
    request.encode()
}

#[test]
fn external_client_gets_tickets_and_other_requests_are_rejected() {
    lab::run_both(|lab| async move {
        let node = node(&lab)?;
        let external = ExternalClient::new(&lab, &node)?;
        let alice = lab.account("alice");

        let (succeeded, text) = external.kinit("alice", &alice.password).await?;
        ensure!(!succeeded, "the proxy is off and answers: {text}");
        let as_req = kdc_proxy_message(b"\x6a\x03\x02\x01\x05", &external.realm);
        ensure!(post_status(&node, "off", &as_req).await? == "404", "an unused proxy shows itself");

        node.json(["setting", "set", "http.kdc_proxy", "true"])?;
        let (succeeded, text) = external.kinit("alice", &alice.password).await?;
        ensure!(succeeded, "{text}\n{}", node.log());
        let (succeeded, text) = external.run("kvno", &["imap/mail.example.test"], "").await?;
        ensure!(succeeded, "{text}\n{}", node.log());
        let (succeeded, text) = external.kinit("alice", "wrong").await?;
        ensure!(!succeeded && text.contains("ncorrect"), "{text}");

        // A password change goes to a different port on the controller.
        let (old, new) = (&lab.account("bob").password, "Changed-Outside-2026");
        let input = format!("{old}\n{new}\n{new}\n");
        let name = format!("bob@{}", external.realm);
        let (succeeded, text) = external.run("kpasswd", &[&name], &input).await?;
        ensure!(succeeded && text.contains("assword changed"), "{text}\n{}", node.log());
        let (succeeded, text) = external.kinit("bob", new).await?;
        ensure!(succeeded, "{text}");

        for (what, bytes, expected_status) in [
            ("not wrapped", b"\x6a\x03\x02\x01\x05".to_vec(), "400"),
            ("an AP-REQ", kdc_proxy_message(b"\x6e\x03\x02\x01\x05", &external.realm), "400"),
            ("another realm", kdc_proxy_message(b"\x6a\x03\x02\x01\x05", "ELSEWHERE.TEST"), "403"),
            // curl 7.88 loses an HTTP/2 response that arrives while it is still sending, so the limit is passed by the last byte.
            ("something long", vec![0x30; posthouse_auth::MAX_KDC_MESSAGE + 1024 + 1], "413"),
        ] {
            let status = post_status(&node, "bytes", &bytes).await?;
            ensure!(status == expected_status, "{what}: {status}");
        }
        let (succeeded, text) = external.kinit("alice", &alice.password).await?;
        ensure!(succeeded, "it does not go on: {text}");
        Ok(())
    });
}
