//! The API types for DNS records, message tracking, reports and logs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

/// A DNS record that a domain needs, and its current value.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DnsRecordView {
    /// The fully qualified name.
    pub name: String,
    /// The record type, such as `TXT`.
    pub kind: String,
    /// The expected value; empty if the server cannot determine it, as for a host's public IP
    /// address.
    pub value: String,
    /// The values found in DNS.
    pub found: Vec<String>,
    /// The result of the check: `right`, `missing`, `wrong`, or `unknown` if no name server
    /// responded.
    pub state: String,
    /// Whether the record is required for mail to work or to be trusted by other servers.
    pub needed: bool,
    /// The purpose of the record, or what is wrong with it.
    pub text: String,
}

/// A spam rule that matched a message.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MessageReason {
    /// The rule name.
    pub name: String,
    /// The rule's contribution to the spam score, in tenths of a point.
    pub points: i32,
    /// A description of the rule.
    pub text: String,
}

/// A message tracking event.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MessageEvent {
    /// The host name of the node on which the event occurred.
    pub node: String,
    /// The message's ID in the logs, which stays the same from acceptance to delivery.
    pub id: String,
    /// The time of the event, in milliseconds since the Unix epoch.
    pub at: u64,
    /// The event type. On receipt it is `accepted`, `refused` or `postponed`. A mailbox's rules
    /// produce `sorted` or `discarded`. Delivery produces `delivered`, `sent`, `deferred` or
    /// `failed`. An administrator's spam correction is `corrected`. The events of the quarantine
    /// are `held` and `released`.
    pub what: String,
    /// The envelope sender; empty for the null sender.
    pub from: String,
    /// The recipients to whom the event applies.
    pub to: Vec<String>,
    /// For `accepted`, the other mailboxes to which these recipients expand, such as the members
    /// of a group.
    pub mailboxes: Vec<String>,
    /// The groups, mailing lists, aliases and other addresses through which the message passed,
    /// unless `to` names them.
    pub groups: Vec<String>,
    /// The host from which the message came.
    pub host: String,
    /// The authenticated user.
    pub user: String,
    /// For `accepted`, whether a user or a local device sent the message.
    pub submitted: bool,
    /// Subject.
    pub subject: String,
    /// The size in bytes.
    pub size: u64,
    /// The SMTP reply, the host that accepted the message, or the reason for the failure.
    pub text: String,
    /// Whether the message was delivered to the Junk folder.
    pub junk: bool,
    /// The spam score, in tenths of a point.
    pub points: i32,
    /// The rule or person that made the decision; empty if no decision was needed.
    pub by: String,
    /// The reason why the message was rejected, deferred, discarded or filed as junk, as a keyword
    /// for the statistics.
    pub cause: String,
    /// The address in `From`, if it is authenticated.
    pub author: String,
    /// The spam rules that matched.
    pub because: Vec<MessageReason>,
}

/// A message tracking query.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MessageSearch {
    /// Any part of an address or subject, or a whole IP address or message id; empty for all
    /// messages.
    pub text: String,
    /// Matches only messages with this event.
    pub what: Option<String>,
    /// Matches only messages that were delivered to the Junk folder.
    pub junk: bool,
    /// The start of the period, in milliseconds since the Unix epoch.
    pub since: u64,
    /// The end of the period (exclusive); 0 means now.
    pub before: u64,
    /// The maximum number of messages.
    pub limit: usize,
}

/// The outcome of a message for all of its recipients. Journal reports and the copies that mail
/// flow rules send do not count.
// The order matters: it goes from best to worst, and the values before `Accepted` mean arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MessageStatus {
    /// The message was released from the quarantine.
    Released,
    /// The message is in the mailboxes of its recipients.
    Delivered,
    /// Another server has accepted the message.
    Sent,
    /// The message was delivered to a Junk folder.
    Junk,
    /// The message was accepted, and an outcome is not known yet.
    Accepted,
    /// The message has reached some recipients, but not others.
    PartlyDelivered,
    /// The message was discarded.
    Discarded,
    /// The message is in the quarantine.
    Held,
    /// Delivery will be retried.
    Deferred,
    /// Delivery failed permanently.
    Failed,
    /// The message was rejected temporarily.
    Postponed,
    /// The message was rejected permanently.
    Refused,
}

