//! Tests that clients need to trust only one CA or one certificate, whichever node they connect to.

use std::{
    path::Path,
    process::{Command, Output, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::cluster::{TestCluster, wait};

const PATIENCE: Duration = Duration::from_secs(60);

/// Runs openssl. On failure, the error includes its standard error.
fn openssl(words: &[&str]) -> Result<Output> {
    let output = Command::new("openssl").args(words).stdin(Stdio::null()).output()?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success(), "{words:?}: {said}");
    Ok(output)
}

/// Verifies the certificate of every node for `host`, trusting only `ca_path`.
fn all_trusted(cluster: &TestCluster, authority: &Path, host: &str) -> Result<()> {
    let authority = authority.to_str().context("a strange path")?;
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
            authority,
        ])
        .with_context(|| format!("node {number}"))?;
    }
    Ok(())
}

fn told(cluster: &TestCluster, number: usize, words: &[&str]) -> Result<String> {
    let output = cluster.node(number).command(words)?;
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success(), "{words:?}: {errors}");
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn all_nodes_show_a_certificate_that_clients_trust_once() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    let folder = tempfile::tempdir()?;
    let authority = folder.path().join("authority.pem");
    std::fs::write(
        &authority,
        wait(PATIENCE, || told(&cluster, 2, &["certificate", "authority"]))?,
    )?;
    told(&cluster, 2, &["setting", "set", "tls.names", "mail.example.test"])?;
    wait(PATIENCE, || all_trusted(&cluster, &authority, "mail.example.test"))?;

    // The administrator installs a custom certificate, which is self-signed here.
    let [given, key] = ["given.pem", "key.pem"].map(|name| folder.path().join(name));
    let (certificate, key) = (given.to_str().context("path")?, key.to_str().context("path")?);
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
    let said = told(&cluster, 1, &["certificate", "set", certificate, key])?;
    ensure!(said.contains("are warned"), "it names no node: {said}");
    wait(PATIENCE, || all_trusted(&cluster, &given, "mail.example.test"))?;
    told(&cluster, 1, &["certificate", "show"])?;

    told(&cluster, 2, &["certificate", "reset"])?;
    wait(PATIENCE, || all_trusted(&cluster, &authority, "mail.example.test"))?;
    for number in 1..=2 {
        ensure!(!cluster.node(number).log().contains("PRIVATE KEY"), "a key is in the log");
    }
    Ok(())
}
