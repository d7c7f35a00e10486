//! What the pages ask of the node's mail service.

use std::future::ready;

use posthouse_cluster::env::BoxFuture;
use posthouse_directory::{DomainId, Pickup, Relay};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

/// A DNS record that a domain needs, and what there is.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DnsRecordView {
    /// Its whole name.
    pub name: String,
    /// Its type, such as `TXT`.
    pub kind: String,
    /// What it should be; empty: whoever has the address knows it.
    pub value: String,
    /// What there is.
    pub found: Vec<String>,
    /// `right`, `missing`, `wrong`, or `unknown` where no name server answers.
    pub state: String,
    /// Mail does not work without it, or others do not believe yours.
    pub needed: bool,
    /// What it is for, or what is wrong with it.
    pub text: String,
}

/// A rule that held for a message.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MessageReason {
    /// Its name.
    pub name: String,
    /// What it adds, in tenths of a point.
    pub points: i32,
    /// What it says.
    pub text: String,
}

/// Something that happened to a message.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MessageEvent {
    /// Host name of the node where it happened.
    pub node: String,
    /// The message's id in the logs, the same from acceptance to sending.
    pub id: String,
    /// When, in milliseconds since the Unix epoch.
    pub at: u64,
    /// At the door `accepted`, `refused` or `postponed`; by a mailbox's own rules `sorted` or `discarded`; then `delivered`, `sent`, `deferred`
    /// or `failed`; by an administrator `corrected`.
    pub what: String,
    /// Envelope sender; empty: nobody.
    pub from: String,
    /// Recipients that it is about.
    pub to: Vec<String>,
    /// Where it came from.
    pub host: String,
    /// Who had signed on.
    pub user: String,
    /// Subject.
    pub subject: String,
    /// Bytes.
    pub size: u64,
    /// The answer, the host that has it, or why not.
    pub text: String,
    /// It went into the folder for spam.
    pub junk: bool,
    /// Sum of the rules, in tenths of a point.
    pub points: i32,
    /// Who or what has decided; empty: nobody had to.
    pub by: String,
    /// Why it was refused, put off or set aside, as one word that figures count.
    pub cause: String,
    /// The address in `From`, if it is proven.
    pub author: String,
    /// Rules that held.
    pub because: Vec<MessageReason>,
}

/// Which messages.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MessageSearch {
    /// An address, a domain behind `@`, or an id; empty: all.
    pub text: String,
    /// Only those to which this happened.
    pub what: Option<String>,
    /// Only those that went into the folder for spam.
    pub junk: bool,
    /// Not before, in milliseconds since the Unix epoch.
    pub since: u64,
    /// Before; 0: now.
    pub before: u64,
    /// At most so many.
    pub limit: usize,
}

/// What became of messages, on all nodes.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct MessageList {
    /// Those of a message together, newest message first.
    pub items: Vec<MessageEvent>,
    /// Host names of nodes that did not say what happened there.
    pub silent: Vec<String>,
}

/// How much there was of something on a day.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MailCount {
    /// Days since the Unix epoch.
    pub day: u64,
    /// What happened, such as `accepted` or `sent`, or `junk`; `refused`, `postponed` and `junk` again by cause, as in `refused:virus`.
    pub what: String,
    /// Messages.
    pub messages: u64,
    /// Their bytes.
    pub bytes: u64,
}

/// What other servers report, added up.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MailReport {
    /// `senders`: who sends in the name of the domain; `encryption`: connections to your servers.
    pub about: String,
    /// Which domain.
    pub domain: String,
    /// The address that sent, or the kind of failure.
    pub source: String,
    /// How often it was proven, or encrypted.
    pub right: u64,
    /// How often not.
    pub wrong: u64,
}

/// A line of the log.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct LogLine {
    /// Host name of its node.
    pub node: String,
    /// When, in milliseconds since the Unix epoch.
    pub at: u64,
    /// `error`, `warn`, `info`, `debug` or `trace`.
    pub level: String,
    /// What it is about, such as `mail` or `security`.
    pub category: String,
    /// The line.
    pub text: String,
}

