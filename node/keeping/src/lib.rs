//! How long mail stays: clean-out by age, and the mailboxes of those who were removed.
//!
//! What is set stands in the directory ([`posthouse_directory::Keeping`], [`posthouse_directory::KeptMailbox`]); the bin is the store's.
#![forbid(unsafe_code)]

pub mod clean;
mod error;
pub mod kept;
#[cfg(test)]
mod tests;

pub use error::Error;
