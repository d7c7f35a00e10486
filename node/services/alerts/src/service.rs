//! Reads channels and silences, and sends one message to one destination.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};

use futures_util::future::join_all;
use posthouse_auth::Authenticator;
use posthouse_cluster::{Timestamp, env::BoxFuture};
use posthouse_directory::Directory;
use serde_json::Value;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{
    Channel, ChannelKind, DeliveryResult, Severity, SigningKey, Silence,
    channel::Destination,
    finding::truncate,
    format::Message,
    ledger::{self, Ledger},
    policy::{Alert, AlertStatus},
    webhook::{self, SendError},
};

/// The file in the data directory that holds the ledger's entries while they cannot be replicated.
const LEDGER_FILE: &str = "alerts.json";
/// The maximum length of a stored error in bytes.
const MAX_ERROR_LEN: usize = 500;

/// An alert email.
pub struct AlertMail {
    /// The recipient, or `None` for the administrators.
    pub to: Option<String>,
    pub subject: String,
    pub text: String,
}

/// Sends an email. The error gives the reason why no server accepted it.
pub type Mailer = Arc<dyn Fn(AlertMail) -> BoxFuture<Result<(), String>> + Send + Sync>;

/// The dependencies of [`Alerts`].
pub struct AlertsContext {
    pub directory: Directory,
    pub auth: Authenticator,
    /// The id of this node.
    pub node: u64,
    /// The host name of this node.
    pub host: String,
    pub data_dir: PathBuf,
    pub mailer: Mailer,
}

/// The alert channels as one node uses them. It is cheap to clone.
#[derive(Clone)]
pub struct Alerts {
    pub(crate) context: Arc<AlertsContext>,
    pub(crate) ledger: Arc<Ledger>,
}

impl Alerts {
    pub fn new(context: AlertsContext) -> Self {
        let ledger = Ledger::open(context.directory.clone(), context.data_dir.join(LEDGER_FILE));
        Self { context: Arc::new(context), ledger: Arc::new(ledger) }
    }

    /// Returns the id of this node.
    pub fn node(&self) -> u64 {
        self.context.node
    }

    /// Returns all readable channels, the built-in one first.
    pub fn channels(&self) -> Vec<(Uuid, Channel)> {
        let mut all = self.context.directory.get_all::<Channel>();
        if all.iter().all(|(id, _)| *id != Channel::BUILT_IN) {
            all.insert(0, (Channel::BUILT_IN, Channel::built_in()));
        }
        all
    }

    /// Returns the silences that have not expired.
    pub fn silences(&self) -> Vec<(Uuid, Silence)> {
        let mut all = self.context.directory.get_all::<Silence>();
        all.retain(|(_, silence)| self.now() < silence.expires);
        all
    }

    /// Returns the result of the last attempt on any node. If the channel has several destinations, a
    /// failure takes precedence.
    pub fn last_result(&self, id: Uuid, channel: &Channel) -> Option<DeliveryResult> {
        let destinations = channel.all_destinations(id);
        let results = destinations.iter().filter_map(|one| self.result_of(one));
        results.max_by_key(|result| (!result.accepted, result.at))
    }

    /// Sends a test message or a heartbeat from this node, and waits for the result.
    pub async fn test(&self, id: Uuid, channel: &Channel, public_url: &str) -> DeliveryResult {
        let alerts = [Alert {
            status: AlertStatus::Test,
            kind: "test".to_owned(),
            subject: String::new(),
            node: None,
            severity: Severity::Warning,
            title: "Posthouse test alert".to_owned(),
            message: format!("An administrator is testing the alert channel {}.", channel.name),
            remedy: String::new(),
            sender: self.node(),
            at: self.now(),
        }];
        let destinations = channel.destinations(id);
        let attempts = destinations.iter().map(|one| self.attempt(one, &alerts, public_url));
        let errors = join_all(attempts).await.into_iter().filter_map(Result::err);
        let errors: Vec<String> = errors.map(|error| error.reason).collect();
        self.ledger.flush().await;
        DeliveryResult { at: self.now().0, accepted: errors.is_empty(), error: errors.join("; ") }
    }

    /// Sends a message that is not an alert to the enabled email channels, once per address. A
    /// failure is logged and not retried.
    pub async fn send_report(&self, subject: &str, text: &str) {
        self.send_once(self.mail_recipients(), subject, text).await;
    }

    /// Like [`Self::send_report`], for a message that the administrators receive in another way.
    pub async fn send_to_addresses(&self, subject: &str, text: &str) {
        let mut recipients = self.mail_recipients();
        recipients.remove(&None);
        self.send_once(recipients, subject, text).await;
    }

    /// Returns each [`AlertMail::to`] of the enabled email channels.
    fn mail_recipients(&self) -> BTreeSet<Option<String>> {
        let mut channels = self.channels();
        channels.retain(|(_, channel)| channel.kind == ChannelKind::Mail && !channel.disabled);
        let destinations = channels.iter().flat_map(|(id, channel)| channel.destinations(*id));
        destinations.map(|one| one.address).collect()
    }

