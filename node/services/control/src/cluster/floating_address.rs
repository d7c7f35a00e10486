//! Keeps the floating addresses of this node's site on one of the site's nodes.
//!
//! [`lease`] contains the decisions, and [`holder`] carries them out. Decision record 29 explains
//! the design.

mod admin;
mod fitness;
pub(super) mod holder;
mod lease;
mod sockets;

use std::{cmp::Reverse, collections::BTreeMap, net::IpAddr, time::Duration};

use bytes::Bytes;
use futures_util::future::select_ok;
use parking_lot::Mutex;
use posthouse_api_types::FailoverTest;
use posthouse_cluster::GroupId;
use posthouse_datadir::NodeConfig;
use posthouse_directory::{FloatingAddresses, NodeInfo, StoreInfo};
use posthouse_floating_address::{AddressClient, DEFAULT_SOCKET};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use self::lease::{Arbiter, REQUEST_TIMEOUT, Report, Verdict};
use super::{Cluster, requests::NodeRequest};
use crate::listen::UnboundPorts;

/// A request to a node of a site. It is sent only if a floating address is configured or about to
/// be.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum FloatingRequest {
    /// Reports to the leader of `group`, which responds with a [`Verdict`].
    Lease { site: String, group: GroupId, report: Report },
    /// Returns the node's [`HolderState`].
    State,
    /// Probes the addresses from the node's network interfaces.
    Probe(Vec<IpAddr>),
    /// Starts a failover test on the holder.
    Test,
}

/// The state that a node reports to administrators.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct HolderState {
    /// The addresses that are assigned to the node.
    assigned: Vec<IpAddr>,
    /// Whether the node is keeping the addresses only until a successor has them.
    handing_over: bool,
    /// The reason why the node is not eligible.
    problem: Option<String>,
    /// The last failover test that started on the node.
    test: Option<FailoverTest>,
}

/// One period in which this node leads the group that grants a site's lease.
struct Leadership {
    group: GroupId,
    term: u64,
    arbiter: Arbiter,
}

/// The floating address state of this node. None of it survives a restart.
pub(super) struct FloatingState {
    service: AddressClient,
    unbound: UnboundPorts,
    holder: Mutex<HolderState>,
    /// The key is the site. A node can lead a group of another site if it has a replica of it.
    arbiters: Mutex<BTreeMap<String, Leadership>>,
}

impl FloatingState {
    pub(super) fn new(config: &NodeConfig, unbound: UnboundPorts) -> Self {
        let socket = config.address_socket.clone().unwrap_or_else(|| DEFAULT_SOCKET.into());
        let service = AddressClient::new(socket);
        Self { service, unbound, holder: Mutex::default(), arbiters: Mutex::default() }
    }
}

/// Returns the store whose leader grants the lease of the site that consists of `members`. It is
/// the store that is most likely to keep its quorum when the site loses a node or its WAN link.
fn lease_store(stores: Vec<StoreInfo>, members: &[u64]) -> Option<StoreInfo> {
    let local = |store: &StoreInfo| store.replicas.iter().filter(|id| members.contains(id)).count();
    let of_site =
        stores.into_iter().filter(|store| members.contains(&store.home) && local(store) > 0);
    of_site.min_by_key(|store| (Reverse(local(store)), store.replicas.len(), store.id.0))
}

impl Cluster {
    fn site_members(&self, site: &str) -> Vec<NodeInfo> {
        let nodes = self.parts.directory.nodes().into_iter();
        nodes.filter(|node| node.is_member() && node.site == site).collect()
    }

    /// Returns the addresses that a node of `site` may assign. An unreadable document yields none.
    fn active_addresses(&self, site: &str) -> Vec<IpAddr> {
        let directory = &self.parts.directory;
        let config = directory.get::<FloatingAddresses>(site.to_owned()).ok().flatten();
        config.filter(|config| config.is_active(directory)).unwrap_or_default().addresses
    }

