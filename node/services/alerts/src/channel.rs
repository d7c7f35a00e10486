//! The stored configuration: channels and silences.

use posthouse_cluster::Timestamp;
use posthouse_directory::{Directory, Document, DocumentSpace};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{EventKind, Finding, Severity};

/// How a channel delivers alerts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = AlertChannelKind)]
pub enum ChannelKind {
    /// Email.
    Mail,
    /// An Adaptive Card for a Microsoft Teams workflow.
    Teams,
    /// A message for a Slack incoming webhook.
    Slack,
    /// A JSON document for any other webhook.
    Json,
    /// A request every minute while the cluster accepts writes. It carries no alerts.
    Heartbeat,
}

/// A destination for alerts or heartbeats.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Channel {
    pub name: String,
    pub kind: ChannelKind,
    #[serde(default)]
    pub min_severity: Severity,
    /// The recipients of a mail channel. If the list is empty, the administrators receive the mail.
    #[serde(default)]
    pub addresses: Vec<String>,
    /// The URL of any other channel, encrypted by the vault because it contains a token.
    #[serde(default)]
    pub sealed_url: Vec<u8>,
    #[serde(default)]
    pub disabled: bool,
    /// The events that a JSON webhook receives. The directory reads this field and the next.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<EventKind>,
    /// The secret of a [`crate::SigningKey`], encrypted by the vault; empty if nothing is signed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sealed_signing_secret: Vec<u8>,
}

impl Document for Channel {
    const SPACE: DocumentSpace = DocumentSpace::AlertChannel;
    type Key = Uuid;
}

impl Channel {
    /// The id of the built-in channel, which exists even if no document is stored for it.
    pub const BUILT_IN: Uuid = Uuid::nil();
    /// The context under which the vault encrypts [`Self::sealed_url`].
    pub const SECRET_CONTEXT: &'static str = "alert_channel.url";
    /// The context under which the vault encrypts [`Self::sealed_signing_secret`].
    pub const SIGNING_CONTEXT: &'static str = "alert_channel.signing_secret";

    pub(crate) fn built_in() -> Self {
        Self {
            name: "Administrators".to_owned(),
            kind: ChannelKind::Mail,
            min_severity: Severity::Warning,
            addresses: Vec::new(),
            sealed_url: Vec::new(),
            disabled: false,
            events: Vec::new(),
            sealed_signing_secret: Vec::new(),
        }
    }

    /// Returns a channel that mails all alerts to one address.
    pub fn mail(name: &str, address: &str) -> Self {
        Self { name: name.to_owned(), addresses: vec![address.to_owned()], ..Self::built_in() }
    }

    /// Returns whether the channel delivers alerts while the local mailboxes receive no mail.
    pub fn is_independent(&self, directory: &Directory) -> bool {
        let is_external = |address: &String| {
            let domain = address.rsplit_once('@').map(|(_, domain)| domain);
            domain.is_some_and(|domain| directory.domain_by_name(domain).is_none())
        };
        !self.disabled
            && match self.kind {
                ChannelKind::Mail => self.addresses.iter().any(is_external),
                ChannelKind::Teams | ChannelKind::Slack | ChannelKind::Json => true,
                ChannelKind::Heartbeat => false,
            }
    }

    /// Returns one destination for each address, or the only destination of the channel.
    pub(crate) fn destinations(&self, id: Uuid) -> Vec<Destination> {
        let destination = |address: Option<&String>| Destination {
            key: format!("{id}/{}/", address.map_or("", String::as_str)),
            address: address.cloned(),
            channel: self.clone(),
            event_queue: None,
        };
        match self.addresses.is_empty() {
            true => vec![destination(None)],
            false => self.addresses.iter().map(Some).map(destination).collect(),
        }
    }

    /// Returns the destination of the channel's events, which do not hold up its alerts.
    pub(crate) fn event_destination(&self, id: Uuid) -> Destination {
        let key = format!("{id}/events/");
        Destination { key, address: None, channel: self.clone(), event_queue: Some(id) }
    }

    /// Returns the destinations of alerts and, if the channel subscribes to any, that of events.
    pub(crate) fn all_destinations(&self, id: Uuid) -> Vec<Destination> {
        let mut all = self.destinations(id);
        all.extend((!self.events.is_empty()).then(|| self.event_destination(id)));
        all
    }
}

/// The unit of delivery and retry. Each address is a destination of its own, so that a failing
/// address does not cause duplicates for the others.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Destination {
    /// The prefix of the destination's entries in the ledger.
    pub(crate) key: String,
    pub(crate) address: Option<String>,
    pub(crate) channel: Channel,
    /// The id of the channel, if the destination receives its events instead of alerts.
    pub(crate) event_queue: Option<Uuid>,
}

/// The result of an attempt to send through a channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AlertDeliveryResult)]
pub struct DeliveryResult {
    /// The time of the attempt, in milliseconds since the Unix epoch.
    pub at: u64,
    /// Whether the receiving server accepted the message. It can still fail to deliver it.
    pub accepted: bool,
    /// The reason for the failure; empty if the message was accepted.
    pub error: String,
}

/// Suppresses the alerts of one kind for a limited time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    pub kind: String,
    /// The subject to which the silence is limited, or empty for all subjects.
    #[serde(default)]
    pub subject: String,
    pub expires: Timestamp,
    #[serde(default)]
    pub comment: String,
}

impl Document for Silence {
    const SPACE: DocumentSpace = DocumentSpace::AlertSilence;
    type Key = Uuid;
}

impl Silence {
    /// Returns whether the silence suppresses the alerts for `finding` at the time `now`.
    pub fn covers(&self, finding: &Finding, now: Timestamp) -> bool {
        now < self.expires
            && self.kind == finding.kind.name
            && (self.subject.is_empty() || self.subject.eq_ignore_ascii_case(&finding.subject))
    }
}
