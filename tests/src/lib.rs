//! The harness that the system tests and benchmarks share.
#![allow(clippy::unwrap_used)]

pub mod activesync;
pub mod address_service;
pub mod auth_fixture;
pub mod checker;
pub mod clients;
pub mod cluster;
pub mod daemon;
pub mod dav;
pub mod debian;
pub mod directory_checks;
pub mod ds;
pub mod fake_ad;
pub mod fake_appliance;
pub mod fake_ldap;
pub mod history;
pub mod lab;
mod lab_process;
pub mod lifecycle;
pub mod link_proxy;
pub mod load;
pub mod nemesis;
pub mod netns;
pub mod node;
pub mod npm;
pub mod nxdomain_server;
pub mod od;
pub mod process;
pub mod sasl;
pub mod scorecard;
pub mod wire;

/// Returns full copies of all accounts of a directory source.
pub fn accounts_of(
    directory: &posthouse_directory::Directory,
    source: posthouse_directory::SourceId,
) -> Vec<posthouse_directory::Account> {
    directory.accounts_of(source).iter().filter_map(|entry| entry.account()).collect()
}
