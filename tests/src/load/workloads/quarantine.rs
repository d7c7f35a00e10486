//! Sends messages that are held because of an attachment, and releases every second one.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use super::{
    Client, FinishedRound, Workload,
    client::{ADMIN, cli, items, record, text, texts},
};
use crate::{
    checker::tally::{Outcomes, remaining},
    cluster::{TIMEOUT, TestCluster, wait},
    history::OpOutcome,
    load::{body, deliver},
    netns::Namespace,
};

/// The host from which the messages are sent. Only its mail is filtered as that of a gateway, so the
/// other clients are unaffected.
const GATEWAY_HOST: usize = 4;

struct Quarantine {
    gateway: Namespace,
    held: Outcomes,
    released: Outcomes,
}

pub(super) fn set_up(cluster: &TestCluster, _: &Client) -> Result<Box<dyn Workload>> {
    let hosts = cluster.hosts.as_ref().context("no namespaces")?;
    let gateway = hosts.ip(GATEWAY_HOST).to_string();
    cli(cluster, "setting set attachments.executables hold")?;
    cli(cluster, &format!("setting set smtp.trusted_networks {gateway}"))?;
    for node in cluster.running() {
        wait(TIMEOUT, || {
            let settings = cluster.node(node).json(["setting", "list"])?;
            ensure!(settings.to_string().contains(&gateway), "node {node} lacks the settings");
            Ok(())
        })?;
    }
    let (held, released) = Default::default();
    Ok(Box::new(Quarantine { gateway: hosts.namespace(GATEWAY_HOST), held, released }))
}

fn message_with_executable(id: &str) -> String {
    format!(
        "From: sender@remote.example\r\nSubject: {id}\r\nMessage-ID: <{id}>\r\n\
         Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\n{}\
         --b\r\nContent-Type: application/octet-stream; name=setup.exe\r\n\r\nMZ\r\n--b--",
        body(id)
    )
}

fn list(client: &Client, search: &str) -> Result<Vec<Value>> {
    let list = client.get(ADMIN, &format!("quarantine?limit=1000&search={search}"))?;
    ensure!(list["incomplete"] == false && list["total"] == items(&list)?.len(), "a partial list");
    Ok(items(&list)?.to_vec())
}

fn release(client: &Client, entry: &Value) -> Result<OpOutcome> {
    client.post(ADMIN, &format!("quarantine/{}/release", text(entry, "/id")?), &json!({}))
}

impl Workload for Quarantine {
    fn operate(&mut self, client: &Client, id: &str) -> Result<()> {
        let mut smtp = self.gateway.run(|| client.endpoint()?.smtp(client.timeout))?;
        let (outcome, _) = deliver(&mut smtp, &client.user, &message_with_executable(id));
        record(&mut self.held, id, Ok(outcome))?;
        if self.held.len().is_multiple_of(2) {
            return Ok(());
        }
        let entry = list(client, id)?.into_iter().find(|entry| entry["subject"] == id);
        record(&mut self.released, id, release(client, &entry.context("not listed")?))
    }

    fn check(&mut self, client: &Client, round: &mut FinishedRound<'_>) -> Result<()> {
        let inbox = || client.subjects(&client.user, "INBOX");
        let listed = list(client, &client.address())?;
        let expected = remaining(&self.held, &self.released);
        round.report.tally("quarantine: left on hold", &expected, &texts(&listed, "/subject")?);
        round.report.tally("quarantine: released during faults", &self.released, &inbox()?);
        // An interrupted release can leave a delivered message listed. Repeating the release must
        // not deliver it again.
        for entry in &listed {
            // A node refuses changes if an election takes more than three seconds, as it can with
            // the Raft timeouts of a slow network, which outlast the last fault.
            let outcome = wait(TIMEOUT, || match release(client, entry)? {
                OpOutcome::Temporary(text) if text.contains("read_only") => bail!(text),
                outcome => Ok(outcome),
            })?;
            ensure!(outcome.is_done(), "{entry} cannot be released: {outcome:?}");
        }
        round.cluster.wait_until_delivered()?;
        round.report.tally("quarantine: held and finally released", &self.held, &inbox()?);
        Ok(())
    }
}
