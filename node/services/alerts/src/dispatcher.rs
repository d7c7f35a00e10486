//! Starts the deliveries that are due. Each runs in its own task and has its own backoff, so that a
//! slow or failing destination does not delay the others.

use std::{collections::HashMap, time::Duration};

use posthouse_cluster::{Backoff, Timestamp};
use posthouse_directory::key;
use tokio::task::{Id, JoinError, JoinSet};

use crate::{
    Alerts, ChannelKind, Observation, Silence,
    channel::Destination,
    policy::{Alert, Policy},
    restart,
    webhook::SendError,
};

const RETRY_BACKOFF: Backoff = Backoff::from_secs(10, 600);
/// This is slightly less than a minute, because a heartbeat also waits for the next observation.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(57);

/// The delivery state of a destination on this node.
struct Sender {
    destination: Destination,
    running: Option<Id>,
    /// The number of consecutive failures.
    failures: u32,
    /// The uptime before which no attempt starts.
    not_before: Duration,
}

/// Turns a node's observations into alerts. Dropping it aborts the deliveries in progress.
pub struct Dispatcher {
    alerts: Alerts,
    policy: Policy,
    senders: HashMap<String, Sender>,
    deliveries: JoinSet<Result<(), SendError>>,
    /// The task that retries the replication of the ledger.
    flush: JoinSet<()>,
    has_withdrawn_restart: bool,
}

impl Dispatcher {
    pub fn new(alerts: Alerts) -> Self {
        Self {
            policy: Policy::new(alerts.node()),
            alerts,
            senders: HashMap::new(),
            deliveries: JoinSet::new(),
            flush: JoinSet::new(),
            has_withdrawn_restart: false,
        }
    }

    /// Records an observation and starts the deliveries that are due. It does not wait for them.
    pub async fn dispatch(&mut self, observation: Observation, public_url: &str) {
        let (directory, uptime) = (self.alerts.context.directory.clone(), observation.uptime);
        if !self.has_withdrawn_restart && observation.has_quorum {
            self.has_withdrawn_restart = restart::withdraw(&directory, self.alerts.node()).await;
        }
        let sends_events =
            observation.is_leader && observation.has_quorum && !directory.is_on_standby();
        let node_down_delay = Duration::from_secs(directory.integer(key::ALERT_NODE_DOWN));
        self.policy.observe(observation, node_down_delay, &restart::restarting_nodes(&directory));
        while let Some(finished) = self.deliveries.try_join_next_with_id() {
            self.record(finished, uptime);
        }
        self.load_destinations();
        self.start_due(uptime, sends_events, public_url);
        self.flush.try_join_next();
        if self.flush.is_empty() && self.alerts.ledger.has_pending() {
            let ledger = self.alerts.ledger.clone();
            self.flush.spawn(async move { ledger.flush().await });
        }
    }

    /// Waits for the deliveries in progress.
    pub async fn finish(self) {
        self.deliveries.join_all().await;
    }

    fn load_destinations(&mut self) {
        let channels = self.alerts.channels().into_iter().filter(|(_, channel)| !channel.disabled);
        let mut previous = std::mem::take(&mut self.senders);
        for destination in channels.flat_map(|(id, channel)| channel.all_destinations(id)) {
            let sender = match previous.remove(&destination.key) {
                Some(sender) if sender.destination == destination => sender,
                // The backoff starts again, because the change may have fixed the channel.
                changed => {
                    let running = changed.and_then(|sender| sender.running);
                    Sender { destination, running, failures: 0, not_before: Duration::ZERO }
                }
            };
            self.senders.insert(sender.destination.key.clone(), sender);
        }
    }

    fn start_due(&mut self, uptime: Duration, sends_events: bool, public_url: &str) {
        let silences: Vec<_> = self.alerts.silences().into_iter().map(|(_, one)| one).collect();
        for sender in self.senders.values_mut() {
            if sender.running.is_some() || uptime < sender.not_before {
                continue;
            }
            if let Some(id) = sender.destination.event_queue {
                if sends_events && self.alerts.waiting_events(id) > 0 {
                    let (alerts, destination) = (self.alerts.clone(), sender.destination.clone());
                    let delivery = async move { alerts.deliver_events(id, &destination).await };
                    sender.running = Some(self.deliveries.spawn(delivery).id());
                }
                continue;
            }
            let Some(due) = due(&self.alerts, &self.policy, &sender.destination, &silences) else {
                sender.failures = 0;
                continue;
            };
            let (alerts, destination) = (self.alerts.clone(), sender.destination.clone());
            let public_url = public_url.to_owned();
            let delivery = async move { alerts.deliver(&destination, &due, &public_url).await };
            sender.running = Some(self.deliveries.spawn(delivery).id());
        }
    }

    fn record(
        &mut self,
        finished: Result<(Id, Result<(), SendError>), JoinError>,
        uptime: Duration,
    ) {
        let (id, result) =
            finished.unwrap_or_else(|panic| (panic.id(), Err(panic.to_string().into())));
        let Some(sender) = self.senders.values_mut().find(|one| one.running == Some(id)) else {
            return;
        };
        sender.running = None;
        match result {
            Ok(()) => sender.failures = 0,
            Err(error) => {
                // The next heartbeat is due in a minute in any case.
                let backoff = match sender.destination.channel.kind {
                    ChannelKind::Heartbeat => Duration::ZERO,
                    _ => RETRY_BACKOFF.delay(sender.failures),
                };
                sender.not_before = uptime + backoff.max(error.retry_after);
                sender.failures = sender.failures.saturating_add(1);
            }
        }
    }
}

/// Returns the alerts to send to a destination now, or an empty list if its heartbeat is due.
fn due(
    alerts: &Alerts,
    policy: &Policy,
    destination: &Destination,
    silences: &[Silence],
) -> Option<Vec<Alert>> {
    let (channel, now) = (&destination.channel, alerts.now());
    if channel.kind == ChannelKind::Heartbeat {
        // The difference is absolute, so that a clock that was set back does not stop the heartbeat.
        let last = alerts.result_of(destination).map_or(Timestamp(0), |last| Timestamp(last.at));
        let is_due = now.since(last).max(last.since(now)) >= HEARTBEAT_INTERVAL;
        return (is_due && policy.is_coordinator()).then(Vec::new);
    }
    let due = policy.due(&alerts.sent_to(destination), channel.min_severity, silences, now);
    (!due.is_empty()).then_some(due)
}
