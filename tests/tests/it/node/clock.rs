//! Tests expiry and certificates on a real node whose wall clock is wrong.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
    time::UNIX_EPOCH,
};

use anyhow::{Context, Result, ensure};
use posthouse_directory::DocumentSpace;
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    nemesis::faketime_wrapper,
    node::{NodeOptions, PASSWORD, TestNode},
    wire::{Imap, Smtp},
};
use serde_json::Value;
use tempfile::NamedTempFile;

use crate::cluster::{queue_hold::rejecting_server, user_data::client::Client};

const DAY: i64 = 86_400;
const PAUSED: &str = "xpiry is paused";

/// A node whose clock is offset by a number of days.
pub(crate) struct SkewedNode {
    pub(crate) node: TestNode,
    offset: NamedTempFile,
}

impl SkewedNode {
    pub(crate) fn install(days: i64) -> Result<Self> {
        let offset = NamedTempFile::new()?;
        fs::write(&offset, format!("{days:+}d"))?;
        let mut wrapper = faketime_wrapper(offset.path());
        wrapper.push("NO_FAKE_STAT=1".into());
        Ok(Self {
            node: TestNode::with(NodeOptions { wrapper, ..NodeOptions::default() })?,
            offset,
        })
    }

    /// Sets the clock, and waits until the running node shows it.
    pub(crate) fn jump(&self, days: i64) -> Result<()> {
        fs::write(&self.offset, format!("{days:+}d"))?;
        wait(TIMEOUT, || check_date(&self.cli("status")?["now"], days))
    }

    fn restart(&mut self, days: i64) -> Result<()> {
        self.node.stop()?;
        fs::write(&self.offset, format!("{days:+}d"))?;
        self.node.spawn()
    }

    /// Runs a command. It waits, because the CLI cannot connect while the certificate is replaced.
    pub(crate) fn cli(&self, line: &str) -> Result<Value> {
        wait(TIMEOUT, || self.node.json(line.split(' ')))
    }

    fn reports(&self, text: &str) -> Result<bool> {
        Ok(self.cli("status")?["problems"].to_string().contains(text))
    }

    fn enable_archive(&self) -> Result<()> {
        let commands = ["archive on", "archive grant chen", "archive keep 30"];
        commands.into_iter().try_for_each(|line| self.cli(line).map(drop))
    }

    fn archived(&self) -> Result<Vec<Value>> {
        let found = self.cli("archive search --by chen")?;
        let items = found["items"].as_array().context("no items")?.iter();
        Ok(items.filter(|item| item["author"] == "eve@remote.example").cloned().collect())
    }

    /// Delivers a message to Anna, and waits until message tracking has it.
    fn deliver(&self, subject: &str) -> Result<()> {
        let text = format!("From: eve@remote.example\r\nSubject: {subject}\r\n\r\nText");
        let reply = Smtp::connect(self.node.port("smtp"))?.deliver("anna@example.test", &text)?;
        ensure!(reply.starts_with("250"), "{reply}");
        wait(TIMEOUT, || self.check_tracked(subject))
    }

    fn check_tracked(&self, subject: &str) -> Result<()> {
        let found = self.cli("message anna@example.test")?.to_string();
        ensure!(found.contains(subject), "{subject} is not tracked: {found}");
        Ok(())
    }

    /// Waits until a client that trusts `ca` accepts the certificate in `days` days.
    fn wait_until_trusted(&self, ca: &Path, days: i64) -> Result<()> {
        wait(TIMEOUT, || {
            let output = Command::new("openssl")
                .args(["s_client", "-verify_return_error", "-attime", &unix_time(days).to_string()])
                .args(["-connect", &self.node.port("imaps").to_string(), "-CAfile"])
                .arg(ca)
                .stdin(Stdio::null())
                .output()?;
            ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            Ok(())
        })
    }
}

impl Drop for SkewedNode {
    fn drop(&mut self) {
        // libfaketime leaves files in /dev/shm if its process is killed.
        let _ = self.node.stop();
    }
}

