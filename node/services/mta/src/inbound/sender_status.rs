//! How the Internet sees this installation: what reports and block lists say about it, and whether
//! its domains meet the requirements of large providers.
//!
//! Problems are ephemeral entries of the directory, so every node shows the same ones.

mod authentication;
mod listings;
mod reports;
mod requirements;

use posthouse_cluster::Timestamp;
use serde::Serialize;

pub use self::{
    listings::OwnListing,
    reports::{ReportProblem, ReportedFailure},
    requirements::{DomainRequirements, Requirement, RequirementCheck, RequirementState},
};
use super::Mta;
use crate::deliverability::shared_entries::{self, WriteError};

/// The reason why a problem could not be recorded or ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum StatusError {
    #[error("the name servers do not respond")]
    Dns,
    #[error("the directory cannot be changed")]
    Directory,
}

impl Mta {
    /// Stores an entry, or removes it if `value` is `None`.
    async fn put_status_entry<T: Serialize>(
        &self,
        space: &str,
        key: Vec<u8>,
        value: Option<T>,
        expires: Timestamp,
    ) -> Result<(), StatusError> {
        let value = value.and_then(|value| serde_json::to_vec(&value).ok());
        match shared_entries::put(&self.directory, space, key, value, expires).await {
            Ok(()) | Err(WriteError::Unsupported) => Ok(()),
            Err(WriteError::Unavailable) => Err(StatusError::Directory),
        }
    }
}
