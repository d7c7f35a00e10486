//! Collects mail from a mock provider through varying nodes. A node acknowledges a message by
//! deleting it at the provider.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{
    Client, FinishedRound, Workload,
    client::{ADMIN, cli, text},
    pop3_server::Pop3Server,
};
use crate::{
    checker::tally::Outcomes,
    cluster::{TIMEOUT, TestCluster, wait},
    history::OpOutcome,
    node::PASSWORD,
};

/// The host number of this process on the nodes' network.
const PROVIDER_HOST: usize = 254;

struct Collection {
    provider: Pop3Server,
    account: String,
    offered: Vec<String>,
}

pub(super) fn set_up(cluster: &TestCluster, client: &Client) -> Result<Box<dyn Workload>> {
    let hosts = cluster.hosts.as_ref().context("no namespaces")?;
    let provider = Pop3Server::start(hosts.ip(PROVIDER_HOST))?;
    let password = cluster.node(1).scratch().join("provider-password");
    fs::write(&password, PASSWORD)?;
    let (server, user, address) = (provider.address, &client.user, client.address());
    let command = format!(
        "collection add {server} {user} --tls none --sender-hop 0 --deliver-to {address} \
         --password-file {}",
        password.display()
    );
    let account = text(&cli(cluster, &command)?, "/id")?;
    Ok(Box::new(Collection { provider, account, offered: Vec::new() }))
}

impl Collection {
    fn collect(&self, client: &Client) -> Result<()> {
        let request = format!("POST /api/v1/collection/{}/run", self.account);
        let run = client.json(ADMIN, &request, &Value::Null)?;
        ensure!(self.provider.mailbox.lock().is_empty(), "messages remain at the provider: {run}");
        Ok(())
    }

    fn tally(&self, name: &str, client: &Client, round: &mut FinishedRound<'_>) -> Result<()> {
        let left = self.provider.mailbox.lock().clone();
        let outcome = |id: &String| {
            let unknown = || OpOutcome::Unknown("still at the provider".to_owned());
            (id.clone(), if left.contains(id) { unknown() } else { OpOutcome::Done })
        };
        let outcomes: Outcomes = self.offered.iter().map(outcome).collect();
        round.cluster.wait_until_delivered()?;
        // Collected mail passes the spam filter.
        let subjects = |folder| client.subjects(&client.user, folder);
        round.report.tally(name, &outcomes, &[subjects("INBOX")?, subjects("Junk")?].concat());
        Ok(())
    }
}

impl Workload for Collection {
    fn operate(&mut self, client: &Client, id: &str) -> Result<()> {
        self.offered.push(id.to_owned());
        self.provider.mailbox.lock().insert(id.to_owned());
        self.collect(client)
    }

    fn check(&mut self, client: &Client, round: &mut FinishedRound<'_>) -> Result<()> {
        self.tally("collection: deleted at the provider", client, round)?;
        wait(TIMEOUT, || self.collect(client))?;
        self.tally("collection: messages after a final run", client, round)?;
        cli(round.cluster, &format!("collection remove {}", client.user)).map(drop)
    }
}