impl MessageStatus {
    /// Returns the status in words.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Released => "released",
            Self::Delivered => "delivered",
            Self::Sent => "sent",
            Self::Junk => "in Junk",
            Self::Accepted => "accepted",
            Self::PartlyDelivered => "partly delivered",
            Self::Discarded => "discarded",
            Self::Held => "held in quarantine",
            Self::Deferred => "deferred",
            Self::Failed => "failed",
            Self::Postponed => "temporarily rejected",
            Self::Refused => "rejected",
        }
    }
}

/// Message tracking results from all nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct MessageList {
    /// The events, grouped by message, newest message first.
    pub items: Vec<MessageEvent>,
    /// The status of each listed message, by its ID.
    #[serde(default)]
    pub statuses: BTreeMap<String, MessageStatus>,
    /// The host names of nodes that did not respond.
    pub silent: Vec<String>,
    /// The host names of nodes that returned their matches, but not their other events of the
    /// listed messages.
    #[serde(default)]
    pub partial: Vec<String>,
}

/// The count of one kind of event on one day.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MailCount {
    /// Days since the Unix epoch.
    pub day: u64,
    /// The counted event, such as `accepted`, `sent` or `junk`. The events `refused`, `postponed`
    /// and `junk` are also counted by cause, as in `refused:virus`.
    /// Each `accepted` message also counts as `received` or as `submitted`. `deferred` counts
    /// delivery attempts per recipient.
    pub what: String,
    /// The number of messages.
    pub messages: u64,
    /// The total size of the messages in bytes.
    pub bytes: u64,
}

/// Totals from the DMARC and TLS reports that other servers have sent.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MailReport {
    /// The subject of the report: `senders` for hosts that send mail in the domain's name, or
    /// `encryption` for connections to your servers.
    pub about: String,
    /// The domain.
    pub domain: String,
    /// The sending IP address, or the kind of failure.
    pub source: String,
    /// The number of authenticated messages or encrypted connections.
    pub right: u64,
    /// The number of failures.
    pub wrong: u64,
}

/// A log line.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct LogLine {
    /// The host name of the node that wrote the line.
    pub node: String,
    /// The time of the line, in milliseconds since the Unix epoch.
    pub at: u64,
    /// `error`, `warn`, `info`, `debug` or `trace`.
    pub level: String,
    /// The category, such as `mail` or `security`.
    pub category: String,
    /// The text of the line.
    pub text: String,
}

impl LogLine {
    /// Returns the time in UTC, with milliseconds (RFC 3339).
    pub fn utc_time(&self) -> String {
        let seconds = posthouse_mime::utc::format(self.at / 1000, "%FT%T").unwrap_or_default();
        format!("{seconds}.{:03}Z", self.at % 1000)
    }
}

/// The log lines to return.
#[derive(Clone, Debug, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(default)]
pub struct LogSearch {
    /// Matches only this category, such as `mail`, `security`, `warning`, `error`, `config` or
    /// `operation`; empty for all categories.
    pub category: String,
    /// Matches only lines that contain this text.
    pub contains: String,
    /// Matches only lines at or after this time, in milliseconds since the Unix epoch.
    pub since: Option<u64>,
    /// Matches only lines before this time, in milliseconds since the Unix epoch.
    pub until: Option<u64>,
    /// The maximum number of lines, up to 2,000.
    pub limit: usize,
}

impl Default for LogSearch {
    fn default() -> Self {
        Self {
            category: String::new(),
            contains: String::new(),
            since: None,
            until: None,
            limit: 200,
        }
    }
}

/// The logs of all nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct LogLines {
    /// The lines, newest first.
    pub items: Vec<LogLine>,
    /// The host names of nodes that did not respond.
    pub silent: Vec<String>,
}

/// The result of reporting a misclassified message.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[schema(as = MisclassificationResult)]
pub struct Correction {
    /// The reason why the filter was not trained; empty on success.
    pub problem: String,
    /// The authenticated author address, which can be added to an allow list. It is empty if the
    /// author is not authenticated, or if an allow list would not have changed the classification.
    pub author: String,
    /// The recipients' domains, whose allow lists apply.
    pub domains: Vec<Uuid>,
}

/// The DNS records that a domain needs.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DnsRecords {
    /// The records, each with its current value in DNS.
    pub items: Vec<DnsRecordView>,
}

/// The correct classification of a message.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SpamTrainingInput {
    /// True for spam that was missed, false for legitimate mail that was classified as spam.
    pub spam: bool,
}
