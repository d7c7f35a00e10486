//! An import source for a mailbox on an Exchange server. It reads over Exchange Web Services what
//! IMAP cannot reach, and sends no request that changes anything.
//!
//! | purpose | location |
//! | --- | --- |
//! | TLS and authentication | `transport` |
//! | requests, batches and throttling | `soap`, `client` |
//! | folders, and the ids of their items | `folders`, `listing` |
//! | items with everything that they refer to | `download` |
//! | their conversion, without I/O | `convert` |
//! | permissions, delegates, rules and out-of-office replies | `permissions`, `settings`, `rules` |
#![forbid(unsafe_code)]

mod account;
mod addresses;
mod client;
mod convert;
mod download;
mod folders;
mod fuzz;
mod listing;
mod permissions;
mod rules;
mod settings;
mod soap;
mod source;
mod transport;

pub use account::EwsAccount;
#[doc(hidden)]
pub use fuzz::{FUZZ_SEEDS, fuzz};
pub use source::EwsSource;
