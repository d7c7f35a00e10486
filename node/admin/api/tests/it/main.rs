//! Integration tests. They form one binary, so that the crate is linked only once.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod access;
mod activesync_login;
mod admin_networks;
mod administration;
mod alerts;
mod api_tokens;
mod calendars;
mod certificates;
mod client_host_name;
mod clock;
mod cluster;
mod connections;
mod devices;
mod domain_isolation;
mod forwards;
mod jobs;
mod limits;
mod mail_flow;
mod mail_settings;
mod mobile_devices;
mod outlook;
mod procedures;
mod relay;
mod scripting;
mod session;
mod sharing;
mod sites;
mod sources;
mod status;
mod support;
mod table_imports;
mod update_settings;
mod user_restrictions;
mod users;
mod webmail;
