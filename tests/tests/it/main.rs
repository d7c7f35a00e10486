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
mod bad_news;
mod bin;
mod browser;
mod calendars;
mod certificate_orders;
mod certificates;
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
mod keeping;
mod kerberos;
mod lab;
mod leavers;
mod mechanisms;
mod meetings;
mod moving_files;
mod moving_in;
mod node;
mod ntlm;
mod od_sources;
mod od_user;
mod package;
mod places;
mod pop3_clients;
mod recovery;
mod renamed_branch;
mod sites;
mod smtp_clients;
mod tickets;
mod updates;
mod upgrade;
mod workspace;
