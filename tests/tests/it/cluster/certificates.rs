//! Tests that clients need to trust only one CA or one certificate, whichever node they connect to.

use std::{
    path::Path,
    process::{Command, Output, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::cluster::{TestCluster, wait};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs openssl. On failure, the error includes its standard error.
fn openssl(args: &[&str]) -> Result<Output> {
    let output = Command::new("openssl").args(args).stdin(Stdio::null()).output()?;
    let output_text = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success(), "{args:?}: {output_text}");
    Ok(output)
}

/// Verifies the certificate of every node for `host`, trusting only `ca_path`.
fn verify_all_nodes(cluster: &TestCluster, ca_path: &Path, host: &str) -> Result<()> {
    let ca_path = ca_path.to_str().context("a strange path")?;
    for number in 1..=cluster.count() {
        let address = cluster.node(number).port("imaps").to_string();
        openssl(&[
            "s_client",
            "-connect",
            &address,
            "-servername",
            host,
            "-verify_hostname",
            host,
            "-verify_return_error",
            "-CAfile",
            ca_path,
        ])
        .with_context(|| format!("node {number}"))?;
    }
    Ok(())
}

fn run_ok(cluster: &TestCluster, number: usize, args: &[&str]) -> Result<String> {
    let output = cluster.node(number).command(args)?;
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success(), "{args:?}: {errors}");
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Sets the client host name with an invite on node 1, and checks that node 2 gives it to clients.
fn check_client_host_name(cluster: &TestCluster, ca_path: &Path) -> Result<()> {
    const NAME: &str = "post.example.test";
    let node = cluster.node(2);
    let has_finding = || {
        let problems = node.json(["status"])?["problems"].to_string();
        anyhow::Ok(problems.contains("client host name"))
    };
    let over_http = |path: &str| {
        let url = format!("http://{}{path}", node.port("http"));
        let output = Command::new("curl").args(["--silent", "--include", &url]).output()?;
        anyhow::Ok(String::from_utf8(output.stdout)?)
    };
    let config = over_http("/mail/config-v1.1.xml")?;
    ensure!(config.contains(&format!("<hostname>{}<", TestCluster::host(2))), "{config}");
    ensure!(has_finding()?, "the missing client host name is not reported");
    let invite = run_ok(cluster, 1, &["cluster", "invite"])?;
    ensure!(invite.contains("clients.host_name"), "the invite has no hint");

    let invite = run_ok(cluster, 1, &["cluster", "invite", "--client-host-name", NAME])?;
    ensure!(!invite.contains("clients.host_name"), "the invite still has the hint");
    wait(TIMEOUT, || verify_all_nodes(cluster, ca_path, NAME))?;
    let origin = format!("https://{NAME}:{}", node.port("https").port());
    for (response, expected) in [
        (over_http("/mail/config-v1.1.xml")?, format!("<hostname>{NAME}</hostname>")),
        (over_http("/mail")?, format!("location: {origin}/mail")),
        (node.get("/mail/config-v1.1.xml")?, format!("<serverURL>{origin}/dav/</serverURL>")),
        (node.get("/autodiscover/autodiscover.xml")?, format!("<Server>{NAME}</Server>")),
    ] {
        ensure!(response.contains(&expected), "{expected}: {response}");
    }
    ensure!(!has_finding()?, "the finding remains");
    Ok(())
}

#[test]
fn all_nodes_verify_against_one_trust_anchor() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    let folder = tempfile::tempdir()?;
    let ca_path = folder.path().join("authority.pem");
    std::fs::write(&ca_path, wait(TIMEOUT, || run_ok(&cluster, 2, &["certificate", "ca"]))?)?;
    check_client_host_name(&cluster, &ca_path)?;
    run_ok(&cluster, 2, &["setting", "set", "tls.names", "mail.example.test"])?;
    wait(TIMEOUT, || verify_all_nodes(&cluster, &ca_path, "mail.example.test"))?;

    // The administrator installs a custom certificate, which is self-signed here.
    let [custom, key] = ["given.pem", "key.pem"].map(|name| folder.path().join(name));
    let (certificate, key) = (custom.to_str().context("path")?, key.to_str().context("path")?);
    openssl(&[
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-days",
        "9",
        "-subj",
        "/CN=given",
        "-addext",
        "subjectAltName=DNS:mail.example.test",
        "-keyout",
        key,
        "-out",
        certificate,
    ])?;
    let wrong = cluster.node(1).command(["certificate", "set", certificate, certificate])?;
    ensure!(!wrong.status.success(), "a key that is none was taken");
    let output_text = run_ok(&cluster, 1, &["certificate", "set", certificate, key])?;
    ensure!(output_text.contains("show a warning"), "it names no node: {output_text}");
    wait(TIMEOUT, || verify_all_nodes(&cluster, &custom, "mail.example.test"))?;
    run_ok(&cluster, 1, &["certificate", "show"])?;

    // One node creates a signing request, and the other installs the certificate, here in DER.
    let [csr, issued] = ["request.csr", "issued.cer"].map(|name| folder.path().join(name));
    let (csr, issued) = (csr.to_str().context("path")?, issued.to_str().context("path")?);
    let create = ["certificate", "request", "create", "signed.example.test"];
    let request = run_ok(&cluster, 1, &create)?;
    let shown = wait(TIMEOUT, || run_ok(&cluster, 2, &["certificate", "request", "show"]))?;
    ensure!(shown == request, "the nodes show different requests");
    ensure!(run_ok(&cluster, 1, &create)? == request, "the repetition prints another request");
    std::fs::write(csr, request)?;
    let sign = ["x509", "-req", "-copy_extensions", "copy", "-days", "9", "-outform", "DER"];
    let files = ["-in", csr, "-CA", certificate, "-CAkey", key, "-out", issued];
    openssl(&[sign, files].concat())?;
    run_ok(&cluster, 2, &["certificate", "request", "complete", issued])?;
    wait(TIMEOUT, || verify_all_nodes(&cluster, &custom, "signed.example.test"))?;

    // Standard input is empty, which is the password of this PFX file.
    let pfx = folder.path().join("given.pfx");
    let pfx = pfx.to_str().context("path")?;
    let export = ["pkcs12", "-export", "-legacy", "-passout", "pass:", "-in", certificate];
    openssl(&[&export[..], &["-inkey", key, "-out", pfx]].concat())?;
    run_ok(&cluster, 1, &["certificate", "import", pfx, "--password-stdin"])?;
    wait(TIMEOUT, || verify_all_nodes(&cluster, &custom, "mail.example.test"))?;

    run_ok(&cluster, 2, &["certificate", "reset"])?;
    wait(TIMEOUT, || verify_all_nodes(&cluster, &ca_path, "mail.example.test"))?;
    for number in 1..=2 {
        ensure!(!cluster.node(number).log().contains("PRIVATE KEY"), "a key is in the log");
    }
    Ok(())
}
