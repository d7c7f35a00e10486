//! Reads and writes the JSON values that all nodes share as ephemeral entries of the directory. A
//! value that cannot be read is skipped, and expires by itself.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, Directory, Feature};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

/// How long a write waits for the directory.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The reason why the directory does not have a change.
pub(crate) enum WriteError {
    /// The cluster has not reached the level of these entries.
    Unsupported,
    Unavailable,
}

pub(crate) fn all<T: DeserializeOwned>(directory: &Directory, space: &str) -> Vec<T> {
    let all = directory.ephemerals(space).into_iter();
    all.filter_map(|(_, json)| serde_json::from_slice(&json).ok()).collect()
}

pub(crate) fn get<T: DeserializeOwned>(
    directory: &Directory,
    space: &str,
    key: &[u8],
) -> Option<T> {
    serde_json::from_slice(&directory.ephemeral(space, key)?).ok()
}

/// Stores the JSON of a value, or removes the entry for `None`.
pub(crate) async fn put(
    directory: &Directory,
    space: &str,
    key: Vec<u8>,
    value: Option<Vec<u8>>,
    expires: Timestamp,
) -> Result<(), WriteError> {
    if !directory.supports(Feature::DestinationStates) {
        return Err(WriteError::Unsupported);
    }
    let change =
        Change::PutEphemeral { space: space.to_owned(), key, value, expires, only_new: false };
    let write = directory.change(Actor::System("deliverability".to_owned()), change);
    match timeout(WRITE_TIMEOUT, write).await {
        Ok(Ok(())) => Ok(()),
        _ => Err(WriteError::Unavailable),
    }
}
