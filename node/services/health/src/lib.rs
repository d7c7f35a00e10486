//! The health of a node: the one list of findings that the dashboard, the metrics and the alerts
//! render, the gauges that are computed for each scrape, the go-live checklist, and the overview of
//! deliverability.
#![forbid(unsafe_code)]

pub mod checklist;
pub mod deliverability;
pub mod findings;
pub mod gauges;
pub mod pinned_file;

use std::{path::PathBuf, sync::Arc};

use posthouse_antivirus::Antivirus;
use posthouse_auth::{Authenticator, ServerTls};
use posthouse_backup::BackupPlans;
use posthouse_cluster::{Environment, GroupStatus};
use posthouse_control::{
    dns_check::DnsCheck,
    interface::{ClusterControl, UpdateControl},
    listen::UnboundPort,
    nodes::Nodes,
};
use posthouse_devices::DeviceService;
use posthouse_directory::Directory;
use posthouse_mta::Mta;
use posthouse_store::Stores;

/// The components whose state makes up the health of this node.
pub struct Health {
    pub directory: Directory,
    pub auth: Authenticator,
    pub stores: Stores,
    pub env: Environment,
    /// The id of this node.
    pub node: u64,
    pub host: String,
    /// The directory whose free space is reported.
    pub data_dir: PathBuf,
    pub tls: ServerTls,
    pub cluster: Arc<dyn ClusterControl>,
    pub updates: Arc<dyn UpdateControl>,
    pub mta: Arc<Mta>,
    pub dns: DnsCheck,
    pub antivirus: Arc<Antivirus>,
    pub devices: Arc<DeviceService>,
    pub plans: BackupPlans,
    /// The delayed mail that the last scan of the queue found.
    pub queue_backlog: findings::QueueBacklog,
    pub checks: findings::SlowChecks,
    pub nodes: Arc<Nodes>,
    /// Returns the status of all Raft groups on this node.
    pub groups: Arc<dyn Fn() -> Vec<GroupStatus> + Send + Sync>,
    /// Returns whether the node can serve requests, or the reason why it cannot.
    pub ready: Arc<dyn Fn() -> Result<(), String> + Send + Sync>,
    /// Returns the ports that the node has failed to bind.
    pub unbound_ports: Arc<dyn Fn() -> Vec<UnboundPort> + Send + Sync>,
}

impl Health {
    /// Describes the effect of a full disk on this node; `None` if the disk is not full.
    pub fn disk_full(&self) -> Option<&'static str> {
        let is_full = (self.groups)().iter().any(GroupStatus::is_disk_full);
        is_full.then(|| match self.directory.is_single_node() {
            true => "the disk is full: new mail is being rejected",
            false => {
                "the disk of this node is full: new mail is being rejected unless another node \
                can store it"
            }
        })
    }

    /// Returns the free space of the data disk in bytes.
    pub async fn free_space(&self) -> Option<u64> {
        let (disk, folder) = (self.env.disk.clone(), self.data_dir.clone());
        tokio::task::spawn_blocking(move || disk.free_space(&folder)).await.ok()?.ok()
    }
}
