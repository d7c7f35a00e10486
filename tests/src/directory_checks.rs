//! Checks what the users of a mapped directory observe on a node: whether they can log in, who
//! receives a message, and whom they find in the address book.

use std::{
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};

use crate::{
    clients::output_to_string,
    node::{PASSWORD, TestNode},
    wire::{Imap, LineStream, Smtp},
};

/// The documented maximum delay until a change in the directory takes effect.
pub const MAX_SYNC_DELAY: Duration = Duration::from_secs(60);

/// Collects failed checks instead of stopping at the first one, because a lab takes seconds to
/// start and one run should report everything.
#[derive(Debug, Default)]
pub struct SoftAssertions(Vec<String>);

impl SoftAssertions {
    /// Records a failure if `condition` is false.
    pub fn check(&mut self, condition: bool, what: impl FnOnce() -> String) {
        if !condition {
            self.0.push(what());
        }
    }

    /// Adds the failures of another part of the test. A part that returned an error also counts as
    /// a failure.
    pub fn merge(&mut self, part: Result<Self>) {
        match part {
            Ok(part) => self.0.extend(part.0),
            Err(error) => self.0.push(format!("{error:#}")),
        }
    }

    /// Waits up to `time` for `holds` to return true, and records a failure otherwise.
    pub async fn eventually(
        &mut self,
        time: Duration,
        what: &str,
        holds: impl Fn() -> Result<bool>,
    ) -> Result<()> {
        let began = Instant::now();
        while !holds()? {
            if began.elapsed() > time {
                self.0.push(format!("not within {time:?}: {what}"));
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        Ok(())
    }

    /// Returns an error if any check failed.
    pub fn finish(self) -> Result<()> {
        ensure!(self.0.is_empty(), "{}", self.0.join("\n"));
        Ok(())
    }
}

/// Makes the node poll the directory more often, because the test waits for changes.
pub fn shorten_sync_interval(node: &TestNode) -> Result<()> {
    node.json(["setting", "set", "sources.interval_seconds", "5"]).map(drop)
}

/// Logs in to IMAP with a password. If the login fails, returns the failure code as the guide lists
/// it.
pub fn imap_login(node: &TestNode, name: &str, password: &str) -> Result<Result<Imap, String>> {
    let mut imap = Imap(LineStream::tls(node.port("imaps"), &node.ca())?);
    imap.0.line()?;
    let responses =
        imap.command(&format!("LOGIN \"{}\" {password}", name.replace('\\', "\\\\")))?;
    match responses.last() {
        Some(last) if last.starts_with("t OK") => Ok(Ok(imap)),
        Some(last) if last.starts_with("t NO") => Ok(Err(last_failure_code(node)?)),
        _ => bail!("{name}: {responses:?}"),
    }
}

/// Returns the code of the latest authentication failure, as the guide lists it.
pub fn last_failure_code(node: &TestNode) -> Result<String> {
    let all = node.json(["auth", "explain", "last", "--limit", "1"])?;
    let one = &all.get("items").unwrap_or(&all)[0];
    Ok(one["codes"][0].as_str().with_context(|| format!("{all}"))?.to_owned())
}

/// Returns the sorted mailbox addresses and external addresses to which an address resolves.
pub fn recipients(node: &TestNode, address: &str) -> Result<Vec<String>> {
    let response = node.json(["resolve", address])?;
    let targets = response["targets"].as_array().with_context(|| format!("{response}"))?;
    let mut names: Vec<_> = targets
        .iter()
        .map(|target| target["address"].as_str().unwrap_or_default().to_owned())
        .collect();
    names.sort();
    Ok(names)
}

/// Returns the reply to RCPT that an external server receives.
pub fn inbound_rcpt_reply(node: &TestNode, from: &str, to: &str) -> Result<String> {
    rcpt_reply(Smtp::connect(node.port("smtp"))?, from, to)
}

/// Returns the reply to RCPT that an authenticated user receives on submission.
pub fn submission_rcpt_reply(
    node: &TestNode,
    (name, password): (&str, &str),
    from: &str,
    to: &str,
) -> Result<String> {
    let mut smtp = Smtp::greet(LineStream::tls(node.port("submissions"), &node.ca())?)?;
    let plain = STANDARD.encode(format!("\0{name}\0{password}"));
    let reply = smtp.command(&format!("AUTH PLAIN {plain}"))?;
    ensure!(reply.starts_with("235"), "{name}: {reply}");
    rcpt_reply(smtp, from, to)
}

fn rcpt_reply(mut smtp: Smtp, from: &str, to: &str) -> Result<String> {
    let reply = smtp.command(&format!("MAIL FROM:<{from}>"))?;
    ensure!(reply.starts_with("250"), "{reply}");
    smtp.command(&format!("RCPT TO:<{to}>"))
}

/// Searches the address book as the local administrator, and returns the sorted values of
/// `attribute` in the matching entries.
pub fn search_address_book(node: &TestNode, filter: &str, attribute: &str) -> Result<Vec<String>> {
    let mut search = Command::new("ldapsearch");
    search.env("LDAPTLS_CACERT", node.ca()).env("LDAPRC", "none").stdin(Stdio::null());
    search.args(["-LLL", "-x", "-o", "ldif-wrap=no", "-D", "admin@example.test", "-w", PASSWORD]);
    let url = format!("ldaps://{}", node.port("ldaps"));
    let output = search.args(["-H", &url, "-b", "", filter, attribute]).output()?;
    ensure!(output.status.success(), "{filter}: {}", output_to_string(&output));
    let start = format!("{attribute}: ");
    let output_text = String::from_utf8_lossy(&output.stdout).into_owned();
    let mut values: Vec<_> = output_text
        .lines()
        .filter_map(|line| line.strip_prefix(&start))
        .map(str::to_owned)
        .collect();
    values.sort();
    Ok(values)
}
