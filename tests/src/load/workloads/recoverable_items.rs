//! Appends and expunges messages by IMAP, and recovers every second one.

use anyhow::{Context, Result, bail};
use serde_json::json;

use super::{
    Client, FinishedRound, Workload,
    client::{items, record, texts},
};
use crate::{
    checker::tally::{Outcomes, remaining},
    cluster::TestCluster,
    history::OpOutcome,
    load::{mailbox, message},
    wire::Imap,
};

#[derive(Default)]
struct RecoverableItems {
    imap: Option<Imap>,
    appended: Outcomes,
    deleted: Outcomes,
    recovered: Outcomes,
}

pub(super) fn set_up(_: &TestCluster, _: &Client) -> Result<Box<dyn Workload>> {
    Ok(Box::<RecoverableItems>::default())
}

impl Workload for RecoverableItems {
    fn operate(&mut self, client: &Client, id: &str) -> Result<()> {
        client.with_imap(&mut self.imap, |imap| {
            record(&mut self.appended, id, mailbox::append(imap, &message(id)))?;
            let Some(OpOutcome::Placed(_, uid)) = self.appended.get(id) else { bail!("no UID") };
            imap.ok("SELECT INBOX")?;
            record(&mut self.deleted, id, mailbox::expunge(imap, *uid))
        })?;
        if self.deleted.len().is_multiple_of(2) {
            return Ok(());
        }
        let found = client.get(&client.user, &format!("session/recoverable-items?search={id}"))?;
        let item = items(&found)?.iter().find(|item| item["subject"] == id);
        let request = json!({"items": [item.context("not listed")?["id"]]});
        record(
            &mut self.recovered,
            id,
            client.post(&client.user, "session/recoverable-items/recover", &request),
        )
    }

    fn check(&mut self, client: &Client, round: &mut FinishedRound<'_>) -> Result<()> {
        let listed =
            client.all_pages(&client.user, "session/recoverable-items?limit=200", "after")?;
        let listed = texts(&listed, "/subject")?;
        let mut inbox = client.subjects(&client.user, "INBOX")?;
        let both = [&inbox[..], &listed].concat();
        round.report.tally("recoverable items: messages", &self.appended, &both);
        let expected = remaining(&self.deleted, &self.recovered);
        round.report.tally("recoverable items: left deleted", &expected, &listed);
        inbox.retain(|id| self.recovered.contains_key(id));
        round.report.tally("recoverable items: recovered", &self.recovered, &inbox);
        Ok(())
    }
}
