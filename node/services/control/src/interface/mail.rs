//! The interface through which the API uses the node's mail service.

use std::{collections::BTreeMap, future::ready};

use posthouse_api_types::{
    AntivirusStatus, Correction, DebugLogging, DebugLoggingInput, DnsRecordView, LogLines,
    LogSearch, MailCount, MailReport, MessageList, MessageSearch, NodeAntivirus, RecordingPeriod,
    RelayTest, SearchIndexRebuild, TopAddresses,
};
use posthouse_cluster::env::BoxFuture;
use posthouse_directory::{AccountId, DomainId, EtrnServer, Relay};
use posthouse_filter::api::MailRuleUse;
use posthouse_store::MailboxId;
use serde::{Deserialize, Serialize};

/// The combined records of some nodes about the mail for groups, mailing lists and aliases.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ClusterGroupUse {
    /// The time of each account's last mail, in milliseconds since the Unix epoch.
    pub last_received: BTreeMap<AccountId, u64>,
    pub nodes: Vec<RecordingPeriod>,
    /// The nodes whose records are missing.
    pub silent: Vec<String>,
}

/// The daily counts of all nodes that responded.
#[derive(Debug, Default)]
pub struct ClusterCounts {
    pub items: Vec<MailCount>,
    /// The nodes that did not respond.
    pub silent: Vec<String>,
}

/// The operations of the mail service.
pub trait MailControl: Send + Sync {
    /// Looks up the DNS records of a domain now.
    fn records(&self, domain: DomainId) -> BoxFuture<Vec<DnsRecordView>>;
    /// Returns each domain whose records were missing or wrong at the last check, with a sentence
    /// that lists them.
    fn missing_records(&self) -> Vec<(String, String)>;
    /// Returns whether the last check found all required records of the domain to be correct.
    fn has_verified_records(&self, domain: DomainId) -> bool;
    /// Returns the private addresses that deliver mail for many external domains to this node.
    fn hidden_proxies(&self) -> Vec<std::net::IpAddr>;
    /// Returns `None` unless the built-in DNS resolver is enabled and fails its health check.
    fn resolver_outage(&self) -> Option<posthouse_mta::ResolverOutage>;
    /// Looks up the MX hosts of a domain. Returns `None` if the lookup fails.
    fn mx_hosts(&self, domain: String) -> BoxFuture<Option<Vec<String>>>;
    /// Authenticates at a relay host and checks whether it accepts the recipient. No mail is sent.
    fn test_relay(&self, relay: Relay, sender: String, recipient: String) -> BoxFuture<RelayTest>;
    /// Polls a server with ETRN.
    fn poll_etrn(&self, server: EtrnServer) -> BoxFuture<RelayTest>;
    /// Returns the collection service, or `None` if there is no mail service.
    fn collector(&self) -> Option<std::sync::Arc<posthouse_collection::Collector>> {
        None
    }
    /// Searches the message tracking log.
    fn messages(&self, search: MessageSearch) -> BoxFuture<MessageList>;
    /// Returns this node's message tracker, or `None` if there is no mail service.
    fn tracker(&self) -> Option<&posthouse_mta::tracking::MessageTracker> {
        None
    }
    /// Returns the daily counts from the day `since` onwards.
    fn counts(&self, since: u64) -> BoxFuture<ClusterCounts>;
    /// Ranks the addresses of the messages since `since`, in milliseconds since the Unix epoch.
    fn top_addresses(&self, since: u64) -> BoxFuture<TopAddresses> {
        let _ = since;
        Box::pin(ready(TopAddresses::default()))
    }
    /// Returns when each group, mailing list and alias last received mail on any node.
    fn group_use(&self) -> BoxFuture<ClusterGroupUse> {
        Box::pin(ready(ClusterGroupUse::default()))
    }
    /// Returns when each mail rule last matched on any node.
    fn rule_use(&self) -> BoxFuture<MailRuleUse>;
    /// Returns the reports received from other servers since `since`, in seconds since the Unix
    /// epoch.
    fn reports(&self, since: u64) -> BoxFuture<Vec<MailReport>>;
    /// Trains the Bayes filter on a message as spam or ham. Returns `None` if no responding node
    /// knows the message.
    fn correct(&self, id: String, is_spam: bool) -> BoxFuture<Option<Correction>>;
    /// Returns the quarantine, or `None` if there is no mail service.
    fn quarantine(&self) -> Option<posthouse_mta::Quarantine>;
    /// Returns the scheduled messages, or `None` if there is no mail service.
    fn scheduled(&self) -> Option<posthouse_mta::ScheduledMail> {
        None
    }
    /// Returns the mailing list service, or `None` if there is no mail service.
    fn mailing_lists(&self) -> Option<posthouse_mta::MailingLists> {
        None
    }
    /// Makes each replica of a mailbox discard and rebuild its search index.
    fn rebuild_search_index(&self, mailbox: MailboxId) -> BoxFuture<SearchIndexRebuild>;
    /// Returns the newest log lines of all nodes.
    fn log(&self, search: LogSearch) -> BoxFuture<LogLines>;
    /// Applies `change`, if there is one, on all nodes and returns their debug topics.
    fn debug_logging(&self, change: Option<DebugLoggingInput>) -> BoxFuture<DebugLogging>;
    /// Returns the name of each failing component of the filter, with a sentence about it.
    fn problems(&self) -> Vec<(String, String)>;
    /// Returns the virus scanners of all nodes. With `update`, each starts a signature update.
    fn antivirus(&self, update: bool) -> BoxFuture<AntivirusStatus>;
    /// Returns the virus scanners of this node.
    fn local_antivirus(&self) -> Option<NodeAntivirus>;
}