fn unix_time(days: i64) -> i64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs() as i64 + days * DAY
}

/// Checks that a time in milliseconds is about `days` days from now.
fn check_date(millis: &Value, days: i64) -> Result<()> {
    let error = millis.as_i64().context("no time")? / 1000 - unix_time(days);
    ensure!(error.abs() < DAY / 2, "the date is off by {} days", error / DAY);
    Ok(())
}

#[test]
fn wrong_clock_erases_nothing() -> Result<()> {
    let mut server = SkewedNode::install(0)?;
    server.enable_archive()?;
    server.deliver("quince")?;
    server.restart(4000)?;
    server.deliver("medlar")?;
    server.check_tracked("quince")?;
    ensure!(server.reports(PAUSED)?);
    let refusal = server.node.json(["retention", "run"]).unwrap_err().to_string();
    ensure!(refusal.contains(PAUSED), "{refusal}");
    server.jump(0)?;
    ensure!(!server.reports(PAUSED)?);
    assert_eq!(server.archived()?.len(), 2);
    Ok(())
}

#[test]
fn wrong_clock_backdates_no_record() -> Result<()> {
    let server = SkewedNode::install(0)?;
    server.enable_archive()?;
    let mut imap = Imap::login(server.node.port("imaps"), &server.node.ca(), "anna", PASSWORD)?;
    server.jump(-4000)?;
    server.deliver("quince")?;
    for command in
        ["APPEND Trash (\\Deleted) {14+}\r\nSubject: x\r\n\r\n", "SELECT Trash", "EXPUNGE"]
    {
        imap.ok(command)?;
    }
    check_date(&server.archived()?[0]["at"], 0)?;
    check_date(&server.cli("recoverable-items list anna")?["items"][0]["deleted"], 0)?;
    ensure!(server.reports(PAUSED)?);
    let refusal = server.node.json(["clock", "confirm", "--yes"]).unwrap_err().to_string();
    ensure!(refusal.contains("correct the clock"), "{refusal}");
    Ok(())
}

#[test]
fn expiry_resumes_after_a_late_restore_is_confirmed() -> Result<()> {
    let mut server = SkewedNode::install(0)?;
    server.enable_archive()?;
    server.deliver("quince")?;
    let folder = server.node.scratch().display().to_string();
    fs::write(format!("{folder}/passphrase"), PASSWORD)?;
    let backup = format!("{folder}/backup --passphrase-file {folder}/passphrase");
    server.cli(&format!("backup create {backup}"))?;
    server.node.stop()?;
    server.node.wipe_data()?;
    server.cli(&format!("backup restore {backup}"))?;
    fs::write(&server.offset, "+60d")?;
    server.node.spawn()?;
    server.deliver("medlar")?;
    ensure!(server.reports(PAUSED)?);
    assert_eq!(server.archived()?.len(), 2);

    server.cli("backup take-over --yes --force")?;
    server.restart(60)?;
    assert_eq!(server.cli("clock confirm --yes")?["paused"], false);
    wait(TIMEOUT, || {
        let left = server.archived()?;
        ensure!(left.len() == 1 && left[0]["subject"] == "medlar", "{left:?}");
        Ok(())
    })?;
    server.restart(60)?;
    ensure!(!server.reports(PAUSED)?);
    Ok(())
}

#[test]
fn certificate_from_the_future_is_replaced_when_the_clock_is_corrected() -> Result<()> {
    let mut server = SkewedNode::install(0)?;
    server.restart(400)?;
    server.wait_until_trusted(&server.node.ca(), 400)?;
    server.jump(0)?;
    server.wait_until_trusted(&server.node.ca(), 0)
}

#[test]
fn installation_under_a_wrong_clock_gets_valid_certificates() -> Result<()> {
    for days in [4000, -4000] {
        let server = SkewedNode::install(days)?;
        server.jump(0)?;
        ensure!(server.reports(PAUSED)?, "{days}");
        server.cli("clock confirm --yes")?;
        server.wait_until_trusted(&server.node.ca(), 0)?;
    }
    Ok(())
}

