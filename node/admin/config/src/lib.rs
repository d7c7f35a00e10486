//! The configuration file: export, comparison and application.
//!
//! This crate knows no object. A table of kinds names the API's operations for each section, the
//! OpenAPI document supplies their types, and every read and write is one of those operations.
#![forbid(unsafe_code)]

mod aliases;
pub mod api;
mod apply;
mod claims;
mod compare;
mod dependencies;
mod errors;
mod export;
#[doc(hidden)]
pub mod fuzz;
pub mod history;
mod interface;
mod json_schema;
mod kind;
mod kinds;
mod model;
mod names;
mod parts;
mod periods;
mod plan;
mod prune;
mod reader;
mod requests;
mod shape;
mod state;
mod syntax;
#[cfg(test)]
mod tests;
pub mod units;
mod values;
mod warnings;
mod writer;

pub use interface::{Api, Error, Request, Response, StoredSecret};
pub use model::Model;
pub use syntax::{SecretReference, difference, secret_references};

/// The size of the largest file.
pub const MAX_FILE_BYTES: usize = 16 << 20;
