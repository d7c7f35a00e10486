//! A SCIM 2.0 service provider (RFC 7643, RFC 7644), through which an identity provider such as
//! Entra ID provisions users and groups.
//!
//! ```text
//! server (HTTP) ── patch (attributes) ── mapping (account) ── policy ── tenant (directory change)
//! ```
//!
//! The bearer token selects a directory source. Each resource is a mapped account of that source,
//! together with a document that holds the attributes as the client sent them.
#![forbid(unsafe_code)]

mod error;
mod filter;
mod links;
mod mapping;
mod patch;
mod policy;
mod query;
mod revocation;
mod schema;
mod server;
mod tenant;
mod token;

#[doc(hidden)]
pub use filter::fuzz_filter;
pub use server::{BASE_PATH, MAX_BODY, ScimContext, router};
#[doc(hidden)]
pub use tenant::StoredResource;
pub use token::TokenHash;
