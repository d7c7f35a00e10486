//! Tests a real node with `ews-javascript-api`, a port of Microsoft's EWS Managed API.

use std::process::Command;

use anyhow::{Result, ensure};
use posthouse_tests::{
    node::{PASSWORD, TestNode},
    npm,
};

#[test]
fn ews_javascript_api_completes_its_scenario() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["resource", "add", "pine", "--address", "pine", "--display-name", "Pine room"])?;
    for command in [
        "shared-mailbox add desk anna",
        "public-folder add News",
        "folder share public-folders News anna --access write",
    ] {
        node.json(command.split(' '))?;
    }
    let url = format!("https://localhost:{}/EWS/Exchange.asmx", node.port("https").port());
    let mut command = Command::new("timeout");
    command.args(["300", "node", "--test-reporter=spec", "ews-library.js"]);
    command.current_dir(npm::folder()).env("EWS_URL", url).env("PASSWORD", PASSWORD);
    // The library uses the time zone and the proxy of its environment.
    command.env("TZ", "UTC").env("no_proxy", "*").env("NODE_EXTRA_CA_CERTS", node.ca());
    let output = command.output()?;
    let log = [output.stdout, output.stderr].concat();
    ensure!(output.status.success(), "{}\n{}", String::from_utf8_lossy(&log), node.log());
    Ok(())
}
