//! The mail operations of the admin API, and a daily check of the DNS records of all domains.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_api_types::{
    AntivirusStatus, Correction, DebugLogging, DebugLoggingInput, DnsRecordView, LogLines,
    LogSearch, MailReport, MessageList, MessageSearch, NodeAntivirus, RelayTest,
    SearchIndexRebuild, TopAddresses,
};
use posthouse_cluster::env::BoxFuture;
use posthouse_directory::{Domain, DomainId, EtrnServer, Relay};
use posthouse_filter::api::MailRuleUse;
use posthouse_jobs::Job;
use posthouse_mta::{DnsRecord, RecordState};
use posthouse_store::MailboxId;
use tokio_util::sync::CancellationToken;

use super::cluster::Cluster;
use crate::interface::{ClusterCounts, ClusterGroupUse, MailControl};

/// The delay between startup and the first DNS check.
const INITIAL_DELAY: Duration = Duration::from_secs(120);
const DNS_CHECK_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// The implementation of `MailControl` for the admin API. It is cheap to clone.
#[derive(Clone)]
pub struct MailService {
    mta: Arc<posthouse_mta::Mta>,
    lists: posthouse_mta::MailingLists,
    pub collector: Arc<posthouse_collection::Collector>,
    cluster: Arc<Cluster>,
    /// The warnings from the last DNS check, by domain name.
    missing: Arc<Mutex<BTreeMap<String, String>>>,
    /// The domains whose required records were all correct at their last check.
    verified: Arc<Mutex<HashSet<DomainId>>>,
}

fn view(record: DnsRecord) -> DnsRecordView {
    let state = match record.state {
        RecordState::Right => "right",
        RecordState::Missing => "missing",
        RecordState::Wrong => "wrong",
        RecordState::Unknown => "unknown",
    };
    DnsRecordView {
        name: record.name,
        kind: record.kind.to_owned(),
        value: record.value,
        found: record.found,
        state: state.to_owned(),
        needed: record.needed,
        text: record.text,
    }
}

/// Returns a one-sentence warning if required DNS records of a domain are missing or wrong.
fn dns_warning(domain: &str, records: &[DnsRecord]) -> Option<String> {
    let needs_fixing = |record: &&DnsRecord| {
        record.needed && matches!(record.state, RecordState::Missing | RecordState::Wrong)
    };
    let mut kinds: Vec<String> = records
        .iter()
        .filter(needs_fixing)
        .map(|record| format!("{} {}", record.kind, record.name))
        .collect();
    kinds.dedup();
    let shown = kinds.iter().take(4).cloned().collect::<Vec<_>>().join(", ");
    let more = if kinds.len() > 4 { " and others" } else { "" };
    (!kinds.is_empty()).then(|| {
        format!("the DNS records of {domain} are not ready for the Internet: {shown}{more}")
    })
}

/// Returns whether all required records are correct. A record whose lookup failed is not, and a node
/// without a resolver returns no records.
fn are_verified(records: &[DnsRecord]) -> bool {
    !records.is_empty()
        && records.iter().all(|record| !record.needed || record.state == RecordState::Right)
}

impl MailService {
    pub fn new(
        mta: Arc<posthouse_mta::Mta>,
        lists: posthouse_mta::MailingLists,
        cluster: Arc<Cluster>,
    ) -> Self {
        let collector = posthouse_collection::Collector::new(mta.clone());
        Self { mta, lists, collector, cluster, missing: Arc::default(), verified: Arc::default() }
    }

    /// Looks up the records of a domain, and remembers the result for the go-live checklist.
    async fn check_dns(&self, domain: &Domain) -> Vec<DnsRecord> {
        let records = self.mta.dns_records(domain).await;
        if are_verified(&records) {
            self.verified.lock().insert(domain.id);
        } else {
            self.verified.lock().remove(&domain.id);
        }
        records
    }

    /// Checks the DNS records of all domains once a day, until `stop` is cancelled.
    pub async fn check_dns_daily(self, stop: CancellationToken) {
        let mut job = Job::every(DNS_CHECK_INTERVAL, self.cluster.directory().environment())
            .start_after(INITIAL_DELAY)
            .stop_between_runs(stop);
        while job.next_run().await {
            let mut missing = BTreeMap::new();
            for domain in self.cluster.directory().domains() {
                let warning = dns_warning(&domain.name, &self.check_dns(&domain).await);
                missing.extend(warning.map(|text| (domain.name.clone(), text)));
            }
            for text in missing.values() {
                tracing::warn!(target: "warning", "{text}");
            }
            *self.missing.lock() = missing;
        }
    }
}

impl MailControl for MailService {
    fn mailing_lists(&self) -> Option<posthouse_mta::MailingLists> {
        Some(self.lists.clone())
    }

    fn collector(&self) -> Option<Arc<posthouse_collection::Collector>> {
        Some(self.collector.clone())
    }

    fn tracker(&self) -> Option<&posthouse_mta::tracking::MessageTracker> {
        self.mta.tracker()
    }

    fn scheduled(&self) -> Option<posthouse_mta::ScheduledMail> {
        Some(posthouse_mta::ScheduledMail::new(self.mta.clone()))
    }

    fn quarantine(&self) -> Option<posthouse_mta::Quarantine> {
        Some(posthouse_mta::Quarantine::new(self.mta.clone()))
    }

