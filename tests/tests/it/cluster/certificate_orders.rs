//! Tests ACME certificate orders against Pebble, the Let's Encrypt test server, which verifies
//! every signature and validates the challenges itself.

use std::{
    fs,
    net::{SocketAddr, TcpStream},
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, anyhow, ensure};
use posthouse_auth::CertificateInfo;
use posthouse_tests::{
    cluster::{TestCluster, wait},
    daemon::Daemon,
    wire::{free_dns_address, reserve_address},
};

const TIMEOUT: Duration = Duration::from_secs(90);

fn run(program: &str, args: &[&str]) -> Result<String> {
    let output = Command::new(program).args(args).stdin(Stdio::null()).output()?;
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success(), "{program} {args:?}: {stderr}");
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Starts a DNS server that resolves names in example.test to this machine, except that the `lost`
/// names resolve to an address without a listener.
fn start_dns(address: SocketAddr, lost: &[&str]) -> Result<Daemon> {
    let port = format!("--port={}", address.port());
    let dnsmasq = Command::new("dnsmasq")
        .args(["--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv", "--no-hosts"])
        .args(["--bind-interfaces", "--listen-address=127.0.0.1", "--pid-file=", &port])
        .arg("--address=/example.test/127.0.0.1")
        .args(lost.iter().map(|name| format!("--address=/{name}/127.0.0.99")))
        .stdin(Stdio::null())
        .spawn()?;
    let dnsmasq = Daemon(dnsmasq);
    wait(TIMEOUT, || Ok(TcpStream::connect(address)?)).context("dnsmasq did not start")?;
    Ok(dnsmasq)
}

/// Starts a CA that validates challenges of either kind on `port` and issues certificates that are
/// valid for `lifetime`. Returns its process and its directory URL.
fn start_pebble(
    folder: &Path,
    dns: SocketAddr,
    port: u16,
    lifetime: Duration,
) -> Result<(Daemon, String)> {
    let path = |name: &str| folder.join(name).display().to_string();
    let (certificate, key) = (path("ca.pem"), path("ca.key"));
    run(
        "openssl",
        &[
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
            "/CN=authority",
            "-addext",
            "subjectAltName=DNS:localhost",
            "-addext",
            "basicConstraints=critical,CA:FALSE",
            "-keyout",
            &key,
            "-out",
            &certificate,
        ],
    )?;
    let (listen, management) = (reserve_address()?.port(), reserve_address()?.port());
    let config = serde_json::json!({ "pebble": {
        "listenAddress": format!("127.0.0.1:{listen}"),
        "managementListenAddress": format!("127.0.0.1:{management}"),
        "certificate": certificate,
        "privateKey": key,
        "httpPort": port,
        "tlsPort": port,
        "certificateValidityPeriod": lifetime.as_secs(),
        "ocspResponderURL": "",
        "externalAccountBindingRequired": false,
    }});
    fs::write(folder.join("pebble.json"), config.to_string())?;
    let log = fs::File::create(folder.join("pebble.log"))?;
    let pebble = Command::new("pebble")
        .args(["-config", &path("pebble.json"), "-dnsserver", &dns.to_string()])
        .env("PEBBLE_VA_NOSLEEP", "1")
        .env("PEBBLE_AUTHZREUSE", "0")
        // Pebble otherwise rejects valid nonces at random, and three rejections in a row end an order.
        .env("PEBBLE_WFE_NONCEREJECT", "0")
        .stdin(Stdio::null())
        .stderr(log.try_clone()?)
        .stdout(log)
        .spawn()
        .context("pebble is missing")?;
    let pebble = Daemon(pebble);
    wait(TIMEOUT, || Ok(TcpStream::connect(("127.0.0.1", listen))?))?;
    Ok((pebble, format!("https://localhost:{listen}/dir")))
}