#[test]
fn mail_flows_on_time_while_the_guarded_time_is_ahead() -> Result<()> {
    let mut server = SkewedNode::install(400)?;
    server.enable_archive()?;
    server.cli("clock confirm --yes")?;
    server.restart(0)?;
    ensure!(server.reports(PAUSED)?);
    server.cli(&format!("relay set {} --tls none", rejecting_server()?))?;
    server.cli("setting set smtp.relay_networks 127.0.0.1")?;
    let node = &server.node;
    let relay =
        || Smtp::connect(node.port("smtp"))?.deliver("a@partner.test", "Subject: x\r\n\r\nx");
    let wait_for_attempts = |count: u32| {
        let line = format!("posthouse_smtp_dsn_total{{kind=\"failure\"}} {count}");
        wait(TIMEOUT, || node.get("/metrics")?.contains(&line).then_some(()).context("not relayed"))
    };
    relay()?;
    wait_for_attempts(1)?;
    server.cli("schedule set never 1999-12-31")?;
    server.cli("queue window never")?;
    relay()?;
    server.cli("queue flush")?;
    wait_for_attempts(2)?;

    let anna = Client::new(node, "anna", "example.test")?;
    let bob = Client::new(node, "bob", "example.test")?;
    anna.schedule("anna", "Tomorrow", 86_400)?;
    anna.schedule("anna", "Soon", 1)?;
    let inbox = wait(TIMEOUT, || {
        let inbox = bob.imap(&["EXAMINE INBOX", "UID FETCH 1:* BODY.PEEK[]"])?;
        inbox.contains("Subject: Soon").then_some(inbox).context("not delivered")
    })?;
    ensure!(!inbox.contains("Tomorrow"), "{inbox}");

    server.cli("clock confirm --yes")?;
    server.deliver("quince")?;
    check_date(&server.archived()?[0]["at"], 0)
}

#[test]
fn first_start_after_an_update_pauses_expiry_only_under_a_wrong_clock() -> Result<()> {
    for (days, is_paused) in [(0, false), (400, true)] {
        // The last audit entry is 100 days old, but the file system dates the shutdown today.
        let mut server = SkewedNode::install(-100)?;
        server.node.stop()?;
        server.node.delete_documents(DocumentSpace::GuardedTime)?;
        fs::write(&server.offset, format!("{days:+}d"))?;
        server.node.spawn()?;
        assert_eq!(server.reports(PAUSED)?, is_paused, "{days}");
    }
    Ok(())
}

#[test]
fn ca_is_renewed_for_clients_with_the_old_or_the_new_certificate() -> Result<()> {
    let server = SkewedNode::install(0)?;
    let old_ca = server.node.scratch().join("old-ca.pem");
    fs::copy(server.node.ca(), &old_ca)?;
    let wait_for_finding = |text: &str| {
        wait(TIMEOUT, || {
            ensure!(server.reports(text)?, "no finding says: {text}");
            Ok(())
        })
    };
    server.jump(3500)?;
    wait_for_finding("built-in CA is valid only until")?;
    server.cli("clock confirm --yes")?;
    wait_for_finding("built-in CA was renewed")?;
    server.wait_until_trusted(&server.node.ca(), 3700)?;
    server.wait_until_trusted(&old_ca, 3500)
}

#[test]
fn each_certificate_reset_issues_a_new_certificate() -> Result<()> {
    let server = SkewedNode::install(0)?;
    // The first reload adds names to the certificate, which must not count as a reset.
    server.cli("setting set tls.names imap.example.test")?;
    server.node.wait_for_log(&["certificate reloaded"])?;
    let path = server.node.data().join("tls/cert.pem");
    for _ in 0..2 {
        let before = fs::read(&path)?;
        server.cli("certificate reset")?;
        wait(TIMEOUT, || {
            ensure!(fs::read(&path)? != before, "the certificate is unchanged");
            Ok(())
        })?;
    }
    server.wait_until_trusted(&server.node.ca(), 0)
}
