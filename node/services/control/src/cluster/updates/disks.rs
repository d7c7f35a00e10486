//! Queries the disks of appliances and starts a move to a data disk. Like updates, this needs the
//! privileged service of the appliance.

use futures_util::future::join_all;
use posthouse_api_types::{DiskStatus, NodeDisks};
use posthouse_datadir::update_protocol::{self, UpdateResponse};
use posthouse_directory::NodeInfo;

use super::{UpdateManager, peers::UpdateRequest};

const NOT_AN_APPLIANCE: &str =
    "this node is not an appliance: manage its disks with the tools of the operating system";

impl UpdateManager {
    /// Queries all nodes.
    pub(super) async fn disks(&self) -> Vec<NodeDisks> {
        let nodes = self.cluster.parts.directory.nodes().into_iter().filter(NodeInfo::is_member);
        let query = |node: NodeInfo| async move {
            let (disks, note) = match self.call_node(node.id, &UpdateRequest::Disks).await {
                Ok(disks) => (Some(disks), String::new()),
                // Another node reports this as a refusal, although nothing is wrong with it.
                Err(reason) if reason.ends_with(NOT_AN_APPLIANCE) => {
                    (None, NOT_AN_APPLIANCE.to_owned())
                }
                Err(reason) => (None, reason),
            };
            NodeDisks { node: node.id, host: node.host, disks, note }
        };
        join_all(nodes.map(query)).await
    }

    /// Sends a request that returns the disks of this machine.
    pub(super) async fn request_disks(
        &self,
        request: update_protocol::UpdateRequest,
    ) -> Result<DiskStatus, String> {
        if !self.host.is_appliance() {
            return Err(NOT_AN_APPLIANCE.to_owned());
        }
        match self.host.send_request(request, None, |_| {}).await {
            Ok(UpdateResponse::Disks(disks)) => Ok(disks),
            Ok(_) => Err("unexpected response from the appliance's update service".to_owned()),
            Err(error) => Err(format!("{error:#}")),
        }
    }
}
