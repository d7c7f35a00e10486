//! The surroundings of a node: its WAN link, and the location of its mailboxes.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use axum::body::Bytes;
use posthouse_cluster::{
    GroupId, NodeId,
    env::BoxFuture,
    network::{LinkError, Network, NoNetwork, PeerState, RequestHandler, Service},
};
use posthouse_control::start::DirectoryLocator;
use posthouse_directory::Directory;
use posthouse_store::{DeletedItemRetention, MailboxId, StoreLocator};
use posthouse_testkit::STORE;

use crate::run::Link;

/// The only voter of the test node's groups.
const VOTER: NodeId = NodeId(1);

pub(super) fn network(link: Link) -> Arc<dyn Network> {
    match link {
        Link::Up => Arc::new(NoNetwork),
        Link::Down => Arc::new(FailedLink),
    }
}

/// Reports the voter as unreachable. Once the domain group has stopped, the directory therefore knows
/// that its quorum is missing, and does not wait for an election.
struct FailedLink;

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

/// Places every mailbox in the node's own store. Holds and retention come from the directory, which is
/// opened after the locator has been created.
#[derive(Default)]
pub(super) struct OwnStore(OnceLock<DirectoryLocator>);

impl OwnStore {
    pub(super) fn attach(&self, directory: &Directory) {
        self.0.get_or_init(|| DirectoryLocator(directory.clone()));
    }
}

impl StoreLocator for OwnStore {
    fn store_of(&self, _: MailboxId) -> GroupId {
        STORE
    }

    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        vec![VOTER]
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![STORE]
    }

    fn deleted_item_retention(&self, mailbox: MailboxId) -> DeletedItemRetention {
        self.0.get().map(|locator| locator.deleted_item_retention(mailbox)).unwrap_or_default()
    }

    fn preserves_items(&self) -> bool {
        self.0.get().is_some_and(DirectoryLocator::preserves_items)
    }
}
