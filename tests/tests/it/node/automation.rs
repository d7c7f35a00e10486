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

mod powershell {
    use posthouse_tests::{
        clients::{powershell_command, run_scenario},
        node::PASSWORD,
    };

    use super::*;

    const MANUAL: &str = include_str!("../../../../docs/guide/automation.md");

    /// Returns the manual's PowerShell blocks as one script for the node.
    fn examples(node: &TestNode) -> String {
        let blocks = MANUAL.split("```powershell").skip(1);
        let script: String = blocks.filter_map(|block| block.split("```").next()).collect();
        script
            .replace("https://mail.example.com", &url(node))
            .replace("example.com", "example.test")
    }

    #[test]
    fn examples_in_the_manual_work() -> Result<()> {
        let node = TestNode::start()?;
        let folder = node.scratch();
        fs::write(folder.join("examples.ps1"), examples(&node))?;
        let users = format!("Name,FullName,Password\njorg,Jörg Weiß,{PASSWORD}\n");
        fs::write(folder.join("new-users.csv"), users)?;
        let mut powershell = powershell_command(&node, "examples.ps1")?;
        powershell.env("POSTHOUSE_TOKEN", add_token(&node, "scripts", "own_domain")?);
        run_scenario(&node, powershell.current_dir(folder))?;

        assert!(node.json(["group", "show", "team"])?["members"].to_string().contains("jorg"));
        assert_eq!(node.json(["user", "show", "anna"])?["quota_bytes"], 5_u64 << 30);
        assert_eq!(node.json(["user", "show", "bob"])?["enabled"], false);
        let report = fs::read_to_string(folder.join("mailboxes.csv"))?;
        assert!(report.contains(r#""jorg@example.test","Jörg Weiß","True""#), "{report}");
        Ok(())
    }
}
