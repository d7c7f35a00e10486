//! Tests the log files and the support bundle of a real node.

use std::{
    fs::{self, File},
    io::Read,
    os::unix::fs::PermissionsExt,
    path::Path,
};

use anyhow::Result;
use posthouse_tests::{
    node::{PASSWORD, TestNode},
    wire::{Imap, Smtp},
};
use serde_json::Value;

/// Makes the node log one line, which [`markers`] finds.
fn log_marker(node: &TestNode, name: &str) -> Result<()> {
    let file = node.scratch().join(name).display().to_string();
    node.json(["support-bundle", file.as_str()]).map(drop)
}

/// Returns the lines that [`log_marker`] caused, newest first.
fn markers(node: &TestNode, options: &[&str]) -> Result<Vec<Value>> {
    let found =
        node.json(["log", "support bundle", "--category", "operation"].iter().chain(options))?;
    Ok(found["items"].as_array().cloned().unwrap_or_default())
}

/// Returns the names and contents of all files in a ZIP file as one text.
pub(super) fn unpack(file: &Path) -> Result<String> {
    let mut archive = zip::ZipArchive::new(File::open(file)?)?;
    let mut text = String::new();
    for index in 0..archive.len() {
        archive.by_index(index)?.read_to_string(&mut text)?;
    }
    Ok(text)
}

#[test]
fn log_survives_a_restart_and_a_torn_line() -> Result<()> {
    let mut node = TestNode::start()?;
    log_marker(&node, "before.zip")?;
    let before = markers(&node, &[])?;
    assert_eq!(before.len(), 1, "{before:?}");
    node.stop()?;
    let file = node.data().join("server-log/00000001.log");
    assert_eq!(fs::metadata(&file)?.permissions().mode() & 0o777, 0o600);
    fs::write(&file, fs::read_to_string(&file)? + "2026-01-0")?;
    node.spawn()?;
    log_marker(&node, "after.zip")?;
    let after = markers(&node, &[])?;
    assert_eq!((after.len(), after.last()), (2, before.first()), "{after:?}");
    assert_eq!(markers(&node, &["--since", "1h"])?.len(), 2);
    assert_eq!(markers(&node, &["--until", "1h"])?.len(), 0);
    assert_eq!(markers(&node, &["--since", "2999-01-01"])?.len(), 0);
    Ok(())
}

#[test]
fn node_works_while_its_log_files_cannot_be_written() -> Result<()> {
    let mut node = TestNode::start()?;
    node.stop()?;
    let folder = node.data().join("server-log");
    fs::remove_dir_all(&folder)?;
    fs::write(&folder, "a file is in the way")?;
    node.spawn()?;
    node.wait_for_log(&["cannot write the log files"])?;
    Imap::login(node.port("imaps"), &node.ca(), "anna@example.test", PASSWORD)?;
    log_marker(&node, "marker.zip")?;
    assert_eq!(markers(&node, &[])?.len(), 1);
    Ok(())
}

#[test]
fn support_bundle_contains_no_secrets_and_no_mail() -> Result<()> {
    const BIND_PASSWORD: &str = "canary-Bind-Secret-4471";
    const WRONG_PASSWORD: &str = "canary-Login-Secret-9982";
    const FORMER_KEY: &str = "canary0former0dnsbl0key0abc";
    const KEY: &str = "canarykey";
    let node = TestNode::start()?;
    let message = "From: sender@example.org\r\nSubject: canary-subject\r\n\r\ncanary-body\r\n";
    let reply = Smtp::connect(node.port("smtp"))?.deliver("anna@example.test", message)?;
    assert!(reply.starts_with("250"), "{reply}");
    Imap::login(node.port("imaps"), &node.ca(), "anna@example.test", PASSWORD)?;
    assert!(Imap::login(node.port("imaps"), &node.ca(), "bob", WRONG_PASSWORD).is_err());
    let source = node.scratch().join("source.toml");
    let definition = format!(
        "name = 'AD'\ndirectory_domain = 'ad.example.test'\ncontrollers = ['127.0.0.1:9']\n\
         bind_name = 'reader@ad.example.test'\nbind_password = '{BIND_PASSWORD}'\n"
    );
    fs::write(&source, definition)?;
    node.json(["source", "add", source.to_str().unwrap()])?;
    for key in [FORMER_KEY, KEY] {
        let list = format!("{key}.zen.example.test");
        node.json(["setting", "set", "filter.dnsbl", list.as_str()])?;
    }
    // The audit entry, which is also logged, has this text.
    node.json(["alert", "silence", "add", "panic", "--subject", "canary-note", "--for", "1h"])?;

    let file = node.scratch().join("support.zip");
    let command = ["support-bundle", file.to_str().unwrap()];
    node.json(command)?;
    assert_eq!(fs::metadata(&file)?.permissions().mode() & 0o777, 0o600);
    assert!(!node.command(command)?.status.success(), "an existing file was replaced");
    let text = unpack(&file)?;
    let imaps = node.port("imaps").to_string();
    for expected in ["\"version\"", "serving host=", "[redacted].zen.example.test", imaps.as_str()]
    {
        assert!(text.contains(expected), "{expected} is missing from {text}");
    }
    let token = fs::read_to_string(node.data().join("command-line.token"))?;
    for secret in ["canary", PASSWORD, "PRIVATE KEY", "$argon2", token.trim()] {
        assert!(!text.contains(secret), "{secret} is in {text}");
    }
    let audit = node.json(["audit", "support bundle"])?;
    assert_eq!(audit[0]["text"], "downloaded a support bundle");
    Ok(())
}
