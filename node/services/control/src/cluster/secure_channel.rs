//! Forwards secure channel requests to the leader of the domain group. The leader holds the only
//! secure channel to the domain controllers, because a machine account can have only one session.

use std::{sync::Weak, time::Duration};

use posthouse_auth::NetlogonForwarder;
use posthouse_cluster::{
    env::BoxFuture,
    network::{LinkError, Network},
};

use super::{Cluster, requests::NodeRequest};

/// Routes requests to the node that holds the secure channel.
pub(super) struct LeaderChannel(pub(super) Weak<Cluster>);

impl NetlogonForwarder for LeaderChannel {
    fn forward(
        &self,
        request: String,
        timeout: Duration,
    ) -> Option<BoxFuture<Result<Vec<u8>, LinkError>>> {
        let cluster = self.0.upgrade()?;
        let leader = cluster.parts.directory.leader()?;
        let peers = cluster.links.peers();
        // The request is not forwarded if the leader is unreachable or is this node, which is not
        // in its own peer list.
        if !peers.iter().any(|peer| peer.node == leader && peer.reachable) {
            return None;
        }
        Some(Box::pin(async move {
            let request = NodeRequest::AskDomain(request);
            let response = cluster.send_request_with_timeout(leader.0, &request, timeout).await;
            response.map(|response| response.to_vec())
        }))
    }
}
