//! The networks from which administrators may use their rights (the setting `admin.networks`).

use std::{collections::HashSet, net::IpAddr};

use axum::http::StatusCode;
use posthouse_directory::{Directory, key, parse_networks};

use crate::{Caller, Problem};

/// Returns whether administration is allowed from `address`.
pub(crate) fn allows(directory: &Directory, address: IpAddr) -> bool {
    list_allows(&configured_list(directory), address, |name| stored_group(directory, name))
}

/// Returns whether the setting names a network that contains `address`. The whole Internet does not
/// count as one.
pub(crate) fn names(directory: &Directory, address: IpAddr) -> bool {
    let group = |name: &str| stored_group(directory, name);
    longest_prefix(&configured_list(directory), address, group) > Some(0)
}

/// Returns the error for an administrative request from an address that is not allowed.
pub(crate) fn denied(address: IpAddr) -> Problem {
    let message = format!("administration is not allowed from your IP address {address}");
    Problem::new(StatusCode::FORBIDDEN, "outside_admin_networks", message).remedy(
        "Connect from a network that the setting admin.networks lists. Webmail and your own \
         account settings remain available from here.",
    )
}

/// Fails if the caller could no longer administer after the setting is changed to `list`.
pub(crate) fn check_new_list(
    directory: &Directory,
    caller: &Caller,
    list: &str,
) -> Result<(), Problem> {
    check_lockout(caller, list, |name| stored_group(directory, name))
}

/// Fails if the caller could no longer administer after the network group `changed` is set to
/// `networks`.
pub(crate) fn check_new_group(
    directory: &Directory,
    caller: &Caller,
    changed: &str,
    networks: &str,
) -> Result<(), Problem> {
    check_lockout(caller, &configured_list(directory), |name| {
        if name == changed { networks.to_owned() } else { stored_group(directory, name) }
    })
}

fn check_lockout(
    caller: &Caller,
    list: &str,
    group: impl Fn(&str) -> String,
) -> Result<(), Problem> {
    // The local command line has no address and is never locked out.
    let Some(address) = caller.address else { return Ok(()) };
    if list_allows(list, address, group) {
        return Ok(());
    }
    let message = format!(
        "this change would lock you out, because administration would no longer be allowed from \
         your IP address {address}"
    );
    Err(Problem::new(StatusCode::CONFLICT, "would_lock_out", message).remedy(
        "Add your IP address to the list, or make the change from a network that remains allowed.",
    ))
}

/// Returns the setting with its group names intact. [`Directory::text`] would expand a list of
/// empty groups to an empty list, which allows every address.
fn configured_list(directory: &Directory) -> String {
    let json = directory.setting(key::ADMIN_NETWORKS);
    json.and_then(|json| serde_json::from_str(&json).ok()).unwrap_or_default()
}

/// Returns the networks of a group. An unknown or unreadable group is empty.
fn stored_group(directory: &Directory, name: &str) -> String {
    directory.network_group(name).ok().flatten().map(|group| group.networks).unwrap_or_default()
}

fn entries(list: &str) -> impl Iterator<Item = String> {
    list.split(',').map(|entry| entry.trim().to_lowercase()).filter(|entry| !entry.is_empty())
}

/// Returns whether `list` is empty or contains `address`. `group` resolves a group name.
fn list_allows(list: &str, address: IpAddr, group: impl Fn(&str) -> String) -> bool {
    entries(list).next().is_none() || longest_prefix(list, address, group).is_some()
}

/// Returns the prefix length of the smallest network in `list` that contains `address`.
fn longest_prefix(list: &str, address: IpAddr, group: impl Fn(&str) -> String) -> Option<u8> {
    let mut pending: Vec<String> = entries(list).collect();
    let (mut visited, mut longest) = (HashSet::new(), None);
    while let Some(entry) = pending.pop() {
        if let Some(name) = entry.strip_prefix('@') {
            if visited.insert(name.to_owned()) {
                pending.extend(entries(&group(name)));
            }
            continue;
        }
        let networks = parse_networks(&entry).unwrap_or_default();
        let matching = networks.iter().filter(|network| network.contains(&address));
        longest = longest.max(matching.map(|network| network.prefix_len()).max());
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_empty_list_allows_every_address() {
        let group = |name: &str| match name {
            "office" => "@loop, 192.0.2.0/24".to_owned(),
            "loop" => "@loop".to_owned(),
            _ => String::new(),
        };
        for (list, address, allowed) in [
            ("", "192.0.2.7", true),
            (" , ", "192.0.2.7", true),
            ("192.0.2.7", "192.0.2.7", true),
            ("192.0.2.7", "127.0.0.1", false),
            ("0.0.0.0/0", "2001:db8::7", false),
            ("10.0.0.0/8, 2001:DB8::/32", "2001:db8::7", true),
            ("@Office", "192.0.2.7", true),
            ("@office", "198.51.100.7", false),
            ("@empty", "192.0.2.7", false),
        ] {
            let address: IpAddr = address.parse().unwrap();
            assert_eq!(list_allows(list, address, group), allowed, "{list} {address}");
        }
    }
}
