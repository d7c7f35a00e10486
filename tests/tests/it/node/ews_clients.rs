//! Tests a real node with the EWS gateway DavMail and the library `exchangelib`.

use std::path::Path;

use anyhow::Result;
use posthouse_tests::{
    clients::{installed, run_scenario, scenario_command},
    node::{PASSWORD, TestNode},
};

#[test]
fn davmail_serves_the_same_data_as_imap_and_dav() -> Result<()> {
    let jar = installed("need-davmail", &[])?;
    let node = TestNode::start()?;
    let mut python = scenario_command(&node, Path::new("/usr/bin/python3"));
    python.arg("davmail_scenario.py").arg(jar).arg(node.scratch()).arg(node.ca());
    python.args(["https", "imaps"].map(|name| node.port(name).port().to_string())).arg(PASSWORD);
    run_scenario(&node, &mut python)
}

#[test]
fn exchangelib_completes_its_scenario() -> Result<()> {
    let programs = installed("need-python", &["exchangelib", "exchangelib==5.6.0"])?;
    let node = TestNode::start()?;
    let url = format!("https://localhost:{}/EWS/Exchange.asmx", node.port("https").port());
    let mut python = scenario_command(&node, &programs.join("python"));
    python.args(["exchangelib_scenario.py", &url, PASSWORD]).env("REQUESTS_CA_BUNDLE", node.ca());
    run_scenario(&node, &mut python)
}
