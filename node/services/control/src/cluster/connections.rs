//! Lists and ends the client connections of other nodes for administrators.

use bytes::Bytes;
use posthouse_api_types::{ConnectionList, ConnectionSearch, DisconnectOutcome};

use super::{Cluster, message_tracking::encode_response, requests::NodeRequest};
use crate::connections::NodeConnections;

impl Cluster {
    fn node_connections(&self) -> NodeConnections<'_> {
        NodeConnections {
            auth: &self.parts.auth,
            directory: &self.parts.directory,
            stores: &self.parts.stores,
            host: &self.config.host,
        }
    }

    /// Returns this node's connections, serialised for another node.
    pub(super) fn local_connections(&self, search: &ConnectionSearch) -> Result<Bytes, String> {
        encode_response(&[self.node_connections().list(search)])
    }

    /// Ends a connection at the request of another node, and responds whether it has closed.
    pub(super) async fn disconnect_locally(&self, id: &str) -> Result<Bytes, String> {
        let closed = self.node_connections().disconnect(id).await;
        encode_response(&[closed.map_err(|error| error.to_string())?])
    }

    /// Returns the connections of all other nodes. The combined list is not sorted.
    pub(super) async fn peer_connections(&self, search: ConnectionSearch) -> ConnectionList {
        let (lists, silent): (Vec<ConnectionList>, _) =
            self.query_peers(&NodeRequest::Connections(search)).await;
        let total = lists.iter().map(|list| list.total).sum();
        let items = lists.into_iter().flat_map(|list| list.items).collect();
        ConnectionList { items, total, silent }
    }

    pub(super) async fn disconnect_on_peers(&self, id: String) -> DisconnectOutcome {
        let (closed, silent): (Vec<bool>, _) = self.query_peers(&NodeRequest::Disconnect(id)).await;
        DisconnectOutcome { closed: !closed.contains(&false), silent }
    }
}
