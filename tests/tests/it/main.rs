//! The system tests, which start the server binary.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]
// The futures nest deeply, down to the consensus library.
#![recursion_limit = "256"]

mod ad_join;
mod ad_sources;
mod ad_trust;
mod addressbook;
mod appliance;
mod appliance_units;
mod archive;
mod attacks;
mod backup;
mod backup_parts;
mod backup_plans;
mod browser;
mod calendars;
mod certificate_orders;
mod certificates;
mod cli;
mod cluster;
mod conversations;
mod crate_directions;
mod directory_server;
mod domain_user;
mod exchange;
mod explanations;
mod faults;
mod imap_clients;
mod import;
mod jmap;
mod kdc_proxy;
mod kerberos;
mod lab;
mod ldap_source_faults;
mod leavers;
mod mechanisms;
mod meetings;
mod migration;
mod migration_files;
mod node;
mod ntlm;
mod od_sources;
mod od_user;
mod package;
mod pop3_clients;
mod recoverable_items;
mod recovery;
mod remote_storage;
mod renamed_branch;
mod retention;
mod sites;
mod smtp_clients;
mod tickets;
mod updates;
mod upgrade;
mod workspace;
