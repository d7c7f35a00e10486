//! Tests the SCIM service on a real directory, with requests in the forms that Entra ID sends.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod account_rules;
mod groups;
mod isolation;
mod links;
mod protocol;
mod revocation;
mod support;
mod users;
