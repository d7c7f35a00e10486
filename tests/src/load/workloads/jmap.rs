//! Creates drafts by JMAP and submits them to their author.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::{
    Client, FinishedRound, Workload,
    client::{record, text},
};
use crate::{checker::tally::Outcomes, cluster::TestCluster, history::OpOutcome, load::body};

#[derive(Default)]
struct Jmap {
    account: String,
    drafts: String,
    identity: String,
    created: Outcomes,
    submitted: Outcomes,
}

pub(super) fn set_up(_: &TestCluster, client: &Client) -> Result<Box<dyn Workload>> {
    let session = client.json(&client.user, "GET /jmap/session", &Value::Null)?;
    let account = text(&session, "/primaryAccounts/urn:ietf:params:jmap:mail")?;
    let mut jmap = Jmap { account, ..Jmap::default() };
    let drafts = jmap.call(client, "Mailbox/query", json!({"filter": {"role": "drafts"}}))?;
    jmap.drafts = text(&drafts, "/ids/0")?;
    jmap.identity = text(&jmap.call(client, "Identity/get", json!({}))?, "/list/0/id")?;
    Ok(Box::new(jmap))
}

impl Jmap {
    fn call(&self, client: &Client, method: &str, mut arguments: Value) -> Result<Value> {
        arguments["accountId"] = self.account.clone().into();
        let using = ["core", "mail", "submission"].map(|one| format!("urn:ietf:params:jmap:{one}"));
        let request = json!({"using": using, "methodCalls": [[method, arguments, "0"]]});
        let response = client.json(&client.user, "POST /jmap/api", &request)?;
        response.pointer("/methodResponses/0/1").cloned().context("no method response")
    }

    /// Creates an object and returns its id.
    fn create(&self, client: &Client, method: &str, object: &Value) -> Result<String> {
        text(&self.call(client, method, json!({"create": {"new": object}}))?, "/created/new/id")
    }
}

impl Workload for Jmap {
    fn operate(&mut self, client: &Client, id: &str) -> Result<()> {
        let own = json!([{"email": client.address()}]);
        let draft = json!({
            "mailboxIds": {&self.drafts: true}, "from": own, "to": own, "subject": id,
            "textBody": [{"partId": "1", "type": "text/plain"}],
            "bodyValues": {"1": {"value": body(id)}},
        });
        let created = self.create(client, "Email/set", &draft);
        let submission = json!({"emailId": created.as_ref().ok(), "identityId": self.identity});
        record(&mut self.created, id, created.map(|_| OpOutcome::Done))?;
        let submitted = self.create(client, "EmailSubmission/set", &submission);
        record(&mut self.submitted, id, submitted.map(|_| OpOutcome::Done))
    }

    fn check(&mut self, client: &Client, round: &mut FinishedRound<'_>) -> Result<()> {
        let subjects = |folder| client.subjects(&client.user, folder);
        round.report.tally("JMAP: drafts", &self.created, &subjects("Drafts")?);
        round.report.tally("JMAP: submissions", &self.submitted, &subjects("INBOX")?);
        Ok(())
    }
}