    async fn send_once(&self, recipients: BTreeSet<Option<String>>, subject: &str, text: &str) {
        for to in recipients {
            let mail = AlertMail { to, subject: subject.to_owned(), text: text.to_owned() };
            if let Err(error) = (self.context.mailer)(mail).await {
                tracing::warn!(target: "warning", subject, error, "cannot send a report");
            }
        }
    }

    /// Sends alerts or a heartbeat, and records in the ledger what the destination has accepted.
    pub(crate) async fn deliver(
        &self,
        destination: &Destination,
        alerts: &[Alert],
        public_url: &str,
    ) -> Result<(), SendError> {
        let result = self.attempt(destination, alerts, public_url).await;
        for alert in alerts.iter().filter(|_| result.is_ok()) {
            tracing::info!(target: "operation", channel = destination.channel.name,
                alert = alert.key(), status = ?alert.status, "sent an alert");
            self.ledger.put(format!("sent/{}{}", destination.key, alert.key()), alert);
        }
        self.ledger.flush().await;
        result
    }

    /// Returns the last alert that a destination has accepted for each finding.
    pub(crate) fn sent_to(&self, destination: &Destination) -> Vec<Alert> {
        self.ledger.values(&format!("sent/{}", destination.key))
    }

    pub(crate) fn result_of(&self, destination: &Destination) -> Option<DeliveryResult> {
        self.ledger.values(&format!("result/{}", destination.key)).pop()
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.context.directory.environment().clock.now()
    }

    /// Sends one message, and records and logs the result.
    async fn attempt(
        &self,
        destination: &Destination,
        alerts: &[Alert],
        public_url: &str,
    ) -> Result<(), SendError> {
        let (at, cluster) = (self.now(), self.context.directory.cluster_name());
        let message = Message { cluster: &cluster, host: &self.context.host, public_url, alerts };
        let result = self.send(destination, &message).await;
        self.record_result(destination, at, &result);
        result
    }

    /// Puts the result of an attempt into the ledger, and logs a failure.
    pub(crate) fn record_result(
        &self,
        destination: &Destination,
        at: Timestamp,
        result: &Result<(), SendError>,
    ) -> DeliveryResult {
        let error = result.as_ref().err().map_or("", |it| truncate(&it.reason, MAX_ERROR_LEN));
        if result.is_err() {
            tracing::warn!(target: "warning", channel = destination.channel.name,
                "cannot send to the alert channel: {error}");
        }
        let last = DeliveryResult { at: at.0, accepted: result.is_ok(), error: error.to_owned() };
        self.ledger.put(format!("result/{}", destination.key), &last);
        last
    }

    async fn send(
        &self,
        destination: &Destination,
        message: &Message<'_>,
    ) -> Result<(), SendError> {
        let body = match destination.channel.kind {
            ChannelKind::Mail => {
                let to = destination.address.clone();
                let mail = AlertMail { to, subject: message.title(), text: message.text() };
                return Ok((self.context.mailer)(mail).await?);
            }
            ChannelKind::Teams => Some(message.teams()),
            ChannelKind::Slack => Some(message.slack()),
            ChannelKind::Json => Some(message.json()),
            ChannelKind::Heartbeat => {
                self.trial_write().await?;
                None
            }
        };
        self.request(&destination.channel, &self.random_id("msg"), body).await
    }

    /// Sends the message `id` to the URL of a channel, and signs it if the channel has a secret.
    pub(crate) async fn request(
        &self,
        channel: &Channel,
        id: &str,
        body: Option<Value>,
    ) -> Result<(), SendError> {
        let url = self.unseal(Channel::SECRET_CONTEXT, &channel.sealed_url);
        let url = url.ok_or("the stored URL cannot be decrypted: enter it again".to_owned())?;
        let key = self.signing_key(channel)?;
        webhook::send(&url, body, key.as_ref().map(|key| (key, id)), self.now()).await
    }

    fn signing_key(&self, channel: &Channel) -> Result<Option<SigningKey>, String> {
        if channel.sealed_signing_secret.is_empty() {
            return Ok(None);
        }
        let secret = self.unseal(Channel::SIGNING_CONTEXT, &channel.sealed_signing_secret);
        let secret = secret.ok_or("the signing secret cannot be decrypted: replace it")?;
        Ok(Some(SigningKey::parse(&secret)?))
    }

    fn unseal(&self, context: &str, sealed: &[u8]) -> Option<Zeroizing<String>> {
        String::from_utf8(self.context.auth.unseal(context, sealed)?).ok().map(Zeroizing::new)
    }

    pub(crate) fn random_id(&self, prefix: &str) -> String {
        format!("{prefix}_{:032x}", self.context.directory.environment().random.u128())
    }

    /// Checks that a quorum still writes to disk, which is what a heartbeat vouches for.
    async fn trial_write(&self) -> Result<(), String> {
        let expires = self.now().after(Duration::from_secs(3600));
        let change = ledger::put("trial write", Some(Value::Bool(true)), expires);
        let result = self.context.directory.change(ledger::actor(), change).await;
        result.map_err(|error| {
            format!("no heartbeat was sent, because a trial write failed: {error}")
        })
    }
}
