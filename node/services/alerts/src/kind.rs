//! The table of finding kinds. Their names appear in the API, in metrics, in webhook requests and in
//! stored silences, so they must never change.

use std::time::Duration;

use crate::Severity::{self, Critical, Warning};
use Delay::{Fixed, NodeDown};
use Visibility::{Local, Shared};

/// A class of findings, and the rules for reporting them.
#[derive(Debug)]
pub struct Kind {
    pub name: &'static str,
    pub title: &'static str,
    /// The path of the admin console page for the remedy.
    pub page: &'static str,
    pub(crate) severity: Severity,
    pub(crate) visibility: Visibility,
    pub(crate) delay: Delay,
    /// The kinds that explain this one. While such a finding exists, this one is not reported.
    pub(crate) causes: &'static [&'static Kind],
}

impl Kind {
    /// Returns whether other nodes may not observe a finding of this kind.
    pub fn is_local(&self) -> bool {
        self.visibility == Visibility::Local
    }
}

impl PartialEq for Kind {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Kind {}

/// Which nodes observe a finding, and therefore which node reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Visibility {
    /// All nodes observe it, and the coordinator reports it.
    Shared,
    /// Other nodes may not observe it, so any node that does may report it.
    Local,
}

/// How long a finding must last before it is reported.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Delay {
    Fixed(Duration),
    /// The setting `alerts.node_down_seconds`.
    NodeDown,
}

/// This delay only ensures that a finding is observed more than once.
const AT_ONCE: Delay = Fixed(Duration::from_secs(5));
/// This delay is several times as long as an election.
const AFTER_ELECTION: Delay = Fixed(Duration::from_secs(10));
const FIVE_MINUTES: Delay = Fixed(Duration::from_secs(5 * 60));
const QUARTER_HOUR: Delay = Fixed(Duration::from_secs(15 * 60));
const HOUR: Delay = Fixed(Duration::from_secs(3600));
/// The delay for tasks that are normally open while a new installation is being configured.
const DAY: Delay = Fixed(Duration::from_secs(24 * 3600));

const LOST_NODE: &[&Kind] = &[NODE_UNREACHABLE, SITE_UNREACHABLE, NO_QUORUM];
const LOST_NODE_OR_DISK: &[&Kind] =
    &[NODE_UNREACHABLE, SITE_UNREACHABLE, NO_QUORUM, DISK_FULL, NODE_DEGRADED];

macro_rules! kinds {
    ($($id:ident: $name:literal, $title:literal, $page:literal,
        $severity:ident, $visibility:ident, $delay:ident, $causes:expr;)*) => {
        $(pub const $id: &Kind = &Kind {
            name: $name,
            title: $title,
            page: $page,
            severity: $severity,
            visibility: $visibility,
            delay: $delay,
            causes: $causes,
        };)*

        /// All kinds.
        pub const ALL: &[&Kind] = &[$($id),*];
    };
}

