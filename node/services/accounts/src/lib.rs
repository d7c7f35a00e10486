//! Account administration: creating, changing and removing users, groups and aliases.
//!
//! Each operation acts for the [`Administrator`] of its [`AdminContext`]. The front end checks that
//! this administrator may use the operation at all. This crate decides which accounts the
//! administrator may see and change, validates the input, and writes to the directory and the stores.
#![forbid(unsafe_code)]

pub mod account;
pub mod address_claims;
pub mod address_conflicts;
pub mod address_edits;
pub mod aliases;
mod context;
pub mod demo;
pub mod directory_state;
mod domain_moves;
pub mod domain_names;
mod draft;
pub mod dynamic_groups;
mod error;
mod escalation;
pub mod forwards;
pub mod group_senders;
pub mod groups;
pub mod leavers;
pub mod links;
pub mod memberships;
pub mod permissions;
pub mod procedures;
pub mod removal;
mod resource_managers;
pub mod resources;
pub mod restoration;
pub mod restrictions;
mod rights;
pub mod rule_exceptions;
pub mod rule_summary;
pub mod rules;
pub mod sign_ins;
pub mod sites;
pub mod templates;
#[cfg(test)]
mod tests;
pub mod user_forwarding;
pub mod user_patch;
pub mod user_rules;
pub mod user_state;
pub mod users;

pub use context::{AdminContext, Administrator, FOREIGN_ACCOUNT};
pub use draft::Draft;
pub use error::{AccountError, Conflict};
