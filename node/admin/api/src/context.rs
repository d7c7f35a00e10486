//! The interfaces through which the admin API uses the rest of the node.

mod backups;
mod client_names;
mod usage;

use std::{path::PathBuf, sync::Arc};

use posthouse_accounts::AdminContext;
use posthouse_alerts::Alerts;
use posthouse_api_types::LocalToken;
use posthouse_auth::{Authenticator, ServerTls};
use posthouse_calendar::CalendarService;
use posthouse_certificates::admin::CertificateContext;
use posthouse_cluster::{Environment, Timestamp};
use posthouse_collection::Collector;
use posthouse_control::nodes::Nodes;
use posthouse_devices::DeviceService;
use posthouse_directory::Directory;
use posthouse_documents::MailboxDocuments;
use posthouse_health::Health;
use posthouse_mta::{MailingLists, Mta};
use posthouse_store::Stores;

pub use backups::{BackupBytes, BackupControl, BackupRequest, Backups};
pub use posthouse_control::{
    interface::{
        ClusterControl, ClusterError, ClusterResult, PeerHealth, SourceControl, UpdateControl,
    },
    listen::UnboundPort,
};
pub(crate) use usage::UsageByAccount;
pub use usage::UsageCache;

/// The services that the admin API uses. It is created once at start-up.
pub struct HttpContext {
    /// Accounts, domains and settings.
    pub directory: Directory,
    pub auth: Authenticator,
    /// Mailboxes and spool.
    pub stores: Stores,
    /// Calendars, task lists, notebooks and address books.
    pub calendar: Arc<CalendarService>,
    /// The subscriptions to Internet calendars.
    pub internet_calendars: Arc<posthouse_internet_calendars::InternetCalendars>,
    /// Recently read mailbox usage.
    pub usage_cache: UsageCache,
    /// Certificates of this node's listeners.
    pub tls: ServerTls,
    /// The clock, the disk and the source of randomness.
    pub env: Environment,
    /// Host name of this node, as clients know it.
    pub host: String,
    /// The server version.
    pub version: String,
    /// The data directory.
    pub data_dir: PathBuf,
    /// When the node started.
    pub started: Timestamp,
    /// Authenticates the local command line.
    pub token: LocalToken,
    /// Synchronises external directories.
    pub sources: Arc<dyn SourceControl>,
    /// Administers the cluster: nodes, stores, invites and mailbox moves.
    pub cluster: Arc<dyn ClusterControl>,
    /// Appliance updates.
    pub updates: Arc<dyn UpdateControl>,
    pub backups: Backups,
    /// Queries all nodes.
    pub nodes: Arc<Nodes>,
    pub mta: Arc<Mta>,
    pub lists: MailingLists,
    pub collector: Arc<Collector>,
    /// The alert channels.
    pub alerts: Alerts,
    /// The ActiveSync devices.
    pub devices: Arc<DeviceService>,
    pub health: Arc<Health>,
    /// Returns the metrics in Prometheus text format.
    pub metrics: Arc<dyn Fn() -> String + Send + Sync>,
}

impl HttpContext {
    /// Returns the settings in a mailbox. The caller checks the rights.
    pub(crate) fn documents(&self, owner: posthouse_directory::AccountId) -> MailboxDocuments<'_> {
        MailboxDocuments::new(&self.directory, &self.stores, owner)
    }

    /// Encrypts a secret, or returns `stored` if that holds the same one. Each encryption has another
    /// result, which would count as a change.
    pub(crate) fn reseal(&self, purpose: &str, secret: &str, stored: &[u8]) -> Vec<u8> {
        // Hashes are compared in constant time.
        let known = self.auth.unseal(purpose, stored).map(zeroize::Zeroizing::new);
        match known.is_some_and(|known| blake3::hash(&known) == blake3::hash(secret.as_bytes())) {
            true => stored.to_vec(),
            false => self.auth.seal(purpose, secret.as_bytes()),
        }
    }

    /// Returns the stores for a read without which the request can still be answered.
    pub(crate) fn impatient_stores(&self) -> Stores {
        self.stores.with_timeout(std::time::Duration::from_secs(1))
    }

    /// Returns the context in which certificates are administered.
    pub(crate) fn certificates(&self) -> CertificateContext {
        CertificateContext {
            directory: self.directory.clone(),
            auth: self.auth.clone(),
            tls: self.tls.clone(),
            env: self.env.clone(),
            host: self.host.clone(),
        }
    }

    /// Returns the context in which `caller` administers accounts.
    pub(crate) fn admin(&self, caller: &crate::Caller) -> AdminContext {
        AdminContext {
            directory: self.directory.clone(),
            auth: self.auth.clone(),
            stores: self.stores.clone(),
            env: self.env.clone(),
            caller: caller.administrator(),
        }
    }
}