// Each kind also has a row in docs/reference/alerts.md.
kinds! {
    NO_QUORUM: "no_quorum", "Cluster has no quorum", "/cluster",
        Critical, Shared, AFTER_ELECTION, &[];
    NODE_UNREACHABLE: "node_unreachable", "Cluster node unreachable", "/cluster",
        Critical, Shared, NodeDown, &[NO_QUORUM];
    SITE_UNREACHABLE: "site_unreachable", "Site unreachable", "/cluster",
        Critical, Shared, NodeDown, &[];
    STORE_NO_QUORUM: "store_no_quorum", "Mail store has no quorum", "/cluster",
        Critical, Shared, NodeDown, &[NO_QUORUM];
    DISK_FULL: "disk_full", "Mail server disk full", "/cluster",
        Critical, Shared, AT_ONCE, &[];
    DISK_LOW: "disk_low", "Mail server disk nearly full", "/cluster",
        Critical, Local, AT_ONCE, &[DISK_FULL];
    DISK_USAGE_HIGH: "disk_usage_high", "Mail server disk usage high", "/cluster",
        Warning, Shared, QUARTER_HOUR, &[DISK_FULL, DISK_LOW];
    NODE_DEGRADED: "node_degraded", "Cluster node has a storage problem", "/cluster",
        Critical, Shared, NodeDown, &[DISK_FULL];
    NODE_NOT_READY: "node_not_ready", "Cluster node not ready", "/log",
        Critical, Local, QUARTER_HOUR, LOST_NODE_OR_DISK;
    NO_LEADER: "no_leader", "Replication group has no leader", "/cluster",
        Critical, Local, QUARTER_HOUR, LOST_NODE_OR_DISK;
    STORE_UNREACHABLE: "store_unreachable", "Mail store unreachable", "/cluster",
        Critical, Local, QUARTER_HOUR, LOST_NODE_OR_DISK;
    REPLICA_MISSING: "replica_missing", "Mail store has too few replicas", "/cluster",
        Warning, Shared, HOUR, LOST_NODE;
    REPLICA_STALLED: "replica_stalled", "Replica makes no progress", "/cluster",
        Critical, Shared, FIVE_MINUTES, &[];
    REPLICA_REVERTED: "replica_reverted", "Node lost acknowledged data", "/cluster",
        Warning, Shared, AT_ONCE, &[];
    NODE_NOT_SERVING: "node_not_serving", "Cluster node is not serving", "/cluster",
        Critical, Shared, NodeDown, &[];
    MEMBERSHIP_CHANGE: "membership_change", "Membership change unfinished", "/cluster",
        Warning, Shared, QUARTER_HOUR, LOST_NODE;
    REMOTE_QUORUM: "remote_quorum", "Mail store depends on another site", "/cluster",
        Warning, Shared, DAY, LOST_NODE;
    CLUSTER_RECOVERY: "cluster_recovery", "Cluster recovery in progress", "/cluster",
        Warning, Local, QUARTER_HOUR, &[];
    REPLICA_DIVERGED: "replica_diverged", "Cluster may have lost acknowledged changes", "/cluster",
        Critical, Shared, AT_ONCE, &[];
    RENEWAL_PENDING: "sync_renewal_pending", "Clients may show outdated mail", "/cluster",
        Critical, Shared, FIVE_MINUTES, &[];
    NODE_DUPLICATE: "node_duplicate", "Second instance of a node", "/cluster",
        Critical, Shared, AT_ONCE, &[];
    CLOCK_SKEW: "clock_skew", "Node clocks differ", "/cluster",
        Warning, Shared, QUARTER_HOUR, &[];
    CLOCK_JUMP: "clock_jump", "Expiry paused after a clock jump or shutdown", "/keeping",
        Warning, Local, FIVE_MINUTES, &[NO_QUORUM];
    CLOCK_UNSYNCHRONISED: "clock_unsynchronised", "Clock is not synchronised", "/cluster",
        Warning, Local, QUARTER_HOUR, &[];
    RESOLVER_FAILED: "resolver_failed", "Built-in DNS resolver failed", "/records",
        Warning, Local, FIVE_MINUTES, &[];
    NODE_CERTIFICATE: "node_certificate_expiry", "Cluster certificate expiry", "/cluster",
        Warning, Shared, HOUR, &[];
    ADDRESS_UNHELD: "floating_address_unheld", "No node holds the floating address", "/cluster",
        Critical, Shared, NodeDown, &[NO_QUORUM];
    ADDRESS_INELIGIBLE: "floating_address_ineligible", "Node cannot hold the floating address", "/cluster",
        Warning, Shared, HOUR, LOST_NODE_OR_DISK;
    CLIENT_NAME_MISSING: "client_host_name_missing", "Cluster has no client host name", "/services",
        Warning, Shared, DAY, &[];
    HIDDEN_PROXY: "hidden_proxy", "A proxy hides the senders of mail", "/services",
        Critical, Local, FIVE_MINUTES, &[];
    UNLISTED_DEVICE: "unlisted_device", "Mail from an unlisted device is filtered", "/relay",
        Warning, Local, FIVE_MINUTES, &[];
    PORT_UNBOUND: "port_unbound", "Service is not listening", "/services",
        Critical, Local, FIVE_MINUTES, &[];
    OPEN_FILES: "open_files", "Too many open files", "/connections",
        Critical, Local, AT_ONCE, &[];
    QUEUE_DELAYED: "queue_delayed", "Mail is delayed in the queue", "/queue",
        Warning, Shared, QUARTER_HOUR, LOST_NODE;
    QUEUE_HELD: "queue_held", "Outbound mail is on hold", "/queue",
        Warning, Shared, HOUR, &[];
    DELIVERY_REFUSED: "delivery_refused", "Outbound mail is refused", "/deliverability",
        Critical, Shared, FIVE_MINUTES, &[];
    DMARC_FAILURES: "dmarc_failures", "Outbound mail fails DMARC", "/deliverability",
        Warning, Shared, AT_ONCE, &[];
    TLS_FAILURES: "tls_failures", "Other servers report TLS failures", "/deliverability",
        Warning, Shared, AT_ONCE, &[];
    ADDRESS_LISTED: "address_listed", "Server address is in a block list", "/deliverability",
        Warning, Shared, AT_ONCE, &[];
    JOURNAL_UNDELIVERED: "journal_undelivered", "Journal reports cannot be delivered", "/queue",
        Critical, Shared, QUARTER_HOUR, LOST_NODE;
    RULE_TARGET_MISSING: "rule_target_missing", "A mail flow rule has no recipient", "/mail-flow-rules",
        Warning, Shared, QUARTER_HOUR, &[];
    ADDRESS_TAKEN: "address_taken", "An address has several owners", "/aliases",
        Warning, Shared, QUARTER_HOUR, &[];
    COLLECTION_FAILED: "collection_failed", "Mail collection failed", "/collection",
        Critical, Shared, QUARTER_HOUR, LOST_NODE;
    COLLECTION_SKIPPED: "collection_skipped", "Messages cannot be collected", "/collection",
        Warning, Shared, QUARTER_HOUR, LOST_NODE;
    FILTER_FAILED: "filter_failed", "Spam or virus filter failure", "/filter",
        Critical, Local, QUARTER_HOUR, &[];
    SPAM_FILTER_UNTRAINED: "spam_filter_untrained", "Spam filter has no training and no lists", "/spam-filter",
        Warning, Shared, DAY, &[];
    ANTIVIRUS_FAILED: "antivirus_failed", "Built-in virus scanner is not running", "/antivirus",
        Critical, Local, FIVE_MINUTES, &[];
    NOT_SCANNING: "not_scanning", "Mail is not scanned for viruses", "/antivirus",
        Warning, Local, HOUR, &[];
    UNSCANNED_MAIL: "unscanned_mail", "Held mail awaits a virus scan", "/quarantine",
        Warning, Shared, HOUR, &[];
    VIRUS_SIGNATURES: "virus_signatures", "Virus signatures missing or outdated", "/antivirus",
        Warning, Local, HOUR, &[];
    DNS_RECORDS: "dns_records", "DNS records missing or wrong", "/records",
        Warning, Shared, DAY, &[];
    DNS_UNCHECKED: "dns_unchecked", "DNS records not checked", "/records",
        Warning, Shared, DAY, &[];
    CERTIFICATE_EXPIRY: "certificate_expiry", "Mail server certificate expiry", "/certificate",
        Warning, Local, AT_ONCE, &[];
    CERTIFICATE_NOT_YET_VALID: "certificate_not_yet_valid", "Certificate is not yet valid", "/certificate",
        Warning, Local, FIVE_MINUTES, &[CLOCK_JUMP];
    CA_EXPIRY: "ca_expiry", "Built-in CA certificate expiry", "/certificate",
        Warning, Shared, HOUR, &[CLOCK_JUMP];
    CERTIFICATE_UNTRUSTED: "certificate_untrusted", "Clients do not trust the certificate", "/certificate",
        Warning, Local, DAY, &[];
    CERTIFICATE_NAME: "certificate_name", "Certificate lacks a host name", "/certificate",
        Warning, Local, HOUR, &[];
    ACME_FAILED: "acme_failed", "Certificate order failed", "/certificate",
        Warning, Shared, HOUR, &[];
    STANDBY: "standby", "Restored cluster is on standby", "/backup",
        Critical, Shared, AT_ONCE, &[];
    BACKUP_FAILED: "backup_failed", "Backup failed", "/backup",
        Critical, Shared, AT_ONCE, &[NO_QUORUM];
    BACKUP_MISSING: "backup_missing", "No recent backup", "/backup",
        Warning, Shared, DAY, &[BACKUP_FAILED];
    BACKUP_REPOSITORY: "backup_repository", "Backup destination has a problem", "/backup",
        Warning, Shared, AT_ONCE, &[];
    RESTORE_TEST_FAILED: "restore_test_failed", "Restore test failed", "/backup",
        Critical, Shared, AT_ONCE, &[];
    DIRECTORY_DISABLED: "directory_disabled", "Directory connection disabled", "/sources",
        Warning, Shared, HOUR, &[];
    DIRECTORY_SYNC_FAILED: "directory_sync_failed", "Directory synchronisation failed", "/sources",
        Critical, Shared, QUARTER_HOUR, &[];
    DIRECTORY_CONFLICT: "directory_conflict", "Directory account conflict", "/sources",
        Warning, Shared, HOUR, &[];
    ACCOUNT_MATCHES: "account_matches", "Account matches are waiting", "/account-matches",
        Warning, Shared, HOUR, &[];
    DIRECTORY_GROUP_INCOMPLETE: "directory_group_incomplete", "Directory group is incomplete", "/sources",
        Warning, Shared, HOUR, &[];
    LEAVERS_UNCONFIRMED: "leavers_unconfirmed", "Departures wait for confirmation", "/leavers",
        Warning, Shared, AT_ONCE, &[];
    ACCOUNT_RULE_FAULTY: "account_rule_faulty", "Account rule cannot apply", "/sources",
        Warning, Shared, HOUR, &[];
    MAILBOX_MISPLACED: "mailbox_misplaced", "Mailboxes are in the wrong site", "/cluster",
        Warning, Shared, DAY, &[];
    BLOCK_PENDING: "block_pending", "User is blocked on some nodes only", "/users",
        Warning, Local, AT_ONCE, &[];
    DOMAIN_MEMBERSHIP: "domain_membership", "Active Directory check failed", "/membership",
        Warning, Shared, QUARTER_HOUR, &[];
    KEYTAB_MISSING: "keytab_missing", "No Kerberos keytab", "/kerberos",
        Warning, Shared, DAY, &[];
    ACCESS_RULE_ORPHANED: "access_rule_orphaned", "Access rule has no effect", "/access",
        Warning, Shared, HOUR, &[];
    UPDATE_AVAILABLE: "update_available", "Update available", "/updates",
        Warning, Local, FIVE_MINUTES, &[];
    SECURITY_UPDATE_AVAILABLE: "security_update_available", "Security update available", "/updates",
        Warning, Local, AT_ONCE, &[];
    UPDATES_UNCHECKED: "updates_unchecked", "Updates not checked", "/updates",
        Warning, Shared, DAY, &[];
    UPDATE_CHECK_FAILING: "update_check_failing", "Check for updates keeps failing", "/updates",
        Warning, Local, DAY, &[];
    AUTOMATIC_UPDATE_FAILED: "automatic_update_failed", "Automatic update failed", "/updates",
        Warning, Local, QUARTER_HOUR, LOST_NODE;
    IMAGE_OUTDATED: "image_outdated", "System image is outdated", "/updates",
        Warning, Local, DAY, &[CLOCK_JUMP];
    PANIC: "panic", "Internal error", "/log",
        Warning, Local, AT_ONCE, &[];
    TRACKING_REPLACED: "tracking_replaced", "Message tracking data lost", "/log",
        Warning, Local, AT_ONCE, &[];
    SEARCH_INDEX_DAMAGED: "search_index_damaged", "Search index damaged", "/log",
        Warning, Local, AT_ONCE, &[];
    MAILBOX_RULES_UNREADABLE: "mailbox_rules_unreadable", "Rules of a mailbox unreadable", "/users",
        Warning, Shared, QUARTER_HOUR, &[];
    FORWARD_SUSPENDED: "forward_suspended", "Forward of a shared mailbox suspended", "/shared-mailboxes",
        Warning, Shared, QUARTER_HOUR, &[];
    SHARE_CROSSES_DOMAINS: "share_crosses_domains", "Folders are shared with other organisations", "/users",
        Warning, Shared, QUARTER_HOUR, &[];
    INTERNET_CALENDAR_FAILING: "internet_calendar_failing", "Internet calendar not refreshed", "/users",
        Warning, Shared, HOUR, &[];
    ALERTS_LOCAL_ONLY: "alerts_local_only", "Alerts reach only local mailboxes", "/alerts",
        Warning, Shared, DAY, &[];
    EVENTS_DELAYED: "events_delayed", "Events are not delivered", "/alerts",
        Warning, Shared, AT_ONCE, &[NO_QUORUM];
    EVENTS_LOST: "events_lost", "Events were lost", "/alerts",
        Critical, Shared, AT_ONCE, &[];
    CONFIG_DRIFT: "config_drift", "Configuration differs from the pinned file", "/configuration",
        Warning, Shared, QUARTER_HOUR, &[];
    NOT_CHECKED: "not_checked", "A check could not run", "/cluster",
        Warning, Local, DAY, LOST_NODE;
    JOB_FAILED: "job_failed", "Background job keeps failing", "/jobs",
        Warning, Local, FIVE_MINUTES, LOST_NODE_OR_DISK;
    INITIAL_CONFIGURATION_FAILED: "initial_configuration_failed", "Initial configuration failed", "/log",
        Warning, Local, AT_ONCE, &[];
    LOG_ENTRY_FAILED: "log_entry_failed", "Log entry cannot be applied", "/cluster",
        Critical, Shared, AT_ONCE, &[];
    DEVICE_LOOPING: "device_looping", "Mobile device is in a loop", "/devices",
        Warning, Shared, HOUR, &[];
    DEVICE_QUARANTINED: "device_quarantined", "Mobile device awaits approval", "/devices",
        Warning, Shared, AT_ONCE, &[];
    UNREADABLE_DOCUMENT: "unreadable_document", "Stored setting unreadable", "/log",
        Critical, Local, FIVE_MINUTES, &[];
}

/// Returns the kind with this name.
pub fn by_name(name: &str) -> Option<&'static Kind> {
    ALL.iter().copied().find(|kind| kind.name == name)
}

#[cfg(test)]
mod tests {
    #[test]
    fn reference_page_lists_every_kind() {
        let page = include_str!("../../../../docs/reference/alerts.md");
        for kind in super::ALL {
            assert_eq!(page.matches(&format!("\n| `{}` |", kind.name)).count(), 1, "{}", kind.name);
        }
    }
}
