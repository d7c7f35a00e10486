//! The surroundings of a node whose WAN link is down.

use std::{sync::Arc, time::Duration};

use axum::body::Bytes;
use posthouse_cluster::{
    GroupId, NodeId,
    env::BoxFuture,
    network::{LinkError, Network, NoNetwork, PeerState, RequestHandler, Service},
};
use posthouse_store::{MailboxId, StoreLocator};
use posthouse_testkit::STORE;

/// The only voter of the test node's groups.
const VOTER: NodeId = NodeId(1);

/// Reports the voter as unreachable. Once the domain group has stopped, the directory therefore knows
/// that its quorum is missing, and does not wait for an election.
pub(super) struct FailedLink;

impl Network for FailedLink {
    fn request(
        &self,
        to: NodeId,
        service: Service,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<Result<Bytes, LinkError>> {
        NoNetwork.request(to, service, request, timeout)
    }

    fn serve(&self, _: Service, _: Arc<dyn RequestHandler>) {}

    fn peers(&self) -> Vec<PeerState> {
        vec![PeerState { node: VOTER, reachable: false, ..PeerState::default() }]
    }
}

/// Places every mailbox in the node's own store.
pub(super) struct BranchStore;

impl StoreLocator for BranchStore {
    fn store_of(&self, _: MailboxId) -> GroupId {
        STORE
    }

    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        vec![VOTER]
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![STORE]
    }
}
