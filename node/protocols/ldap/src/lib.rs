//! A read-only LDAPv3 server (RFC 4510 and the RFCs that it lists) for the company address book.
//!
//! The crate has three layers. [`codec`] decodes and encodes messages, [`session`] is the protocol
//! state machine and performs no I/O, and `server` owns the sockets. One table,
//! [`schema::ATTRIBUTES`], defines all attributes that can be searched and returned.
#![forbid(unsafe_code)]

mod anr;
mod assertion;
mod ber;
mod bind_names;
pub mod codec;
mod collation;
mod compile;
mod contacts;
mod controls;
mod cost;
mod dn;
mod entry;
mod extensible_match;
mod filter;
mod filter_item;
#[doc(hidden)]
pub mod fuzz;
mod index_terms;
mod matched_values;
mod normalize;
mod octets;
mod rate_limit;
mod result_pool;
pub mod schema;
mod search;
mod selection;
mod server;
mod session;
mod sort;
mod tree;
mod virtual_containers;
mod vlv_cache;

pub use server::{LdapContext, LdapTimeouts, ListenerMode, serve};
