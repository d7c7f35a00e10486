//! Gauges for findings, nodes, replication, the queue and backups, which are computed for each
//! scrape. They bypass the metrics recorder, which would keep the time series of a former leader or
//! a removed store.

use std::{collections::BTreeMap, fmt::Display, time::Duration};

use futures_util::future::join_all;
use posthouse_api_types::BuiltinScannerState;
use posthouse_cluster::{GroupId, GroupStatus, Timestamp};
use posthouse_control::interface::PeerHealth;
use posthouse_store::SpoolId;

use crate::{Health, findings::findings};

/// The timeout for reading the queue of one store.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of queued messages per store at which counting stops.
const MAX_COUNTED_QUEUE: u32 = 1000;

/// The samples of one gauge in the Prometheus text format.
struct Gauge {
    name: &'static str,
    text: String,
}

fn gauge(name: &'static str, help: &str) -> Gauge {
    Gauge { name, text: format!("# HELP {name} {help}\n# TYPE {name} gauge\n") }
}

impl Gauge {
    fn sample(&mut self, labels: &[(&str, &str)], value: impl Display) {
        let escape =
            |text: &str| text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
        let labels: Vec<_> =
            labels.iter().map(|(name, text)| format!("{name}=\"{}\"", escape(text))).collect();
        self.text += &format!("{}{{{}}} {value}\n", self.name, labels.join(","));
    }
}

/// Returns all gauges in the Prometheus text format.
pub async fn render(health: &Health) -> String {
    availability(health)
        + &replication(&(health.groups)())
        + &queue(health).await
        + &backups(health)
        + &antivirus(health)
        + &alerts(health).await
}

/// Renders the gauges for a full disk, undecodable directory documents and the health of other
/// nodes.
fn availability(health: &Health) -> String {
    let own = u8::from(health.disk_full().is_some());
    let mut text = format!("# TYPE posthouse_disk_full gauge\nposthouse_disk_full {own}\n");
    let unreadable = health.directory.unreadable_documents().len();
    text += &format!(
        "# TYPE posthouse_unreadable_documents gauge\nposthouse_unreadable_documents {unreadable}\n"
    );
    let peers = health.cluster.peers();
    let mut gauge = |name: &str, value: fn(&PeerHealth) -> Option<bool>| {
        text += &format!("# TYPE {name} gauge\n");
        for peer in &peers {
            if let Some(value) = value(peer).map(u8::from) {
                text += &format!("{name}{{node=\"{}\",host={:?}}} {value}\n", peer.id, peer.host);
            }
        }
    };
    gauge("posthouse_peer_reachable", |peer| Some(peer.reachable));
    gauge("posthouse_peer_disk_full", |peer| peer.disk_full);
    text
}

/// Renders the number of findings by kind and severity.
async fn alerts(health: &Health) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    for finding in findings(health).await {
        *counts.entry((finding.kind.name, finding.severity.name())).or_default() += 1;
    }
    let mut text = "# TYPE posthouse_alert gauge\n".to_owned();
    for ((kind, severity), count) in counts {
        text += &format!("posthouse_alert{{kind=\"{kind}\",severity=\"{severity}\"}} {count}\n");
    }
    text
}

fn replication(groups: &[GroupStatus]) -> String {
    let mut leader = gauge("posthouse_raft_leader", "Whether this node leads the group.");
    let mut quorum =
        gauge("posthouse_raft_quorum", "Whether this node is in contact with a quorum.");
    let mut term = gauge("posthouse_raft_term", "The Raft term, which each election increases.");
    let mut lag =
        gauge("posthouse_replica_lag_entries", "The leader's log entries that a replica lacks.");
    for group in groups {
        let label = ("group", group.name.as_str());
        // Only the leader has the status of the members.
        leader.sample(&[label], u8::from(group.quorum && !group.members.is_empty()));
        quorum.sample(&[label], u8::from(group.quorum));
        term.sample(&[label], group.term);
        for member in &group.members {
            lag.sample(&[label, ("node", &member.node.0.to_string())], member.lag_entries);
        }
    }
    leader.text + &quorum.text + &term.text + &lag.text
}

/// Renders the queues of the stores that this node leads, so that each store is reported once. A
/// store that does not respond has no samples.
async fn queue(health: &Health) -> String {
    let mut length = gauge("posthouse_queue_messages", "Queued messages, counted up to 1000.");
    let mut age = gauge("posthouse_queue_age_seconds", "The age of the oldest queued message.");
    let stores = health.stores.led_stores();
    let queues = join_all(stores.iter().map(|store| acceptance_times(health, *store))).await;
    for (store, accepted) in stores.iter().zip(queues) {
        let Some(accepted) = accepted else { continue };
        let store = store.0.to_string();
        length.sample(&[("store", &store)], accepted.len());
        let oldest = accepted.into_iter().min();
        age.sample(&[("store", &store)], oldest.map_or(0, |time| seconds_since(health, time)));
    }
    length.text + &age.text
}

async fn acceptance_times(health: &Health, store: GroupId) -> Option<Vec<Timestamp>> {
    let stores = health.stores.with_timeout(QUEUE_TIMEOUT);
    let spool = stores.in_store(store).spool(SpoolId::base(store), MAX_COUNTED_QUEUE, None);
    Some(spool.await.ok()?.iter().map(|entry| entry.accepted).collect())
}

fn backups(health: &Health) -> String {
    let mut age =
        gauge("posthouse_backup_age_seconds", "The age of the job's newest restore point.");
    for plan in health.plans.list() {
        if let Some(point) = plan.last_good {
            // Prometheus reserves the label `job` for the scrape configuration.
            age.sample(&[("backup_job", &plan.name)], seconds_since(health, point.at));
        }
    }
    age.text
}

/// Renders the built-in virus scanner, which has no samples while it is turned off.
fn antivirus(health: &Health) -> String {
    let mut up = gauge("posthouse_antivirus_up", "Whether the built-in virus scanner responds.");
    let mut info = gauge("posthouse_antivirus_info", "The versions of ClamAV and its signatures.");
    let mut age =
        gauge("posthouse_antivirus_signature_age_seconds", "The age of the virus signatures.");
    let node = health.antivirus.status(false);
    if node.builtin != BuiltinScannerState::Off {
        up.sample(&[], u8::from(node.builtin == BuiltinScannerState::Running));
    }
    if let Some(engine) = &node.engine_version {
        let signatures = node.signature_version.map(|version| version.to_string());
        info.sample(&[("engine", engine), ("signatures", &signatures.unwrap_or_default())], 1);
    }
    if let Some(at) = node.signatures_at {
        age.sample(&[], seconds_since(health, Timestamp(at)));
    }
    up.text + &info.text + &age.text
}

fn seconds_since(health: &Health, time: Timestamp) -> u64 {
    health.env.clock.now().0.saturating_sub(time.0) / 1000
}