/// A [`MailControl`] without a mail service, for tests.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoMail;

impl MailControl for NoMail {
    fn records(&self, _: DomainId) -> BoxFuture<Vec<DnsRecordView>> {
        Box::pin(ready(Vec::new()))
    }

    fn missing_records(&self) -> Vec<(String, String)> {
        Vec::new()
    }

    fn has_verified_records(&self, _: DomainId) -> bool {
        false
    }

    fn resolver_outage(&self) -> Option<posthouse_mta::ResolverOutage> {
        None
    }

    fn hidden_proxies(&self) -> Vec<std::net::IpAddr> {
        Vec::new()
    }

    fn mx_hosts(&self, _: String) -> BoxFuture<Option<Vec<String>>> {
        Box::pin(ready(Some(Vec::new())))
    }

    fn test_relay(&self, _: Relay, _: String, _: String) -> BoxFuture<RelayTest> {
        Box::pin(ready(RelayTest::default()))
    }

    fn poll_etrn(&self, _: EtrnServer) -> BoxFuture<RelayTest> {
        Box::pin(ready(RelayTest::default()))
    }

    fn messages(&self, _: MessageSearch) -> BoxFuture<MessageList> {
        Box::pin(ready(MessageList::default()))
    }

    fn counts(&self, _: u64) -> BoxFuture<ClusterCounts> {
        Box::pin(ready(ClusterCounts::default()))
    }

    fn rule_use(&self) -> BoxFuture<MailRuleUse> {
        Box::pin(ready(MailRuleUse::default()))
    }

    fn reports(&self, _: u64) -> BoxFuture<Vec<MailReport>> {
        Box::pin(ready(Vec::new()))
    }

    fn correct(&self, _: String, _: bool) -> BoxFuture<Option<Correction>> {
        Box::pin(ready(None))
    }

    fn quarantine(&self) -> Option<posthouse_mta::Quarantine> {
        None
    }

    fn log(&self, _: LogSearch) -> BoxFuture<LogLines> {
        Box::pin(ready(LogLines::default()))
    }

    fn rebuild_search_index(&self, _: MailboxId) -> BoxFuture<SearchIndexRebuild> {
        Box::pin(ready(SearchIndexRebuild::default()))
    }

    fn debug_logging(&self, _: Option<DebugLoggingInput>) -> BoxFuture<DebugLogging> {
        Box::pin(ready(DebugLogging::default()))
    }

    fn antivirus(&self, _: bool) -> BoxFuture<AntivirusStatus> {
        Box::pin(ready(AntivirusStatus::default()))
    }

    fn local_antivirus(&self) -> Option<NodeAntivirus> {
        None
    }

    fn problems(&self) -> Vec<(String, String)> {
        Vec::new()
    }
}