    /// Returns the group that grants the lease of `site`, and the nodes that may be its leader.
    fn lease_group(&self, site: &str) -> (GroupId, Vec<u64>) {
        let members: Vec<u64> = self.site_members(site).iter().map(|node| node.id).collect();
        let store = lease_store(self.parts.directory.stores(), &members);
        let (group, replicas) = store
            .map_or((GroupId::DOMAIN, Vec::new()), |store| (GroupId(store.id.0), store.replicas));
        let leader = self.node.group(group).and_then(|group| group.leader());
        (group, leader.map_or(replicas, |leader| vec![leader.0]))
    }

    /// Sends `report` to the leader. Returns `None` if no leader responds in time.
    async fn request_lease(&self, site: &str, report: Report) -> Option<Verdict> {
        let (group, nodes) = self.lease_group(site);
        if nodes.is_empty() {
            return None;
        }
        let request = FloatingRequest::Lease { site: site.to_owned(), group, report };
        let ask = |node| Box::pin(self.ask_floating(node, request.clone(), REQUEST_TIMEOUT));
        select_ok(nodes.into_iter().map(ask)).await.ok().map(|(verdict, _)| verdict)
    }

    /// Decides on a report, provided that this node is certain to be the leader of `group`.
    fn arbitrate(
        &self,
        from: u64,
        site: String,
        group: GroupId,
        report: Report,
    ) -> Option<Verdict> {
        let (expected, _) = self.lease_group(&site);
        let raft = self.node.group(group).filter(|_| group == expected)?;
        let mut arbiters = self.floating.arbiters.lock();
        // The time and the term are read first, so that a process that is suspended after the lease
        // check cannot apply that check to a later time or term.
        let (now, term) = (self.parts.env.clock.monotonic(), raft.status().term);
        if !raft.has_lease() {
            return None;
        }
        let fresh = || Leadership { group, term, arbiter: Arbiter::new(now) };
        let current = arbiters.entry(site).or_insert_with(fresh);
        if (current.group, current.term) != (group, term) {
            *current = fresh();
        }
        Some(current.arbiter.decide(from, report, now))
    }

    /// Sends a request to a node, which may be this one.
    async fn ask_floating<T: DeserializeOwned>(
        &self,
        node: u64,
        request: FloatingRequest,
        timeout: Duration,
    ) -> Result<T, String> {
        let response = if node == self.parts.node {
            self.handle_floating_request(node, request).await?
        } else {
            let request = NodeRequest::FloatingAddress(request);
            let response = self.send_request_with_timeout(node, &request, timeout).await;
            response.map_err(|error| error.to_string())?
        };
        serde_json::from_slice(&response).map_err(|error| error.to_string())
    }

    pub(super) async fn handle_floating_request(
        &self,
        from: u64,
        request: FloatingRequest,
    ) -> Result<Bytes, String> {
        let response = match request {
            FloatingRequest::Lease { site, group, report } => {
                let verdict = self.arbitrate(from, site, group, report);
                serde_json::to_vec(&verdict.ok_or("this node is not the leader")?)
            }
            FloatingRequest::State => serde_json::to_vec(&*self.floating.holder.lock()),
            FloatingRequest::Probe(addresses) => serde_json::to_vec(&self.probe(&addresses).await),
            FloatingRequest::Test => serde_json::to_vec(&self.begin_failover_test()?),
        };
        response.map(Bytes::from).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::StoreId;

    use super::*;

    #[test]
    fn lease_store_has_the_most_replicas_in_the_site() {
        let store = |id, replicas: &[u64]| StoreInfo {
            id: StoreId(id),
            home: replicas[0],
            replicas: replicas.to_vec(),
            ..StoreInfo::default()
        };
        let stores = vec![
            store(1, &[1]),
            store(2, &[2, 1, 4]),
            store(3, &[3, 1, 2]),
            store(4, &[4, 1, 2]),
            store(5, &[4, 1]),
            store(6, &[1, 2, 3]),
        ];
        let chosen = |members| lease_store(stores.clone(), members).map(|store| store.id.0);
        assert_eq!([chosen(&[1, 2, 3]), chosen(&[4]), chosen(&[5])], [Some(3), Some(5), None]);
    }
}
