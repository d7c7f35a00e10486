//! Tests a real node with the third-party ActiveSync client `pyactivesync`, and with the requests
//! that Outlook makes for Internet free/busy.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::run_with_input,
    dav::{DavClient, day, event},
    node::{PASSWORD, TestNode},
};
use tokio::process::Command;

#[tokio::test(flavor = "multi_thread")]
async fn pyactivesync_completes_its_scenario() -> Result<()> {
    let need = concat!(env!("CARGO_MANIFEST_DIR"), "/tools/need-python");
    let installed =
        Command::new(need).args(["pyactivesync", "pyactivesync==0.17.0"]).output().await?;
    ensure!(installed.status.success(), "{installed:?}");
    let node = TestNode::start()?;
    let mut python =
        Command::new(format!("{}/python", String::from_utf8(installed.stdout)?.trim()));
    python.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/activesync_scenario.py"));
    python.args([&format!("localhost:{}", node.port("https").port()), PASSWORD]);
    let output_text = run_with_input(python.env("REQUESTS_CA_BUNDLE", node.ca()), "").await?;
    ensure!(output_text.lines().any(|line| line == "ok"), "{output_text}\n{}", node.log());
    Ok(())
}

/// Returns the path of the free/busy URL, up to the address.
fn free_busy_path(node: &TestNode, options: &[&str]) -> Result<String> {
    let shown = node.json(["outlook", "free-busy-url"].iter().chain(options))?;
    let url = shown["url"].as_str().and_then(|url| url.strip_suffix("%NAME%@%SERVER%.vfb"));
    let (_, token) = url.and_then(|url| url.split_once("/freebusy/")).context("no URL")?;
    Ok(format!("/freebusy/{token}"))
}

#[test]
fn free_busy_url_shows_only_times_and_only_with_the_current_secret() -> Result<()> {
    let node = TestNode::start()?;
    let (mut client, date) = (DavClient::new(&node, Vec::new(), "anna")?, day(3));
    let lines = format!("DTSTART:{date}T090000Z\r\nDTEND:{date}T103000Z\r\nSUMMARY:Dentist");
    client.put("dentist", &event("dentist", &lines))?;
    client.user.clear();
    let get = |path: &str, name: &str| -> Result<(u16, String)> {
        let response = client.send("GET", &format!("{path}{name}@example.test.vfb"), &[], "")?;
        Ok((response.status, response.text))
    };
    let refused = (404, String::new());
    ensure!(node.json(["outlook", "free-busy-url"])?["url"].is_null());
    node.json(["setting", "set", "calendar.publish_free_busy", "true"])?;
    let first = free_busy_path(&node, &[])?;

    let (status, text) = get(&first, "Anna")?;
    assert_eq!(status, 200);
    assert!(text.contains(&format!("FREEBUSY:{date}T090000Z/{date}T103000Z\r\n")), "{text}");
    assert!(!text.to_lowercase().contains("dentist"), "{text}");
    assert!(get(&first, "bob")?.1.contains("BEGIN:VFREEBUSY"));
    node.json(["user", "disable", "bob"])?;
    for (path, name) in [(&*first, "bob"), (&first, "nobody"), ("/freebusy/guessed/", "anna")] {
        assert_eq!(get(path, name)?, refused, "{path}{name}");
    }

    let second = free_busy_path(&node, &["--regenerate"])?;
    assert_eq!(get(&first, "anna")?, refused);
    assert_eq!(get(&second, "anna")?.0, 200);
    node.json(["outlook", "policy", &node.scratch().display().to_string()])?;
    let registry = std::fs::read(node.scratch().join("posthouse-outlook.reg"))?;
    ensure!(String::from_utf8_lossy(&registry).replace('\0', "").contains(&second));
    ensure!(node.scratch().join("posthouse-outlook.prf").exists());

    node.json(["setting", "set", "calendar.publish_free_busy", "false"])?;
    assert_eq!(get(&second, "anna")?, refused);
    ensure!(!node.log().contains("/freebusy/"), "the secret is in the log");
    Ok(())
}
