//! The company address book as an LDAPv3 server (RFC 4510 and those that it names), for reading.
//!
//! Three parts: [`codec`] turns bytes into messages and back, [`session`] decides what a connection may do and holds
//! no socket, [`serve`] moves bytes. What is searched and shown stands in one table, [`schema::ATTRIBUTES`].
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
