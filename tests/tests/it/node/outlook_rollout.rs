//! Tests the logon script for Outlook with a real node and stand-ins for Windows and Outlook.

use std::{fs::File, process::Command};

use anyhow::Result;
use posthouse_tests::{clients::powershell_command, node::TestNode};
use zip::ZipArchive;

/// Unpacks the node's package for Outlook, and prepares a scenario whose first argument is its folder.
pub(crate) fn scenario(node: &TestNode, file: &str) -> Result<Command> {
    let archive = node.scratch().join("package.zip");
    node.json(["outlook", "package", &archive.display().to_string()])?;
    let package = node.scratch().join("package");
    ZipArchive::new(File::open(archive)?)?.extract(&package)?;

    let mut powershell = powershell_command(node, file)?;
    powershell.arg(package);
    Ok(powershell)
}

mod powershell {
    use anyhow::Result;
    use posthouse_tests::{
        clients::run_scenario,
        node::{PASSWORD, TestNode, server_binary},
    };

    #[test]
    fn logon_script_connects_all_collections_and_empties_none() -> Result<()> {
        let node = TestNode::start()?;
        let url = format!("https://localhost:{}", node.port("https").port());
        node.json(["setting", "set", "http.public_url", &url])?;
        node.json(["setting", "set", "calendar.publish_free_busy", "true"])?;
        let mut powershell = super::scenario(&node, "outlook_rollout_scenario.ps1")?;
        run_scenario(&node, powershell.arg(server_binary()).arg(node.data()).arg(PASSWORD))
    }
}
