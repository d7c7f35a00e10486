//! Tests the downloads of certificates against a real node.

use std::{fs, os::unix::fs::PermissionsExt, process::Command};

use anyhow::Result;
use posthouse_tests::node::TestNode;

#[test]
fn ca_certificate_is_the_same_in_pem_and_der() -> Result<()> {
    let node = TestNode::start()?;
    let pem = node.scratch().join("ca.pem");
    fs::write(&pem, node.command(["certificate", "ca"])?.stdout)?;
    let converted =
        Command::new("openssl").args(["x509", "-outform", "der", "-in"]).arg(&pem).output()?;
    assert!(converted.status.success());
    assert_eq!(node.command(["certificate", "ca", "--der"])?.stdout, converted.stdout);
    Ok(())
}

#[test]
fn only_an_installed_certificate_is_exported_and_the_export_is_audited() -> Result<()> {
    let node = TestNode::start()?;
    let [chain, key, exported] = ["chain.pem", "key.pem", "site.pem"]
        .map(|name| node.scratch().join(name).display().to_string());
    let export = ["certificate", "export", &exported];
    assert!(String::from_utf8(node.command(export)?.stderr)?.contains("uploaded or ACME"));

    let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 90 -subj /CN=localhost -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:localhost";
    let created = Command::new("openssl")
        .args(request.split(' '))
        .args(["-out", &chain, "-keyout", &key])
        .output()?;
    assert!(created.status.success());
    for changed in [true, false] {
        assert_eq!(node.json(["certificate", "set", &chain, &key])?["changed"], changed);
    }
    node.json(export)?;
    assert_eq!(
        fs::read_to_string(&exported)?,
        fs::read_to_string(chain)? + &fs::read_to_string(key)?
    );
    assert_eq!(fs::metadata(&exported)?.permissions().mode() & 0o777, 0o600);
    assert!(node.json(["audit"])?.to_string().contains("with its private key"));
    Ok(())
}
