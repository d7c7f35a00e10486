//! Selects the addresses at which a host that an untrusted party has named may be contacted.

use std::{collections::BTreeSet, net::IpAddr};

use posthouse_directory::Directory;

use crate::addresses::is_public;

/// Returns at most three public addresses of `host` that do not belong to a node of the cluster.
/// The caller must connect to these addresses, and must not resolve the name again.
pub async fn public_addresses<F: Future<Output = Vec<IpAddr>>>(
    directory: &Directory,
    own_host: &str,
    host: &str,
    resolve: impl Fn(String) -> F,
) -> Vec<IpAddr> {
    let mut addresses = lookup(host, &resolve).await;
    addresses.retain(|address| is_public(*address));
    if !addresses.is_empty() {
        for node in node_hosts(directory, own_host) {
            let own_addresses = lookup(&node, &resolve).await;
            addresses.retain(|address| !own_addresses.contains(&address.to_canonical()));
        }
    }
    // IPv4 is tried first, because more networks lack outbound IPv6.
    addresses.sort_by_key(IpAddr::is_ipv6);
    addresses.truncate(3);
    addresses
}

/// Returns the address if `host` is an IP literal, with or without brackets.
pub fn ip_literal(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

async fn lookup<F: Future<Output = Vec<IpAddr>>>(
    host: &str,
    resolve: &impl Fn(String) -> F,
) -> Vec<IpAddr> {
    match ip_literal(host) {
        Some(address) => vec![address],
        None => resolve(host.to_owned()).await,
    }
}

/// Returns the host names and addresses of the cluster's nodes, which may be public.
fn node_hosts(directory: &Directory, own_host: &str) -> BTreeSet<String> {
    let mut hosts = BTreeSet::from([own_host.to_owned()]);
    hosts.extend(directory.client_host_name());
    for node in directory.nodes() {
        let links = node.links.iter().filter_map(|link| link.rsplit_once(':'));
        hosts.extend(links.map(|(host, _)| host.to_owned()));
        hosts.insert(node.host);
    }
    hosts
}
