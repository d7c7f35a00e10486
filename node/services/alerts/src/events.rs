//! Sends the events that the directory has queued for a channel, in order and at least once.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Change, Directory, Event, EventFact, EventQueue, Rights};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{
    Alerts, Channel, DeliveryResult, Finding, channel::Destination, kind, ledger,
    webhook::SendError,
};

/// How long events are sent before the position is replicated. A crash repeats at most these.
const RUN_DURATION: Duration = Duration::from_secs(20);
/// The age of the oldest waiting event that raises a finding.
const MAX_WAIT: Duration = Duration::from_secs(15 * 60);
/// How long the finding lasts after an event was discarded.
const LOSS_NOTICE: Duration = Duration::from_secs(24 * 3600);

/// A kind of event to which a JSON webhook can subscribe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[schema(as = AlertEventKind)]
pub enum EventKind {
    #[serde(rename = "account.created")]
    AccountCreated,
    #[serde(rename = "account.disabled")]
    AccountDisabled,
    #[serde(rename = "account.enabled")]
    AccountEnabled,
    #[serde(rename = "account.removed")]
    AccountRemoved,
    #[serde(rename = "role.changed")]
    RoleChanged,
    #[serde(rename = "permission.changed")]
    PermissionChanged,
    #[serde(rename = "backup.succeeded")]
    BackupSucceeded,
    #[serde(rename = "backup.failed")]
    BackupFailed,
}

impl EventKind {
    pub const ALL: [Self; 8] = [
        Self::AccountCreated,
        Self::AccountDisabled,
        Self::AccountEnabled,
        Self::AccountRemoved,
        Self::RoleChanged,
        Self::PermissionChanged,
        Self::BackupSucceeded,
        Self::BackupFailed,
    ];
}

/// Returns the position of a channel. An unreadable one raises a finding of its own.
fn queue(directory: &Directory, channel: Uuid) -> EventQueue {
    directory.get::<EventQueue>(channel).ok().flatten().unwrap_or_default()
}

fn queued(directory: &Directory, channel: Uuid, number: u64) -> Option<Event> {
    directory.get::<Event>(Event::key(channel, number)).ok().flatten()
}

/// Returns the findings about channels whose events are late or were discarded.
pub fn event_findings(directory: &Directory, now: Timestamp) -> Vec<Finding> {
    if directory.is_on_standby() {
        return Vec::new();
    }
    let mut findings = Vec::new();
    for (id, Channel { name, disabled, .. }) in directory.get_all::<Channel>() {
        let queue = queue(directory, id);
        let oldest = queued(directory, id, queue.delivered + 1);
        if !disabled && oldest.is_some_and(|event| now.since(event.at) >= MAX_WAIT) {
            let message = format!("events for the alert channel {name} are not being delivered");
            let remedy = "Check the channel's last result under System › Alerts, and repair the \
                          receiver.";
            findings.push(Finding::new(kind::EVENTS_DELAYED, &name, message, remedy));
        }
        if queue.overflowed.is_some_and(|at| now.since(at) < LOSS_NOTICE) {
            let message =
                format!("events for the alert channel {name} were lost, because too many waited");
            let remedy = "Repair the receiver, and compare its data with the audit log.";
            findings.push(Finding::new(kind::EVENTS_LOST, &name, message, remedy));
        }
    }
    findings
}

impl Alerts {
    /// Returns the number of events that a channel has not accepted yet.
    pub fn waiting_events(&self, channel: Uuid) -> u64 {
        queue(&self.context.directory, channel).waiting()
    }

    /// Sends a signed event of the type `test` from this node, and waits for the result.
    pub async fn test_event(&self, id: Uuid, channel: &Channel, actor: &str) -> DeliveryResult {
        let (event, at) = (self.random_id("evt"), self.now());
        let body = self.envelope(&event, "test", at, actor, json!({}));
        let result = self.post_event(channel, &event, body).await;
        let result = self.record_result(&channel.event_destination(id), at, &result);
        self.ledger.flush().await;
        result
    }

    /// Sends waiting events, and then replicates the position once for all of them.
    pub(crate) async fn deliver_events(
        &self,
        id: Uuid,
        destination: &Destination,
    ) -> Result<(), SendError> {
        let directory = &self.context.directory;
        let start = queue(directory, id).delivered;
        let mut through = start;
        let result = self.send_events(id, &destination.channel, &mut through).await;
        if through == start && result.is_ok() {
            return Ok(());
        }
        self.record_result(destination, self.now(), &result);
        if through > start {
            let change = Change::AcknowledgeEvents { channel: id, through };
            let saved = directory.change(ledger::actor(), change).await;
            saved.map_err(|error| format!("cannot record the delivered events: {error}"))?;
        }
        self.ledger.flush().await;
        result
    }

    /// Sends the events after the number `through`, which advances with each accepted one.
    async fn send_events(
        &self,
        id: Uuid,
        channel: &Channel,
        through: &mut u64,
    ) -> Result<(), SendError> {
        let directory = &self.context.directory;
        let clock = &directory.environment().clock;
        let deadline = clock.monotonic() + RUN_DURATION;
        let is_unchanged = || directory.get::<Channel>(id).ok().flatten().as_ref() == Some(channel);
        while *through < queue(directory, id).last && clock.monotonic() < deadline && is_unchanged()
        {
            if let Some(event) = queued(directory, id, *through + 1) {
                let Event { id, at, actor, fact } = &event;
                let body = self.envelope(id, fact.kind(), *at, actor, data(fact));
                self.post_event(channel, id, body).await?;
            }
            *through += 1;
        }
        Ok(())
    }

    async fn post_event(&self, channel: &Channel, id: &str, body: Value) -> Result<(), SendError> {
        if channel.sealed_signing_secret.is_empty() {
            return Err("the channel has no signing secret: create one".to_owned().into());
        }
        self.request(channel, id, Some(body)).await
    }

    /// Returns the document that docs/reference/events.md describes.
    fn envelope(&self, id: &str, kind: &str, at: Timestamp, actor: &str, data: Value) -> Value {
        let at = i64::try_from(at.0).ok().and_then(|at| jiff::Timestamp::from_millisecond(at).ok());
        json!({
            "id": id,
            "type": kind,
            "timestamp": at.map(|at| at.to_string()),
            "cluster": self.context.directory.cluster_name(),
            "actor": actor,
            "data": data,
        })
    }
}

fn data(fact: &EventFact) -> Value {
    match fact {
        EventFact::AccountCreated { account, enabled } => {
            json!({ "account": account, "enabled": enabled })
        }
        EventFact::AccountDisabled(account)
        | EventFact::AccountEnabled(account)
        | EventFact::AccountRemoved(account) => json!({ "account": account }),
        EventFact::RoleChanged { account, old, new } => {
            json!({ "account": account, "old_role": role_name(*old), "role": role_name(*new) })
        }
        EventFact::PermissionChanged(change) => json!(change),
        EventFact::BackupEnded(end) => json!(end),
    }
}

/// Returns the name that the API uses.
fn role_name(role: Rights) -> &'static str {
    match role {
        Rights::None => "none",
        Rights::OwnDomain => "own_domain",
        Rights::HelpDesk => "help_desk",
        Rights::ReadOnly => "read_only",
        Rights::Full => "full",
    }
}
