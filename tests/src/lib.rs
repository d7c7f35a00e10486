//! The harness that the system tests and benchmarks share.
#![allow(clippy::unwrap_used)]

pub mod checker;
pub mod clients;
pub mod cluster;
pub mod company;
pub mod dav;
pub mod debian;
pub mod ds;
pub mod fake_ldap;
mod holder;
pub mod lab;
pub mod ledger;
pub mod load;
pub mod machine;
pub mod nemesis;
pub mod netns;
pub mod no_names;
pub mod node;
pub mod npm;
pub mod od;
pub mod relay;
pub mod sasl;
pub mod scorecard;
pub mod site;
pub mod wire;

/// Returns full copies of all accounts of a directory source.
pub fn accounts_of(
    directory: &posthouse_directory::Directory,
    source: posthouse_directory::SourceId,
) -> Vec<posthouse_directory::Account> {
    directory.accounts_of(source).iter().filter_map(|entry| entry.account()).collect()
}
