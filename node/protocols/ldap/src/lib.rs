//! A read-only LDAPv3 server (RFC 4510 and the RFCs that it lists) for the company address book.
//!
//! The crate has three layers. [`codec`] decodes and encodes messages, [`session`] is the protocol
//! state machine and performs no I/O, and `server` owns the sockets. One table,
//! [`schema::ATTRIBUTES`], defines all attributes that can be searched and returned.
#![forbid(unsafe_code)]

mod ambiguous;
mod ber;
mod budget;
pub mod codec;
mod collation;
mod compile;
mod controls;
mod dn;
mod filter;
mod folders;
#[doc(hidden)]
pub mod fuzz;
mod held;
mod lists;
mod matched;
mod names;
mod needles;
mod octets;
mod order;
mod personal;
mod rules;
pub mod schema;
mod search;
mod selection;
mod serve;
mod session;
mod steps;
mod tree;

pub use serve::{Context, Mode, Patience, serve};
