//! The desired state of the cluster: nodes, stores, invitations and mailbox moves.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{AccountId, Actor, StoreId};

/// The membership state of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MembershipState {
    /// The node is a full member.
    #[default]
    Active,
    /// The node is a member, but receives no new stores or mailboxes and hands over those that it
    /// has.
    Draining,
    /// The node has been removed permanently. It stays listed, and its id is never reused.
    Removed,
}

/// A node of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    pub id: u64,
    pub host: String,
    pub site: String,
    /// The addresses of the node port, as `host:port`.
    pub links: Vec<String>,
    /// The SHA-256 hash of the node's public key (SubjectPublicKeyInfo), or empty if it is not yet
    /// known.
    pub key: Vec<u8>,
    pub state: MembershipState,
    /// The node's software version, for display.
    pub version: String,
    /// The highest level that the node supports, or 0 if it is not yet known.
    pub level: u32,
    pub joined: Timestamp,
    pub removed: Option<Timestamp>,
}

impl NodeInfo {
    /// Returns whether the node is active or draining.
    pub fn is_member(&self) -> bool {
        self.state != MembershipState::Removed
    }
}

/// The desired state of a store. The store's Raft group converges on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreInfo {
    /// The store's id, which is also the number of its Raft group.
    pub id: StoreId,
    /// The preferred leader.
    pub home: u64,
    /// The nodes that should have a replica. The list is empty if the store was lost or is gone.
    pub replicas: Vec<u64>,
    /// The target number of replicas, from 1 to 5.
    pub wanted: u8,
    /// Whether the store accepts no new mailboxes and is removed once it is empty.
    pub retired: bool,
}

impl StoreInfo {
    /// The number of replicas of a store unless the settings specify another.
    pub const DEFAULT_REPLICAS: u8 = 3;
    pub const MAX_REPLICAS: u8 = 5;

    /// Returns whether the store accepts new mailboxes, which requires that it is neither retired
    /// nor lost.
    pub fn accepts_mailboxes(&self) -> bool {
        !self.retired && !self.replicas.is_empty()
    }
}

impl Default for StoreInfo {
    fn default() -> Self {
        Self {
            id: StoreId(0),
            home: 0,
            replicas: Vec::new(),
            wanted: Self::DEFAULT_REPLICAS,
            retired: false,
        }
    }
}

/// A node in the level 1 format, which is only read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfoV1 {
    pub id: u64,
    pub host: String,
    pub site: String,
}

impl From<NodeInfoV1> for NodeInfo {
    fn from(old: NodeInfoV1) -> Self {
        Self { id: old.id, host: old.host, site: old.site, level: 1, ..Self::default() }
    }
}

/// A store in the level 1 format, which is only read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreInfoV1 {
    pub id: StoreId,
    /// The preferred leader.
    pub home: u64,
    /// The nodes that have a replica.
    pub replicas: Vec<u64>,
}

impl From<StoreInfoV1> for StoreInfo {
    fn from(old: StoreInfoV1) -> Self {
        Self { id: old.id, home: old.home, replicas: old.replicas, ..Self::default() }
    }
}

/// The random id of an invitation.
pub type InviteId = [u8; 16];

/// Permission for one node to join. It can be used once, before it expires.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invite {
    pub id: InviteId,
    /// The value that is used to verify that a joining node knows the invitation's secret. It is
    /// never displayed.
    pub verifier: Vec<u8>,
    pub created: Timestamp,
    pub expires: Timestamp,
    /// The actor that created the invitation.
    pub by: Actor,
    /// If set, only a node with this host name may use the invitation.
    pub host: Option<String>,
    pub used: Option<InviteUse>,
    /// Whether the invitation was revoked before it was used.
    pub revoked: bool,
}

impl Invite {
    /// Returns whether the invitation is neither used nor revoked. It may have expired.
    pub fn is_open(&self) -> bool {
        self.used.is_none() && !self.revoked
    }
}

impl std::fmt::Debug for Invite {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Invite")
            .field("id", &self.id)
            .field("expires", &self.expires)
            .field("host", &self.host)
            .field("used", &self.used)
            .field("revoked", &self.revoked)
            .finish_non_exhaustive()
    }
}

/// The record of the node that used an invitation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InviteUse {
    /// The id assigned to the node.
    pub node: u64,
    /// The store assigned to the node.
    pub store: StoreId,
    /// The SHA-256 hash of the node's public key.
    pub key: Vec<u8>,
    pub at: Timestamp,
}

/// The details of a joining node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinInfo {
    /// The invitation. The node's knowledge of its secret has already been verified.
    pub invite: InviteId,
    /// The SHA-256 hash of the node's public key, 32 bytes.
    pub key: Vec<u8>,
    pub host: String,
    pub site: String,
    /// The addresses of the node port, as `host:port`.
    pub links: Vec<String>,
    /// The node's software version.
    pub version: String,
    /// The highest level that the node supports.
    pub level: u32,
}

/// The ids assigned to a node that has joined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinedNode {
    pub node: u64,
    /// The store whose home is the new node.
    pub store: StoreId,
}

/// The progress of a mailbox move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveState {
    /// The move has not started.
    Queued,
    /// The mailbox is being copied while it stays in use.
    Running,
    /// The final changes are being copied, and requests to the mailbox wait.
    Switching,
    /// The mailbox is in the target store.
    Done,
    /// Cancellation was requested, and the partial copy is being discarded.
    Cancelling,
    /// The move was cancelled, and the mailbox is still in the source store.
    Cancelled,
    /// The move failed for the given reason, and the mailbox is still in the source store.
    Failed(String),
}

impl MoveState {
    /// Returns whether this is a terminal state.
    pub fn is_final(&self) -> bool {
        matches!(self, Self::Done | Self::Cancelled | Self::Failed(_))
    }

    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Switching => "switching",
            Self::Done => "done",
            Self::Cancelling => "cancelling",
            Self::Cancelled => "cancelled",
            Self::Failed(_) => "failed",
        }
    }
}

/// The move of a mailbox from one store to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxMove {
    /// A random id.
    pub id: u128,
    pub account: AccountId,
    pub from: StoreId,
    pub to: StoreId,
    pub state: MoveState,
    /// The time of the request. The state machine sets it.
    pub created: Timestamp,
    /// The time of the last state change. The state machine sets it.
    pub changed: Timestamp,
    /// The actor that requested the move.
    pub by: Actor,
}

/// The store of users that have none set, which is the store of the first node.
const DEFAULT_STORE: StoreId = StoreId(1);

/// Returns the store of a user with this [`crate::User::store`] value.
pub(crate) fn store_of(store: Option<StoreId>) -> StoreId {
    store.unwrap_or(DEFAULT_STORE)
}

/// Returns the store of a room's calendar: the recorded store, or else the available store with the
/// lowest id.
pub(crate) fn room_store(recorded: Option<&str>, stores: &[StoreInfo]) -> StoreId {
    let recorded = recorded.and_then(|store| store.parse().ok()).map(StoreId);
    // Stores without replicas are skipped, because they were lost and hold no data.
    let available = stores.iter().filter(|store| !store.replicas.is_empty()).map(|store| store.id);
    let recorded = recorded.filter(|recorded| available.clone().any(|store| store == *recorded));
    recorded.or_else(|| available.min()).unwrap_or(DEFAULT_STORE)
}
