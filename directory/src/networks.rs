//! Named network groups, such as `@office`, which can be used in any setting that takes a list of
//! networks.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::{Document, DocumentSpace};

/// A named group of networks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkGroup {
    /// A comma-separated list of networks, addresses and other groups (`@name`).
    pub networks: String,
    pub description: String,
}

impl Document for NetworkGroup {
    const SPACE: DocumentSpace = DocumentSpace::Networks;
    /// The name in lower case.
    type Key = String;
}

impl NetworkGroup {
    const MAX_NAME_LEN: usize = 64;

    /// Returns whether `name` is a valid group name, which consists of letters, digits, `-`, `_`
    /// and `.`.
    pub fn is_valid_name(name: &str) -> bool {
        let plain = |c: char| c.is_alphanumeric() || "-_.".contains(c);
        (1..=Self::MAX_NAME_LEN).contains(&name.len()) && name.chars().all(plain)
    }
}

/// Validates a network list and returns the group names in it. The error identifies the entry that
/// is neither a group name nor a network.
pub fn network_group_names(list: &str) -> Result<Vec<&str>, String> {
    let parts = || list.split(',').map(str::trim).filter(|part| !part.is_empty());
    let names: Vec<&str> = parts().filter_map(|part| part.strip_prefix('@')).collect();
    if let Some(bad) = names.iter().find(|name| !NetworkGroup::is_valid_name(name)) {
        return Err(format!("{bad:?} is not a valid network group name"));
    }
    let rest: Vec<&str> = parts().filter(|part| !part.starts_with('@')).collect();
    parse_networks(&rest.join(","))?;
    Ok(names)
}

/// Parses a comma-separated list of networks and addresses. The error identifies the invalid entry.
pub fn parse_networks(list: &str) -> Result<Vec<IpNet>, String> {
    let parts = list.split(',').map(str::trim).filter(|part| !part.is_empty());
    parts
        .map(|part| {
            let address = || part.parse::<IpAddr>().map(IpNet::from);
            let network = part.parse::<IpNet>().or_else(|_| address());
            network.map_err(|_| format!("{part:?} is not a network such as 192.0.2.0/24"))
        })
        .collect()
}