#[test]
fn one_acme_order_serves_all_nodes_and_failures_are_explained() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    let folder = tempfile::tempdir()?;
    // The CA always validates against node 2, whichever node places the order.
    let challenge_port = cluster.node(2).port("https").port();
    let dns = free_dns_address()?;
    let _dnsmasq = start_dns(dns, &["lost.example.test"])?;
    let lifetime = Duration::from_secs(90 * 86_400);
    let (_pebble, directory) = start_pebble(folder.path(), dns, challenge_port, lifetime)?;
    let set = |name: &str, value: &str| cluster.node(1).json(["setting", "set", name, value]);
    let trusted = fs::read_to_string(folder.path().join("ca.pem"))?;
    set("tls.acme.trusted_cas", &serde_json::Value::from(trusted).to_string())?;
    set("tls.acme.directory", &directory)?;
    set("tls.acme.names", "lost.example.test")?;
    set("tls.acme.agreed", "true")?;
    let with_logs = |error: anyhow::Error| {
        let pebble = fs::read_to_string(folder.path().join("pebble.log")).unwrap_or_default();
        anyhow!("{error:#}\n{pebble}\n{}", cluster.logs())
    };

    wait(TIMEOUT, || {
        let seen = cluster.node(2).json(["certificate", "show"])?;
        let problem = seen["orders"]["problem"].as_str().unwrap_or_default();
        ensure!(problem.contains("lost.example.test") && problem.contains("port 443"), "{seen}");
        Ok(())
    })
    .map_err(with_logs)?;

    // Changing the names starts a new order without waiting for the backoff of the failed one.
    set("tls.acme.names", "mail.example.test, n2.example.test")?;
    wait(TIMEOUT, || {
        for number in 1..=2 {
            let address = cluster.node(number).port("imaps").to_string();
            let shown = run("openssl", &["s_client", "-connect", &address])?;
            ensure!(shown.contains("Pebble"), "node {number}: {shown}");
        }
        Ok(())
    })
    .map_err(with_logs)?;
    let seen = cluster.node(1).json(["certificate", "show"])?;
    ensure!(seen["ordered"] == true && seen["orders"]["problem"] == "", "{seen}");
    ensure!(seen["names"] == serde_json::json!(["mail.example.test", "n2.example.test"]), "{seen}");

    // An ACME certificate cannot be replaced manually.
    let refused = cluster.node(1).command(["certificate", "reset"])?;
    let stderr = String::from_utf8_lossy(&refused.stderr).into_owned();
    ensure!(!refused.status.success() && stderr.contains("tls.acme.agreed"), "{stderr}");
    set("tls.acme.agreed", "false")?;
    cluster.node(1).json(["certificate", "reset"])?;
    for number in 1..=2 {
        ensure!(!cluster.node(number).log().contains("PRIVATE KEY"), "a key is in the log");
    }
    Ok(())
}

#[test]
fn http_challenge_is_answered_by_a_node_that_did_not_order() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    let folder = tempfile::tempdir()?;
    let dns = free_dns_address()?;
    let _dnsmasq = start_dns(dns, &[])?;
    // Node 1 leads the domain group and places the order.
    let responder = cluster.node(2);
    let lifetime = Duration::from_secs(90 * 86_400);
    let (_pebble, directory) =
        start_pebble(folder.path(), dns, responder.port("http").port(), lifetime)?;
    let trusted = serde_json::Value::from(fs::read_to_string(folder.path().join("ca.pem"))?);
    for (name, value) in [
        ("tls.acme.trusted_cas", trusted.to_string().as_str()),
        ("tls.acme.directory", directory.as_str()),
        ("tls.acme.names", "mail.example.test, n2.example.test"),
        ("tls.acme.challenge", "http-01"),
        ("tls.acme.agreed", "true"),
    ] {
        cluster.node(1).json(["setting", "set", name, value])?;
    }
    wait(TIMEOUT, || {
        let seen = responder.json(["certificate", "show"])?;
        ensure!(seen["ordered"] == true && seen["orders"]["problem"] == "", "{seen}");
        Ok(())
    })
    .with_context(|| cluster.logs())?;

    // An unknown token gets an empty response, not a redirect or a page of the web UI.
    for scheme in ["http", "https"] {
        let url = format!("{scheme}://{}/.well-known/acme-challenge/other", responder.port(scheme));
        let shown = run("curl", &["-sk", "--noproxy", "*", "-w", "%{http_code}", &url])?;
        ensure!(shown == "404", "{url}: {shown}");
    }
    Ok(())
}

#[test]
fn renewal_keeps_the_key_and_omits_unreachable_names() -> Result<()> {
    let cluster = TestCluster::start(1)?;
    let (node, folder, dns) = (cluster.node(1), tempfile::tempdir()?, free_dns_address()?);
    let dnsmasq = start_dns(dns, &[])?;
    let (_pebble, directory) =
        start_pebble(folder.path(), dns, node.port("https").port(), Duration::from_secs(12))?;
    let trusted = serde_json::Value::from(fs::read_to_string(folder.path().join("ca.pem"))?);
    for (name, value) in [
        ("tls.acme.trusted_cas", trusted.to_string().as_str()),
        ("tls.acme.directory", directory.as_str()),
        ("tls.acme.names", "mail.example.test, n2.example.test, old.example.test"),
        ("tls.acme.agreed", "true"),
    ] {
        node.json(["setting", "set", name, value])?;
    }
    let wait_for_names = |count: usize| {
        let presented = wait(TIMEOUT, || {
            let shown = run("openssl", &["s_client", "-connect", &node.port("imaps").to_string()])?;
            let info = CertificateInfo::from_pem(shown.as_bytes())?;
            ensure!(info.issuer.contains("Pebble") && info.names.len() == count, "{info:?}");
            Ok(info)
        });
        presented.with_context(|| cluster.logs())
    };

    let first = wait_for_names(3)?;
    drop(dnsmasq);
    let _dnsmasq = start_dns(dns, &["n2.example.test", "old.example.test"])?;
    let renewed = wait_for_names(1)?;
    ensure!(renewed.names == ["mail.example.test"], "{renewed:?}");
    ensure!(renewed.spki_hash == first.spki_hash, "the renewal invalidated the TLSA record");
    Ok(())
}
