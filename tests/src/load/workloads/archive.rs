//! Checks that the archive has one copy of every message that was accepted by SMTP, including those
//! of the main load.

use anyhow::Result;

use super::{
    Client, FinishedRound, Workload,
    client::{cli, record, texts},
};
use crate::{
    checker::tally::Outcomes,
    cluster::{TIMEOUT, TestCluster, wait},
    history::Op,
    load::{deliver, message},
};

#[derive(Default)]
struct Archive {
    sent: Outcomes,
}

pub(super) fn set_up(cluster: &TestCluster, client: &Client) -> Result<Box<dyn Workload>> {
    cli(cluster, "archive on")?;
    cli(cluster, &format!("archive grant {}", client.user))?;
    // A node that knows of the permission also knows that the archive is on.
    for node in cluster.running() {
        let search = ["archive", "search", "--limit", "1", "--by", &client.user];
        wait(TIMEOUT, || cluster.node(node).json(search))?;
    }
    Ok(Box::<Archive>::default())
}

impl Workload for Archive {
    fn operate(&mut self, client: &Client, id: &str) -> Result<()> {
        let mut smtp = client.endpoint()?.smtp(client.timeout)?;
        record(&mut self.sent, id, Ok(deliver(&mut smtp, &client.user, &message(id)).0))
    }

    fn check(&mut self, client: &Client, round: &mut FinishedRound<'_>) -> Result<()> {
        for record in round.history {
            if let Op::Deliver { id, .. } = &record.op {
                self.sent.insert(id.clone(), record.outcome.clone());
            }
        }
        // A search by time would miss the messages that were archived while a clock was wrong.
        let all = client.all_pages(&client.user, "archive/messages?limit=200", "from")?;
        let mut archived = texts(&all, "/subject")?;
        archived.retain(|id| self.sent.contains_key(id));
        round.report.tally("archive: messages", &self.sent, &archived);
        Ok(())
    }
}
