//! The floating IP addresses of a site, which one node of the site holds at a time.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Directory, Document, DocumentSpace};

/// The floating addresses of one site. The key is the site's name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FloatingAddresses {
    /// The addresses, which always move together.
    pub addresses: Vec<IpAddr>,
    /// The id of the cluster that verified that no other host uses the addresses.
    pub cluster: Uuid,
}

impl Document for FloatingAddresses {
    const SPACE: DocumentSpace = DocumentSpace::FloatingAddress;
    type Key = String;
}

impl FloatingAddresses {
    /// Creates a configuration that is active in the cluster of `directory`.
    pub fn new(directory: &Directory, addresses: Vec<IpAddr>) -> Self {
        Self { addresses, cluster: cluster_id(directory) }
    }

    /// Returns whether the nodes may assign the addresses. A configuration that was restored from a
    /// backup is inactive, because the original cluster may still be using them.
    pub fn is_active(&self, directory: &Directory) -> bool {
        self.cluster == cluster_id(directory)
    }
}

fn cluster_id(directory: &Directory) -> Uuid {
    Uuid::from_u128(directory.cluster_id().unwrap_or_default())
}
