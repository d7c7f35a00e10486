//! Mobile device management: which devices may synchronise, their policy, remote wipe and
//! diagnosis.
//!
//! Decisions and device records are documents in the directory, so all nodes treat a device alike.
//! A device's sync state and last request are documents of the user's mailbox.
//! Traces, request counts and the last sync keys exist only in the memory of each node.
#![forbid(unsafe_code)]

mod activity;
mod administration;
mod admission;
pub mod api;
mod deleted_users;
mod loops;
mod maintenance;
mod memory;
mod peers;
mod policy;
mod record;
mod registration;
#[cfg(test)]
mod tests;
mod trace;
mod wipe;

use std::sync::Arc;

pub use activity::DeviceActivity;
pub use administration::{DeviceError, DeviceStatus, Requester};
pub use admission::{Admission, DeviceRequest, Refusal};
pub use loops::LoopingDevice;
use parking_lot::Mutex;
pub use policy::{KeyStage, PinPolicy, Policy, PolicyState};
use posthouse_auth::Authenticator;
use posthouse_cluster::{Environment, Node, NodeId, network::Network};
use posthouse_directory::{AccountId, Actor, Change, ChangeError, Directory};
use posthouse_store::Stores;
pub use record::{AccessState, Device, DeviceInformation, UserOptions};
use tokio::sync::watch;
pub use trace::{MAX_TRACE_DURATION, Trace, TraceEntry};
use uuid::Uuid;
pub use wipe::{UnverifiedUser, Wipe, WipeKind, WipeState};

/// Identifies a device among those of one user. It is derived from the id that the client sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeviceId(pub Uuid);

impl DeviceId {
    pub fn from_client_id(id: &str) -> Self {
        let hash = blake3::derive_key("posthouse device id", id.to_ascii_lowercase().as_bytes());
        Self(Uuid::from_bytes(*hash.first_chunk().unwrap_or(&[0; 16])))
    }
}

/// Identifies a device in the cluster.
pub type DeviceKey = (AccountId, DeviceId);

/// The device service. Each node has one instance.
pub struct DeviceService {
    directory: Directory,
    stores: Stores,
    auth: Authenticator,
    env: Environment,
    node: NodeId,
    network: Arc<dyn Network>,
    memory: Mutex<memory::Memory>,
    /// Serialises this node's updates of device records. The account selects the lock.
    record_locks: [tokio::sync::Mutex<()>; registration::RECORD_LOCKS],
    /// Signals every directory update that can change the admission of a device.
    decisions: watch::Receiver<()>,
}

impl DeviceService {
    /// Creates the service, which starts to answer the other nodes. The caller runs
    /// [`Self::run_maintenance`].
    pub fn start(
        node: &Node,
        directory: Directory,
        stores: Stores,
        auth: Authenticator,
    ) -> Arc<Self> {
        let (sender, mut decisions) = watch::channel(());
        let updates = directory.updates();
        let run = move |sender: watch::Sender<()>| {
            let updates = updates.resubscribe();
            // A restarted job has missed updates.
            sender.send_replace(());
            admission::signal_decisions(updates, sender)
        };
        tokio::spawn(node.environment().supervise("device-events", sender, run));
        decisions.mark_unchanged();
        let service = Arc::new(Self {
            directory,
            stores,
            auth,
            env: node.environment().clone(),
            node: node.id(),
            network: node.network().clone(),
            memory: Mutex::default(),
            record_locks: std::array::from_fn(|_| tokio::sync::Mutex::default()),
            decisions,
        });
        service.serve_peers();
        service.reload_traces();
        service
    }

    /// Applies `changes` together with an entry in the audit log.
    async fn apply_audited(
        &self,
        actor: Actor,
        mut changes: Vec<Change>,
        text: String,
    ) -> Result<(), ChangeError> {
        changes.push(Change::Audit(text));
        self.directory.change(actor, Change::All(changes)).await
    }

    /// Returns the name by which logs and lists refer to a user.
    pub fn user_name(&self, account: AccountId) -> String {
        match self.directory.account(account) {
            Some(user) => self.directory.address_of(&user).unwrap_or_else(|| user.name.clone()),
            None => {
                self.deleted_user(account).map_or_else(|| account.0.to_string(), |it| it.address)
            }
        }
    }

    /// Returns the phrase by which logs refer to a device.
    fn describe(&self, account: AccountId, device: &Device) -> String {
        let user = self.user_name(account);
        format!("the device {} ({}) of {user}", device.client_id, device.device_type)
    }
}

/// The actor of the changes that no user or administrator has requested.
fn system_actor() -> Actor {
    Actor::System("ActiveSync".to_owned())
}
