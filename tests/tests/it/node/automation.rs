//! Administers a node over HTTPS with an API token.

use std::{fs, process::Command};

use anyhow::{Context, Result};
use posthouse_tests::node::{TestNode, server_binary};

fn add_token(node: &TestNode, name: &str, role: &str) -> Result<String> {
    let created = node.json(["token", "add", name, "--owner", "admin", "--role", role])?;
    Ok(created["token"].as_str().context("no token")?.to_owned())
}

fn url(node: &TestNode) -> String {
    format!("https://localhost:{}", node.port("https").port())
}

/// Runs the command line in the node's scratch folder, without its data directory. Returns the
/// output, or the error text.
fn remote(node: &TestNode, token: &str, arguments: &str) -> Result<Result<String, String>> {
    let mut command = Command::new(server_binary());
    command.env_clear().env("POSTHOUSE_TOKEN", token).current_dir(node.scratch());
    let output = command.args(arguments.split(' ')).output()?;
    Ok(match output.status.success() {
        true => Ok(String::from_utf8(output.stdout)?),
        false => Err(String::from_utf8(output.stderr)?),
    })
}

#[test]
fn remote_command_line_uses_a_token_and_verifies_the_certificate() -> Result<()> {
    let node = TestNode::start()?;
    let token = &*add_token(&node, "remote", "full")?;
    fs::copy(node.ca(), node.scratch().join("ca.pem"))?;
    fs::write(node.scratch().join("token"), format!("{token}\r\n"))?;
    let url = url(&node);
    let server = format!("--server {url} --ca-file ca.pem");

    for (variable, arguments, expected) in [
        (token, "group add remote", "remote"),
        ("", "--token-file token audit", "admin@example.test (API token remote)"),
        (token, "status", "mail.example.test"),
        (token, "token list --json", "\"last_address\""),
        (token, "backup plan list", "(none)"),
    ] {
        let result = remote(&node, variable, &format!("{server} {arguments}"))?;
        assert!(
            result.as_ref().is_ok_and(|text| text.contains(expected)),
            "{arguments}: {result:?}"
        );
    }

    for (variable, arguments, expected) in [
        ("", format!("{server} status"), "POSTHOUSE_TOKEN"),
        ("", format!("{server} --token-file {token} status"), "cannot read --token-file"),
        (token, format!("--server {url} status"), "--ca-file"),
        (token, format!("--server {url} --ca-file token status"), "no certificate"),
        (token, format!("{} status", server.replace("https", "http")), "must be https://"),
        (token, format!("{server} ports"), "only on the node"),
        (token, format!("{server} check"), "only on the node"),
        (token, format!("{server} backup restore file"), "only on the node"),
        (token, format!("{server} token add b --owner admin --role full"), "API token cannot"),
    ] {
        let error = remote(&node, variable, &arguments)?.err().context(expected)?;
        assert!(error.contains(expected) && !error.contains(token), "{expected}: {error}");
    }

    node.json(["token", "revoke", "remote"])?;
    let error = remote(&node, token, &format!("{server} status"))?.err().context("accepted")?;
    assert!(error.contains("has been revoked"), "{error}");
    node.wait_for_log(&["API token rejected"])?;
    assert!(!node.log().contains(token));
    Ok(())
}
