//! Appends messages and requests backups. Every complete restore point must verify, and contain the
//! messages that were acknowledged before it was requested.

use std::{
    collections::BTreeMap,
    fs,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{
    Client, FinishedRound, Workload,
    client::{ADMIN, cli, items, record, text, texts},
};
use crate::{
    checker::tally::Outcomes,
    cluster::{TIMEOUT, TestCluster, wait},
    history::OpOutcome,
    load::{append, message},
    node::PASSWORD,
    wire::Imap,
};

/// The minimum time between two successful backups. The check reads every restore point in full.
const INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Backup {
    /// The job's path in the API.
    plan: String,
    /// The newest restore point of earlier rounds.
    checked: u64,
    imap: Option<Imap>,
    appended: Outcomes,
    requested_at: Option<Instant>,
    /// The newest restore point and the appended messages at the time of the pending request.
    pending: Option<(u64, Outcomes)>,
    /// The restore points that were reported as successful, with the messages that preceded them.
    reported: BTreeMap<u64, Outcomes>,
}

/// Returns the path of a file that all nodes can access.
fn path(cluster: &TestCluster, name: &str) -> String {
    cluster.node(1).scratch().join(name).display().to_string()
}

fn newest_point(plan: &Value) -> u64 {
    plan["last_good"]["id"].as_u64().unwrap_or(0)
}

pub(super) fn set_up(cluster: &TestCluster, client: &Client) -> Result<Box<dyn Workload>> {
    // All rounds share one job, so that the backups are incremental.
    if items(&client.get(ADMIN, "backup-plans")?)?.is_empty() {
        let (folder, passphrase) = (path(cluster, "backups"), path(cluster, "passphrase"));
        fs::create_dir(&folder)?;
        fs::write(&passphrase, PASSWORD)?;
        let options = format!("--to {folder} --passphrase-file {passphrase} --rehearsal-days 0");
        cli(cluster, &format!("backup plan add faults {options}"))?;
    }
    let plan = &client.get(ADMIN, "backup-plans")?["items"][0];
    let (plan, checked) = (format!("backup-plans/{}", text(plan, "/id")?), newest_point(plan));
    Ok(Box::new(Backup { plan, checked, ..Backup::default() }))
}

impl Backup {
    fn request(&mut self, client: &Client) -> Result<()> {
        let plan = client.json(ADMIN, &format!("POST /api/v1/{}/runs", self.plan), &Value::Null)?;
        self.pending = Some((newest_point(&plan), self.appended.clone()));
        self.requested_at = Some(Instant::now());
        Ok(())
    }

    /// Records the result of the pending request, or fails if it is still pending. Only a run that
    /// began after a request completes it, so no wall clock is needed to order them.
    fn poll(&mut self, client: &Client) -> Result<()> {
        let plan = client.get(ADMIN, &self.plan)?;
        ensure!(plan["asked"].as_array().is_some_and(Vec::is_empty), "the backup has not ended");
        let point = newest_point(&plan);
        let Some((before, appended)) = self.pending.take() else { return Ok(()) };
        // A lagging node reports a restore point that is older than the request.
        if point > before && plan["last"]["point"]["id"] == point {
            self.reported.insert(point, appended);
        } else {
            println!("  no complete backup: {}", plan["last"]);
            self.requested_at = None;
        }
        Ok(())
    }

    fn subjects(&self, client: &Client, point: u64) -> Result<Vec<String>> {
        let path = format!("{}/points/{point}/mailboxes", self.plan);
        let found = client.get(ADMIN, &format!("{path}?search={}", client.address()))?;
        let Some(mailbox) = items(&found)?.first() else { return Ok(Vec::new()) };
        let path = format!("{path}/{}/items?limit=1000", text(mailbox, "/id")?);
        let list = client.get(ADMIN, &path)?;
        ensure!(list["total"] == items(&list)?.len(), "a partial list");
        texts(items(&list)?, "/item/subject")
    }
}

/// Exports a restore point and verifies the file. A restore test needs more free space than the
/// nodes' disks have.
fn verify(cluster: &TestCluster, point: u64) -> Result<()> {
    let file = path(cluster, &format!("point-{point}"));
    let arguments = format!("{file} --passphrase-file {}", path(cluster, "passphrase"));
    cli(cluster, &format!("backup create {arguments} --point {point}"))?;
    cli(cluster, &format!("backup check {arguments}"))?;
    Ok(fs::remove_file(file)?)
}

impl Workload for Backup {
    fn operate(&mut self, client: &Client, id: &str) -> Result<()> {
        let append = |imap: &mut Imap| record(&mut self.appended, id, append(imap, &message(id)));
        client.with_imap(&mut self.imap, append)?;
        if self.pending.is_some() {
            self.poll(client)?;
        } else if self.requested_at.is_none_or(|at| at.elapsed() >= INTERVAL) {
            self.request(client)?;
        }
        Ok(())
    }

    fn check(&mut self, client: &Client, round: &mut FinishedRound<'_>) -> Result<()> {
        wait(TIMEOUT * 2, || self.poll(client))?;
        let mut complete: Outcomes =
            self.reported.keys().map(|point| (point.to_string(), OpOutcome::Done)).collect();
        let (list, mut verified) =
            (client.get(ADMIN, &format!("{}/points", self.plan))?, Vec::new());
        for listed in items(&list)?.iter().filter(|listed| listed["complete"] == true) {
            let point = listed["id"].as_u64().context("no id")?;
            if point <= self.checked {
                continue;
            }
            complete.insert(point.to_string(), OpOutcome::Done);
            if let Err(error) = verify(round.cluster, point) {
                println!("  restore point {point} does not verify: {error:#}");
                continue;
            }
            verified.push(point.to_string());
            // Later messages may be in the restore point, but need not be.
            let later = |id: &String| (id.clone(), OpOutcome::Unknown(String::new()));
            let mut expected: Outcomes = self.appended.keys().map(later).collect();
            if let Some((_, earlier)) = self.reported.range(..=point).next_back() {
                expected.extend(earlier.clone());
            }
            let found = self.subjects(client, point)?;
            round.report.tally("backup: messages in restore points", &expected, &found);
        }
        round.report.tally("backup: verified restore points", &complete, &verified);
        Ok(())
    }
}