/// Which lines of the logs.
#[derive(Clone, Debug, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(default)]
pub struct LogSearch {
    /// Only of this category, such as `mail`, `security`, `warning`, `error`, `config` or `operation`; empty: all.
    pub category: String,
    /// Only lines in which this stands.
    pub contains: String,
    /// At most so many, up to 2,000.
    pub limit: usize,
}

impl Default for LogSearch {
    fn default() -> Self {
        Self { category: String::new(), contains: String::new(), limit: 200 }
    }
}

/// The logs of all nodes.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct LogLines {
    /// Newest first.
    pub items: Vec<LogLine>,
    /// Host names of nodes that did not answer.
    pub silent: Vec<String>,
}

/// What came of saying that a message was judged wrongly.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Correction {
    /// Why nothing was learnt; empty: it was.
    pub problem: String,
    /// The proven address of its author, for the lists of those who are always wanted; empty: there is none, or a list would not have helped.
    pub author: String,
    /// Domains of its recipients, whose lists these are.
    pub domains: Vec<Uuid>,
}

/// How a relay host answered.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct RelayTest {
    /// What both sides said, without passwords.
    pub talk: Vec<String>,
    /// Why it would not take mail; empty: it does.
    pub problem: String,
}

/// What can be asked of the mail service.
pub trait MailControl: Send + Sync {
    /// The records of a domain, asked for now.
    fn records(&self, domain: DomainId) -> BoxFuture<Vec<DnsRecordView>>;
    /// What was missing or wrong when it was looked last, one sentence for each domain.
    fn missing_records(&self) -> Vec<String>;
    /// Signs on at a relay host and asks whether it takes mail. Sends none.
    fn test_relay(&self, relay: Relay, sender: String, recipient: String) -> BoxFuture<RelayTest>;
    /// Asks a server for the mail that waits there.
    fn pick_up(&self, pickup: Pickup) -> BoxFuture<RelayTest>;
    /// What became of messages.
    fn messages(&self, search: MessageSearch) -> BoxFuture<MessageList>;
    /// How much there was since that day.
    fn counts(&self, since: u64) -> BoxFuture<Vec<MailCount>>;
    /// What other servers have reported since then, in seconds since the Unix epoch.
    fn reports(&self, since: u64) -> BoxFuture<Vec<MailReport>>;
    /// Learns that a message is spam, or that it is none. `None`: no node that answers knows it.
    fn correct(&self, id: String, is_spam: bool) -> BoxFuture<Option<Correction>>;
    /// The newest lines of all nodes.
    fn log(&self, search: LogSearch) -> BoxFuture<LogLines>;
    /// What of the filter does not work, one sentence each.
    fn problems(&self) -> Vec<String>;
}

/// A node without mail, for tests.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoMail;

impl MailControl for NoMail {
    fn records(&self, _: DomainId) -> BoxFuture<Vec<DnsRecordView>> {
        Box::pin(ready(Vec::new()))
    }

    fn missing_records(&self) -> Vec<String> {
        Vec::new()
    }

    fn test_relay(&self, _: Relay, _: String, _: String) -> BoxFuture<RelayTest> {
        Box::pin(ready(RelayTest::default()))
    }

    fn pick_up(&self, _: Pickup) -> BoxFuture<RelayTest> {
        Box::pin(ready(RelayTest::default()))
    }

    fn messages(&self, _: MessageSearch) -> BoxFuture<MessageList> {
        Box::pin(ready(MessageList::default()))
    }

    fn counts(&self, _: u64) -> BoxFuture<Vec<MailCount>> {
        Box::pin(ready(Vec::new()))
    }

    fn reports(&self, _: u64) -> BoxFuture<Vec<MailReport>> {
        Box::pin(ready(Vec::new()))
    }

    fn correct(&self, _: String, _: bool) -> BoxFuture<Option<Correction>> {
        Box::pin(ready(None))
    }

    fn log(&self, _: LogSearch) -> BoxFuture<LogLines> {
        Box::pin(ready(LogLines::default()))
    }

    fn problems(&self) -> Vec<String> {
        Vec::new()
    }
}
