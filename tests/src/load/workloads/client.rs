//! The requests that several workloads make.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use crate::{
    checker::tally::Outcomes,
    cluster::{TIMEOUT, TestCluster, wait},
    history::OpOutcome,
    load::{LoadState, NodeEndpoint, api::http_request, body, rejection},
    node::PASSWORD,
    wire::Imap,
};

pub(super) const ADMIN: &str = "admin";

/// A workload's user and the node that it currently uses.
pub(super) struct Client {
    shared: Arc<LoadState>,
    pub user: String,
    pub node: usize,
    pub timeout: Duration,
}

impl Client {
    pub(super) fn new(shared: Arc<LoadState>, name: &str) -> Self {
        Self { user: format!("{name}-{}", shared.options.tag), shared, node: 1, timeout: TIMEOUT }
    }

    pub(super) fn address(&self) -> String {
        format!("{}@example.test", self.user)
    }

    pub(super) fn endpoint(&self) -> Result<NodeEndpoint> {
        self.shared.endpoint(self.node).context("the node is down")
    }

    /// Runs `act` in the IMAP session `kept`, which is reused until an operation fails because a
    /// login is expensive.
    pub(super) fn with_imap(
        &self,
        kept: &mut Option<Imap>,
        act: impl FnOnce(&mut Imap) -> Result<()>,
    ) -> Result<()> {
        let login = || self.endpoint()?.imap(&self.user, self.timeout);
        let mut imap = kept.take().map_or_else(login, Ok)?;
        act(&mut imap)?;
        *kept = Some(imap);
        Ok(())
    }

    /// Creates a user and waits for the mailbox.
    pub(super) fn add_user(&self, name: &str) -> Result<()> {
        let user = json!({"name": name, "password": PASSWORD});
        self.json(ADMIN, "POST /api/v1/users", &user)?;
        wait(TIMEOUT, || self.subjects(name, "INBOX")).map(drop)
    }

    /// Sends a request such as `GET /path`, and returns the status and the body of the response.
    /// HTTP/1.0 rules out chunked encoding.
    pub(super) fn http(
        &self,
        user: &str,
        request: &str,
        media_type: &str,
        body: &str,
    ) -> Result<(u16, String)> {
        let NodeEndpoint { https, tls, .. } = self.endpoint()?;
        let credentials = STANDARD.encode(format!("{user}@example.test:{PASSWORD}"));
        let head = format!(
            "{request} HTTP/1.0\r\nAuthorization: Basic {credentials}\r\n\
             X-Posthouse-Request: 1\r\nContent-Type: {media_type}\r\n"
        );
        let (status, _, text) = http_request(https, &tls, self.timeout, &head, body)?;
        Ok((status, text))
    }

    /// Sends a JSON request and returns the response, which must be successful.
    pub(super) fn json(&self, user: &str, request: &str, body: &Value) -> Result<Value> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (status, text) = self.http(user, request, "application/json", &body)?;
        ensure!(status < 300, "{request}: {status} {text}");
        Ok(if status == 204 { Value::Null } else { serde_json::from_str(&text)? })
    }

    pub(super) fn get(&self, user: &str, path: &str) -> Result<Value> {
        self.json(user, &format!("GET /api/v1/{path}"), &Value::Null)
    }

    /// Returns the items of all pages of a list. `cursor` is the parameter that selects a page.
    pub(super) fn all_pages(&self, user: &str, path: &str, cursor: &str) -> Result<Vec<Value>> {
        let (mut all, mut page) = (Vec::new(), self.get(user, path)?);
        loop {
            all.extend_from_slice(items(&page)?);
            let Some(next) = page["next"].as_str() else { return Ok(all) };
            page = self.get(user, &format!("{path}&{cursor}={next}"))?;
        }
    }

    /// Makes a change through the API and returns its outcome according to the status.
    pub(super) fn post(&self, user: &str, path: &str, body: &Value) -> Result<OpOutcome> {
        let request = format!("POST /api/v1/{path}");
        Ok(match self.http(user, &request, "application/json", &body.to_string())? {
            (..300, _) => OpOutcome::Done,
            (status, text) => rejection(status >= 500, format!("{status} {text}")),
        })
    }

    /// Returns the subjects of the messages in a folder. A message that lacks the text for its
    /// subject is marked, so that it counts as lost.
    pub(super) fn subjects(&self, user: &str, folder: &str) -> Result<Vec<String>> {
        let mut imap = self.endpoint()?.imap(user, self.timeout)?;
        imap.ok(&format!("EXAMINE {folder}"))?;
        let subject = |message: &String| {
            let id = message.split_once("Subject: ").and_then(|(_, rest)| rest.lines().next());
            let id = id.unwrap_or("a message without a subject");
            let is_intact = message.contains(body(id).trim_end());
            if is_intact { id.to_owned() } else { format!("{id} with other text") }
        };
        let lines = imap.ok("UID FETCH 1:* BODY.PEEK[]")?;
        Ok(lines.iter().filter(|line| line.contains(" FETCH (")).map(subject).collect())
    }
}

/// Records the result of an operation, in which an error means that the outcome is unknown. Fails
/// unless the operation was acknowledged.
pub(super) fn record(outcomes: &mut Outcomes, id: &str, result: Result<OpOutcome>) -> Result<()> {
    let outcome = result.unwrap_or_else(|error| OpOutcome::Unknown(format!("{error:#}")));
    outcomes.insert(id.to_owned(), outcome.clone());
    ensure!(outcome.is_done(), "{outcome:?}");
    Ok(())
}

/// Runs a CLI command on the first node.
pub(super) fn cli(cluster: &TestCluster, line: &str) -> Result<Value> {
    cluster.node(1).json(line.split(' '))
}

pub(super) fn items(list: &Value) -> Result<&[Value]> {
    Ok(list["items"].as_array().with_context(|| format!("no items in {list}"))?)
}

/// Returns the text at a JSON pointer.
pub(super) fn text(value: &Value, pointer: &str) -> Result<String> {
    let text = value.pointer(pointer).and_then(Value::as_str);
    Ok(text.with_context(|| format!("no {pointer} in {value}"))?.to_owned())
}

/// Returns the text at a JSON pointer in each of the values.
pub(super) fn texts(values: &[Value], pointer: &str) -> Result<Vec<String>> {
    values.iter().map(|value| text(value, pointer)).collect()
}
