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
use posthouse_directory::{ChangeError, Directory};

/// Returns when this node knows all that was decided before, holds above all. Whoever is about to erase for good waits for that.
pub async fn catch_up(directory: &Directory) -> Result<(), Error> {
    let barrier = directory.group().read_barrier().await;
    Ok(barrier.map_err(|error| ChangeError::Unavailable(error.to_string()))?)
}