    fn records(&self, domain: DomainId) -> BoxFuture<Vec<DnsRecordView>> {
        let this = self.clone();
        Box::pin(async move {
            let domains = this.cluster.directory().domains();
            let Some(domain) = domains.into_iter().find(|one| one.id == domain) else {
                return Vec::new();
            };
            let records = this.check_dns(&domain).await;
            match dns_warning(&domain.name, &records) {
                Some(text) => this.missing.lock().insert(domain.name.clone(), text),
                None => this.missing.lock().remove(&domain.name),
            };
            records.into_iter().map(view).collect()
        })
    }

    fn missing_records(&self) -> Vec<(String, String)> {
        self.missing.lock().clone().into_iter().collect()
    }

    fn has_verified_records(&self, domain: DomainId) -> bool {
        self.verified.lock().contains(&domain)
    }

    fn resolver_outage(&self) -> Option<posthouse_mta::ResolverOutage> {
        self.mta.resolver_outage()
    }

    fn hidden_proxies(&self) -> Vec<std::net::IpAddr> {
        self.mta.hidden_proxies()
    }

    fn mx_hosts(&self, domain: String) -> BoxFuture<Option<Vec<String>>> {
        let mta = self.mta.clone();
        Box::pin(async move { mta.mx_hosts(&domain).await })
    }

    fn test_relay(&self, relay: Relay, sender: String, recipient: String) -> BoxFuture<RelayTest> {
        let mta = self.mta.clone();
        Box::pin(async move {
            let result = mta.test_relay(relay, &sender, &recipient).await;
            RelayTest { talk: result.transcript, problem: result.problem }
        })
    }

    fn poll_etrn(&self, pickup: EtrnServer) -> BoxFuture<RelayTest> {
        let mta = self.mta.clone();
        Box::pin(async move {
            let result = mta.poll_etrn(pickup).await;
            RelayTest { talk: result.transcript, problem: result.problem }
        })
    }

    fn messages(&self, search: MessageSearch) -> BoxFuture<MessageList> {
        let cluster = self.cluster.clone();
        Box::pin(async move { cluster.search_messages(search).await })
    }

    fn top_addresses(&self, since: u64) -> BoxFuture<TopAddresses> {
        let cluster = self.cluster.clone();
        Box::pin(async move { cluster.top_addresses(since).await })
    }

    fn counts(&self, since: u64) -> BoxFuture<ClusterCounts> {
        let cluster = self.cluster.clone();
        Box::pin(async move { cluster.counts(since).await })
    }

    fn group_use(&self) -> BoxFuture<ClusterGroupUse> {
        let cluster = self.cluster.clone();
        Box::pin(async move { cluster.group_use().await })
    }

    fn rule_use(&self) -> BoxFuture<MailRuleUse> {
        let cluster = self.cluster.clone();
        Box::pin(async move { cluster.rule_use().await })
    }

    fn reports(&self, since: u64) -> BoxFuture<Vec<MailReport>> {
        let cluster = self.cluster.clone();
        Box::pin(async move { cluster.reports(since).await })
    }

    fn correct(&self, id: String, is_spam: bool) -> BoxFuture<Option<Correction>> {
        let cluster = self.cluster.clone();
        Box::pin(async move { cluster.reclassify(id, is_spam).await })
    }

    fn log(&self, search: LogSearch) -> BoxFuture<LogLines> {
        let cluster = self.cluster.clone();
        Box::pin(async move { cluster.search_logs(search).await })
    }

    fn rebuild_search_index(&self, mailbox: MailboxId) -> BoxFuture<SearchIndexRebuild> {
        let cluster = self.cluster.clone();
        Box::pin(async move { cluster.rebuild_search_index(mailbox).await })
    }

    fn debug_logging(&self, change: Option<DebugLoggingInput>) -> BoxFuture<DebugLogging> {
        let cluster = self.cluster.clone();
        Box::pin(async move { cluster.debug_logging(change).await })
    }

    fn antivirus(&self, update: bool) -> BoxFuture<AntivirusStatus> {
        let cluster = self.cluster.clone();
        Box::pin(async move { cluster.antivirus_status(update).await })
    }

    fn local_antivirus(&self) -> Option<NodeAntivirus> {
        self.cluster.local_antivirus(false)
    }

    fn problems(&self) -> Vec<(String, String)> {
        self.mta.filter_problems()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dns_warning_lists_required_records_that_are_missing_or_wrong() {
        let record = |kind, state, needed| DnsRecord {
            name: "x.test".into(),
            kind,
            value: String::new(),
            found: Vec::new(),
            state,
            needed,
            text: String::new(),
        };
        use RecordState::{Missing, Right, Unknown, Wrong};
        let all = [
            record("MX", Missing, true),
            record("TXT", Wrong, true),
            record("SRV", Missing, false),
            record("A", Unknown, true),
            record("PTR", Right, true),
        ];
        let text = dns_warning("x.test", &all).unwrap();
        assert!(text.ends_with("for the Internet: MX x.test, TXT x.test"), "{text}");
        assert_eq!(dns_warning("x.test", &all[2..]), None);
        assert!(!are_verified(&all[2..]), "a failed lookup verifies nothing");
        assert!(!are_verified(&[]));
        assert!(are_verified(&[record("SRV", Missing, false), record("MX", Right, true)]));
    }
}
