//! Mail retention: age-based retention policies, the removal of a message from all mailboxes, and
//! the retained mailboxes of removed users.
//!
//! The settings are stored in the directory ([`posthouse_directory::RetentionPolicy`],
//! [`posthouse_directory::RetainedMailbox`]). Recoverable items are managed by the store.
#![forbid(unsafe_code)]

mod error;
pub mod expiry;
pub mod removal;
pub mod retained;
#[cfg(test)]
mod tests;

pub use error::RetentionError;
use posthouse_directory::{ChangeError, Directory};

/// Waits until this node has applied all committed directory changes, in particular holds. Call
/// this before erasing anything permanently.
pub async fn catch_up(directory: &Directory) -> Result<(), RetentionError> {
    let barrier = directory.group().read_barrier().await;
    Ok(barrier.map_err(|error| ChangeError::Unavailable(error.to_string()))?)
}
